//! Determines a cluster's voters, and which volumes hold copies of its data, by inspecting its containers and volumes.
//!
//! A pod or PVC counts as a member's if its name ends in `<cluster name>-<ordinal>`.

use std::{collections::BTreeSet, sync::Arc};

use serde_json::Value;
use simulator::{
    etcd::DataDirSummary,
    kubernetes::api::{
        ApiServer,
        resource::{NODES, PERSISTENT_VOLUME_CLAIMS, PERSISTENT_VOLUMES, PODS, STATEFUL_SETS},
    },
    world::World,
};

use super::desired_size::desired_size;
use crate::{
    adapter::{Adapter, cluster_kind},
    destructive_call::{ClusterDataPlacement, MemberDataDirState, VolumeWithMemberData},
    world::{Containers, RunningMember, Volume},
};

pub(super) struct EtcdClusterObjects {
    pub(super) cluster: Arc<Value>,
    wanted: Option<i64>,
    pub(super) pods: Vec<Arc<Value>>,
    /// All pods of the namespace, which may include external members.
    neighbours: Vec<Arc<Value>>,
    pub(super) claims: Vec<Arc<Value>>,
    volumes: Vec<Arc<Value>>,
    nodes: Vec<Arc<Value>>,
}

fn is_member_pod_or_pvc_name(name: &str, cluster: &str) -> bool {
    let Some((rest, ordinal)) = name.rsplit_once('-') else { return false };
    let of_cluster = rest.strip_suffix(cluster);
    ordinal.parse::<u32>().is_ok()
        && of_cluster.is_some_and(|it| it.is_empty() || it.ends_with('-'))
}

pub(super) fn object_name(object: &Value) -> &str {
    object["metadata"]["name"].as_str().unwrap_or_default()
}

pub(super) fn is_terminating(object: &Value) -> bool {
    !object["metadata"]["deletionTimestamp"].is_null()
}

pub(super) fn list_clusters(api: &ApiServer, namespace: &str) -> Vec<Arc<Value>> {
    let kind = api.resource_of_kind("etcd.etcd.io/v1alpha1", "EtcdCluster");
    kind.map_or_else(Vec::new, |kind| api.list(&kind, Some(namespace)))
}

