//! The status of an `EtcdCluster` and of its members.

use std::fmt;

use k8s_openapi::apimachinery::pkg::{
    api::resource::Quantity,
    apis::meta::v1::{Condition, Time},
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    AVAILABLE, BackupStatus, FailureTolerance, MembershipChange, PROGRESSING, PlannedRestart,
    REASON_BOOTSTRAPPING, REASON_UP_TO_DATE, RestoreStatus, RetentionPolicy, TlsStatus, schema,
};

/// Observed state of the etcd cluster.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Default)]
#[serde(rename_all = "camelCase")]
pub struct EtcdClusterStatus {
    /// Summary of the cluster's state.
    #[serde(default)]
    pub phase: Phase,
    /// Number of voting members that were healthy when last checked. Never exceeds the number of running pods.
    #[serde(default)]
    pub ready_replicas: u32,
    /// Number of members, including learners, as reported by etcd.
    #[serde(default)]
    pub replicas: u32,
    /// Generation of the spec that this status reflects.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// etcd's cluster ID, in hexadecimal as etcdctl prints it.
    #[serde(default, rename = "clusterID", skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<String>,
    /// Highest etcd version that any member runs, or ran when it last responded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 32))]
    pub version: Option<String>,
    /// Storage size that the members' PersistentVolumeClaims request. If they request different sizes, the largest is
    /// shown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::quantity_schema")]
    pub volume_size: Option<Quantity>,

    /// A value of `spec.storage.size` that the operator refused because the database did not fit. The refusal stands
    /// until the spec has another size.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refused_volume_size: Option<String>,

    /// How many nodes and zones can fail without a loss of quorum, with the current voters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure_tolerance: Option<FailureTolerance>,
    /// Progress of adding, removing or replacing members. Absent while the members match the spec.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub membership_change: Option<MembershipChange>,
    /// Healthy member that the operator has just restarted. Until its deadline, it does not make the cluster Degraded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub planned_restart: Option<PlannedRestart>,
    /// Retention policy in effect: what happens to the volumes if the cluster is deleted now. It is updated shortly
    /// after `spec.storage.retentionPolicy` changes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retention_policy: Option<RetentionPolicy>,
    /// Member ID of the leader, in hexadecimal.
    #[serde(default, rename = "leaderID", skip_serializing_if = "Option::is_none")]
    pub leader_id: Option<String>,
    /// URLs that clients connect to.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub endpoints: Vec<String>,
    /// Label selector of the pods, for the scale subresource.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub selector: Option<String>,
    /// Members of the cluster.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub members: Vec<MemberStatus>,
    /// Number of quorum recoveries: restarts of the cluster from one surviving member.
    #[serde(default, skip_serializing_if = "super::is_zero")]
    pub recoveries: u32,
    /// Time of the last quorum recovery. Backups taken before this time may contain writes that the recovery lost.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::timestamp_schema")]
    pub recovered_at: Option<Time>,
    /// Number of quorum recoveries whose leftover volumes the operator has protected from deletion. A recovery leaves
    /// volumes behind because it removes all members but one.
    #[serde(default, skip_serializing_if = "super::is_zero")]
    pub settled_recoveries: u32,
    /// Number of values of the `recover-quorum` annotation that expired, because the outage ended or the member to
    /// recover from changed.
    #[serde(default, skip_serializing_if = "super::is_zero")]
    pub unused_approvals: u32,
    /// Whether this EtcdCluster only adds members to an etcd cluster that is managed elsewhere, as after
    /// `spec.bootstrap.join`. That cluster's external members also hold the data and could continue on their own. Stays
    /// true until the last of them is removed, which needs the user's approval.
    #[serde(default, skip_serializing_if = "super::is_false")]
    pub guest: bool,
    /// Information about the existing etcd cluster that this EtcdCluster joined through `spec.bootstrap.join`.
    #[serde(default, skip_serializing_if = "super::JoinStatus::is_empty")]
    pub join: super::JoinStatus,
    /// Highest committed Raft index known to any member. Set only while quorum is lost. The operator uses this index as
    /// the ID of the outage.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lost_at_index: Option<u64>,
    /// Last etcd revision that continuous backup has stored. Set in two cases: while quorum is lost, to compare the
    /// backup with the surviving members' data, and after continuous backup is disabled, because this revision can
    /// still be restored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub logged_revision: Option<i64>,
    /// Annotations that the user can set to approve a pending action. The recommended annotation is listed first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pending_approvals: Vec<PendingApproval>,
    /// Steps that the user can take against the cluster's problems. A cluster that is not Ready has a step or a `deadline`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[serde(deserialize_with = "super::next_step::deserialize_known_steps")]
    pub next_steps: Vec<super::NextStep>,
    /// Time by which the operator expects to make the cluster Ready without help. After that, `nextSteps` asks for a
    /// diagnosis, and the operator keeps trying.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::timestamp_schema")]
    pub deadline: Option<Time>,
    /// The last restore, or the one in progress.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore: Option<RestoreStatus>,
    /// PersistentVolumes that the operator retained, because they may hold the only copy of some writes.
    /// Delete them when they are no longer needed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub kept_volumes: Vec<String>,
    /// Backups of the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<BackupStatus>,
    /// State of TLS. Present only if the members have certificates.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<TlsStatus>,
    /// Lease (NAMESPACE/NAME) that identifies which operator shard manages this cluster. The value is `none` while the
    /// cluster moves between shards. The field is absent if the operator is not sharded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shard_lease: Option<String>,
    /// Conditions of the cluster: Available, Progressing, Degraded and Ready; also BackedUp if backups are scheduled,
    /// CertificatesValid if TLS is used, MembersSpread with three or more members, BootstrapSourcePending until a new
    /// cluster has restored or joined its source, and SplitBrain if external members have formed a second cluster.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::conditions_schema")]
    pub conditions: Vec<Condition>,
}

