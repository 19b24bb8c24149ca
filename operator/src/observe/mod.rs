//! The observed state of a cluster, from Kubernetes objects and the members' status responses. This is the planner's
//! input.
//!
//! Invariants: the membership counts only if it came from a linearizable read. Otherwise it is *unknown*, which is
//! never treated as *empty*.

mod admission;
mod backups;
mod caches;
mod connections;
mod corruption;
mod external_members;
mod foreign_cluster;
mod indexes;
mod join_access;
mod join_permission;
mod join_target;
mod kubernetes;
mod leader_connections;
mod live_claims;
mod live_pods;
mod members;
mod nodes;
mod packed;
mod predecessor;
mod queries;
mod repeated_recovery;
mod restart_marks;
mod restart_room;
mod restore_placement;
mod retained_claims;
mod scheduled_pods;
mod scheduling;
mod seeds;
mod split_brain;
mod status_request;
mod unowned;
mod views;
mod volume_topology;

use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::{
    api::{
        apps::v1::StatefulSet,
        core::v1::{ConfigMap, PersistentVolumeClaim, Service},
        networking::v1::NetworkPolicy,
        policy::v1::PodDisruptionBudget,
    },
    apimachinery::pkg::api::resource::Quantity,
};

use crate::{
    api::{DrillStatus, EtcdClusterStatus, TlsMode},
    cluster::desired::PeerListenerTlsMode,
    etcd::{DatabaseStatus, Member, MemberStatusResponse},
    resources::member_annotation::PvcMemberAnnotation,
    tls::CertificatesState,
};

pub use crate::cluster::restart_room::RestartRoom;
pub(crate) use admission::dry_run_pod_and_claim_admission;
pub use backups::{
    ObservedBackupState,
    agents::{AgentPod, AgentState},
    archiver::{ContinuousBackupView, LogArchiverPodView},
    backup_record::{LatestBackup, PreUpgradeBackup},
    drills::DrillCluster,
    latest_backup::LatestBackupTracker,
    pre_restore_backup::PreRestoreBackupProgress,
    preparation::{PreparedData, RestorePreparation},
    restores::{InPlaceRestoreRequest, RestoreView},
};
pub(crate) use backups::{
    agents::agent_pod_view,
    backup_record::{PRE_MEMBER_REMOVAL_BACKUP_ANNOTATION, PRE_UPGRADE_BACKUP_ANNOTATION},
    pre_restore_backup::PRE_RESTORE_BACKUP_ANNOTATION,
    restore_source::RestoreRequestResolver,
};
pub(crate) use backups::{
    agents::is_missing_etcdutl_error,
    discarded::last_restore_annotation,
    latest_backup::cluster_name_of_backup_pod,
    pre_restore_backup::{ParsedBeforeRestoreAnnotation, annotation_value_for_pre_restore_backup},
    restore_annotation::OUTAGE_START_TIME_PREFIX,
    restores::{
        describe_restore_rejection, first_member_data_dir, has_member_0_been_restored,
        unused_data_dirs,
    },
};
pub(crate) use caches::CachesSynced;
pub(crate) use caches::fetch_uncached_objects;
pub use caches::{CachesClosed, ClusterObjects, ObjectCaches};
pub(crate) use connections::{ConnectionPool, MemberEndpoint};
pub use corruption::CorruptionVerdict;
pub use external_members::ExternalMembers;
pub(crate) use external_members::{
    SKIP_BACKUP_ANNOTATION_VALUE_SUFFIX, member_ids_approved_for_removal,
};
pub(crate) use indexes::{ClusterIndexes, cluster_name_of_pvc, cluster_name_of_user};
pub(crate) use join_permission::observe_members_and_authorize_join;
pub use join_target::{
    ExternalClusterToJoin, JoinTargetAuthAndTlsFindings, JoinTargetCluster, MemberOfClusterToJoin,
    PeerTlsProblem,
};
pub(crate) use kubernetes::KubernetesObserver;
pub(crate) use leader_connections::voters_inactive_at_leader;
pub(crate) use live_pods::list_live_pods;
pub(crate) use members::{members_receiving_snapshot, observe_etcd_members};
pub(crate) use nodes::{FreePlaceQuery, read_zone_of_node, visit_nodes};
pub use packed::CompressedObject;
pub(crate) use packed::ObjectCompressor;
pub(crate) use predecessor::{approved_predecessor_uid, uid_of_cluster_that_left};
pub(crate) use queries::advice_for_unbound_pvc;
pub use restart_marks::RestartMarks;
pub(crate) use restart_room::RestartRoomQuery;
pub(crate) use restore_placement::why_restore_pod_has_no_node;
pub(crate) use retained_claims::claims_of_last_members;
pub(crate) use scheduling::is_cordoned_or_under_pressure;
pub use seeds::DataDirSeedPodView;
pub use unowned::{DeletedClusterWithRetainedPvcs, UnownedObject};
pub(crate) use unowned::{detect_other_operator, find_unowned_pods_named};
pub(crate) use unowned::{find_unowned_objects, find_unowned_pods};
pub(crate) use views::{is_owned_by, minimum_pvc_size, pvc_capacity, requested_storage_size};
pub(crate) use volume_topology::{is_volume_managed_by_hand, lookup_volume_reachability};

