//! Observes a simulated cluster by reading the simulator's memory instead of sending requests. Parsed objects are
//! cached, since most observations find no change.
//!
//! Invariant: the result is the same as if requests had been sent. For example, a member that is partitioned from the
//! test client is reported as not responding.

use std::sync::Arc;

use chaos::{
    adapter::{Adapter, cluster_kind},
    inspect::{PodWithAddress, pods, status},
    observation::{ListedMember, MemberList, MemberStatus},
    world::NAMESPACE,
};
use k8s_openapi::api::core::v1 as core;
use kube::api::DynamicObject;
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::Value;
use simulator::{
    etcd::StatusSnapshot,
    kubernetes::api::resource::{
        CONFIG_MAPS, LIMIT_RANGES, NODES, PERSISTENT_VOLUME_CLAIMS, PERSISTENT_VOLUMES, PODS,
        RESOURCE_QUOTAS, SECRETS, SERVICES, STATEFUL_SETS, STORAGE_CLASSES,
    },
};

use super::{ClusterAndPods, KubeErrorContext, User, UserResult};

/// A cluster's objects as stored in the simulated API server.
#[derive(Clone, Debug, Default)]
pub(super) struct UnparsedClusterObjects {
    pub(super) cluster: Option<Arc<Value>>,
    pub(super) pods: Vec<Arc<Value>>,
    /// All PVCs in the namespace.
    claims: Vec<Arc<Value>>,
}

/// The objects of the cluster's namespace, the nodes and the PersistentVolumes.
#[derive(Debug, Default)]
pub(crate) struct KubernetesObjects {
    pub(crate) cluster: Arc<Value>,
    pub(crate) stateful_set: Arc<Value>,
    pub(crate) pods: Vec<Arc<Value>>,
    pub(crate) services: Vec<Arc<Value>>,
    pub(crate) secrets: Vec<Arc<Value>>,
    pub(crate) config_maps: Vec<Arc<Value>>,
    pub(crate) volumes: Vec<Arc<Value>>,
    pub(crate) nodes: Vec<Arc<Value>>,
    pub(crate) storage_classes: Vec<Arc<Value>>,
    pub(crate) has_quota_or_limit_range: bool,
}

impl User {
    /// Reads the objects that the status is compared with. Returns `None` unless this project's operator runs on a
    /// simulated Kubernetes, and the cluster exists.
    pub(crate) fn read_objects_for_fact_checks(&self, cluster: &str) -> Option<KubernetesObjects> {
        let kubernetes = self.world.kubernetes().filter(|_| self.world.adapter().is_none())?;
        let effective = self.read_simulated_cluster(cluster)?;
        kubernetes.with_api_server_state(|api| {
            let list = |resource| api.list(resource, Some(NAMESPACE));
            Some(KubernetesObjects {
                cluster: effective,
                stateful_set: api.get(&STATEFUL_SETS, NAMESPACE, cluster).unwrap_or_default(),
                pods: list(&PODS),
                services: list(&SERVICES),
                secrets: list(&SECRETS),
                config_maps: list(&CONFIG_MAPS),
                volumes: api.list(&PERSISTENT_VOLUMES, None),
                nodes: api.list(&NODES, None),
                storage_classes: api.list(&STORAGE_CLASSES, None),
                has_quota_or_limit_range: !(list(&RESOURCE_QUOTAS).is_empty()
                    && list(&LIMIT_RANGES).is_empty()),
            })
        })
    }

    /// Reads this project's EtcdCluster from the simulated API server, with the spec that is in effect.
    pub(super) fn read_simulated_cluster(&self, name: &str) -> Option<Arc<Value>> {
        let (cluster, set) = self.world.kubernetes()?.with_api_server_state(|api| {
            let (api_version, kind) = cluster_kind(None);
            let cluster = api.get(&*api.resource_of_kind(api_version, kind)?, NAMESPACE, name)?;
            Some((cluster, api.get(&STATEFUL_SETS, NAMESPACE, name)))
        })?;
        Some(self.effective_cluster.lock().translate(cluster, set))
    }

    /// Reads a cluster's objects directly from the simulated API server. Returns `None` if Kubernetes is not simulated.
    pub(super) fn read_simulated_objects(&self, cluster: &str) -> Option<UnparsedClusterObjects> {
        self.world.kubernetes()?.with_api_server_state(|api| {
            let (api_version, kind) = cluster_kind(self.world.adapter());
            let kind = api.resource_of_kind(api_version, kind)?;
            Some(UnparsedClusterObjects {
                cluster: api.get(&kind, NAMESPACE, cluster),
                pods: api.list(&PODS, Some(NAMESPACE)),
                claims: api.list(&PERSISTENT_VOLUME_CLAIMS, Some(NAMESPACE)),
            })
        })
    }
}

