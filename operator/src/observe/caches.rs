//! The operator's caches of Kubernetes objects, and lookups of one cluster's objects in them.
//!
//! Invariants: nothing is read before the caches have synced, because until then they may lack existing objects.

use std::{borrow::Cow, collections::BTreeMap, sync::Arc};

use futures::{
    FutureExt,
    future::{BoxFuture, Shared},
};
use jiff::Timestamp;
use k8s_openapi::api::{
    apps::v1::StatefulSet,
    core::v1::{ConfigMap, PersistentVolumeClaim, Pod, Service},
    networking::v1::NetworkPolicy,
    policy::v1::PodDisruptionBudget,
};
use kube::{
    Api, Client, ResourceExt,
    runtime::reflector::{ObjectRef, Store},
};
use tokio::sync::Notify;

use super::{
    AgentPod, AgentState, CompressedObject, LatestBackupTracker, LiveObjects, LogArchiverPodView,
    Observed, PodView, agent_pod_view,
    indexes::{ClusterIndexes, PvcIndex, cluster_name_of_pvc, cluster_name_of_user},
    retained_claims::{belongs_to_other_cluster, pvc_name_prefix_for_cluster_uid},
    seeds::seed_pod_views,
    unowned, views,
};
use crate::{
    api::{EtcdCluster, EtcdUser},
    cluster::{
        desired::{Desired, RestoreSource},
        identity::{ClusterIdentity, START_EMPTY_ANNOTATION, USE_VOLUMES_ANNOTATION},
    },
    k8s::{indexed_store::IndexedStore, object::NamespacedResource},
    resources::{
        backup::{
            agent_pod::{
                PEER_URL_ANNOTATION, restore_pod_name, was_bootstrap_source_edited,
                was_bootstrap_version_edited,
            },
            archiver_pod::archiver_pod_name,
        },
        tls,
    },
};

/// Caches of everything the operator owns, each fed by one watch.
#[derive(Clone)]
pub struct ObjectCaches {
    pub pods: Store<CompressedObject<Pod>>,
    pub claims: Store<CompressedObject<PersistentVolumeClaim>>,
    pub stateful_sets: Store<CompressedObject<StatefulSet>>,
    pub config_maps: Store<CompressedObject<ConfigMap>>,
    pub services: Store<CompressedObject<Service>>,
    pub budgets: Store<CompressedObject<PodDisruptionBudget>>,
    /// Cache of NetworkPolicies. Startup does not wait for it to sync, because an RBAC role from an earlier operator
    /// release does not allow watching NetworkPolicies.
    pub policies: Store<CompressedObject<NetworkPolicy>>,
    /// EtcdUsers. Startup does not wait for this cache; users are unknown until it has synced.
    pub users: Store<EtcdUser>,
    pub latest_backups: LatestBackupTracker,
    /// Notified whenever a cache changes.
    pub changed: Arc<Notify>,
}

/// One cluster's state in Kubernetes, before any etcd member has been queried.
pub struct ClusterObjects {
    /// The planner's view of the objects.
    pub observed: Observed,
    /// The full objects, for drift detection.
    pub live: LiveObjects,
}

/// The caches will never sync because their watches have ended.
#[derive(Clone, Debug, thiserror::Error)]
#[error("the Kubernetes watches ended before their initial sync")]
pub struct CachesClosed;

/// The future returned by [`ObjectCaches::wait_until_synced`]. It fails when the operator is shutting down.
pub(crate) type CachesSynced = Shared<BoxFuture<'static, Result<(), CachesClosed>>>;

impl ClusterIndexes {
    /// Builds the indexes once from the current content of `caches`. They do not follow later changes.
    pub(crate) fn from_current_objects(caches: &ObjectCaches) -> Self {
        Self {
            claims: IndexedStore::from_current_objects(&caches.claims, cluster_name_of_pvc),
            users: IndexedStore::from_current_objects(&caches.users, cluster_name_of_user),
        }
    }
}

fn approved_predecessor(cluster: &EtcdCluster) -> Option<&String> {
    cluster.annotations().get(USE_VOLUMES_ANNOTATION).filter(|_| !cluster.is_bootstrapped())
}