/// A snapshot of one cluster's observed state.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Observed {
    pub pods: BTreeMap<u32, PodView>,
    /// The pods that create the data directories of a new cluster, by ordinal.
    pub seeds: BTreeMap<u32, DataDirSeedPodView>,
    pub claims: BTreeMap<u32, ClaimView>,
    /// PVCs that a deleted cluster with the same name left behind and that this cluster has yet to adopt, by ordinal.
    pub unadopted_claims: BTreeMap<u32, ClaimView>,
    /// The UID of that deleted cluster, as the user has approved it.
    pub approved_predecessor: Option<String>,
    pub stateful_set: Option<StatefulSetView>,
    /// The members' configuration files, by file name. `None` if the ConfigMap does not exist.
    pub config: Option<BTreeMap<String, String>>,
    /// Each member's status response or error, by ordinal. Absent for pods without an IP address.
    pub reports: BTreeMap<u32, Result<MemberStatusResponse, String>>,
    /// The ordinals of the members that responded, but refused to report their status without a login.
    pub needs_login: BTreeSet<u32>,
    /// The ID of a member in split brain: it lost its data and then bootstrapped a separate, empty cluster. Read from
    /// `status.members[].beganAgain`. In `reports`, the operator replaces this member's status response with an error.
    pub split_brain_member: Option<u64>,
    pub databases: BTreeMap<u32, DatabaseStatus>,
    /// Whether a compaction appears to be running, because a database's in-use size is shrinking.
    pub is_compacting: bool,
    /// The applied Raft index of each member that runs but does not serve clients yet, by ordinal. (A restarted etcd
    /// opens its client port only after it has reached a quorum.) The operator takes these values from etcd's metrics,
    /// and only while the member list is unknown.
    pub applied_index_of_starting_members: BTreeMap<u32, u64>,
    /// The MVCC revision of each running member, by ordinal. The operator reads these values from etcd's metrics, and
    /// only while it cannot get the member list. Unlike the applied index, the revision does not go backwards when etcd
    /// is killed.
    pub revisions: BTreeMap<u32, u64>,
    /// The last etcd revision that continuous backup has stored. Set only while the cluster has no quorum, or after
    /// continuous backup has been turned off.
    pub logged_revision: Option<i64>,
    /// The result of comparing the members' data after a CORRUPT alarm.
    pub corruption: CorruptionVerdict,
    /// Ordinals of learners that are receiving a database snapshot and do not serve clients yet.
    pub receiving: BTreeSet<u32>,
    /// The API server's message for each pod that it refuses to create, by ordinal.
    pub refused_pods: BTreeMap<u32, String>,
    /// A write that Kubernetes rejected, as the operation and the API server's message.
    pub refused_write: Option<(String, String)>,
    /// The API server's message if it rejected the volume expansion that ran in place of a blocked action. Set only
    /// after the plan was executed.
    pub refused_expansion: Option<String>,
    /// Whether the pods are outdated only because of an operator upgrade.
    pub is_fleet_rollout: bool,
    /// Why this cluster's rolling restart after an operator upgrade must wait for other clusters. `None` if it need not
    /// wait.
    pub fleet_rollout_wait_reason: Option<String>,
    /// etcd's member list, or the reason why it is unknown.
    pub membership: Membership,
    /// External members, which this operator does not run.
    pub external_members: ExternalMembers,
    /// Why this EtcdCluster may not join the existing etcd cluster that its status records. Set only while none of this
    /// EtcdCluster's own members is in that cluster.
    pub join_denied: Option<String>,
    /// Objects that have a name the cluster needs but belong to another owner.
    pub unowned_objects: Vec<UnownedObject>,
    /// The most recently deleted EtcdCluster with this name whose PVCs still exist. `None` if the user has chosen to
    /// adopt or ignore those PVCs, or if this cluster is already bootstrapped.
    pub deleted_cluster: Option<DeletedClusterWithRetainedPvcs>,
    /// The older deleted EtcdClusters that had this cluster's name and left PVCs behind. Excludes the most recently
    /// deleted one, which is in `deleted_cluster`.
    pub older_deleted_clusters: Vec<DeletedClusterWithRetainedPvcs>,
    /// Whether Velero restored this EtcdCluster, which has no PVCs yet, and the user has not chosen to start without them.
    pub awaits_restored_pvcs: bool,
    /// Member pods of the cluster whose PVCs are being adopted that have no owner and are not running, by ordinal.
    pub unadopted_pods: BTreeMap<u32, PodView>,
    /// The state of a restore, either at bootstrap or in place.
    pub restore: Option<RestoreView>,
    /// Whether no node can mount both the volume of member 0 and the volume with the backup to restore in place.
    pub is_backup_volume_elsewhere: bool,
    /// Why the restore pod could not run if the members were stopped for an in-place restore.
    pub restore_pod_obstacle: Option<String>,
    /// Whether the operator may not retain PersistentVolumes, or no provisioner replaces them. Only observed while a
    /// member is down.
    pub are_volumes_managed_by_hand: bool,
    /// The annotation that requests an in-place restore of this cluster, even if the request was rejected.
    pub restore_request: Option<InPlaceRestoreRequest>,
    /// Whether the operator does not know its own image, which agent containers run.
    pub lacks_agent_image: bool,
    /// Whether a backup pod is currently reading or storing a snapshot of the cluster.
    pub is_backup_running: bool,
    /// The name and creation time of a backup pod that fits on no node.
    pub unschedulable_backup_pod: Option<(String, Timestamp)>,
    /// The state of the cluster's backups, if `spec.backup` is set.
    pub backups: Option<ObservedBackupState>,
    /// The latest backup of a cluster without `spec.backup`. An EtcdBackup can name a store of its own.
    pub standalone_backup: Option<LatestBackup>,
    /// The temporary cluster of a running drill (restore test).
    pub drill: Option<DrillCluster>,
    /// The name of the EtcdBackup under test, if this cluster was created for a restore test (drill).
    pub backup_under_test: Option<String>,
    /// A leftover restore pod, if no restore is requested any more.
    pub leftover_restore_pod: Option<AgentPod>,
    /// The pods that leave the markers of an in-place restore in the backup stores.
    pub marker_pods: Vec<AgentPod>,
    /// A leftover log archiver pod, if continuous backup is no longer needed.
    pub leftover_log_archiver: Option<LogArchiverPodView>,
    /// The state of the cluster's certificates, if it uses TLS.
    pub certificates: Option<CertificatesState>,
    /// The result of comparing the restored data with the backup in a restore test (drill). Set only in the test's
    /// temporary cluster, right after the comparison.
    pub compared: Option<DrillStatus>,
    /// Why the client Service has no endpoint, if it has none.
    pub client_service_problem: Option<&'static str>,
    /// The zone of each node that runs a member's pod, as far as it is known.
    pub zones: BTreeMap<String, String>,
    /// How many other nodes or zones could take a member with a new volume. Only observed while one of them has a majority.
    pub free_places: usize,
    /// Whether the next pod of each member would find a node, by ordinal. Only observed while the member awaits a restart.
    pub restart_room: BTreeMap<u32, RestartRoom>,
    /// The voters' IDs, grouped by equal data, if a comparison before a planned removal found that their data differs.
    pub diverged_voters: Vec<BTreeSet<u64>>,
    /// The status as last written.
    pub status: EtcdClusterStatus,
}

