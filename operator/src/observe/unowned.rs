//! Finds objects that have a name the cluster needs but belong to another owner, before the operator writes anything.
//!
//! Invariants: an object missing from the caches is fetched by name, because the caches hold only objects with our
//! label. An object owned by a deleted EtcdCluster of the same name is no conflict: Kubernetes is about to delete it.

use std::cmp::Reverse;

use k8s_openapi::{
    api::{
        apps::v1::StatefulSet,
        core::v1::{ConfigMap, PersistentVolumeClaim, Pod, Service},
        networking::v1::NetworkPolicy,
        policy::v1::PodDisruptionBudget,
    },
    apimachinery::pkg::apis::meta::v1::OwnerReference,
};
use kube::{
    Api, Client, Resource, ResourceExt,
    runtime::reflector::{Lookup, ObjectRef, Store},
};

use super::{
    CompressedObject, LiveObjects,
    indexes::PvcIndex,
    is_owned_by,
    retained_claims::{
        adoption_or_creation_time, is_left_by_deleted_cluster, pvcs_of_clusters_with_same_name,
    },
};
use crate::{
    api::{EtcdCluster, MAX_CLUSTER_SIZE},
    cluster::{
        desired::Desired,
        identity::{CLUSTER_UID_LABEL, ClusterIdentity, START_EMPTY_ANNOTATION},
    },
    k8s::object::NamespacedResource,
};

/// An object that has a name the cluster needs, but is not owned by the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnownedObject {
    pub kind: String,
    pub name: String,
    /// Describes who owns the object instead of this cluster, such as `Deployment web (apps/v1)`. More sentences with
    /// advice for the user may follow the description, so put this text last in a sentence.
    pub owner: String,
    /// Whether an earlier EtcdCluster with the same name left the object behind.
    pub is_from_earlier_cluster: bool,
}

/// Label on the PVCs of `etcd-k8s-operator`, another operator with an EtcdCluster kind in the same API group.
const OTHER_OPERATOR_PVC_LABEL: &str = "etcd.etcd.io/cluster";

/// Resources that another operator has created for an EtcdCluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ResourcesOfOtherOperator {
    /// The other operator's StatefulSet exists, so its members may be running.
    Members,
    /// Only the other operator's PVCs exist. Holds their names.
    Volumes(Vec<String>),
}

impl ResourcesOfOtherOperator {
    /// Returns the name prefix of the PVCs that another etcd operator creates for `cluster`, such as `data-demo`.
    ///
    /// While such PVCs exist, this operator does not bootstrap a cluster of that name. To get an empty cluster anyway,
    /// the user sets the `start-empty` annotation to this prefix.
    fn pvc_name_prefix(cluster: &str) -> String {
        format!("data-{cluster}")
    }

    /// Returns a message that describes the resources and how to migrate.
    pub(crate) fn describe(&self, namespace: &str, name: &str) -> String {
        let way = "restore a snapshot from `etcdctl snapshot save`";
        let join = format!(
            "create an EtcdCluster with another name. In its spec.bootstrap, either join the \
             endpoint http://{name}-client.{namespace}.svc:2379 or {way}"
        );
        match self {
            Self::Members => format!(
                "StatefulSet {name} was created by another operator and is left unchanged. To \
                 migrate, {join}"
            ),
            Self::Volumes(claims) => format!(
                "EtcdCluster {name} has PVCs created by another operator ({}). To keep using \
                 them, start that operator again. To migrate, {way} into an EtcdCluster with \
                 another name. To ignore the PVCs and start empty, run `kubectl annotate \
                 etcdcluster {name} -n {namespace} --overwrite {START_EMPTY_ANNOTATION}={prefix}`",
                claims.join(", "),
                prefix = Self::pvc_name_prefix(name)
            ),
        }
    }
}