impl ObjectCaches {
    /// Returns a future that completes once the required caches have synced. Call this once and give each waiter a
    /// clone of the future, because kube wakes only the last task that waits on a store.
    pub(crate) fn wait_until_synced(&self) -> CachesSynced {
        let stores = self.clone();
        let filled = async move {
            let all = futures::try_join!(
                stores.pods.wait_until_ready(),
                stores.claims.wait_until_ready(),
                stores.stateful_sets.wait_until_ready(),
                stores.config_maps.wait_until_ready(),
                stores.services.wait_until_ready(),
                stores.budgets.wait_until_ready(),
            );
            all.map(drop).map_err(|_| CachesClosed)
        };
        filled.boxed().shared()
    }

    /// Returns the cluster's Kubernetes objects from the caches.
    ///
    /// Pods and etcd configuration left by a deleted cluster of the same name are excluded. Its other leftover objects
    /// are included, because the operator must update them or wait for their deletion.
    #[must_use]
    pub fn cluster_objects(
        &self,
        identity: &ClusterIdentity,
        cluster: &EtcdCluster,
    ) -> ClusterObjects {
        let claims = ClusterIndexes::from_current_objects(self).claims;
        self.cluster_objects_using_pvc_index(&claims, identity, cluster)
    }

    /// Like [`Self::cluster_objects`], but uses an existing index of the PVCs.
    pub(crate) fn cluster_objects_using_pvc_index(
        &self,
        claims: &PvcIndex,
        identity: &ClusterIdentity,
        cluster: &EtcdCluster,
    ) -> ClusterObjects {
        let is_new = !cluster.is_bootstrapped();
        let given = approved_predecessor(cluster);
        let live = self.cached_objects_of_cluster(claims, identity, given);
        let start_empty = cluster.annotations().get(START_EMPTY_ANNOTATION).map(|it| it.trim());
        // Unlike the UID of an earlier cluster, this value cannot have been restored along with the EtcdCluster.
        let starts_empty = start_empty == Some(&identity.uid);
        let earlier = unowned::find_deleted_clusters_with_same_name;
        let earlier = if is_new { earlier(claims, identity) } else { Vec::new() };
        let mut earlier = earlier.into_iter();
        let seen = |claims: &BTreeMap<u32, PersistentVolumeClaim>| {
            let seen = claims.iter().map(|(o, claim)| (*o, views::claim_view(claim, identity)));
            seen.collect()
        };
        let approved_predecessor = given.map(|it| it.trim().to_owned());
        let given = given.is_some_and(|_| !live.unadopted_claims.is_empty());
        let left = live.unadopted_claims.iter();
        let left = left.map(|(o, it)| (*o, views::view_of_pvc_left_by_other_cluster(it, identity)));
        let (set, config) = (live.stateful_set.as_ref(), live.config_map.as_ref());
        let config = config.filter(|config| views::is_owned_by_cluster(*config, identity));
        let newest = earlier.next();
        let get_pod = |name: &str| get_cached_arc(&self.pods, name, &identity.namespace);
        let observed = Observed {
            deleted_cluster: newest
                .filter(|it| !given && !starts_empty && start_empty != Some(&it.uid)),
            awaits_restored_pvcs: is_new
                && cluster.labels().contains_key(crate::api::VELERO_RESTORE_LABEL)
                && !starts_empty
                && live.claims.is_empty()
                && live.unadopted_claims.is_empty(),
            older_deleted_clusters: earlier.collect(),
            pods: self.member_pods(identity),
            seeds: seed_pod_views(identity, get_pod),
            claims: seen(&live.claims),
            unadopted_claims: left.collect(),
            approved_predecessor,
            stateful_set: set.map(|set| views::stateful_set_view(set, identity)),
            config: config.map(|config| config.data.clone().unwrap_or_default()),
            status: cluster.status.clone().unwrap_or_default(),
            ..Observed::default()
        };
        ClusterObjects { observed, live }
    }

    /// Returns the state of the backup or restore pod called `name`, if this cluster owns that pod.
    #[must_use]
    pub(crate) fn agent_pod(&self, name: &str, identity: &ClusterIdentity) -> Option<AgentPod> {
        let pod = get_cached_arc(&self.pods, name, &identity.namespace)?;
        views::is_owned_by_cluster(&*pod, identity).then(|| agent_pod_view(&pod))
    }

