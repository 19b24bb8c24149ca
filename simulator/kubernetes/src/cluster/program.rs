//! What `simulator check` needs to run a real program as one container of a pod, which the kubelet only simulates.

use std::{collections::BTreeMap, net::Ipv4Addr};

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

use super::Cluster;
use crate::{
    api::{ApiServer, resource::SERVICE_ACCOUNTS},
    kubelet::{
        downward_api::PodAddresses,
        environment::{expand_arguments, expand_variables, resolve_env},
        volumes::resolve_volumes,
    },
    object::Meta,
    runtime::Volume,
};

const TOKEN_LIFETIME: SignedDuration = SignedDuration::from_hours(24 * 365);

/// A container's settings, as the kubelet would resolve them now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResolvedContainer {
    pub command: Vec<String>,
    pub args: Vec<String>,
    pub env: BTreeMap<String, String>,
    /// The contents of the mounted Secrets, ConfigMaps and projections, by absolute path.
    pub files: BTreeMap<String, Vec<u8>>,
    /// The same for `subPath` mounts, which the kubelet never updates.
    pub sub_path_files: BTreeMap<String, Vec<u8>>,
}

#[doc(hidden)]
impl Cluster {
    /// Calls `read` with the API server's state.
    pub fn read_api<T>(&self, read: impl FnOnce(&ApiServer) -> T) -> T {
        read(&self.server.api.lock())
    }

    /// Makes `exec` succeed, and sends the calls for webhooks in the pod with this address to a real server there.
    pub fn serve_program_at(&self, pod_ip: Ipv4Addr) {
        let mut api = self.server.api.lock();
        api.options_mut().accepts_exec = true;
        api.route_webhooks_to_pod(pod_ip);
    }

    /// Returns a token for the ServiceAccount of `pod`, or `None` if that account does not exist.
    #[must_use]
    pub fn issue_token_for(&self, pod: &Value) -> Option<String> {
        let (api, now): (_, Timestamp) = (self.server.api.lock(), self.server.clock.now());
        let name = pod.text("/spec/serviceAccountName");
        let account = api.get(&SERVICE_ACCOUNTS, pod.namespace(), name)?;
        Some(api.issue_api_token(&account, (now, now + TOKEN_LIFETIME)))
    }

    /// # Errors
    /// With the kubelet's message, if a Secret or ConfigMap is missing, or a source is not modelled.
    pub fn resolve_container(
        &self,
        pod: &Value,
        container: &Value,
    ) -> Result<ResolvedContainer, String> {
        let api = self.server.api.lock();
        let [pod_ip, host_ip] =
            ["/status/podIP", "/status/hostIP"].map(|it| pod.text(it).to_owned());
        let addresses = PodAddresses { pod_ip, host_ip };
        let env = resolve_env(&api, pod, container, &addresses).map_err(|it| it.to_string())?;
        let expand =
            |field| expand_arguments(pod, container, field, &env).map_err(|it| it.to_string());
        let (command, args) = (expand("command")?, expand("args")?);
        let mut pod = pod.clone();
        if let Some(volumes) = pod["spec"]["volumes"].as_array_mut() {
            volumes.retain(|it| it["hostPath"].is_null() && it["csi"].is_null());
        }
        let volumes = resolve_volumes(&api, &pod, &addresses).map_err(|it| it.to_string())?;
        let (mut files, mut sub_path_files) = (BTreeMap::new(), BTreeMap::new());
        for mount in container.items("/volumeMounts") {
            let Some(Volume::Files(contents)) = volumes.get(mount.text("/name")) else { continue };
            let path = mount.text("/mountPath").trim_end_matches('/');
            let expanded =
                expand_variables(mount.text("/subPathExpr"), &env).map_err(|it| it.to_string())?;
            let sub_path = expanded + mount.text("/subPath");
            for (name, content) in contents {
                if sub_path.is_empty() {
                    files.insert(format!("{path}/{name}"), content.clone());
                } else if let Some(below) = name.strip_prefix(&sub_path)
                    && (below.is_empty() || below.starts_with('/'))
                {
                    sub_path_files.insert(format!("{path}{below}"), content.clone());
                }
            }
        }
        Ok(ResolvedContainer { command, args, env, files, sub_path_files })
    }
}
