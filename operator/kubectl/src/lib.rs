//! `kubectl etcd`: etcd clusters that the operator runs, with the rights of whoever asks.
//!
//! Owns: what each command reads, writes and prints.
//! Always holds: members are reached through the API server, as `kubectl port-forward` does it, so it works wherever
//! kubectl does. What is wrong is found by the operator's own code ([`operator::explain`]).
//! Deliberately does not know: flags; see `main.rs`.

pub mod approve;
pub mod backup;
pub mod connect;
pub mod forward;
pub mod hands_off;
pub mod list;
pub mod manual;
pub mod members;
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
use operator::{Backend, EtcdCluster, identity::CLUSTER_UID};
use serde_json::json;

/// Members' pods, and what belongs to them.
const MEMBERS: &str = "app.kubernetes.io/name=etcd";

/// Why a command did not do what it was asked for.
#[derive(Debug, thiserror::Error)]
pub enum Failed {
    /// There is no such cluster.
    #[error("there is no EtcdCluster {name} in namespace {namespace}; -n names another one")]
    NoSuchCluster {
        /// Where it was looked for.
        namespace: String,
        /// What was looked for.
        name: String,
    },
    /// Kubernetes did not answer, or refused.
    #[error("failed to {what}")]
    Kubernetes {
        /// What was to be done.
        what: String,
        /// Why it was not.
        source: kube::Error,
    },
    /// Nothing could be printed, read or run here.
    #[error("failed to {what}")]
    Here {
        /// What was to be done.
        what: String,
        /// Why it was not.
        source: io::Error,
    },
    /// The cluster, or what was typed, does not allow it.
    #[error("{0}")]
    Refused(String),
}

/// Says what was to be done when Kubernetes refuses.
pub(crate) fn asking(what: impl Into<String>) -> impl FnOnce(kube::Error) -> Failed {
    move |source| Failed::Kubernetes { what: what.into(), source }
}

/// The same for this machine.
pub(crate) fn here(what: impl Into<String>) -> impl FnOnce(io::Error) -> Failed {
    move |source| Failed::Here { what: what.into(), source }
}

/// Writes a line to stderr. Unlike `eprintln!`, it does not panic if the reader has closed the pipe.
pub fn print_to_stderr(line: &str) {
    let _ = writeln!(io::stderr(), "{line}");
}

/// The clusters of one namespace, with the rights of one user.
#[derive(Clone)]
pub struct Session {
    /// The API server as that user sees it, the way to members, and the time.
    pub backend: Backend,
    /// DNS domain of the Kubernetes cluster.
    pub domain: String,
    /// The namespace that was named, or that of the kubeconfig's context.
    pub namespace: String,
    /// The context that was named.
    pub context: Option<String>,
}

impl Session {
    /// Reads one cluster.
    ///
    /// # Errors
    /// See [`Failed`].
    pub async fn cluster(&self, name: &str) -> Result<EtcdCluster, Failed> {
        let found = self.api::<EtcdCluster>().get_opt(name).await;
        let found = found.map_err(asking(format!("read EtcdCluster {name}")))?;
        let Some(cluster) = found else { return Err(self.no_such_cluster(name).await) };
        Ok(cluster)
    }

    /// Somebody may have deleted it, and its volumes are there.
    async fn no_such_cluster(&self, name: &str) -> Failed {
        let of_cluster = format!("{MEMBERS},app.kubernetes.io/instance={name}");
        let claims = self.api::<PersistentVolumeClaim>();
        let kept = claims.list(&ListParams::default().labels(&of_cluster)).await;
        let kept: Vec<String> =
            kept.into_iter().flat_map(|list| list.items).map(|it| it.name_any()).collect();
        if kept.is_empty() {
            return Failed::NoSuchCluster {
                namespace: self.namespace.clone(),
                name: name.to_owned(),
            };
        }
        Failed::Refused(format!(
            "there is no EtcdCluster {name} in namespace {} any more, but its volumes are ({}): create it again, and it can go on with them; `kubectl etcd manual EarlierClusterKept` says how",
            self.namespace,
            kept.join(", ")
        ))
    }

    /// Writes one annotation, or takes it away.
    ///
    /// # Errors
    /// See [`Failed`].
    pub async fn annotate(
        &self,
        name: &str,
        annotation: &str,
        value: Option<&str>,
    ) -> Result<EtcdCluster, Failed> {
        let patch = json!({"metadata": {"annotations": {annotation: value}}});
        let written =
            self.api::<EtcdCluster>().patch(name, &written_here(), &Patch::Merge(patch)).await;
        written.map_err(asking(format!("annotate EtcdCluster {name}")))
    }

    /// A command that can be typed as it stands, whatever the kubeconfig says next.
    pub(crate) fn command(&self, verb: &str, arguments: &str) -> String {
        let context = self.context.as_ref().map(|it| format!(" --context {it}"));
        let (namespace, context) = (&self.namespace, context.unwrap_or_default());
        format!("`kubectl etcd {verb} {arguments} -n {namespace}{context}`")
    }

    /// Objects of the namespace.
    pub(crate) fn api<K>(&self) -> Api<K>
    where
        K: Resource<DynamicType = (), Scope = NamespaceResourceScope>,
    {
        Api::namespaced(self.backend.kube.clone(), &self.namespace)
    }

    /// The pods of a cluster's members.
    pub(crate) async fn pods_of(&self, cluster: &EtcdCluster) -> Result<Vec<Pod>, Failed> {
        let uid = cluster.uid().unwrap_or_default();
        let members = ListParams::default().labels(&format!("{CLUSTER_UID}={uid},{MEMBERS}"));
        let found = self.api::<Pod>().list(&members).await;
        let mut pods =
            found.map_err(asking(format!("list the pods of {}", cluster.name_any())))?.items;
        // Seed pods have the members' labels.
        pods.retain(|pod| !pod.name_any().ends_with("-seed"));
        Ok(pods)
    }
}

/// Who is named as the writer in an object's `managedFields`. Flux takes away what somebody has written whose name begins
/// with `kubectl`.
pub(crate) fn written_here() -> PatchParams {
    PatchParams { field_manager: Some("etcd-plugin".to_owned()), ..PatchParams::default() }
}