/// Detects whether a different etcd operator manages or has managed this EtcdCluster.
///
/// If so, this operator must not write to the object, not even to its status, because a write would make the API server
/// prune the spec fields that only the other operator defines.
pub(crate) fn detect_other_operator(
    cluster: &EtcdCluster,
    set: Option<&StatefulSet>,
    claims: &Store<CompressedObject<PersistentVolumeClaim>>,
) -> Option<ResourcesOfOtherOperator> {
    let uid = cluster.metadata.uid.as_ref()?;
    let has_other_owner =
        |set: &StatefulSet| is_owned_by(set, uid) && !set.labels().contains_key(CLUSTER_UID_LABEL);
    if set.is_some_and(has_other_owner) {
        return Some(ResourcesOfOtherOperator::Members);
    }
    let prefix = ResourcesOfOtherOperator::pvc_name_prefix(&cluster.name_any());
    let start_empty = cluster.annotations().get(START_EMPTY_ANNOTATION);
    if cluster.is_bootstrapped() || start_empty == Some(&prefix) {
        return None;
    }
    let namespace = cluster.metadata.namespace.clone().unwrap_or_default();
    let named = (0..=MAX_CLUSTER_SIZE).filter_map(|ordinal| {
        let name = format!("{prefix}-{ordinal}");
        claims.get(&ObjectRef::new(&name).within(&namespace))
    });
    let others =
        named.filter(|claim| claim.unpack().labels().contains_key(OTHER_OPERATOR_PVC_LABEL));
    let names: Vec<String> =
        others.filter_map(|it| Some(Lookup::name(it.as_ref())?.into_owned())).collect();
    (!names.is_empty()).then_some(ResourcesOfOtherOperator::Volumes(names))
}

/// A deleted EtcdCluster with the same name whose PVCs were retained.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeletedClusterWithRetainedPvcs {
    pub uid: String,
    /// Names of the retained PVCs.
    pub claims: Vec<String>,
}

/// Finds name conflicts: objects that have a name that the cluster needs, but belong to another owner.
///
/// `was_just_written` recognizes the operator's own objects that are not in the caches yet. Its argument is the kind
/// and name, such as `Service demo`.
pub(crate) async fn find_unowned_objects(
    kube: &Client,
    desired: &Desired,
    live: &LiveObjects,
    was_just_written: &(dyn Fn(&str) -> bool + Sync),
) -> Result<Vec<UnownedObject>, kube::Error> {
    let identity = &desired.identity;
    let checker = ObjectOwnershipChecker { kube, identity, is_ours: was_just_written };
    let [peers, clients] = [identity.peer_service_name(), identity.client_service_name()];
    let config = identity.config_map_name();
    let found = futures::try_join!(
        checker.find_name_conflict::<StatefulSet>(live.stateful_set.as_ref(), &identity.name),
        checker.find_name_conflict::<ConfigMap>(live.config_map.as_ref(), &config),
        checker.find_name_conflict::<Service>(live.services.get(&peers), &peers),
        checker.find_name_conflict::<Service>(live.services.get(&clients), &clients),
        checker.find_name_conflict::<PodDisruptionBudget>(live.budget.as_ref(), &identity.name),
    )?;
    let (set, config, peers, clients, budget) = found;
    // If NetworkPolicies cannot be listed, the operator writes none, so none can conflict.
    let policy = match live.policy.as_ref().filter(|_| desired.network_policy.is_some()) {
        Some(cached) => {
            checker.find_name_conflict::<NetworkPolicy>(cached.as_ref(), &identity.name).await?
        }
        None => None,
    };
    Ok([set, config, peers, clients, budget, policy].into_iter().flatten().collect())
}

/// Finds pods of other owners that have taken the name of a missing member pod. The StatefulSet cannot create the
/// member pod while its name is taken. Tools that restore a namespace leave such pods behind.
pub(crate) async fn find_unowned_pods(
    kube: &Client,
    identity: &ClusterIdentity,
    missing_ordinals: &[u32],
) -> Result<Vec<UnownedObject>, kube::Error> {
    let names = missing_ordinals.iter().map(|it| identity.member_name(*it)).collect();
    find_unowned_pods_named(kube, identity, names).await
}

pub(crate) async fn find_unowned_pods_named(
    kube: &Client,
    identity: &ClusterIdentity,
    names: Vec<String>,
) -> Result<Vec<UnownedObject>, kube::Error> {
    let mut found = Vec::new();
    for name in names {
        let pods: Api<Pod> = Api::namespaced(kube.clone(), &identity.namespace);
        let pod = pods.get_opt(&name).await?;
        let ours = |pod: &Pod| pod.labels().get(CLUSTER_UID_LABEL) == Some(&identity.uid);
        let foreign = pod.filter(|pod| !ours(pod));
        found.extend(foreign.and_then(|pod| to_unowned_object_unless_ours(identity, &pod, &name)));
    }
    Ok(found)
}

struct ObjectOwnershipChecker<'a> {
    kube: &'a Client,
    identity: &'a ClusterIdentity,
    is_ours: &'a (dyn Fn(&str) -> bool + Sync),
}