impl UnparsedClusterObjects {
    fn has_same_object_versions(&self, other: &Self) -> bool {
        let same = |ours: &[Arc<Value>], theirs: &[Arc<Value>]| {
            let pairs = || ours.iter().zip(theirs);
            ours.len() == theirs.len() && pairs().all(|(one, other)| Arc::ptr_eq(one, other))
        };
        same(self.cluster.as_slice(), other.cluster.as_slice())
            && same(&self.pods, &other.pods)
            && same(&self.claims, &other.claims)
    }
}

/// Caches the last parsed cluster together with the objects it was parsed from.
#[derive(Default)]
pub(super) struct ParsedClusterCache {
    last: Option<(UnparsedClusterObjects, ClusterAndPods)>,
    pods: ParseCache<core::Pod>,
    claims: ParseCache<core::PersistentVolumeClaim>,
}

impl ParsedClusterCache {
    /// Parses the cluster's objects, or returns the cached result if they are unchanged.
    pub(super) fn parse_or_reuse_cluster(
        &mut self,
        stored: UnparsedClusterObjects,
        cluster: &str,
        adapter: Option<&Adapter>,
    ) -> UserResult<ClusterAndPods> {
        if let Some((before, parsed)) = &self.last
            && before.has_same_object_versions(&stored)
        {
            return Ok(parsed.clone());
        }
        let object = stored.cluster.as_deref().map(DynamicObject::deserialize).transpose();
        let object = object.context("read the EtcdCluster")?;
        let found = self.pods.parse_or_reuse(&stored.pods).context("read the pods")?;
        let claims = self.claims.parse_or_reuse(&stored.claims).context("read the PVCs")?;
        let parsed = (
            object.as_ref().map(|it| status::parse_cluster(it, adapter)),
            pods::select_member_pods(cluster, found, claims, adapter),
        );
        self.last = Some((stored, parsed.clone()));
        Ok(parsed)
    }
}

/// Parsed objects of one kind, each with its source JSON, so that only changed objects are parsed again.
#[derive(Default)]
struct ParseCache<T> {
    stored: Vec<Arc<Value>>,
    objects: Vec<T>,
}

impl<T: DeserializeOwned> ParseCache<T> {
    fn parse_or_reuse(&mut self, stored: &[Arc<Value>]) -> Result<&[T], serde_json::Error> {
        let mut before: Vec<_> = self.stored.drain(..).zip(self.objects.drain(..)).collect();
        for object in stored {
            self.objects.push(match before.iter().position(|it| Arc::ptr_eq(&it.0, object)) {
                Some(place) => before.swap_remove(place).1,
                None => T::deserialize(&**object)?,
            });
            self.stored.push(Arc::clone(object));
        }
        Ok(&self.objects)
    }
}

/// A simulated member that is at most this many Raft entries behind is assumed able to serve linearizable reads.
const MAX_APPLY_LAG_ENTRIES: u64 = 4;

/// Returns the status that each pod's member would report if queried, computed from the in-process `snapshots`.
pub(super) fn member_statuses(
    pods: &[PodWithAddress],
    snapshots: Vec<Option<StatusSnapshot>>,
) -> Vec<Option<MemberStatus>> {
    let with_pods = snapshots.into_iter().zip(pods);
    let reachable: Vec<Option<StatusSnapshot>> =
        with_pods.map(|(snapshot, (_, address))| snapshot.filter(|_| address.is_some())).collect();
    // A linearizable read succeeds if the member's leader confirms it in the same term and the member has applied all
    // earlier entries. That is immediate if only client writes are in flight.
    let newest = reachable.iter().flatten().max_by_key(|it| it.applied);
    let catches_up = |snapshot: &StatusSnapshot, newest: &StatusSnapshot| {
        let missing = newest.applied - snapshot.applied;
        missing == 0 || missing <= MAX_APPLY_LAG_ENTRIES && snapshot.members == newest.members
    };
    let leads = |snapshot: &StatusSnapshot| {
        let mut leaders = reachable.iter().flatten().filter(|it| it.leader == it.id);
        let followed = (snapshot.leader, snapshot.term);
        leaders.any(|leader| (leader.id, leader.term) == followed && has_quorum(leader, &reachable))
    };
    let statuses = reachable.iter().map(|snapshot| {
        let snapshot = snapshot.as_ref()?;
        let current = leads(snapshot) && newest.is_some_and(|newest| catches_up(snapshot, newest));
        Some(member_status(snapshot, current))
    });
    statuses.collect()
}

/// Whether a majority of voters follow `leader`. Asking only the leader is not enough: after a pause, it may still
/// claim to lead although another member has replaced it.
fn has_quorum(leader: &StatusSnapshot, reachable: &[Option<StatusSnapshot>]) -> bool {
    let follows = |id: u64| {
        let mut all = reachable.iter().flatten();
        all.any(|it| (it.id, it.leader, it.term) == (id, leader.id, leader.term))
    };
    let voters = leader.members.iter().filter(|(.., learner)| !learner);
    let following = voters.clone().filter(|(id, ..)| follows(*id));
    following.count() * 2 > voters.count()
}