impl Observed {
    /// Replaces a status response that must not be trusted with the error `why`.
    fn discard_report(&mut self, ordinal: u32, why: &str) {
        self.reports.insert(ordinal, Err(why.to_owned()));
        self.databases.remove(&ordinal);
    }
}

/// The cluster's live Kubernetes objects, which are compared with the desired ones to detect drift.
#[derive(Clone, Debug, Default)]
pub struct LiveObjects {
    /// The ConfigMap with the members' configuration files.
    pub config_map: Option<ConfigMap>,
    pub stateful_set: Option<StatefulSet>,
    pub services: BTreeMap<String, Service>,
    pub budget: Option<PodDisruptionBudget>,
    /// The NetworkPolicy: `None` if its cache has not synced, `Some(None)` if the cluster has no policy.
    pub policy: Option<Option<NetworkPolicy>>,
    pub claims: BTreeMap<u32, PersistentVolumeClaim>,
    /// PVCs that a deleted cluster with the same name left behind and that this cluster has yet to adopt, by ordinal.
    pub unadopted_claims: BTreeMap<u32, PersistentVolumeClaim>,
    /// Name of the volume claim template, taken from the existing StatefulSet or PVCs. `None` if neither exists.
    pub volumes: Option<String>,
}

/// The parts of a member's pod that the planner uses.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PodView {
    pub uid: String,
    /// The pod's `resourceVersion`.
    pub revision: String,
    pub ip: Option<String>,
    pub created: Option<Timestamp>,
    pub terminating: bool,
    /// The end of the grace period, if the pod is being deleted gracefully.
    pub gone_by: Option<Timestamp>,
    pub stateful_set_revision: Option<String>,
    pub scheduled: Option<Timestamp>,
    /// When the pod was scheduled, if its kubelet has not reported on it yet.
    pub awaits_kubelet_since: Option<Timestamp>,
    /// Whether the etcd container is running.
    pub running: bool,
    /// The kubelet's or scheduler's explanation of why the pod is not running.
    pub not_running_reason: Option<String>,
    /// Whether the etcd container's readiness probe succeeds.
    pub ready: bool,
    /// When the running etcd container changed from ready to unready. The readiness probe fails without a leader, so
    /// this may be the time at which the member lost contact with the leader.
    pub unready_since: Option<Timestamp>,
    pub started: Option<Timestamp>,
    /// Whether the startup probe has succeeded: etcd has fetched the membership and takes part in Raft, though it may
    /// not serve clients yet.
    pub joined: bool,
    /// Whether the operator has annotated the pod to end the kubelet's volume mount back-off. The operator does this if
    /// the pod is still stuck after its PVC is bound. Also true if the API server rejected the annotation.
    pub resynced: bool,
    /// Whether the operator has annotated the pod to make the kubelet update the mounted etcd configuration file.
    pub refreshed: bool,
    pub node: Option<String>,
    pub restarts: u32,
    pub last_exit: Option<ContainerExit>,
    /// The template hash that the operator recorded in the pod.
    pub template: Option<String>,
    /// The storage quota that the pod's template was rendered for. `None` for a pod of an earlier operator release.
    pub quota: Option<i64>,
    /// The etcd image in the pod's spec.
    pub image: Option<String>,
    /// Version of the operator's pod template format that the pod was created with.
    pub rendering: u32,
    /// The member's client TLS mode. `None` if it does not serve clients over TLS.
    pub tls: Option<TlsMode>,
    pub peers: PeerListenerTlsMode,
    /// Name of the ConfigMap with the CAs that the member trusts.
    pub accepted: Option<String>,
    /// Whether etcd accepts only TLS although its pod is set up for plaintext. This happens if the pod started with a
    /// configuration file meant for a different version of the pod template.
    pub misconfigured: bool,
    pub restart_asked: bool,
    /// Whether the whole pod is ready, so that the Service sends clients to it.
    pub is_served: bool,
    /// The value of the pod's `etcd.etcd.io/serving` label. The operator sets it to `false` to take the pod out of the
    /// client Service. `None` on pods from earlier operator releases.
    pub serving_label: Option<bool>,
    /// What tools such as `kubectl rollout restart` had written to the pod template when the pod was created.
    pub restart_marks: RestartMarks,
    /// The image of the init container of a quorum recovery, if the pod has that container.
    pub wal_commit_image: Option<String>,
    pub wal_commit: WalCommitProgress,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum WalCommitProgress {
    #[default]
    Pending,
    Succeeded,
    /// The container started before the operator had released the recovery.
    FoundOnHold,
    /// The database has applied entries that the log lacks, so the member cannot continue without a leader.
    BehindDatabase,
    Failed(String),
}

