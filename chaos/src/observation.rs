//! A snapshot of an EtcdCluster, its pods and its etcd members, taken independently of the operator's code.
//!
//! A value is `None` if its source did not answer. The EtcdCluster, the pods and the members are read in that order, a
//! few milliseconds apart. A check that compares them must allow for changes between the reads.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use operator::{api::RestorePhase, k8s::quantity::to_thousandths};

use crate::destructive_call::DestructiveCall;

/// One snapshot of an EtcdCluster, its pods and its etcd members.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Observation {
    /// When the observation completed, relative to the start of the run.
    pub at: Duration,
    pub resource: Option<ObservedCluster>,
    /// The cluster's pods, sorted by name.
    pub pods: Vec<ObservedPod>,
    /// The pods of external members, which the operator does not manage.
    pub external_pods: Vec<ObservedPod>,
    /// Whether the etcd members were queried. If `false`, a pod without a member status may still be healthy.
    pub were_members_queried: bool,
    /// Whether the status cannot be judged: a fault keeps the operator from working, or etcd refuses the test's queries.
    pub is_status_unreliable: bool,
    pub is_operator_suspended: bool,
    /// The forbidden operator behaviour detected so far.
    pub forbidden_acts: Vec<ForbiddenBehavior>,
    /// The operator's potentially destructive calls since the last observation. Empty if calls cannot be recorded.
    pub destructive_calls: Vec<DestructiveCall>,
    /// When the user last deleted the EtcdCluster on purpose. A deletion by a tool that then recreates the EtcdCluster
    /// does not count.
    pub deleted: Option<Duration>,
    /// When data was last destroyed by something other than the operator.
    pub destroyed: Option<Duration>,
    /// When the user last changed the cluster's size, and the size before that change.
    pub resized: Option<(Duration, u32)>,
    /// The number of in-place restores that the user has requested.
    pub in_place_restores: u32,
    /// IDs of the former voters that were seen to leave the cluster. Their data may still be on a volume.
    pub removed_voters: BTreeSet<u64>,
    /// The newest member list so far, with its applied index. It may come from an earlier observation.
    pub last_member_list: Option<(u64, MemberList)>,
    /// The cluster's EtcdBackups, sorted by name.
    pub backups: Vec<ObservedBackup>,
}

/// Behaviour that is never acceptable from an operator or its pods.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ForbiddenBehavior {
    /// A delete request without a UID precondition.
    BlindDeletion(String),
    /// Repeated writes to the same object in a hot loop.
    WriteStorm(String),
    /// A backup manifest whose snapshot is missing from the store or incomplete.
    HalfABackup(String),
    /// A user-defined Service selects a pod that is not an etcd member. Holds the pod's name.
    Stray(String),
    /// A write to the tested cluster on behalf of an EtcdCluster in another namespace. Holds the name of the API call,
    /// such as `MemberAdd`.
    WriteForNeighbour(String),
}

/// The user-visible state of an EtcdBackup.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ObservedBackup {
    pub name: String,
    pub uid: String,
    /// The ID of the etcd cluster whose data this backup must hold. Set only for the safety backup that is taken before
    /// an in-place restore.
    pub of_cluster: Option<u64>,
    /// Whether the operator has bound the backup to an etcd cluster in `status.clusterID`.
    pub has_cluster_id: bool,
    pub has_failed: bool,
    /// The backup's contents, once its status says that it is complete.
    pub content: Option<ObservedBackupMetadata>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ObservedBackupMetadata {
    /// The EtcdCluster that was backed up, as `NAMESPACE/NAME/UID`.
    pub cluster: String,
    /// The backup contains every write up to this etcd revision.
    pub revision: i64,
    pub sha256: String,
    /// Whether the backup exists in the store. `None` if the store cannot be inspected.
    pub is_stored: Option<bool>,
}

/// The settings that a pod copies from the spec, by their path in it, such as `resources.requests.cpu`.
pub type CopiedSettings = BTreeMap<String, String>;

