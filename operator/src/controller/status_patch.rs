//! Writes the status of an EtcdCluster, omitting fields that an older installed CRD lacks.
//!
//! Invariants: the status is never written to another cluster that has since taken the same name. A cluster that has
//! been deleted is not an error.

use kube::{Api, ResourceExt, core::Status, runtime::reflector::ObjectRef};
use serde_json::json;

use super::ReconcileContext;
use crate::{
    api::{EtcdCluster, EtcdClusterStatus},
    execute::write_status,
};

/// Returns `status` without the fields that the installed CRD lacks. Server-side apply would reject the whole write
/// because of them.
pub(super) fn drop_fields_unknown_to_crd(
    context: &ReconcileContext,
    status: EtcdClusterStatus,
) -> EtcdClusterStatus {
    let status = context.old_crd.without_newest_fields_if_rejected(status);
    match &context.old_crd {
        crd if crd.is_crd_from_first_operator_release() => status.pruned_for_oldest_crd(),
        crd if crd.is_missing_restore_fields() => status.without_restore_fields(),
        _ => status,
    }
}

pub(super) const UNKNOWN_FIELD_ERROR_TEXT: &str = "field not declared in schema";

/// Replaces the status `previous` with `status`. Fails with a conflict if the status on the API server is no longer
/// `previous`, because the write could erase newer values such as the cluster ID.
pub(super) async fn apply_status(
    context: &ReconcileContext,
    cluster: &EtcdCluster,
    previous: &EtcdClusterStatus,
    status: &EtcdClusterStatus,
) -> Result<(), kube::Error> {
    if let Some(version) = resource_version_matching_status(context, cluster, previous) {
        match apply_status_at_resource_version(context, cluster, status, Some(version)).await {
            Err(kube::Error::Api(answer)) if answer.code == 409 => {}
            written => return written,
        }
    }
    let Some(live) = read_live_cluster(context, cluster).await? else { return Ok(()) };
    if !is_status_equal_to(&live, previous) {
        // Otherwise, the retry could start from the same remembered status and conflict again.
        context.memory.record_status_write(cluster, live.status.unwrap_or_default());
        let message =
            format!("another writer changed the status of EtcdCluster {}", cluster.name_any());
        return Err(kube::Error::Api(Status::failure(&message, "Conflict").with_code(409).boxed()));
    }
    // A second conflict is left to the next reconcile.
    apply_status_at_resource_version(context, cluster, status, live.resource_version()).await
}

/// Returns a `resourceVersion` at which the status of `cluster` was equal to `status`. Looks in a recent API response
/// first, then in the cache. Returns `None` if neither has that status.
fn resource_version_matching_status(
    context: &ReconcileContext,
    cluster: &EtcdCluster,
    status: &EtcdClusterStatus,
) -> Option<String> {
    if context.memory.recent_status_from_api_server(cluster).as_ref() == Some(status) {
        return context.memory.recent_resource_version(cluster);
    }
    let cached = context.clusters.get(&ObjectRef::from_obj(cluster));
    cached
        .filter(|it| it.metadata.uid == cluster.metadata.uid && is_status_equal_to(it, status))?
        .resource_version()
}

fn is_status_equal_to(cluster: &EtcdCluster, status: &EtcdClusterStatus) -> bool {
    cluster.status.as_ref().unwrap_or(&EtcdClusterStatus::default()) == status
}

pub(super) async fn read_live_cluster(
    context: &ReconcileContext,
    cluster: &EtcdCluster,
) -> Result<Option<EtcdCluster>, kube::Error> {
    let namespace = cluster.namespace().unwrap_or_default();
    let clusters: Api<EtcdCluster> = Api::namespaced(context.backend.kube.clone(), &namespace);
    let live = clusters.get_opt(&cluster.name_any()).await?;
    let live = live.filter(|live| live.metadata.uid == cluster.metadata.uid);
    Ok(live.inspect(|live| context.memory.record_cluster_from_api_server(live)))
}

/// Writes the status, failing with a conflict unless the cluster's `resourceVersion` is `version`.
pub(super) async fn apply_status_at_resource_version(
    context: &ReconcileContext,
    cluster: &EtcdCluster,
    status: &EtcdClusterStatus,
    version: Option<String>,
) -> Result<(), kube::Error> {
    let (namespace, name) = (cluster.namespace().unwrap_or_default(), cluster.name_any());
    let clusters: Api<EtcdCluster> = Api::namespaced(context.backend.kube.clone(), &namespace);
    let seen = json!({"resourceVersion": version});
    // Only a move between shards may write `shardLease`.
    let own_fields = EtcdClusterStatus { shard_lease: None, ..status.clone() };
    match write_status(&clusters, &name, seen, &own_fields).await {
        Ok(Some(written)) => {
            context.memory.record_cluster_from_api_server(&written);
            Ok(())
        }
        Ok(None) => Ok(()),
        Err(kube::Error::Api(answer))
            if answer.message.contains(UNKNOWN_FIELD_ERROR_TEXT)
                && !context.old_crd.is_crd_from_first_operator_release() =>
        {
            let status = context.old_crd.strip_rejected_fields(status);
            Box::pin(apply_status_at_resource_version(context, cluster, &status, version)).await
        }
        Err(error) => Err(error),
    }
}