impl PodView {
    #[must_use]
    pub(crate) fn is_running_and_not_deleted(&self) -> bool {
        self.running && !self.terminating
    }

    pub(crate) fn is_unschedulable(&self) -> bool {
        self.not_running_reason.as_deref().is_some_and(|it| it.starts_with("Unschedulable"))
    }

    /// Whether a required anti-affinity, its own or another pod's, keeps this pod off a node.
    pub(crate) fn is_blocked_by_anti_affinity(&self) -> bool {
        self.not_running_reason.as_deref().is_some_and(|it| it.contains("anti-affinity rules"))
    }

    /// Whether a required anti-affinity or a topology spread constraint keeps this pod off a node because of other pods.
    pub(crate) fn is_blocked_by_other_pods(&self) -> bool {
        let why = self.not_running_reason.as_deref().unwrap_or_default();
        self.is_blocked_by_anti_affinity() || why.contains("topology spread constraints")
    }

    /// Whether a node would suit this unschedulable pod, but for the required anti-affinity of the pods there.
    pub(crate) fn is_repelled_by_other_pods(&self) -> bool {
        self.not_running_reason.as_deref().is_some_and(is_repelled_by_other_pods)
    }

    /// Whether Kubernetes reports more than a normal step of the pod's start.
    pub(crate) fn has_start_problem(&self) -> bool {
        self.not_running_reason.as_deref().is_some_and(is_start_problem)
    }

