//! The commands of the `kubectl etcd` plugin. They run with the caller's Kubernetes permissions.
//!
//! Members are reached by port forwarding through the API server, so the plugin works wherever kubectl does. Diagnosis
//! uses the operator's own code ([`operator::explain`]). Flags are parsed by the binary.

pub mod approve;
pub mod backup;
pub mod connect;
pub mod lifecycle;
pub mod list;
pub mod manual;
pub mod members;
pub mod port_forward;
pub mod report;
pub mod restore;
pub mod shell;
pub mod status;
mod table;

use std::io::{self, Write};

use k8s_openapi::{
    NamespaceResourceScope,
    api::core::v1::{PersistentVolumeClaim, Pod},
};
use kube::{
    Api, Resource, ResourceExt,
    api::{ListParams, Patch, PatchParams},
};
use operator::{
    Backend, EtcdCluster, cluster::identity::CLUSTER_UID_LABEL, k8s::lookup::find_by_name,
};
use serde_json::json;

const MEMBER_LABEL_SELECTOR: &str = "app.kubernetes.io/name=etcd";

#[derive(Debug, thiserror::Error)]
pub enum PluginError {
    #[error(
        "there is no EtcdCluster {name} in namespace {namespace}; use -n to select another \
         namespace"
    )]
    NoSuchCluster { namespace: String, name: String },
    #[error("failed to {what}")]
    Kubernetes {
        /// The failed operation, phrased to follow "failed to".
        what: String,
        source: kube::Error,
    },
    /// A local I/O operation failed, such as printing, writing a file or running a program.
    #[error("failed to {what}")]
    Here {
        /// The failed operation, phrased to follow "failed to".
        what: String,
        source: io::Error,
    },
    /// The arguments or the cluster's state do not allow the command.
    #[error("{0}")]
    Refused(String),
}

type PluginResult<T> = Result<T, PluginError>;

pub(crate) fn map_kube_error(
    operation: impl Into<String>,
) -> impl FnOnce(kube::Error) -> PluginError {
    move |source| PluginError::Kubernetes { what: operation.into(), source }
}

pub(crate) fn map_io_error(operation: impl Into<String>) -> impl FnOnce(io::Error) -> PluginError {
    move |source| PluginError::Here { what: operation.into(), source }
}

pub(crate) fn fail_with_message<T>(message: impl Into<String>) -> PluginResult<T> {
    Err(PluginError::Refused(message.into()))
}

/// Writes a line to stderr. Unlike `eprintln!`, it does not panic if the reader has closed the pipe.
pub fn print_to_stderr(line: &str) {
    let _ = writeln!(io::stderr(), "{line}");
}

/// A connection to one Kubernetes namespace with the user's credentials.
#[derive(Clone)]
pub struct Session {
    /// The Kubernetes client, the etcd dialer and the clock.
    pub backend: Backend,
    pub domain: String,
    /// The namespace from `--namespace`, or else from the kubeconfig context.
    pub namespace: String,
    /// The value of `--context`, if given.
    pub context: Option<String>,
}

impl Session {
    pub(crate) async fn get_cluster(&self, name: &str) -> PluginResult<EtcdCluster> {
        let found = find_by_name(&self.namespaced_api::<EtcdCluster>(), name).await;
        let found = found.map_err(map_kube_error(format!("read EtcdCluster {name}")))?;
        let Some(cluster) = found else { return Err(self.missing_cluster_error(name).await) };
        Ok(cluster)
    }

    /// Builds the error for a missing cluster. It lists any PVCs that a deleted cluster of that name left behind.
    async fn missing_cluster_error(&self, name: &str) -> PluginError {
        let of_cluster = format!("{MEMBER_LABEL_SELECTOR},app.kubernetes.io/instance={name}");
        let claims = self.namespaced_api::<PersistentVolumeClaim>();
        let kept = claims.list(&ListParams::default().labels(&of_cluster)).await;
        let kept: Vec<String> =
            kept.into_iter().flat_map(|list| list.items).map(|it| it.name_any()).collect();
        let (namespace, kept) = (self.namespace.clone(), kept.join(", "));
        if kept.is_empty() {
            return PluginError::NoSuchCluster { namespace, name: name.to_owned() };
        }
        PluginError::Refused(format!(
            "there is no EtcdCluster {name} in namespace {namespace}, but its PVCs still exist \
             ({kept}). To reuse them, recreate the cluster. For details, see `kubectl etcd manual \
             EarlierClusterKept`"
        ))
    }

    /// Sets an annotation on the EtcdCluster, or removes it if `value` is `None`.
    pub(crate) async fn annotate(
        &self,
        name: &str,
        annotation: &str,
        value: Option<&str>,
    ) -> PluginResult<EtcdCluster> {
        let patch = json!({"metadata": {"annotations": {annotation: value}}});
        let api = self.namespaced_api::<EtcdCluster>();
        let written = api.patch(name, &plugin_patch_params(), &Patch::Merge(patch)).await;
        written.map_err(map_kube_error(format!("annotate EtcdCluster {name}")))
    }

    /// Formats a `kubectl etcd` command with the namespace and any `--context`, so that it can be pasted as is.
    pub(crate) fn format_plugin_command(&self, verb: &str, arguments: &str) -> String {
        let context = self.context.as_ref().map(|it| format!(" --context {it}"));
        let (namespace, context) = (&self.namespace, context.unwrap_or_default());
        format!("`kubectl etcd {verb} {arguments} -n {namespace}{context}`")
    }

    pub(crate) fn namespaced_api<K>(&self) -> Api<K>
    where
        K: Resource<DynamicType = (), Scope = NamespaceResourceScope>,
    {
        Api::namespaced(self.backend.kube.clone(), &self.namespace)
    }

    pub(crate) async fn member_pods(&self, cluster: &EtcdCluster) -> PluginResult<Vec<Pod>> {
        let uid = cluster.uid().unwrap_or_default();
        let members = ListParams::default()
            .labels(&format!("{CLUSTER_UID_LABEL}={uid},{MEMBER_LABEL_SELECTOR}"));
        let found = self.namespaced_api::<Pod>().list(&members).await;
        let failed = map_kube_error(format!("list the pods of EtcdCluster {}", cluster.name_any()));
        let mut pods = found.map_err(failed)?.items;
        // Seed pods have the members' labels.
        pods.retain(|pod| !pod.name_any().ends_with("-seed"));
        Ok(pods)
    }
}

/// Sets or removes an annotation on `cluster`. Returns `false` without writing if its `resourceVersion` is outdated.
pub(crate) async fn annotate_if_unchanged(
    api: &Api<EtcdCluster>,
    cluster: &EtcdCluster,
    annotation: &str,
    value: Option<&str>,
) -> kube::Result<bool> {
    let patch = json!({"metadata": {
        "resourceVersion": cluster.resource_version(),
        "annotations": {annotation: value},
    }});
    match api.patch(&cluster.name_any(), &plugin_patch_params(), &Patch::Merge(patch)).await {
        Ok(_) => Ok(true),
        Err(kube::Error::Api(status)) if status.code == 409 => Ok(false),
        Err(error) => Err(error),
    }
}

/// Returns patch parameters that name the plugin as the field manager. That name must not start with `kubectl`, because
/// the GitOps tool Flux removes every field that is owned by a manager with this prefix.
pub(crate) fn plugin_patch_params() -> PatchParams {
    PatchParams { field_manager: Some("etcd-plugin".to_owned()), ..PatchParams::default() }
}