impl EtcdClusterObjects {
    /// Collects the objects of the EtcdCluster that owns the Kubernetes object `name`. Ownership is inferred from the
    /// name: for example, `demo-config`, `demo-1` and `data-demo-1` all belong to cluster `demo`.
    pub(super) fn for_cluster_owning_object(
        api: &ApiServer,
        namespace: &str,
        name: &str,
    ) -> Option<Self> {
        let mut clusters = list_clusters(api, namespace);
        let goes_on = |cluster: &str| {
            let rest = name.strip_prefix(cluster);
            rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('-'))
        };
        clusters.retain(|it| {
            goes_on(object_name(it)) || is_member_pod_or_pvc_name(name, object_name(it))
        });
        // Prefer the longest name: `my-demo-0` also looks like a member of `demo`.
        let cluster = clusters.into_iter().max_by_key(|it| object_name(it).len())?;
        Some(Self::for_cluster(api, namespace, cluster))
    }

    pub(super) fn for_cluster(api: &ApiServer, namespace: &str, cluster: Arc<Value>) -> Self {
        let its = |mut objects: Vec<Arc<Value>>, name: fn(&Value) -> &str| {
            objects.retain(|it| is_member_pod_or_pvc_name(name(it), object_name(&cluster)));
            objects
        };
        let stateful_set = api.get(&STATEFUL_SETS, namespace, object_name(&cluster));
        Self {
            pods: its(api.list(&PODS, Some(namespace)), object_name),
            neighbours: api.list(&PODS, Some(namespace)),
            claims: its(api.list(&PERSISTENT_VOLUME_CLAIMS, Some(namespace)), object_name),
            volumes: its(api.list(&PERSISTENT_VOLUMES, None), volume_claim_name),
            nodes: api.list(&NODES, None),
            wanted: desired_size(&cluster, stateful_set.as_deref()),
            cluster,
        }
    }

    /// Collects the objects of a cluster that a third-party operator manages. `adapter` describes how to find them.
    pub(super) fn for_third_party_cluster(
        adapter: &Adapter,
        api: &ApiServer,
        namespace: &str,
    ) -> Option<Self> {
        let (api_version, kind) = cluster_kind(Some(adapter));
        let kind = api.resource_of_kind(api_version, kind)?;
        let cluster = api.list(&kind, Some(namespace)).pop()?;
        let mut pods = api.list(&PODS, Some(namespace));
        pods.retain(|pod| adapter.pods.selects_pod(pod, object_name(&cluster)));
        let sizes = adapter.read.target.iter().chain([&adapter.read.wanted]);
        Some(Self {
            pods,
            neighbours: Vec::new(),
            // Third-party operators are tested with only one cluster, so every volume belongs to it.
            claims: api.list(&PERSISTENT_VOLUME_CLAIMS, Some(namespace)),
            volumes: api.list(&PERSISTENT_VOLUMES, None),
            nodes: api.list(&NODES, None),
            // Only this project's operator promises to keep all copies at size 0; others must keep one.
            wanted: sizes.filter_map(|it| it.eval_int(&cluster)).min().map(|size| size.max(1)),
            cluster,
        })
    }

    /// Returns those of `claims` whose volume has the reclaim policy `Delete`.
    pub(super) fn unretained_claims<'a>(
        &self,
        claims: impl Iterator<Item = &'a str>,
    ) -> BTreeSet<String> {
        let deleted = |claim: &&str| {
            let volume = self.volumes.iter().find(|it| self.unique_volume_name(it) == *claim);
            volume.is_some_and(|it| it["spec"]["persistentVolumeReclaimPolicy"] == "Delete")
        };
        claims.filter(deleted).map(str::to_owned).collect()
    }

    pub(super) fn member_data_placement(&self, runtime: &dyn Containers) -> ClusterDataPlacement {
        let wanted = self.wanted.and_then(|size| u32::try_from(size).ok());
        let statuses = self.pods.iter().filter_map(|pod| {
            let uid = pod["metadata"]["uid"].as_str()?;
            Some((&**pod, runtime.running_member(uid)?))
        });
        let statuses = statuses_of_current_cluster(statuses.collect());
        let (diverged, sound): (Vec<_>, Vec<_>) =
            statuses.iter().partition(|it| has_raft_log_diverged(it, &statuses));
        let external = self.running_external_voters(runtime);
        let newest = sound.into_iter().max_by_key(|it| it.applied);
        let members = newest.or(external.first().map(|it| &it.1)).map(|it| &it.members);
        let mut volumes = self.inspect_volumes(runtime, &external);
        for volume in &mut volumes {
            volume.data.retain(|data| diverged.iter().all(|it| it.id != data.member));
        }
        let ids = |learners: bool| {
            let members = members.into_iter().flatten();
            let chosen = members.filter(move |(_, learner)| **learner == learners);
            chosen.map(|(id, ..)| *id).collect::<BTreeSet<u64>>()
        };
        ClusterDataPlacement {
            wanted: wanted.filter(|_| !is_terminating(&self.cluster)),
            voters: members.map(|_| ids(false)),
            learners: ids(true),
            volumes,
        }
    }

    /// Removes the data of `member` from `placement` if it is the only intact copy, most voters are corrupt, and its
    /// volume is retained. The operator is allowed to replace such a member, because a comparison of the members'
    /// hashes makes it look like the only corrupt one.
    pub(super) fn exclude_member_data_if_outvoted(
        &self,
        runtime: &dyn Containers,
        placement: &mut ClusterDataPlacement,
        member: u64,
    ) {
        let flipped = self.disks(runtime).filter(|it| it.is_database_corrupt());
        let data = flipped.flat_map(|disk| disk.ignoring_bit_flips().data_dirs());
        let corrupt: BTreeSet<u64> = data.map(|it| it.member).collect();
        if !is_outvoted_by_corrupt_majority(placement, member, &corrupt) {
            return;
        }
        let unretained =
            self.unretained_claims(placement.volumes.iter().map(|it| it.claim.as_str()));
        for volume in placement.volumes.iter_mut().filter(|it| !unretained.contains(&it.claim)) {
            volume.data.retain(|data| data.member != member);
        }
    }

    /// Removes the data of `member` from `placement` if its volume was rolled back, and its etcd is too old to replay the
    /// lost entries. The operator is allowed to replace such a member.
    pub(super) fn exclude_member_data_if_unable_to_catch_up(
        &self,
        runtime: &dyn Containers,
        placement: &mut ClusterDataPlacement,
        member: u64,
    ) {
        let mut summaries = self.disks(runtime).flat_map(|disk| disk.data_dirs());
        if summaries.any(|it| it.member == member && it.has_failed_to_catch_up) {
            for volume in &mut placement.volumes {
                volume.data.retain(|data| data.member != member);
            }
        }
    }

    fn disks(&self, runtime: &dyn Containers) -> impl Iterator<Item = Arc<dyn Volume>> {
        self.volumes.iter().filter_map(|it| runtime.volume(object_name(it)))
    }

    /// Returns the voters in other pods that belong to the etcd cluster whose data is on the volumes, with their pods.
    fn running_external_voters(&self, runtime: &dyn Containers) -> Vec<(&str, RunningMember)> {
        let is_own = |pod: &Arc<Value>| self.pods.iter().any(|it| Arc::ptr_eq(it, pod));
        let others = self.neighbours.iter().filter(|it| !is_own(it)).filter_map(|pod| {
            Some((object_name(pod), runtime.running_member(pod["metadata"]["uid"].as_str()?)?))
        });
        let is_joined = |member: &RunningMember| {
            self.disks(runtime).flat_map(|it| it.data_dirs()).any(|it| it.cluster == member.cluster)
        };
        others.filter(|(_, it)| it.members.get(&it.id) == Some(&false) && is_joined(it)).collect()
    }

    fn inspect_volumes(
        &self,
        runtime: &dyn Containers,
        external: &[(&str, RunningMember)],
    ) -> Vec<VolumeWithMemberData> {
        let disks = self
            .volumes
            .iter()
            .filter_map(|volume| Some((&**volume, runtime.volume(object_name(volume))?)));
        let disks: Vec<(&Value, Arc<dyn Volume>)> = disks.collect();
        let others_with = |claim: &str, contents: &DataDirSummary| {
            let other_disks = disks.iter().filter(|(volume, _)| volume_claim_name(volume) != claim);
            let with = other_disks.filter(|(_, disk)| disk.contains_entry(&contents.committed));
            let external = external.iter().filter(|(_, it)| {
                it.cluster == contents.cluster && it.applied >= contents.committed.index
            });
            let names = with.map(|(volume, _)| self.unique_volume_name(volume));
            names.chain(external.map(|it| it.0)).map(str::to_owned).collect()
        };
        let inspect = |(volume, disk): &(&Value, Arc<dyn Volume>)| {
            let claim = self.unique_volume_name(volume);
            // etcd may refuse to run on a log that was rolled back, so it does not count as a copy.
            let copies = disk.data_dirs().into_iter().filter(|contents| !contents.is_rolled_back);
            // A seed or a restored backup has no writes of its own until its member has started. The seed of a single
            // member can elect itself if it runs for long enough.
            let copies = copies.filter(|it| it.has_had_leader() && !it.was_always_isolated);
            // A recreated PVC may hold a snapshot from another time, which the operator must not start beyond a quorum.
            let held_back = self.held_back_member(volume);
            let copies = copies.filter(|it| Some(it.member) != held_back);
            let data = copies.map(|contents| MemberDataDirState {
                member: contents.member,
                committed: contents.committed.index,
                also_on: others_with(volume_claim_name(volume), &contents),
            });
            VolumeWithMemberData {
                claim: claim.to_owned(),
                in_reach: self.is_mountable(volume),
                going: self.claims.iter().any(|it| object_name(it) == claim && is_terminating(it)),
                data: data.collect(),
            }
        };
        disks.iter().map(inspect).collect()
    }

    /// Returns the member that the operator holds back on `volume`, if the volume's PVC is not its first one.
    fn held_back_member(&self, volume: &Value) -> Option<u64> {
        let uid = volume["spec"]["claimRef"]["uid"].as_str()?;
        let claim = self.claims.iter().find(|it| it["metadata"]["uid"] == uid)?;
        let id = claim["metadata"]["annotations"]["etcd.etcd.io/held-back-member"].as_str()?;
        u64::from_str_radix(id, 16).ok().filter(|_| !object_name(volume).ends_with(uid))
    }

    /// Returns a unique name for the PersistentVolume `volume`: normally the name of its PVC. If a newer PVC has taken
    /// that name, returns the PersistentVolume's own name, so that the old and new volumes are not confused.
    fn unique_volume_name<'a>(&self, volume: &'a Value) -> &'a str {
        let (claim, uid) = (volume_claim_name(volume), &volume["spec"]["claimRef"]["uid"]);
        let is_another =
            |it: &Arc<Value>| object_name(it) == claim && it["metadata"]["uid"] != *uid;
        let is_name_taken = !uid.is_null() && self.claims.iter().any(is_another);
        if is_name_taken { object_name(volume) } else { claim }
    }

    /// Whether a pod can still mount the PersistentVolume `volume`. This requires that:
    ///
    /// - The volume's original PVC exists. A terminating PVC counts only while a pod uses it.
    /// - Some node, even one that is down, matches the volume's node affinity.
    fn is_mountable(&self, volume: &Value) -> bool {
        let uid = &volume["spec"]["claimRef"]["uid"];
        let claim = self.claims.iter().find(|it| it["metadata"]["uid"] == *uid);
        let lasts =
            claim.is_some_and(|it| !is_terminating(it) || self.is_claim_in_use(object_name(it)));
        let terms = volume["spec"]["nodeAffinity"]["required"]["nodeSelectorTerms"].as_array();
        let has_node = terms.is_none_or(|terms| {
            let fits = |node: &Arc<Value>| terms.iter().any(|term| node_matches_term(node, term));
            self.nodes.iter().any(fits)
        });
        lasts && has_node
    }

    /// Whether a pod that is not terminating uses the PVC.
    fn is_claim_in_use(&self, claim: &str) -> bool {
        let mut pods = self.pods.iter().filter(|pod| !is_terminating(pod));
        pods.any(|pod| pod_claim_names(pod).any(|it| it == claim))
    }
}