    /// Whether a node lacks the CPU, memory, host ports or pod slots for this unschedulable pod.
    pub(crate) fn lacks_resources(&self) -> bool {
        let symptoms = ["Insufficient", "free ports", "Too many pods"];
        self.not_running_reason.as_deref().is_some_and(|it| symptoms.iter().any(|s| it.contains(s)))
    }

    /// Whether the etcd container has ever run, in which case its volume may hold data.
    #[must_use]
    pub(crate) fn has_run(&self) -> bool {
        self.running || self.started.is_some() || self.last_exit.is_some() || self.restarts > 0
    }
}

fn is_start_problem(waiting_reason: &str) -> bool {
    !["ContainerCreating", "PodInitializing"].contains(&waiting_reason)
}

/// Whether the scheduler's `message` blames the required anti-affinity of pods that are already scheduled.
pub(crate) fn is_repelled_by_other_pods(message: &str) -> bool {
    message.contains("existing pods anti-affinity")
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ContainerExit {
    pub code: i32,
    /// The kubelet's termination reason, such as `Error`, `Completed` or `OOMKilled`.
    pub reason: String,
    /// The termination message, which is the tail of the container's log.
    pub message: String,
    pub finished: Option<Timestamp>,
    /// How long the container had run.
    pub ran: Option<SignedDuration>,
}

/// The parts of a PVC that the planner uses.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ClaimView {
    pub uid: String,
    /// The PVC's `resourceVersion`.
    pub revision: String,
    pub created: Option<Timestamp>,
    pub terminating: bool,
    pub bound: bool,
    pub requested: Option<Quantity>,
    /// The actual capacity of the bound volume.
    pub capacity: Option<Quantity>,
    /// Name of the PersistentVolume, once assigned.
    pub volume: Option<String>,
    pub class: Option<String>,
    /// The node for which the scheduler has asked the provisioner to create the volume.
    pub selected_node: Option<String>,
    /// Whether any node can mount the volume.
    pub home: VolumeReachability,
    /// How the data on this PVC is kept. Set only if its member was dropped in a recovery from quorum loss.
    pub kept: Option<DroppedMemberDataRetention>,
    /// Whether the operator created the PVC for a member that had not joined yet.
    pub is_for_new_member: bool,
    /// The data directories that restores have begun to write, and that no member uses.
    pub unused_data_dirs: Vec<String>,
    /// Name of the backup that was restored onto this PVC.
    pub restored: Option<String>,
    /// For an in-place restore, the ID of the etcd cluster that the restored data replaces.
    pub replaces: Option<String>,
    /// The size of the old database that an in-place restore left on this volume, if known.
    pub replaced_bytes: Option<i64>,
    /// The name of an old data directory that an in-place restore left on this volume. Set only if a backup contains
    /// that directory's data, so that the next restore may delete the directory.
    pub backed_up: Option<String>,
    /// Whether the EtcdCluster owns the PVC, so that both are deleted together.
    pub owned: bool,
    /// The cluster and member whose data the PVC holds, according to its annotation.
    pub data_of: Option<PvcMemberAnnotation>,
    /// The namespace in which the operator annotated the PVC. `None` if an earlier operator release did.
    pub origin_namespace: Option<String>,
    /// Whether a quorum recovery dropped the member whose data the PVC holds.
    pub is_dropped: bool,
    /// The ID of the member that must not start from this PVC, because it was adopted beyond a quorum.
    pub held_back_member: Option<u64>,
    /// The annotation that records the cluster size and pod template hash at bootstrap. Only the PVCs of the initial
    /// members have it.
    pub first_seed: Option<String>,
    /// The maximum number of initial members, from the `seed-limit` annotation. The operator sets it if some volumes
    /// could not be initialized during bootstrap.
    pub seed_limit: Option<String>,
    /// The StorageClass and size that the operator originally requested, as `CLASS/SIZE`. An admission webhook may have
    /// changed the actual values. `None` after a resize.
    pub created_for: Option<String>,
}

