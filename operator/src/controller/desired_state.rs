//! Loads a cluster's objects and derives its desired state from them.

use std::collections::BTreeMap;

use super::ReconcileFailed;
use crate::{
    observe::{ClusterIndexes, ClusterObjects, ObjectCaches, PodView, fetch_uncached_objects},
    tls::Certificates,
    validate::{
        CurrentMemberConfig, Desired, DesiredStateInputs, LastValidSpec, cluster_identity,
        desired_state,
    },
};

/// Returns the cluster's desired state, and the current objects from which it was derived. `refresh_pods` may
/// replace the cached pods with newer ones.
///
/// # Errors
/// Fails if the spec is invalid, or if an uncached object cannot be read.
pub(crate) async fn load_desired_state(
    kube: &kube::Client,
    stores: &ObjectCaches,
    indexes: &ClusterIndexes,
    valid_spec: &LastValidSpec<'_>,
    setup: &CurrentMemberConfig,
    certificates: Option<&Certificates>,
    refresh_pods: impl FnOnce(&mut BTreeMap<u32, PodView>),
) -> Result<(Desired, ClusterObjects), ReconcileFailed> {
    let cluster = &*valid_spec.cluster;
    let identity = cluster_identity(cluster, &setup.domain)?;
    let mut objects = stores.cluster_objects_using_pvc_index(&indexes.claims, &identity, cluster);
    refresh_pods(&mut objects.observed.pods);
    let live = fetch_uncached_objects(&objects.live, cluster, &identity, kube).await;
    let live = live.map_err(ReconcileFailed::Objects)?;
    let users = indexes.etcd_users_within_cluster_limit(&identity);
    let facts = DesiredStateInputs {
        setup,
        live: &live,
        pods: &objects.observed.pods,
        users: users.as_deref(),
        certificates,
    };
    Ok((desired_state(valid_spec, &facts)?, objects))
}