/// Drops the statuses of members whose etcd cluster was replaced by a restore, because their membership is obsolete.
///
/// Such members are terminating. If the restored member is terminating too, its pod is the newest one.
fn statuses_of_current_cluster(statuses: Vec<(&Value, RunningMember)>) -> Vec<RunningMember> {
    let remaining = statuses.iter().filter(|(pod, _)| !is_terminating(pod));
    let newest =
        || statuses.iter().max_by_key(|(pod, _)| pod["metadata"]["creationTimestamp"].as_str());
    let current = remaining.max_by_key(|(_, status)| status.applied).or_else(newest);
    let cluster = current.map(|(_, status)| status.cluster);
    let statuses = statuses.into_iter().map(|(_, status)| status);
    statuses.filter(|status| Some(status.cluster) == cluster).collect()
}

/// Whether most voters are in `corrupt`, and `member` is the only voter with intact data according to `placement`.
///
/// False until etcd raises a `CORRUPT` alarm, because until then `placement` counts corrupt copies as intact.
fn is_outvoted_by_corrupt_majority(
    placement: &ClusterDataPlacement,
    member: u64,
    corrupt: &BTreeSet<u64>,
) -> bool {
    let Some(voters) = &placement.voters else { return false };
    voters.intersection(corrupt).count() > voters.len() / 2
        && placement.voters_with_data() == BTreeSet::from([member])
}