/// How the operator preserves the data of a member that a quorum recovery removes: by keeping the member's
/// PersistentVolume, or by keeping its PVC.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DroppedMemberDataRetention {
    /// The PersistentVolume is retained when the PVC is deleted.
    Volume,
    /// The PVC itself is kept, and the replacement member uses a different data directory on it. This is the fallback
    /// if the operator lacks permission to set the PersistentVolume's reclaim policy to `Retain`.
    Claim,
}

/// Whether any node can mount a volume, now or in the future.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum VolumeReachability {
    /// Not checked, or the operator lacks permission to check.
    #[default]
    Unknown,
    /// A node that can mount the volume exists, or may be added later in the volume's zone.
    There,
    /// The volume no longer exists, or is bound to nodes that no longer exist.
    Gone,
}

/// The parts of the StatefulSet that the planner uses.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct StatefulSetView {
    pub uid: String,
    /// The StatefulSet's `resourceVersion`.
    pub revision: String,
    pub replicas: u32,
    pub terminating: bool,
    /// Hash of the pod template.
    pub template: Option<String>,
    /// The etcd image in the pod template.
    pub image: Option<String>,
    /// Whether the StatefulSet controller has observed the latest generation.
    pub up_to_date: bool,
    /// Whether this EtcdCluster owns the StatefulSet. If not, the StatefulSet merely has the same name.
    pub owned: bool,
    /// Version of the operator's pod template format: see [`crate::resources::rendering::POD_TEMPLATE_RENDERER_VERSION`].
    pub rendering: u32,
    /// Whether the pod template has the annotation that requests a pod restart. If so, the operator ignores that
    /// annotation on pods, because every new pod inherits it and would be restarted again.
    pub asks_for_restarts: bool,
    /// Whether the pod template has the `etcd.etcd.io/serving` label, which controls whether the client Service selects
    /// a pod.
    pub has_serving_label: bool,
    pub restart_marks: RestartMarks,
    pub claim_template: Option<ClaimView>,
    /// The image of the init container of a quorum recovery, if the pod template has that container.
    pub wal_commit_image: Option<String>,
}

/// etcd's member list, or the reason why it is unknown.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Membership {
    /// No member was queried, for example because none is running.
    #[default]
    NotAsked,
    /// No member could complete a linearizable read. `why` is the error from the last one that was queried.
    Unknown { why: String },
    /// The cluster has quorum, but authentication keeps the operator from reading the member list.
    Withheld,
    /// The member list, confirmed by a linearizable read.
    Known { cluster_id: u64, members: Vec<Member> },
}

impl Membership {
    #[must_use]
    pub fn members(&self) -> Option<&[Member]> {
        match self {
            Self::Known { members, .. } => Some(members),
            Self::NotAsked | Self::Unknown { .. } | Self::Withheld => None,
        }
    }

    /// Whether the cluster had a quorum during this observation, as shown by a successful linearizable read.
    #[must_use]
    pub(crate) fn is_quorum_confirmed(&self) -> bool {
        matches!(self, Self::Known { .. } | Self::Withheld)
    }
}

pub(crate) fn parse_member_id(id: &str) -> Option<u64> {
    u64::from_str_radix(id, 16).ok()
}