    pub(super) fn cached_restore_pod(&self, identity: &ClusterIdentity) -> Option<Arc<Pod>> {
        let pod = get_cached_arc(&self.pods, &restore_pod_name(identity), &identity.namespace);
        pod.filter(|it| views::is_owned_by_cluster(&**it, identity))
    }

    /// Returns the state of the restore pod. The state is `Failed` if a spec edit has made the pod's result unusable:
    /// the pod restores other data than `source`, writes an outdated peer URL, or bootstraps another etcd version.
    pub(crate) fn observe_restore_pod(
        &self,
        desired: &Desired,
        source: Option<&RestoreSource>,
        now: Timestamp,
    ) -> Option<AgentPod> {
        let identity = &desired.identity;
        let pod = self.cached_restore_pod(identity)?;
        let mut view = agent_pod_view(&pod);
        view.mark_stuck_if_not_started_in_time(&pod, now);
        let url = pod.annotations().get(PEER_URL_ANNOTATION);
        let change = if url.is_some_and(|url| *url != identity.peer_url(0)) {
            "an edit of spec.tls changed the peer URL"
        } else if source.is_some_and(|it| was_bootstrap_source_edited(&pod, desired, it)) {
            "spec.bootstrap.restore was edited"
        } else if was_bootstrap_version_edited(&pod, desired) {
            "spec.version was edited"
        } else {
            return Some(view);
        };
        let message = format!("{change} during the restore, so the operator retries the restore");
        view.state = AgentState::Failed { message, finished: None };
        Some(view)
    }

    pub(crate) fn archiver_pod(&self, identity: &ClusterIdentity) -> Option<LogArchiverPodView> {
        let pod = get_cached_arc(&self.pods, &archiver_pod_name(identity), &identity.namespace)?;
        views::is_owned_by_cluster(&*pod, identity).then(|| LogArchiverPodView::from_pod(&pod))
    }

    /// Returns the PVCs that `cluster` owns, or has the user's approval to adopt.
    pub(crate) fn member_claims(
        &self,
        index: &PvcIndex,
        identity: &ClusterIdentity,
        cluster: &EtcdCluster,
    ) -> Vec<PersistentVolumeClaim> {
        let live = self.cached_objects_of_cluster(index, identity, approved_predecessor(cluster));
        live.claims.into_values().chain(live.unadopted_claims.into_values()).collect()
    }

    /// Returns the StatefulSet with this name, regardless of its owner.
    pub(crate) fn stateful_set(&self, name: &str, namespace: &str) -> Option<Arc<StatefulSet>> {
        get_cached_arc(&self.stateful_sets, name, namespace)
    }

    /// Whether a backup pod is currently reading or storing a snapshot of the cluster.
    #[must_use]
    pub(crate) fn is_backup_running(&self, identity: &ClusterIdentity) -> bool {
        self.latest_backups.is_backup_running(identity)
    }

    /// Returns the cluster's Kubernetes objects from the caches. To include PVCs that are being adopted from a deleted
    /// cluster, pass `deleted_cluster_uid`.
    fn cached_objects_of_cluster(
        &self,
        claims: &PvcIndex,
        identity: &ClusterIdentity,
        deleted_cluster_uid: Option<&String>,
    ) -> LiveObjects {
        let namespace = identity.namespace.as_str();
        let stateful_set = clone_cached_object(&self.stateful_sets, &identity.name, namespace);
        let volumes =
            Self::claim_template_name(claims, identity, stateful_set.as_ref(), deleted_cluster_uid);
        let named = ClusterIdentity { volumes: volumes.clone(), ..identity.clone() };
        let claims = (0..=crate::api::MAX_CLUSTER_SIZE).filter_map(|o| {
            Some((o, clone_cached_object(&self.claims, &named.pvc_name(o), namespace)?))
        });
        let (claims, left) =
            claims.partition(|(_, claim)| !belongs_to_other_cluster(claim, identity));
        let names = [identity.peer_service_name(), identity.client_service_name()];
        let services = names.into_iter().filter_map(|name| {
            Some((name.clone(), clone_cached_object(&self.services, &name, namespace)?))
        });
        let config_name = identity.config_map_name();
        LiveObjects {
            config_map: clone_cached_object(&self.config_maps, &config_name, namespace),
            stateful_set,
            services: services.collect(),
            budget: clone_cached_object(&self.budgets, &identity.name, namespace),
            policy: self.network_policy_if_cache_synced(identity),
            claims,
            unadopted_claims: left,
            volumes,
        }
    }