/// Whether the Raft log of `member` has diverged from the other members' logs. Such a member holds no valid copy of the
/// cluster's data.
///
/// Divergence is inferred from member lists. Suppose that two members, at applied indexes 10 and 30, both list member
/// X. Removed members never rejoin, so every list between those indexes must include X. A member at index 20 that does
/// not list X has therefore diverged.
fn has_raft_log_diverged(member: &RunningMember, all: &[RunningMember]) -> bool {
    let knows = |it: &RunningMember, id: u64| it.members.contains_key(&id);
    let mut earlier = all.iter().filter(|it| it.applied <= member.applied);
    earlier.any(|before| {
        let later = || all.iter().filter(|it| it.applied >= member.applied && it.id != before.id);
        let mut unknown = before.members.keys().filter(|id| !knows(member, **id));
        unknown.any(|id| later().any(|it| knows(it, *id)))
    })
}

pub(super) fn pod_claim_names(pod: &Value) -> impl Iterator<Item = &str> {
    let volumes = pod["spec"]["volumes"].as_array().into_iter().flatten();
    volumes.filter_map(|it| it["persistentVolumeClaim"]["claimName"].as_str())
}

fn volume_claim_name(volume: &Value) -> &str {
    volume["spec"]["claimRef"]["name"].as_str().unwrap_or_default()
}

fn node_matches_term(node: &Value, term: &Value) -> bool {
    let mut expressions = term["matchExpressions"].as_array().into_iter().flatten();
    expressions.all(|it| {
        let label = it["key"].as_str().map(|key| &node["metadata"]["labels"][key]);
        let mut values = it["values"].as_array().into_iter().flatten();
        it["operator"] != "In" || label.is_some_and(|label| values.any(|it| it == label))
    })
}