fn member_status(snapshot: &StatusSnapshot, linearizable: bool) -> MemberStatus {
    let listed = snapshot.members.iter().cloned();
    let mut members: Vec<ListedMember> =
        listed.map(|(id, name, learner)| ListedMember { id, name, learner }).collect();
    members.sort();
    let list = MemberList { linearizable, members };
    MemberStatus {
        cluster: snapshot.cluster,
        id: snapshot.id,
        leader: snapshot.leader,
        learner: snapshot.learner,
        applied: snapshot.applied,
        revision: snapshot.revision,
        database: snapshot.database,
        version: snapshot.version.clone(),
        list: (!snapshot.learner).then_some(list),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member_state(id: u64, leader: u64, term: u64) -> Option<StatusSnapshot> {
        Some(StatusSnapshot {
            cluster: 7,
            id,
            leader,
            term,
            learner: false,
            applied: 10,
            revision: 1,
            database: 0,
            version: "3.5.21".to_owned(),
            members: vec![(2, "b".to_owned(), false), (1, "a".to_owned(), false)],
        })
    }

    fn linearizable_flags(snapshots: Vec<Option<StatusSnapshot>>) -> Vec<Option<bool>> {
        let pod = || (chaos::observation::ObservedPod::default(), Some("10.0.0.1".to_owned()));
        let pods: Vec<PodWithAddress> = snapshots.iter().map(|_| pod()).collect();
        let statuses = member_statuses(&pods, snapshots).into_iter();
        statuses.map(|member| Some(member?.list?.linearizable)).collect()
    }

    #[test]
    fn member_list_is_linearizable_under_a_confirmed_leader() {
        let both = linearizable_flags(vec![member_state(1, 1, 5), member_state(2, 1, 5)]);
        assert_eq!(both, [Some(true), Some(true)]);
        let of_three = |id, term| {
            let mut state = member_state(id, 1, term)?;
            state.members.push((3, "c".to_owned(), false));
            Some(state)
        };
        let left_behind = linearizable_flags(vec![of_three(1, 5), of_three(2, 4), of_three(3, 5)]);
        assert_eq!(left_behind, [Some(true), Some(false), Some(true)]);
        let nobody_follows = linearizable_flags(vec![member_state(1, 1, 5), member_state(2, 1, 4)]);
        assert_eq!(nobody_follows, [Some(false), Some(false)]);
        let leaderless =
            linearizable_flags(vec![None, member_state(2, 1, 5), member_state(3, 0, 5)]);
        assert_eq!(leaderless, [None, Some(false), Some(false)]);
    }

    #[test]
    fn member_list_is_not_linearizable_on_a_lagging_member() {
        let behind = |applied: u64, members: usize| {
            let mut state = member_state(1, 1, 5)?;
            state.members.truncate(members);
            Some(StatusSnapshot { applied, ..state })
        };
        let flags = |leader| linearizable_flags(vec![leader, member_state(2, 1, 5)]);
        assert_eq!(flags(behind(1, 2)), [Some(false), Some(true)], "far behind");
        assert_eq!(flags(behind(9, 1)), [Some(false), Some(true)], "membership change not applied");
        assert_eq!(flags(behind(9, 2)), [Some(true), Some(true)], "only a put not applied");
    }

    #[test]
    fn a_member_in_a_pod_without_an_address_is_not_seen() {
        let pods = [(chaos::observation::ObservedPod::default(), None)];
        assert_eq!(member_statuses(&pods, vec![member_state(1, 1, 5)]), [None]);
    }

    #[test]
    fn changed_objects_are_parsed_again() {
        let stored = |ready: u32| UnparsedClusterObjects {
            cluster: Some(Arc::new(serde_json::json!({
                "apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdCluster",
                "metadata": {"name": "demo", "uid": "u"}, "status": {"readyReplicas": ready},
            }))),
            ..UnparsedClusterObjects::default()
        };
        let ready = |parsed: ClusterAndPods| parsed.0.map(|(resource, _)| resource.ready);
        let (mut cache, first) = (ParsedClusterCache::default(), stored(1));
        let read = cache.parse_or_reuse_cluster(first.clone(), "demo", None).expect("readable");
        assert_eq!(ready(read), Some(1));
        let again = cache.parse_or_reuse_cluster(first, "demo", None).expect("readable");
        assert_eq!(ready(again), Some(1));
        let changed = cache.parse_or_reuse_cluster(stored(2), "demo", None).expect("readable");
        assert_eq!(ready(changed), Some(2));
    }
}