    /// Returns the name of the cluster's volume claim template, from the first of these sources that exists:
    /// 1. the StatefulSet `set`, if the cluster owns it,
    /// 2. the cluster's PVCs,
    /// 3. the PVCs that it is adopting from the deleted cluster `deleted_cluster_uid`.
    fn claim_template_name(
        claims: &PvcIndex,
        identity: &ClusterIdentity,
        set: Option<&StatefulSet>,
        deleted_cluster_uid: Option<&String>,
    ) -> Option<String> {
        match set.filter(|set| views::is_owned_by_cluster(*set, identity)) {
            Some(set) => {
                let templates = set.spec.as_ref()?.volume_claim_templates.as_ref()?;
                templates.first()?.metadata.name.clone()
            }
            None => {
                let of = |uid| pvc_name_prefix_for_cluster_uid(claims, identity, uid);
                of(&identity.uid).or_else(|| of(deleted_cluster_uid?.trim()))
            }
        }
    }

    /// Returns the NetworkPolicy: `None` until the cache has synced, `Some(None)` if the cluster has no policy.
    fn network_policy_if_cache_synced(
        &self,
        identity: &ClusterIdentity,
    ) -> Option<Option<NetworkPolicy>> {
        self.policies.wait_until_ready().now_or_never()?.ok()?;
        Some(clone_cached_object(&self.policies, &identity.name, &identity.namespace))
    }

    pub(crate) fn has_config_map(&self, name: &str, namespace: &str) -> bool {
        self.config_maps.get(&ObjectRef::new(name).within(namespace)).is_some()
    }

    pub(crate) fn ca_bundle_name_in_pod_template(
        &self,
        identity: &ClusterIdentity,
    ) -> Option<String> {
        let set = clone_cached_object(&self.stateful_sets, &identity.name, &identity.namespace)?;
        let annotations = set.spec?.template.metadata?.annotations?;
        annotations.get(tls::CA_BUNDLE_NAME_ANNOTATION).cloned()
    }

    /// The members' pods, by ordinal.
    #[must_use]
    pub(crate) fn member_pods(&self, identity: &ClusterIdentity) -> BTreeMap<u32, PodView> {
        let namespace = identity.namespace.as_str();
        views::pod_views(identity, |name| get_cached_arc(&self.pods, name, namespace))
    }
}

/// Returns the cached objects in `live`. If the cluster is bootstrapped but `live` has neither its StatefulSet nor its
/// ConfigMap, reads those two from the API server and adds them to the result, if they exist.
pub(crate) async fn fetch_uncached_objects<'a>(
    live: &'a LiveObjects,
    cluster: &EtcdCluster,
    identity: &ClusterIdentity,
    kube: &Client,
) -> kube::Result<Cow<'a, LiveObjects>> {
    if live.stateful_set.is_some() || live.config_map.is_some() || !cluster.is_bootstrapped() {
        return Ok(Cow::Borrowed(live));
    }
    let sets = Api::namespaced(kube.clone(), &identity.namespace);
    let configs = Api::namespaced(kube.clone(), &identity.namespace);
    Ok(Cow::Owned(LiveObjects {
        stateful_set: sets.get_opt(&identity.name).await?,
        config_map: configs.get_opt(&identity.config_map_name()).await?,
        ..live.clone()
    }))
}

fn clone_cached_object<K: NamespacedResource + Send + Sync + 'static>(
    store: &Store<CompressedObject<K>>,
    name: &str,
    namespace: &str,
) -> Option<K> {
    get_cached_arc(store, name, namespace).map(Arc::unwrap_or_clone)
}

pub(super) fn get_cached_arc<K: NamespacedResource + Send + Sync + 'static>(
    store: &Store<CompressedObject<K>>,
    name: &str,
    namespace: &str,
) -> Option<Arc<K>> {
    store.get(&ObjectRef::new(name).within(namespace)).map(|found| found.get_cached_or_unpack())
}
