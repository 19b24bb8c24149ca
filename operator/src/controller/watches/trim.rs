//! Prepares objects for the caches, mostly by removing what the operator does not read.

use k8s_openapi::api::core::v1::{Container, Pod, PodSpec};
use kube::Resource;

use crate::api::{EtcdBackup, EtcdBackupStatus, EtcdUser};

/// The annotation in which `kubectl apply` keeps a copy of the whole manifest.
const LAST_APPLIED_ANNOTATION: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// Saves memory by removing kubectl's `last-applied-configuration` annotation. `k8s/spec_filter.rs` has already reduced
/// `managedFields`.
pub(super) fn trim_custom_resource(object: &mut impl Resource) {
    let metadata = object.meta_mut();
    metadata.annotations.iter_mut().for_each(|it| drop(it.remove(LAST_APPLIED_ANNOTATION)));
}

/// Reduces the cached status of a finished backup to its phase and attempts. Most backups are finished, so this saves
/// memory.
pub(super) fn trim_finished_backup(backup: &mut EtcdBackup) {
    let status = backup.status.as_mut();
    if let Some(status) = status.filter(|status| status.phase.is_final()) {
        let (phase, attempts) = (status.phase, status.attempts);
        *status = EtcdBackupStatus { phase, attempts, ..EtcdBackupStatus::default() };
    }
}

/// Sets an EtcdUser's empty `spec.clusterRef.name` to the cluster recorded in its status. Otherwise the EtcdUser would
/// belong to no cluster, and the operator would delete its etcd user.
pub(super) fn fill_empty_cluster_ref_from_status(user: &mut EtcdUser) {
    let named = &mut user.spec.cluster_ref.name;
    if let Some(known) = user.status.as_ref().and_then(|it| it.cluster.as_ref())
        && named.is_empty()
    {
        named.clone_from(known);
    }
}

/// Saves memory by keeping only the node name and the containers' names and images in a cached pod's spec.
pub(super) fn trim_pod_spec(pod: &mut Pod) {
    let spec = pod.spec.take().unwrap_or_default();
    let trim = |it: Container| Container { name: it.name, image: it.image, ..Container::default() };
    let containers = spec.containers.into_iter().map(trim).collect();
    pod.spec = Some(PodSpec { node_name: spec.node_name, containers, ..PodSpec::default() });
}
