//! The reasons why the planner waits. Each becomes a status condition and a log line.

mod message;
mod reason;

use jiff::Timestamp;

use super::{QuorumLoss, TooFewHealthyVotersError};
use crate::{
    api::version::VersionChangeError,
    observe::{DeletedClusterWithRetainedPvcs, UnownedObject},
    validate::Desired,
};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Waiting {
    /// The volumes of the initial members are being seeded, or those members are starting.
    FirstMembers {
        answering: usize,
        wanted: u32,
        trouble: Option<String>,
    },
    /// A backup is being restored onto the first member's volume. `fault` is set if the restore has a problem.
    Restoring {
        trouble: Option<String>,
        fault: bool,
        /// Whether the user cancelled the restore, so that the cluster is returning to its previous data.
        is_cancelled: bool,
    },
    /// A requested in-place restore cannot start yet. `fault` is set if the user has to act.
    RestorePending {
        why: String,
        fault: bool,
    },
    /// No majority of members responds. `advice` is set once the outage has lasted for a while.
    MembershipUnknown {
        why: String,
        trouble: Option<String>,
        advice: Option<String>,
    },
    /// Quorum is permanently lost.
    QuorumLost {
        loss: QuorumLoss,
        advice: String,
    },
    /// The cluster is being rebuilt from one surviving member.
    Recovering {
        member: String,
        trouble: Option<String>,
    },
    /// The pod of a new member has no node or no volume yet.
    CandidatePending {
        member: String,
        trouble: Option<String>,
        /// Whether the wait has only just begun, so that restarts wait for it.
        is_brief: bool,
    },
    /// A learner cannot be promoted yet, because its pod is still starting or the leader seems unable to reach it.
    LearnerStarting {
        member: String,
        trouble: Option<String>,
    },
    /// A learner has not caught up with the leader's log.
    LearnerBehind {
        member: String,
        entries: u64,
    },
    /// The next step is on hold, because it would endanger quorum.
    QuorumAtRisk {
        step: String,
        refusal: TooFewHealthyVotersError,
    },
    /// The pod or volume of a removed member must be deleted first.
    Leftovers {
        member: String,
        what: &'static str,
    },
    /// A member's PVC is Terminating, and still exists only because the pod uses it. Deleting the pod would complete
    /// the PVC's deletion and destroy the data, so the pod is left alone.
    VolumeGoing {
        member: String,
    },
    VoterUnhealthy {
        member: String,
        why: String,
    },
    /// The user stopped `member` with the `fenced` annotation. Scaling is on hold, because it could delete that
    /// member's volume.
    Fenced {
        member: String,
        is_resized: bool,
    },
    /// The user asked to fence (stop) a member, but it is kept running.
    NotFenced {
        member: String,
        why: String,
    },
    /// A rolling restart is waiting to restart the next member.
    Rollout {
        /// The current and desired etcd versions, if they differ.
        change: Option<(String, String)>,
        done: usize,
        total: usize,
        next: String,
        /// Whether the user requested this restart by annotation.
        asked: bool,
        why: String,
    },
    /// Disruptive work waits for a maintenance window or for the user's approval.
    OutsideWindow {
        what: String,
        opens: Option<Timestamp>,
        word: String,
        /// The value of the `maintenance-approved-at` annotation, if it cannot be parsed as a timestamp.
        unread: Option<String>,
        /// Whether the pending work comes from a spec edit.
        is_edited: bool,
    },
    /// A member needs defragmentation, but a precondition is not met yet.
    Defragmentation {
        member: String,
        why: String,
    },
    /// etcd cannot be upgraded or downgraded to `spec.version`.
    VersionRefused(VersionChangeError),
    /// The spec is invalid, and no more specific variant applies. `why` describes the problem.
    SpecRefused {
        why: String,
    },
    /// Members are being replaced to give them new volumes. `left` counts the members that still have an old volume.
    VolumeReplacement {
        left: usize,
        why: String,
    },
    /// The spec asks for smaller volumes. Shrinking requires replacing the existing volumes, which the operator refuses
    /// to do.
    VolumeShrinkRefused {
        wanted: String,
        has: String,
        /// The database size in bytes. Set only if the database would not fit on the smaller volumes.
        database: Option<i64>,
    },
    /// The operator refuses to migrate the volumes from their StorageClass (`has`) to the one in the spec (`wanted`).
    StorageClassRefused {
        wanted: String,
        has: String,
    },
    /// A newer operator release rendered this cluster's pod template.
    NewerOperator,
    /// Pods are stopping because `spec.size` is 0.
    Stopping,
    /// A managed member has a peer URL that this operator did not assign.
    ForeignMember {
        peer_urls: Vec<String>,
    },
    /// The existing cluster in `spec.bootstrap.join` cannot be joined.
    JoinRefused {
        endpoints: String,
        why: String,
    },
    /// The operator is starting to join an existing cluster.
    Joining {
        cluster: u64,
        others: String,
    },
    /// The managed members have joined an existing cluster, whose external members have not been removed yet.
    OthersStay {
        others: String,
        word: String,
        /// Whether at least one of this operator's members has been promoted to voter.
        votes: bool,
        /// Whether the external members would keep quorum without the managed ones.
        alone: bool,
    },
    /// The removal of the external members waits for a backup. The user can run `command` to skip that backup.
    BackupBeforeRemoval {
        backup: Option<String>,
        trouble: Option<String>,
        command: String,
    },
    /// The cluster has external members that were added outside the operator.
    OtherMembers {
        others: String,
        word: String,
    },
    /// Scaling to 0 is on hold, because it would hand the cluster over to too few external voters. There must be at
    /// least as many external voters (`others`) as managed voters (`ours`).
    OthersTooFew {
        others: usize,
        ours: usize,
    },
    /// The pods belong to another etcd cluster than the one in the status.
    OtherCluster {
        expected: String,
        found: String,
    },
    /// An object that the cluster needs already exists and has another owner.
    NotOurs(UnownedObject),
    /// Volumes of one or more earlier clusters with this name exist, and the user must choose whether to use them.
    EarlierCluster {
        name: String,
        namespace: String,
        earlier: DeletedClusterWithRetainedPvcs,
        others: Vec<DeletedClusterWithRetainedPvcs>,
        size: u32,
    },
    /// The user chose to adopt the volumes of an earlier cluster, and the adoption is not complete.
    VolumesNotTaken {
        name: String,
        why: String,
    },
    /// etcd authentication is enabled, and the operator has no credentials.
    LoginRequired,
    /// The API server rejected a write that the spec requires.
    KubernetesRefuses {
        what: String,
        why: String,
    },
    /// A rolling restart waits until the external `members` are removed, because they run a different etcd minor
    /// version than the spec asks for. `command` is the kubectl command that approves the removal. It is set only if
    /// this cluster joined those members and the user has not approved yet.
    RemovalBeforeRollout {
        members: String,
        command: Option<String>,
    },
    /// Members are not added or removed while etcd has a `CORRUPT` alarm.
    CorruptAlarm,
    /// A comparison before a planned change found that the voters' data differs. `groups` names the members with equal
    /// data. `commands` replace the one member that differs from a majority, if there is one.
    DataDiffers {
        groups: String,
        commands: Option<String>,
    },
    /// The spare member that a volume replacement needs cannot run.
    NoRoomForSpare {
        why: String,
    },
    /// A new member has no node or no volume, and joins once it has both.
    NoRoom {
        member: String,
        why: String,
    },
    /// A member is about to be replaced in another node or zone, to keep the failure tolerance.
    Moving {
        member: String,
        why: String,
    },
    /// The external members lost their data and bootstrapped a new cluster with the same ID.
    ExternalClusterRecreated,
    /// The removal of `member` must wait, because its pod is the only endpoint of the client Service. `unready` names
    /// the member whose pod must become ready first.
    OnlyEndpoint {
        member: String,
        unready: String,
    },
}

impl Waiting {
    /// Returns why validation rejected the spec's version or another of its fields, if it did.
    pub(crate) fn for_rejected_spec(desired: &Desired) -> Option<Self> {
        let other_field = || desired.refused.clone().map(|why| Self::SpecRefused { why });
        desired.version_refused.map(Self::VersionRefused).or_else(other_field)
    }
}
