//! Recognizes the objects of a predecessor: an earlier EtcdCluster with the same name, whose PVCs this one may adopt.
//!
//! A tool that restores a namespace recreates the predecessor's objects without owners. The `use-volumes` approval
//! covers them too: they stop being conflicts, so the operator's ordinary writes take them over.
//!
//! Invariants: nothing is taken over before the approval. A StatefulSet, a ConfigMap or a running pod stays a conflict,
//! because the predecessor's members may be alive.

use kube::{Resource, ResourceExt};

use super::{
    LiveObjects, ObjectCaches, Observed, caches::get_cached_arc,
    unowned::to_unowned_object_unless_ours, views::pod_view,
};
use crate::{
    api::{EtcdCluster, MAX_CLUSTER_SIZE},
    cluster::identity::{CLUSTER_UID_LABEL, ClusterIdentity, USE_VOLUMES_ANNOTATION},
};

/// Returns the UID in the `use-volumes` annotation, if the cluster is adopting PVCs or has done so.
pub(crate) fn approved_predecessor_uid<'a>(
    cluster: &'a EtcdCluster,
    identity: &ClusterIdentity,
) -> Option<&'a str> {
    let approval = cluster.annotations().get(USE_VOLUMES_ANNOTATION)?;
    identity.has_adopted_volumes().then(|| approval.trim())
}

/// If `object` has no owner and has the labels of an earlier cluster with this name, returns that cluster's UID.
pub(crate) fn uid_of_cluster_that_left<'a>(
    object: &'a impl Resource,
    identity: &ClusterIdentity,
) -> Option<&'a str> {
    let labels = object.labels();
    let uid = labels.get(CLUSTER_UID_LABEL).filter(|uid| **uid != identity.uid)?;
    let expected = ClusterIdentity { uid: uid.clone(), ..identity.clone() }.labels();
    let has_labels = expected.iter().all(|(key, value)| labels.get(key) == Some(value));
    (has_labels && object.owner_references().is_empty()).then_some(uid)
}

impl Observed {
    /// Whether a new cluster waits for the user's choice about earlier PVCs, or is still adopting them. The operator
    /// creates no object in that time.
    pub(crate) fn is_adoption_pending(&self) -> bool {
        let is_new = self.status.cluster_id.is_none()
            && self.config.is_none()
            && self.stateful_set.as_ref().is_none_or(|set| !set.owned);
        let has_choice = self.deleted_cluster.is_some() || self.awaits_restored_pvcs;
        is_new && (has_choice && self.claims.is_empty() || !self.unadopted_claims.is_empty())
    }
}

/// Corrects `observed.strangers` for the objects of a predecessor, and finds its pods.
pub(super) fn observe_objects_of_predecessor(
    stores: &ObjectCaches,
    cluster: &EtcdCluster,
    identity: &ClusterIdentity,
    live: &LiveObjects,
    observed: &mut Observed,
) {
    let approved = approved_predecessor_uid(cluster, identity);
    let is_pending = observed.is_adoption_pending();
    if approved.is_none() && !is_pending {
        return add_left_pods_to_conflicts(stores, identity, observed);
    }
    let is_offered = |uid: &str| {
        observed.awaits_restored_pvcs
            || observed
                .deleted_cluster
                .iter()
                .chain(&observed.older_deleted_clusters)
                .any(|it| it.uid == uid)
    };
    let is_predecessor = |uid: &str| approved.map_or_else(|| is_offered(uid), |it| it == uid);
    let services = live.services.values().map(|it| describe(it, identity));
    let budget = live.budget.iter().map(|it| describe(it, identity));
    let policy = live.policy.iter().flatten().map(|it| describe(it, identity));
    let inherited = services.chain(budget).chain(policy).flatten();
    let inherited: Vec<_> = inherited.filter(|(uid, ..)| is_predecessor(uid)).collect();
    observed.unowned_objects.retain(|object| {
        !inherited.iter().any(|(_, kind, name)| object.kind == *kind && object.name == *name)
    });
    for ordinal in (0..=MAX_CLUSTER_SIZE).filter(|_| is_pending) {
        let name = identity.member_name(ordinal);
        let Some(pod) = get_cached_arc(&stores.pods, &name, &identity.namespace) else { continue };
        let Some(uid) = uid_of_cluster_that_left(&*pod, identity) else { continue };
        let view = pod_view(&pod);
        if view.running {
            observed.unowned_objects.extend(to_unowned_object_unless_ours(identity, &*pod, &name));
        } else if approved == Some(uid) && !view.terminating {
            observed.unadopted_pods.insert(ordinal, view);
        }
    }
}

/// If the user has to delete objects of an earlier cluster, the advice names that cluster's pods too.
fn add_left_pods_to_conflicts(
    stores: &ObjectCaches,
    identity: &ClusterIdentity,
    observed: &mut Observed,
) {
    if !observed.unowned_objects.iter().any(|it| it.is_from_earlier_cluster) {
        return;
    }
    let left = (0..=MAX_CLUSTER_SIZE).filter_map(|ordinal| {
        let name = identity.member_name(ordinal);
        let pod = get_cached_arc(&stores.pods, &name, &identity.namespace)?;
        uid_of_cluster_that_left(&*pod, identity)?;
        to_unowned_object_unless_ours(identity, &*pod, &name)
    });
    observed.unowned_objects.extend(left);
}

/// Returns the UID of the cluster that left `object`, and the object's kind and name.
fn describe<'a, K: Resource<DynamicType = ()>>(
    object: &'a K,
    identity: &ClusterIdentity,
) -> Option<(&'a str, String, String)> {
    let uid = uid_of_cluster_that_left(object, identity)?;
    Some((uid, K::kind(&()).into_owned(), object.name_any()))
}