impl ObjectOwnershipChecker<'_> {
    async fn find_name_conflict<K: NamespacedResource>(
        &self,
        cached: Option<&K>,
        name: &str,
    ) -> Result<Option<UnownedObject>, kube::Error> {
        if let Some(cached) = cached {
            return Ok(to_unowned_object_unless_ours(self.identity, cached, name));
        }
        if (self.is_ours)(&format!("{} {name}", K::kind(&()))) {
            return Ok(None);
        }
        let api: Api<K> = Api::namespaced(self.kube.clone(), &self.identity.namespace);
        let found = api.get_opt(name).await?;
        Ok(found.and_then(|found| to_unowned_object_unless_ours(self.identity, &found, name)))
    }
}

pub(super) fn to_unowned_object_unless_ours<K: Resource<DynamicType = ()>>(
    identity: &ClusterIdentity,
    object: &K,
    name: &str,
) -> Option<UnownedObject> {
    let owners = object.owner_references();
    if owners.iter().any(|owner| is_cluster_with_same_name(owner, identity)) {
        return None;
    }
    let owner = match (owners.first(), object.labels().get(CLUSTER_UID_LABEL)) {
        (Some(owner), _) => format!("{} {} ({})", owner.kind, owner.name, owner.api_version),
        (None, Some(uid)) => format!(
            "an earlier EtcdCluster {} (UID {uid}). Its members may still be running, and an \
             EtcdCluster with another name can join them (spec.bootstrap.join). Its PVCs outlast \
             this {}",
            identity.name,
            K::kind(&())
        ),
        (None, None) => "no known owner (it has no owner reference)".to_owned(),
    };
    let is_from_earlier_cluster =
        owners.is_empty() && object.labels().contains_key(CLUSTER_UID_LABEL);
    Some(UnownedObject {
        kind: K::kind(&()).into_owned(),
        name: name.to_owned(),
        owner,
        is_from_earlier_cluster,
    })
}

/// Whether `owner` is this EtcdCluster or an earlier one with the same name. The API group must match too, because
/// other operators also define an `EtcdCluster` kind.
fn is_cluster_with_same_name(owner: &OwnerReference, identity: &ClusterIdentity) -> bool {
    let group = owner.api_version.split('/').next();
    group == Some(&*<EtcdCluster as Resource>::group(&()))
        && owner.kind == <EtcdCluster as Resource>::kind(&())
        && owner.name == identity.name
}

/// Returns the deleted EtcdClusters that had this name and left PVCs behind, newest first.
#[must_use]
pub(super) fn find_deleted_clusters_with_same_name(
    claims: &PvcIndex,
    identity: &ClusterIdentity,
) -> Vec<DeletedClusterWithRetainedPvcs> {
    let kept = pvcs_of_clusters_with_same_name(claims, identity)
        .filter(|(_, claim)| is_left_by_deleted_cluster(claim, identity));
    let mut kept: Vec<_> = kept.collect();
    kept.sort_by_key(|(_, claim)| Reverse(adoption_or_creation_time(claim)));
    let mut clusters: Vec<(String, DeletedClusterWithRetainedPvcs)> = Vec::new();
    for (volumes, claim) in kept {
        let Some(uid) = claim.labels().get(CLUSTER_UID_LABEL).cloned() else { continue };
        // Group by name prefix (`data-UID`), so that PVCs stay together even if a later cluster adopted only some.
        match clusters.iter_mut().find(|(name, _)| *name == volumes) {
            Some((_, cluster)) => cluster.claims.push(claim.name_any()),
            None => clusters.push((
                volumes,
                DeletedClusterWithRetainedPvcs { uid, claims: vec![claim.name_any()] },
            )),
        }
    }
    let sorted = clusters.into_iter().map(|(_, mut cluster)| {
        cluster.claims.sort();
        cluster
    });
    sorted.collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_cluster_of_another_group_is_another_owner() {
        let identity = ClusterIdentity { uid: "u-1".to_owned(), ..ClusterIdentity::example() };
        let owned = |api_version: &str| {
            let owner = json!({
                "apiVersion": api_version, "kind": "EtcdCluster", "name": "demo", "uid": "u-0",
            });
            let set = json!({"metadata": {"name": "demo", "ownerReferences": [owner]}});
            let set: StatefulSet = serde_json::from_value(set).expect("a StatefulSet");
            to_unowned_object_unless_ours(&identity, &set, "demo")
        };
        assert_eq!(owned("etcd.etcd.io/v1alpha1"), None);
        assert_eq!(owned("etcd.etcd.io/v1"), None, "of a later release");
        for others in ["operator.etcd.io/v1alpha1", "etcd.aenix.io/v1alpha1"] {
            let unowned = owned(others).expect("an unowned object");
            assert!(unowned.owner.contains(others), "{}", unowned.owner);
        }
    }
}