/// The user-visible spec and status of an EtcdCluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ObservedCluster {
    /// The UID, which distinguishes a recreated resource from its predecessor.
    pub uid: String,
    pub created: Option<Timestamp>,
    pub annotations: BTreeMap<String, String>,
    pub generation: i64,
    /// The desired number of members.
    pub wanted: u32,
    /// The desired etcd version.
    pub version: String,
    /// The desired memory limit of each member, as a Kubernetes quantity.
    pub memory_limit: Option<String>,
    /// The desired volume size of each member, as a Kubernetes quantity.
    pub volume_size: Option<String>,
    pub storage_class: Option<String>,
    pub copied_settings: CopiedSettings,
    pub observed_generation: Option<i64>,
    /// The number of ready members according to the status.
    pub ready: u32,
    pub phase: String,
    /// The status message, which explains why the cluster is not fully ready.
    pub message: String,
    pub conditions: Vec<Condition>,
    /// When the last backup drill (restore test) passed, according to the status.
    pub drilled: Option<String>,
    /// The phase of the last restore, or of the one in progress.
    pub restore_phase: Option<RestorePhase>,
    /// The revision up to which that restore has brought the data back.
    pub restored_revision: Option<i64>,
    pub deleting: bool,
    /// Whether restarting healthy members requires an approval that the user has not given.
    pub awaits_approval: bool,
    /// How long a voter may be down before the operator replaces it, or `None` if it must not.
    pub replaces_member_after: Option<Duration>,
    /// The PersistentVolumes that the operator retained, according to the status.
    pub kept_volumes: Vec<String>,
    /// The member names in the status, by ID. etcd has no name for a member that has not started.
    pub member_names: BTreeMap<u64, String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Condition {
    /// The condition type, such as `Available`, `Progressing` or `Degraded`.
    pub kind: String,
    /// The condition's status; `None` for `Unknown`.
    pub holds: Option<bool>,
    pub reason: String,
    pub message: String,
}

impl Condition {
    /// Whether the condition has the status expected of a healthy cluster.
    #[must_use]
    pub fn is_healthy(&self) -> bool {
        let is_trouble = ["Degraded", "Progressing"].contains(&self.kind.as_str());
        self.holds == Some(!is_trouble)
    }
}

impl ObservedCluster {
    /// Returns the status of the condition of type `kind`, or `None` if it is unknown or absent.
    #[must_use]
    pub fn condition_status(&self, kind: &str) -> Option<bool> {
        self.conditions.iter().find(|it| it.kind == kind)?.holds
    }

