//! Runs an operator executable as if it were in a pod, with its own namespaces, service account files and cluster DNS.
//! Unlike a real pod, the process sees the host's filesystem.
//!
//! The process inherits only the environment variables `PATH` and `HOME`. This keeps the user's proxy settings and
//! `KUBECONFIG` from reaching the operator.

use std::{
    collections::BTreeMap,
    env, fs, io,
    net::SocketAddr,
    os::{fd::OwnedFd, unix::process::CommandExt},
    path::Path,
    process::Child,
};

use chaos::world::NAMESPACE;
use nix::mount::{MsFlags, mount};
use serde_json::json;

use super::{
    container::{Launcher, enter_container_namespaces},
    sandbox::{DNS_SEARCH_DOMAINS, resolv_conf},
};

const SERVICE_ACCOUNT_DIR: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
const POD_KUBECONFIG_PATH: &str = "/var/run/kubeconfig";
const POD_RESOLV_CONF_PATH: &str = "/var/run/resolv.conf";

#[derive(Clone)]
pub(super) struct OperatorPod {
    pub(super) name: String,
    pub(super) command: String,
    pub(super) environment: BTreeMap<String, String>,
    pub(super) api_server: SocketAddr,
}

impl OperatorPod {
    /// Starts the operator. This permanently moves the calling thread into the pod's Linux namespaces, so call it on a
    /// dedicated thread.
    pub(super) fn spawn(self, network: &OwnedFd, launcher: Launcher) -> io::Result<Child> {
        enter_container_namespaces(network, &self.name)?;
        self.set_up_pod_files()?;
        let inherited = env::vars_os().filter(|(name, _)| name == "PATH" || name == "HOME");
        let mut command = launcher.command(Path::new("/bin/sh"));
        command.args(["-c", &self.command]).env_clear().envs(inherited);
        command.envs([("KUBECONFIG", POD_KUBECONFIG_PATH), ("POD_NAMESPACE", NAMESPACE)]);
        command.envs([("POD_NAME", &self.name), ("HOSTNAME", &self.name)]).envs(&self.environment);
        command.process_group(0).spawn()
    }

    fn set_up_pod_files(&self) -> io::Result<()> {
        let resolver = fs::canonicalize("/etc/resolv.conf")?;
        mount(Some("run"), "/var/run", Some("tmpfs"), MsFlags::empty(), Some("mode=0755"))?;
        fs::create_dir_all(SERVICE_ACCOUNT_DIR)?;
        fs::write(Path::new(SERVICE_ACCOUNT_DIR).join("namespace"), NAMESPACE)?;
        fs::write(Path::new(SERVICE_ACCOUNT_DIR).join("token"), "simulated")?;
        fs::write(POD_KUBECONFIG_PATH, self.kubeconfig())?;
        fs::write(POD_RESOLV_CONF_PATH, resolv_conf(&DNS_SEARCH_DOMAINS))?;
        // With systemd-resolved, the file was under `/var/run`, which the tmpfs hides.
        if let Some(folder) = resolver.parent().filter(|_| !resolver.exists()) {
            fs::create_dir_all(folder)?;
            fs::write(&resolver, "")?;
        }
        let source = Some(POD_RESOLV_CONF_PATH);
        Ok(mount(source, &resolver, None::<&str>, MsFlags::MS_BIND, None::<&str>)?)
    }

    fn kubeconfig(&self) -> String {
        let context = json!({"cluster": "world", "user": "operator", "namespace": NAMESPACE});
        let config = json!({
            "apiVersion": "v1", "kind": "Config", "current-context": "world",
            "clusters": [{"name": "world", "cluster": {"server": format!("http://{}", self.api_server)}}],
            "users": [{"name": "operator", "user": {}}],
            "contexts": [{"name": "world", "context": context}],
        });
        config.to_string()
    }
}