/// An action that is waiting for the user's approval, such as a quorum recovery. To approve the action, set the
/// annotation named in `annotation` on the EtcdCluster.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq, Default)]
#[serde(rename_all = "camelCase")]
pub struct PendingApproval {
    /// Key of the annotation.
    pub annotation: String,
    /// Value to set the annotation to. If absent, set the annotation to the current time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    /// Machine-readable reason why approval is needed. For details, see the status condition with the same `reason`.
    pub reason: String,
}

impl EtcdClusterStatus {
    /// Reason for `Available=False`: the cluster has quorum, but the client Service has no endpoint.
    pub(crate) const NO_ENDPOINTS: &str = "NoEndpoints";

    /// The value of `shardLease` after a shard has released the cluster, and before another has claimed it.
    pub(crate) const NO_SHARD: &str = "none";

    /// Whether this is only the CRD's default, because no operator has reported on the cluster.
    #[must_use]
    pub fn is_unreported(&self) -> bool {
        self.observed_generation == Some(-1) && self.conditions.is_empty()
    }

    /// Returns a sentence that says so, if no shard manages the cluster.
    #[must_use]
    pub fn describe_missing_shard(&self) -> Option<&'static str> {
        (self.shard_lease.as_deref() == Some(Self::NO_SHARD)).then_some(
            "no shard manages this cluster, so nothing repairs it, and its status is outdated. Check \
             that its labels match the selectors of a running shard",
        )
    }

    /// Whether `Available` says that etcd itself serves requests, even if the client Service has no endpoint.
    pub(crate) fn reports_quorum(&self) -> bool {
        let mut available = self.conditions.iter().filter(|it| it.type_ == AVAILABLE);
        available.any(|it| it.status == "True" || it.reason == Self::NO_ENDPOINTS)
    }

    /// Whether the operator has nothing left to do for this generation of the spec.
    pub(crate) fn is_up_to_date(&self, generation: Option<i64>) -> bool {
        let mut progressing = self.conditions.iter().filter(|it| it.type_ == PROGRESSING);
        progressing.any(|it| it.reason == REASON_UP_TO_DATE && it.observed_generation == generation)
    }

    /// Returns the `Available` condition if it says that etcd itself does not serve requests.
    pub(crate) fn outage(&self) -> Option<&Condition> {
        let available = self.conditions.iter().find(|it| it.type_ == AVAILABLE);
        available.filter(|it| it.status == "False" && !self.reports_quorum())
    }

    /// Whether the cluster is bootstrapping: the status lists its initial members, but none of them has responded yet.
    pub(crate) fn is_awaiting_first_members(&self) -> bool {
        let mut conditions = self.conditions.iter();
        let is_bootstrapping =
            conditions.any(|it| it.type_ == AVAILABLE && it.reason == REASON_BOOTSTRAPPING);
        let is_new = is_bootstrapping && !self.guest && !self.members.is_empty();
        is_new && self.members.iter().all(|it| it.version.is_none())
    }

    /// Whether the cluster has started: it has a cluster ID and is no longer waiting for its first member to respond.
    pub(crate) fn has_cluster_started(&self) -> bool {
        self.cluster_id.is_some() && !self.is_awaiting_first_members()
    }

    pub(crate) fn largest_database_bytes(&self) -> Option<i64> {
        self.members.iter().filter_map(|it| it.db_size).max()
    }

    /// Returns the status without `recoveredAt`, `loggedRevision`, `restore` and `pendingApprovals`. CRDs before
    /// revision 25 do not have these fields.
    pub(crate) fn without_restore_fields(self) -> Self {
        let (recovered_at, logged_revision, restore) = (None, None, None);
        Self { recovered_at, logged_revision, restore, pending_approvals: Vec::new(), ..self }
    }

    /// Returns a copy of the status without the field `members[].beganAgain`, because older CRDs do not define that
    /// field. Returns `None` if the field is not set on any member.
    pub(crate) fn without_began_again_fields(&self) -> Option<Self> {
        self.members.iter().find(|it| it.began_again)?;
        let members =
            self.members.iter().map(|it| MemberStatus { began_again: false, ..it.clone() });
        Some(Self { members: members.collect(), ..self.clone() })
    }

    /// Clears all fields that the first operator release did not have, so that the status fits that release's CRD.
    #[must_use]
    pub(crate) fn pruned_for_oldest_crd(self) -> Self {
        let members = self.members.into_iter().map(|it| MemberStatus {
            endpoints: Vec::new(),
            began_again: false,
            ..it
        });
        Self {
            settled_recoveries: 0,
            unused_approvals: 0,
            lost_at_index: None,
            kept_volumes: Vec::new(),
            retention_policy: None,
            backup: None,
            tls: None,
            guest: false,
            join: super::JoinStatus::default(),
            members: members.collect(),
            ..self
        }
        .without_restore_fields()
    }
}