    #[must_use]
    pub fn has_scheduled_backups(&self) -> bool {
        self.conditions.iter().any(|it| it.kind == "BackedUp")
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ObservedPod {
    pub name: String,
    pub uid: String,
    pub created: Option<Timestamp>,
    /// The name of the pod's node; empty until it is scheduled.
    pub node: String,
    /// The memory limit, as a Kubernetes quantity.
    pub memory_limit: Option<String>,
    /// The volume size, as a Kubernetes quantity; `None` if it could not be observed.
    pub volume_size: Option<String>,
    /// The capacity of the volume. One that was made by hand may exceed its PVC's request, which is the `volume_size`.
    pub volume_capacity: Option<String>,
    pub storage_class: Option<String>,
    pub copied_settings: CopiedSettings,
    /// Whether the pod's PVC is being deleted, so that its data will be lost with the pod.
    pub volume_going: bool,
    /// Whether any of the pod's containers is running.
    pub running: bool,
    pub ready: bool,
    pub deleting: bool,
    pub restarts: u32,
    /// The time and cause of the container's latest exit, if that was a Go panic.
    pub panic: Option<String>,
    /// The status of the etcd member in this pod, if it answered.
    pub member: Option<MemberStatus>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberStatus {
    pub cluster: u64,
    pub id: u64,
    /// The leader's member ID; 0 if this member knows no leader.
    pub leader: u64,
    pub learner: bool,
    pub applied: u64,
    pub revision: i64,
    /// The size of the database file in bytes.
    pub database: i64,
    pub version: String,
    /// The membership as this member reports it. `None` for a learner, since learners reject `MemberList` requests.
    pub list: Option<MemberList>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberList {
    /// Whether the list is known to be current, because the member served a linearizable read just before listing.
    pub linearizable: bool,
    /// The members, sorted by ID.
    pub members: Vec<ListedMember>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct ListedMember {
    pub id: u64,
    /// The member name; empty until the member has started.
    pub name: String,
    pub learner: bool,
}

impl ObservedPod {
    /// Whether `size` lies between the PVC's request and the volume's capacity, so that the volume needs no change.
    #[must_use]
    pub fn has_volume_of_size(&self, size: Option<&str>) -> bool {
        let amount = |it: Option<&str>| to_thousandths(&Quantity(it?.to_owned()));
        let least = amount(self.volume_size.as_deref());
        (least..=amount(self.volume_capacity.as_deref()).max(least)).contains(&amount(size))
    }

    #[must_use]
    pub fn ordinal(&self) -> Option<u32> {
        self.name.rsplit_once('-')?.1.parse().ok()
    }
}

impl MemberStatus {
    /// Whether the member considers itself the leader. In a split brain, several members do.
    #[must_use]
    pub fn is_leader(&self) -> bool {
        self.leader == self.id
    }
}

impl MemberList {
    #[must_use]
    pub fn voter_ids(&self) -> BTreeSet<u64> {
        self.members.iter().filter(|member| !member.learner).map(|member| member.id).collect()
    }

    #[must_use]
    pub fn ids(&self) -> BTreeSet<u64> {
        self.members.iter().map(|member| member.id).collect()
    }
}

impl Observation {
    /// Returns the status of every member that answered, including external members.
    pub fn member_statuses(&self) -> impl Iterator<Item = &MemberStatus> {
        self.all_pods().filter_map(|pod| pod.member.as_ref())
    }

    /// Returns the name of the member `id`, from its pod, the member list or the status. Otherwise returns the ID.
    #[must_use]
    pub fn member_name(&self, id: u64) -> String {
        let pod = self.all_pods().find(|pod| pod.member.as_ref().is_some_and(|it| it.id == id));
        let lists = self.member_statuses().filter_map(|it| it.list.as_ref());
        let listed = lists.flat_map(|it| &it.members).find(|it| it.id == id && !it.name.is_empty());
        let reported = self.resource.as_ref().and_then(|it| it.member_names.get(&id));
        let name = pod.map(|it| &it.name).or(reported).or(listed.map(|it| &it.name));
        name.cloned().unwrap_or_else(|| format!("{id:x}"))
    }

    /// Returns the pods of both managed and external members.
    pub fn all_pods(&self) -> impl Iterator<Item = &ObservedPod> {
        self.pods.iter().chain(&self.external_pods)
    }

    /// Whether an in-place restore had already replaced `member` when `call` was sent. This is assumed if the user has
    /// requested a restore and `member` was not a voter at the time of the call.
    #[must_use]
    pub fn was_member_replaced_by_restore(&self, call: &DestructiveCall, member: u64) -> bool {
        // Prefer the voters at the time of the call, and fall back to the current ones.
        let voters = call.before.voters.clone().or_else(|| self.newest_voter_ids());
        self.in_place_restores > 0 && voters.is_some_and(|voters| !voters.contains(&member))
    }

    /// Sets `removed_voters` by comparing the membership with the last one known to the `previous` observation.
    pub fn track_removed_voters(&mut self, previous: &Self) {
        let mut removed = previous.removed_voters.clone();
        let known = previous.last_member_list.as_ref().map(|(applied, list)| (*applied, list));
        let mut known = known.or_else(|| previous.newest_applied_index_and_member_list());
        if let Some((applied, list)) = self.newest_applied_index_and_member_list() {
            // A lagging member's list may lack a voter that was added later.
            let earlier = known.filter(|(index, _)| *index <= applied);
            removed.extend(earlier.iter().flat_map(|(_, list)| list.voter_ids()));
            removed.retain(|id| list.members.iter().all(|it| it.id != *id));
            // After a restore, the current list has a lower index.
            if known.is_none() || earlier.is_some() || list.linearizable {
                known = Some((applied, list));
            }
        }
        self.last_member_list = known.map(|(applied, list)| (applied, list.clone()));
        self.removed_voters = removed;
    }

    #[must_use]
    pub fn newest_applied_index_and_member_list(&self) -> Option<(u64, &MemberList)> {
        let lists = self.member_statuses().filter_map(|it| Some((it.applied, it.list.as_ref()?)));
        lists.max_by_key(|(applied, _)| *applied)
    }

    /// Returns the voters in the newest member list, or `None` if no member reported one.
    #[must_use]
    pub fn newest_voter_ids(&self) -> Option<BTreeSet<u64>> {
        self.newest_applied_index_and_member_list().map(|(_, list)| list.voter_ids())
    }
}

/// Whether the value of the `fenced` annotation names `member`.
#[must_use]
pub fn is_named_in_fence(annotation: &str, member: &str) -> bool {
    annotation.split([',', '/']).any(|it| it.trim() == member)
}

#[cfg(test)]
mod tests {
    use crate::example::{observation_at, voter};

    #[test]
    fn a_removal_is_noticed_across_an_observation_without_a_member_list() {
        let mut gap = observation_at(2, 10, &[], &[]);
        gap.track_removed_voters(&observation_at(1, 10, &[voter(1), voter(2)], &[1, 2]));
        let mut after = observation_at(3, 11, &[voter(1)], &[1]);
        after.track_removed_voters(&gap);
        assert_eq!(after.removed_voters, [2].into());
    }
}