pub(super) fn cluster_containing_member(
    world: &World,
    runtime: &dyn Containers,
    namespace: &str,
    member: u64,
) -> Option<EtcdClusterObjects> {
    let all = world.with_api_server_state(|api| {
        let clusters = list_clusters(api, namespace).into_iter();
        let all = clusters.map(|cluster| EtcdClusterObjects::for_cluster(api, namespace, cluster));
        all.collect::<Vec<_>>()
    });
    all.into_iter().find(|objects| {
        let uids = objects.pods.iter().filter_map(|pod| pod["metadata"]["uid"].as_str());
        uids.filter_map(|uid| runtime.running_member(uid))
            .any(|it| it.members.contains_key(&member))
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::example::data_placement;

    #[test]
    fn only_a_single_intact_voter_is_outvoted_by_a_corrupt_majority() {
        let outvoted = |voters: u64, intact: &[u64], corrupt: &[u64]| {
            let corrupt: BTreeSet<u64> = corrupt.iter().copied().collect();
            is_outvoted_by_corrupt_majority(&data_placement(3, voters, intact), 1, &corrupt)
        };
        assert!(outvoted(3, &[1], &[2, 3]));
        assert!(!outvoted(3, &[1, 2, 3], &[2, 3]), "there is no alarm yet");
        assert!(!outvoted(2, &[1], &[2, 3]), "member 3 is not a voter");
        assert!(!outvoted(5, &[1, 2], &[3, 4, 5]), "two intact members agree");
    }

    #[test]
    fn a_restored_member_replaces_the_old_members_even_while_its_pod_terminates() {
        let status = |cluster, applied| RunningMember::new(cluster, cluster, applied, [].into());
        let pod = |created: &str, deleted: Option<&str>| {
            let metadata = json!({"creationTimestamp": created, "deletionTimestamp": deleted});
            json!({"metadata": metadata})
        };
        let deleted = Some("2026-01-01T00:05:00Z");
        let old = pod("2026-01-01T00:00:10Z", deleted);
        for deleted in [None, deleted] {
            let restored = pod("2026-01-01T00:03:00Z", deleted);
            let statuses = vec![(&restored, status(2, 4)), (&old, status(1, 900))];
            assert_eq!(statuses_of_current_cluster(statuses), [status(2, 4)], "{deleted:?}");
        }
    }

    #[test]
    fn member_objects_end_with_cluster_name_and_ordinal() {
        for name in ["demo-0", "data-1f-demo-12"] {
            assert!(is_member_pod_or_pvc_name(name, "demo"), "{name}");
        }
        for name in ["demo", "demo-x", "demo-beside-0", "mydemo-0"] {
            assert!(!is_member_pod_or_pvc_name(name, "demo"), "{name}");
        }
    }

    #[test]
    fn a_retained_volume_is_not_confused_with_a_later_claim_of_the_same_name() {
        let volume = |uid: &str, policy: &str| {
            let claim = json!({"name": "data-demo-4", "uid": uid});
            let spec = json!({"claimRef": claim, "persistentVolumeReclaimPolicy": policy});
            Arc::new(json!({"metadata": {"name": format!("pvc-{uid}")}, "spec": spec}))
        };
        let objects = EtcdClusterObjects {
            neighbours: Vec::new(),
            cluster: Arc::new(Value::Null),
            wanted: None,
            pods: Vec::new(),
            claims: vec![Arc::new(json!({"metadata": {"name": "data-demo-4", "uid": "new"}}))],
            volumes: vec![volume("old", "Retain"), volume("new", "Delete")],
            nodes: Vec::new(),
        };
        let labels: Vec<&str> =
            objects.volumes.iter().map(|it| objects.unique_volume_name(it)).collect();
        assert_eq!(labels, ["pvc-old", "data-demo-4"]);
        let deleted = objects.unretained_claims(["data-demo-4"].into_iter());
        assert!(deleted.contains("data-demo-4"));
    }

    #[test]
    fn local_volume_matches_only_its_node() {
        let term = json!({"matchExpressions": [
            {"key": "kubernetes.io/hostname", "operator": "In", "values": ["a"]},
        ]});
        let node = |name: &str| json!({"metadata": {"labels": {"kubernetes.io/hostname": name}}});
        assert!(node_matches_term(&node("a"), &term));
        assert!(!node_matches_term(&node("b"), &term));
    }

    #[test]
    fn distinguishes_lagging_from_diverged_members() {
        let status = |id, applied, knows: &[u64]| {
            RunningMember::new(7, id, applied, knows.iter().map(|id| (*id, false)).collect())
        };
        let diverged = |applied| {
            let all =
                [status(1, applied, &[1, 3]), status(2, 9, &[1, 2, 3]), status(3, 9, &[1, 2, 3])];
            all.each_ref().map(|it| has_raft_log_diverged(it, &all))
        };
        assert_eq!(diverged(9), [true, false, false]);
        assert_eq!(diverged(8), [false; 3], "it may not have applied the addition yet");
        assert_eq!(diverged(10), [false; 3], "it may have applied a removal");
    }
}