/// Observed state of one member.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Default)]
#[serde(rename_all = "camelCase")]
pub struct MemberStatus {
    /// Name of the member and of its pod.
    pub name: String,
    /// etcd's member ID in hexadecimal.
    #[serde(rename = "id")]
    pub id: String,
    /// Raft role: Leader, Follower, Learner, or Unknown while the member does not answer.
    pub role: MemberRole,
    /// Whether the member is a learner, which does not vote.
    #[serde(default)]
    pub learner: bool,
    /// Whether the member was healthy when last checked.
    pub healthy: bool,
    /// Time at which the member stopped responding, or was promoted without having responded. Absent while it responds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::timestamp_schema")]
    pub last_seen: Option<Time>,
    /// Time at which this learner's database last grew, or at which the member became a learner if the database has not
    /// grown since. Absent for a voting member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::timestamp_schema")]
    pub learner_since: Option<Time>,
    /// UID of the PersistentVolumeClaim that holds the member's data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub volume: Option<String>,
    /// Version of etcd that the member runs, or ran when it last answered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// Size of the member's database in bytes, accurate to within 10%.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub db_size: Option<i64>,
    /// Reason why the member is unhealthy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// Client URLs of the member. Set only for external members, which this operator does not run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub endpoints: Vec<String>,
    /// Whether the member lost its data and then bootstrapped a separate, empty cluster. The operator ignores such a
    /// member's responses until the member is replaced. Only earlier operator releases set this field.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub began_again: bool,
}

/// Raft role of a member.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum MemberRole {
    /// The member is the Raft leader.
    Leader,
    /// The member votes and is not the leader.
    Follower,
    /// The member replicates the log but does not vote.
    Learner,
    /// The member does not respond.
    #[default]
    Unknown,
}

/// Writes the value as it appears in the status.
impl fmt::Display for MemberRole {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// Summary of the cluster's state.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum Phase {
    /// The first members are starting.
    #[default]
    Creating,
    /// The cluster has the requested size and is healthy.
    Running,
    /// Members are being added or removed.
    Scaling,
    /// The operator is restarting members one at a time to apply a new etcd version or another change to their pods.
    Upgrading,
    /// Quorum is lost, or a fault keeps the cluster from its requested state.
    Failed,
    /// The cluster is being deleted.
    Deleting,
    /// The cluster is scaled to 0. Its volumes are kept.
    Stopped,
}

/// Writes the value as it appears in the status.
impl fmt::Display for Phase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}
