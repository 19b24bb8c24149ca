//! Deprecated names from earlier releases, kept so that existing code compiles.
//!
//! Each module below is re-exported by the module that it is named after. New code must not use these names.

use crate::{
    Dial, EtcdCluster, Metrics,
    agent::{AgentCommand, AgentContext, BackupJob},
    api::{
        Access, DesiredStateFingerprint, EtcdBackup, EtcdClusterStatus, EtcdOptions, EtcdUser,
        MemberStatus, PeerConnections, PodMetadata, Restore, ServerSideEncryption, Store,
        restore_target::RestoreTarget,
        version::{BuggyEtcdVersionError, EtcdVersion, RunningVersionRange, VersionChangeError},
    },
    backup::Schedule,
    cluster::{
        defaults::EtcdDefaultsProfile, desired::PeerListenerTlsMode, identity::ClusterIdentity,
    },
    etcd::{EtcdCallError, KeyRange, Member, MemberClient, MemberStatusResponse},
    execute::{ActionDeferralReason, ActionOutcome, Executor, WriteFailed},
    manager::{crds::CrdMonitor, server_clock::ServerClock},
    memory::{CorruptionVerdict, ReconcileMemory, UserSyncOutcome},
    metrics::{CountRequestsLayer, CrdProblem},
    observe::{
        CachesSynced, ClusterObjects, ConnectionPool, LatestBackup, LatestBackupTracker,
        LiveObjects, MemberEndpoint, Membership, ObjectCaches, Observed, PodView,
        RestoreRequestResolver, RestoreView,
    },
    plan::{
        Action, Plan, Precondition, QuorumSafetyChecker, RestoreStep, Task,
        TooFewHealthyVotersError, Waiting,
    },
    tls::{
        ActiveCertificates, CertKeyPair, Certificates, ClusterCas, DesiredCertificates,
        ExternalCaClientCertPolicy, ExternalCertificate, PresentedCertificate, RotatingCa,
        TlsClient, TlsError,
    },
    validate::Desired,
};
use http::Response;
use jiff::Timestamp;
use k8s_openapi::api::apps::v1::StatefulSet;
use kube::{Client, runtime::watcher::Event};
use serde_json::Value;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    time::Instant,
};
use tokio_rustls::client::TlsStream;

pub mod root {
    #[deprecated]
    pub use crate::cluster_crd as crd;
    #[deprecated]
    pub use crate::{
        LeaderElectionConfig as Leadership,
        cluster::quorum,
        manager::{http, server_clock},
    };
    #[deprecated]
    pub mod defaults {
        pub use crate::cluster::defaults::EtcdDefaultsProfile as Defaults;
    }
    #[deprecated]
    pub mod own_pod {
        pub use crate::manager::own_pod::fetch_operator_image as own_image;
    }
    #[deprecated]
    pub mod at_once {
        pub use crate::k8s::concurrency_limit::{
            ConcurrencyLimit as Waiting, ConcurrencyLimitLayer as AtOnce,
        };
    }
    #[deprecated]
    pub mod build {
        pub use crate::resources::{
            FIELD_MANAGER, config_map, drift, member_config, pod, pod_disruption_budget as budget,
            services, template_hash,
        };
        pub mod stateful_set {
            pub use crate::resources::stateful_set::{
                claim_template as claim, patch_to_resize_pvc as claim_growth, stateful_set,
            };

            pub fn claim_ownership(
                desired: &crate::validate::Desired,
                claim: &str,
            ) -> serde_json::Value {
                crate::resources::stateful_set::patch_to_set_pvc_owner_and_member(
                    desired, claim, None,
                )
            }
        }
    }
    #[deprecated]
    pub mod causes {
        pub use crate::error::error_chain_to_string as chain;
    }
    #[deprecated]
    pub mod client {
        pub use crate::manager::client::{
            build_client as client, disable_retries as configured, server_clock_layer as listening,
        };
    }
    #[deprecated]
    pub mod deadline {
        pub use crate::k8s::timeout::{
            ADMISSION_TIMEOUT as WRITTEN_WITHIN, REQUEST_TIMEOUT as ANSWER_WITHIN,
            RequestTimedOut as NoAnswer, RequestTimeoutLayer as Deadline,
            RequestTimeoutService as Bounded, WriteTimedOut as NotWritten,
        };
    }
    #[deprecated]
    pub mod definition {
        pub use crate::manager::crds::{
            CrdInstallOutcome as Installed, CrdMonitor as Watched, install_crds as install,
        };
    }
    #[deprecated]
    pub mod desired {
        pub use crate::{
            cluster::desired::{
                DesiredTls as Tls, DowngradeTarget as Downgrade, PeerListenerTlsMode as Listeners,
                RestoreSource,
            },
            validate::Desired,
        };
    }
    #[deprecated]
    pub mod heap {
        pub use crate::manager::heap::trim_heap_periodically as give_back_regularly;
    }
    #[deprecated]
    pub mod identity {
        pub use crate::cluster::identity::{
            CA_BUNDLE_MOUNT as AUTHORITIES_MOUNT, CLIENT_PORT, CLUSTER_UID_LABEL as CLUSTER_UID,
            CONFIG_MOUNT, ClusterIdentity as Identity, DATA_MOUNT, DEFAULT_DOMAIN,
            DRILL_ANNOTATION, MAINTENANCE_ANNOTATION, METRICS_PORT, PEER_PORT,
            RECOVER_QUORUM_ANNOTATION as RECOVERY_ANNOTATION, REMOVE_MEMBERS_ANNOTATION,
            RESTART_ANNOTATION, RESTORE_ANNOTATION, SECURE_PEER_PORT, START_EMPTY_ANNOTATION,
            TLS_MOUNT, USE_VOLUMES_ANNOTATION, data_dir, dns_domain_from_status as domain_of,
            domain_from_resolv_conf as domain_of_resolver,
        };
    }
    #[deprecated]
    pub mod last_words {
        pub use crate::etcd::exit_cause::ExitCause as LastWords;
    }
    #[deprecated]
    pub mod lease {
        pub use crate::{
            LeaderElectionConfig as Leadership,
            controller::leader_election::{
                LEASE_DURATION as DURATION, RENEW_INTERVAL as RENEW_EVERY,
                RENEW_TIMEOUT as RENEW_WITHIN,
            },
        };
    }
    #[deprecated]
    pub mod moment {
        pub use crate::api::restore_target::{
            InvalidRestoreTarget as NoMoment, RestoreTarget as Moment,
        };
    }
    #[deprecated]
    pub mod page {
        pub use crate::backend::http_get::{
            HttpGetError as PageFailed, http_get as read, parse_metric as metric,
        };
    }
    #[deprecated]
    pub mod quantity {
        pub use crate::k8s::quantity::{
            is_less as less, max_quantity as larger, min_quantity as smaller,
            normalize_quantity_spelling as meant, parse_as_whole_units as units,
            round_up_to_whole_number as in_whole_units, to_thousandths as thousandths,
        };
    }
    #[deprecated]
    pub mod users {
        pub use crate::controller::users::diff::{
            AuthChanges as Changes, AuthState as Found, describe_permissions as in_words,
            desired_permissions as wanted, permissions_from_spec as permissions,
            plan_auth_changes as changes, role_name_for_user as role_of,
            should_fetch_user_roles as concerns, user_of_role, user_warnings as caveats,
            was_auth_enabled_by_operator as is_ours,
        };
    }
    #[deprecated]
    pub mod version {
        pub use crate::api::version::{
            BackupVersionTooNewError as TooNew, BuggyEtcdVersionError as Faulty, DEFAULT_VERSION,
            EtcdVersion, MAX_LEARNERS as MOST_LEARNERS, ParseVersionError as NotAVersion,
            RunningVersionRange as Running, SUPPORTED_VERSIONS as SUPPORTED,
            VersionChangeError as PathRefused,
        };
    }
}

pub mod agent {
    #[deprecated]
    pub use crate::agent::AgentCommand as Agent;
    #[deprecated]
    pub use crate::agent::ArchiveChangeLogJob as FollowJob;
    #[deprecated]
    pub use crate::agent::{
        AgentError as AgentFailed, AgentOutcome as Done, COPIED_DATA_DIR_NAME as COPIED,
        ClusterPathInStore as Name, DirectoryOpener as Folders,
        EXIT_CODE_NEEDS_FULL_BACKUP as WANTS_BACKUP, EXIT_NEEDS_NEW_POD as WANTS_POD,
        HttpClientError as NoHttp, HttpServerStarter as ServePage,
        InvalidProxyUrlError as UnknownProxy, LATEST_BACKUP as LATEST,
        MISSING_DECRYPTION_KEY_MESSAGE as WANTS_IDENTITY, RequestHandler as Page,
        RetainedBackupTimes as Kept, SNAPSHOT_FILE as SNAPSHOT, STAGING_DIR as STAGING,
        ShutdownSignal as Stop, StoreError as StoreFailed, open_directory as open_folder,
        production_http_client as live_http_client, serve_http_connection as answer,
        start_http_server as serve_page, times_of_backups_to_keep as keep,
    };
    #[deprecated]
    pub use crate::agent::{BackupManifest as Manifest, CopyDataDirJob as CopyJob};
}

pub mod api {
    #[deprecated]
    pub use crate::api::DesiredStateFingerprint as SpecVersion;
    #[deprecated]
    pub use crate::api::STORE_PROXY_ENV_VAR as STORE_PROXY;
    #[deprecated]
    pub use crate::api::STORE_TOKEN_FILE_ENV_VAR as STORE_TOKEN_FILE;
    #[deprecated]
    pub use crate::api::SecretKeyMapping as Credential;
    #[deprecated]
    pub use crate::api::cluster_crd as crd;
    #[deprecated]
    pub use crate::api::{
        FENCED_ANNOTATION as FENCED, InvalidRecipients as RecipientsRefused,
        InvalidWindow as WindowRefused, MAX_CLUSTER_SIZE as MAX_SIZE, PAUSED_ANNOTATION as PAUSED,
        STORE_CA_BUNDLE_SECRET_ENTRY as STORE_AUTHORITIES,
        STORE_CA_FILE_ENV_VAR as STORE_AUTHORITIES_FILE, strict_spec_schemas as specs,
    };
}

pub mod backend {
    #[deprecated]
    pub use crate::backend::{KEEP_ALIVE_INTERVAL as KEEP_ALIVE, member_endpoint as endpoint};
}

pub mod backup {
    #[deprecated]
    pub use crate::backup::{
        BackupAttempt as Attempt, BackupReconcilePlan as Step, DueBackup as Due,
        ObservedBackup as Seen, backed_up_condition as condition, backup_status as status,
        find_due_scheduled_backup as due, next_backup_step as next, plan_drill as drill,
        status_for_finished_drill as drilled, step_for_blocked_backup as held_up,
    };
}

pub mod controller {
    #[deprecated]
    pub use crate::controller::ReconcileFailed as PassFailed;
}

pub mod etcd {
    #[deprecated]
    pub use crate::etcd::EtcdCallError as CallFailed;
    #[deprecated]
    pub use crate::etcd::MemberStatusResponse as MemberReport;
    #[deprecated]
    pub use crate::etcd::{
        DEFRAGMENT_TIMEOUT as DEFRAGMENT_DEADLINE, DatabaseStatus as Database,
        FAST_CALL_TIMEOUT as LOCAL_DEADLINE, HASH_KV_TIMEOUT as HASH_DEADLINE, KeyRange as Keys,
        KvHash as Hash, LOGIN_REQUIRED_MESSAGE as WANTS_LOGIN,
        QUORUM_CALL_TIMEOUT as QUORUM_DEADLINE,
    };
}

pub mod execute {
    #[deprecated]
    pub use crate::execute::ActionDeferralReason as NotNow;
    #[deprecated]
    pub use crate::execute::ActionOutcome as Outcome;

    #[deprecated = "use `DesiredStateFingerprint::from_cluster`"]
    pub fn edition(cluster: &crate::EtcdCluster) -> (Option<&str>, Option<i64>, bool) {
        let metadata = &cluster.metadata;
        (metadata.uid.as_deref(), metadata.generation, metadata.deletion_timestamp.is_some())
    }
}

pub mod explain {
    #[deprecated]
    pub use crate::explain::{
        MemberSummary as MemberSeen, QuorumSummary as GateSeen, TlsSummary as TlsSeen,
        WaitReason as Reason,
    };
}

pub mod memory {
    #[deprecated]
    pub use crate::memory::{
        CorruptionVerdict as Corruption, ReconcileMemory as Memory, UserSyncOutcome as UsersLook,
    };
}

pub mod metrics {
    #[deprecated]
    pub use crate::metrics::PROMETHEUS_CONTENT_TYPE as CONTENT_TYPE;
    #[deprecated]
    pub use crate::metrics::{
        CountRequestsLayer as CountRequests, CrdProblem as Lacking,
        OperatorReadinessState as Standing,
    };
}

pub mod observe {
    #[deprecated]
    pub use crate::observe::CompressedObject as Packed;
    #[deprecated]
    pub use crate::observe::DeletedClusterWithRetainedPvcs as EarlierCluster;
    #[deprecated]
    pub use crate::observe::LatestBackupTracker as LatestBackups;
    #[deprecated]
    pub use crate::observe::ObjectCaches as Stores;
    #[deprecated]
    pub use crate::observe::ObjectCompressor as Packer;
    #[deprecated]
    pub use crate::observe::observe_etcd_members as observe;
    #[deprecated]
    pub use crate::{
        error::error_chain_to_string as chain,
        memory::CorruptionVerdict as Corruption,
        observe::{
            CachesSynced as Filled, ClusterObjects as Objects, ConnectionPool as Connections,
            ContainerExit as Exit, ContinuousBackupView as LogView,
            DroppedMemberDataRetention as Kept, ExternalClusterToJoin as Host,
            ExternalMembers as Others, JoinTargetCluster as HostCluster, LatestBackup as Latest,
            LogArchiverPodView as Follower, MemberEndpoint as Door,
            MemberOfClusterToJoin as HostMember, NO_ETCDUTL_MESSAGE as NO_ETCDUTL,
            ObservedBackupState as Backups, PRE_RESTORE_BACKUP_ANNOTATION as BEFORE_RESTORE,
            PRE_UPGRADE_BACKUP_ANNOTATION as BEFORE_UPGRADE, PreRestoreBackupProgress as First,
            PreUpgradeBackup as BeforeUpgrade, RestoreRequestResolver as Restores,
            UnownedObject as Stranger, VolumeReachability as Home, agent_pod_view as agent_pod,
            dry_run_pod_and_claim_admission as refusal, find_unowned_objects as strangers,
            find_unowned_pods as foreign_pods, list_live_pods as pods_afresh,
            list_live_pods as live_pods, lookup_volume_reachability as home,
            members_receiving_snapshot as receiving, observe_volume_reachability as find_homes,
        },
    };
}

pub mod plan {
    #[deprecated]
    pub use crate::plan::QuorumSafetyChecker as Gate;
    #[deprecated]
    pub use crate::plan::quorum_size as quorum;
    #[deprecated]
    pub use crate::plan::{
        DataLossEvidence as Damage, EmptyClusterBootstrapStep as Seeding, Precondition as Question,
        QuorumLoss as Loss, RemovalReason as Removal, RestartReason as Restart,
        RestoreStep as Restoring, TooFewHealthyVotersError as Refusal,
    };
}

pub mod plan_audit {
    #[deprecated]
    pub use crate::plan::audit::AuditFinding as Finding;
}

pub mod report {
    #[deprecated]
    pub use crate::report::has_unreported_stopped_member as lists_stopped_members;
    #[deprecated]
    pub use crate::report::{
        compute_status as status, current_peer_tls_mode as peers,
        differ_only_in_messages as differ_by_words, has_unreported_quorum_loss as lacks_majority,
        has_unreported_stopped_member as counts_the_gone,
        is_equal_ignoring_progressing_text as differ_by_a_step,
        mark_stopped_members as without_the_gone, quorum_lost_status as without_majority,
        status_during_possible_election as in_doubt, status_for_invalid_spec as refused,
    };
}

pub mod resources {
    #[deprecated]
    pub use crate::resources::pod_disruption_budget as budget;
    #[deprecated]
    pub mod agent_pod {
        pub use crate::resources::backup::agent_pod::{
            AGENT_CONTAINER as AGENT, BACKUP_LABEL, BackupPodInputs as BackupSource,
            DATA_DIR_COPY_CONTAINER as COPY, RESTORE_CONTAINER as RESTORE, backup_pod,
            backup_pod_name, legacy_backup_pod_name as earlier_backup_pod_name,
            resources_with_room_for_snapshot as with_room, restore_pod, restore_pod_name,
            with_pull_policy as pulled,
        };
    }
    #[deprecated]
    pub mod data_of {
        pub use crate::resources::member_annotation::{
            InvalidMemberAnnotation as NoMember, PvcMemberAnnotation as DataOf,
        };
    }
    #[deprecated]
    pub mod follow_pod {
        pub use crate::resources::backup::archiver_pod::{
            ArchiverPodInputs as FollowSource, archiver_pod as follow_pod,
            archiver_pod_name as follow_pod_name,
        };
    }
}

pub mod resources_drift {
    #[deprecated]
    pub use crate::resources::drift::without_extra_list_items as without_added_items;
    #[deprecated]
    pub use crate::resources::drift::{contains_desired_fields as covers, is_in_sync as says};

    #[deprecated = "compare the values with `==`"]
    pub fn same(live: Option<&serde_json::Value>, wanted: &serde_json::Value) -> bool {
        live.unwrap_or(&serde_json::Value::Null) == wanted
    }
}

pub mod resources_member_config {
    #[deprecated]
    pub use crate::resources::member_config::bootstrap_config_files as bootstrap_files;
    #[deprecated]
    pub use crate::resources::member_config::is_config_for_existing_cluster as joins_existing;
    #[deprecated]
    pub use crate::resources::member_config::{
        config_file_with_force_new_cluster as forced_file,
        config_files_for_existing_cluster as files,
        config_files_with_external_members as files_beside,
        config_for_started_member as started_file, config_with_desired_settings as with_settings,
        config_with_startup_blocked as stopped, config_with_startup_unblocked as started_again,
        is_startup_blocked as is_stopped, previous_pod_uid_in_config as earlier_pod,
        with_existing_as_cluster_state as joining, with_pre_recovery_pod_uid as in_place_of,
    };
}

pub mod resources_pod {
    #[deprecated]
    pub use crate::resources::pod::{
        ETCD_CONTAINER as CONTAINER, TEMPLATE_HASH_ANNOTATION as TEMPLATE_HASH,
    };
}

pub mod resources_rendering {
    #[deprecated]
    pub use crate::resources::rendering::{
        POD_TEMPLATE_RENDERER_VERSION as RENDERING, pod_template_renderer_version as rendering,
    };
}

pub mod resources_services {
    #[deprecated]
    pub use crate::resources::services::{client_service as client, peer_service as peer};
}

pub mod resources_stateful_set {
    #[deprecated]
    pub use crate::resources::stateful_set::patch_to_set_pvc_owner_and_member as claim_ownership;
    #[deprecated]
    pub use crate::resources::{
        rendering::{
            POD_TEMPLATE_RENDERER_VERSION as RENDERING, pod_template_renderer_version as rendering,
        },
        stateful_set::{
            claim_template as claim, claim_with_owner_reference as own_claim,
            patch_to_resize_pvc as claim_growth,
        },
    };
}

pub mod tls {
    #[deprecated]
    pub use crate::tls::{
        ActiveCertificates as InUse, CertKeyPair as Pair, ClusterCas as Signers,
        DesiredCertificates as Wanted, ExternalCaClientCertPolicy as Others,
        PresentedCertificate as Shown, RotatingCa as Authorities, TlsError as TlsFailed,
        expiry_time as expires, split_pem_bundle as split,
    };
}

pub mod validate {
    #[deprecated]
    pub use crate::validate::{InvalidSpec as Invalid, switch_to_downgrade_target as downgraded};
    use crate::{api::PeerConnections, cluster::desired::PeerListenerTlsMode, validate::Desired};

    #[deprecated = "set the fields of `Desired`, then its `template_hash`"]
    pub fn with_peers(
        mut desired: Desired,
        accepted: Option<String>,
        peers: PeerConnections,
    ) -> Desired {
        desired.peers = PeerListenerTlsMode::for_tls_migration(peers, desired.tls.is_some());
        desired.identity.secure_peers = peers == PeerConnections::Secure;
        desired.accepted = accepted;
        desired.template_hash = crate::resources::template_hash(&desired);
        desired
    }
}

impl Access {
    #[deprecated = "renamed to `union`"]
    pub fn and(self, other: Self) -> Self {
        self.union(other)
    }
}

impl Action {
    #[deprecated = "renamed to `preconditions`"]
    pub fn asked_before(&self, observed: &Observed) -> Vec<Precondition> {
        self.preconditions(observed)
    }
}

impl ActiveCertificates {
    #[deprecated = "renamed to `ca_bundle_hash`"]
    pub fn accepted_id(&self) -> String {
        self.ca_bundle_hash()
    }

    #[deprecated = "renamed to `externally_signed_server_cert`"]
    pub fn brought(&self, signers: &ClusterCas) -> Option<ExternalCertificate> {
        self.externally_signed_server_cert(signers)
    }

    #[deprecated = "renamed to `issue_for_new_cluster`"]
    pub fn first(wanted: &DesiredCertificates<'_>) -> Result<Self, TlsError> {
        Self::issue_for_new_cluster(wanted)
    }

    #[deprecated = "renamed to `issue_initial_with_external_ca_policy`"]
    pub fn first_with(
        wanted: &DesiredCertificates<'_>,
        others: ExternalCaClientCertPolicy,
    ) -> Result<Self, TlsError> {
        Self::issue_initial_with_external_ca_policy(wanted, others)
    }

    #[deprecated = "renamed to `has_trusted_ca_missing_from`"]
    pub fn forgets_with(&self, next: &Self) -> bool {
        self.has_trusted_ca_missing_from(next)
    }

    #[deprecated = "renamed to `is_well_formed`"]
    pub fn is_whole(&self) -> bool {
        self.is_well_formed()
    }

    #[deprecated = "renamed to `client_cert_without_common_name`"]
    pub fn nameless(
        &self,
        has: Option<CertKeyPair>,
        signers: &ClusterCas,
        now: Timestamp,
    ) -> Result<Option<CertKeyPair>, TlsError> {
        self.client_cert_without_common_name(has, signers, now)
    }

    #[deprecated = "renamed to `next_rotation_step`"]
    pub fn next(&self, wanted: &DesiredCertificates<'_>) -> Result<Self, TlsError> {
        self.next_rotation_step(wanted)
    }

    #[deprecated = "renamed to `next_rotation_step_with_ca_policy`"]
    pub fn next_with(
        &self,
        wanted: &DesiredCertificates<'_>,
        others: ExternalCaClientCertPolicy,
    ) -> Result<Self, TlsError> {
        self.next_rotation_step_with_ca_policy(wanted, others)
    }

    #[deprecated = "renamed to `issue_or_renew_user_certificate`"]
    pub fn of_user(
        &self,
        name: &str,
        has: Option<CertKeyPair>,
        signers: &ClusterCas,
        now: Timestamp,
    ) -> Result<Option<CertKeyPair>, TlsError> {
        self.issue_or_renew_user_certificate(name, has, signers, now)
    }

    #[deprecated = "renamed to `external_ca_policy`"]
    pub fn others(&self, signers: &ClusterCas) -> ExternalCaClientCertPolicy {
        self.external_ca_policy(signers)
    }
}

impl AgentCommand {
    #[deprecated = "renamed to `run_to_exit_status`"]
    pub async fn last_words(&self, context: &AgentContext) -> (u8, String) {
        self.run_to_exit_status(context).await
    }
}

impl BackupJob {
    #[deprecated = "renamed to `clean_up_partial_uploads`"]
    pub fn tidy_volume(&self) {
        self.clean_up_partial_uploads()
    }
}

impl CertKeyPair {
    #[deprecated = "renamed to `is_well_formed`"]
    pub fn is_whole(&self) -> bool {
        self.is_well_formed()
    }

    #[deprecated = "renamed to `issue_server_certificate`"]
    pub fn sign_server(&self, names: &[String], now: Timestamp) -> Result<Self, TlsError> {
        self.issue_server_certificate(names, now)
    }
}

impl Certificates {
    #[deprecated = "renamed to `unavailable`"]
    pub fn refused(why: String) -> Self {
        Self::unavailable(why)
    }
}

impl ClusterCas {
    #[deprecated = "renamed to `is_well_formed`"]
    pub fn is_whole(&self) -> bool {
        self.is_well_formed()
    }

    #[deprecated = "renamed to `rotate_if_due`"]
    pub fn successors(&self, cluster: &str, now: Timestamp) -> Result<Option<Self>, TlsError> {
        self.rotate_if_due(cluster, now)
    }
}

impl ClusterIdentity {
    #[deprecated = "renamed to `ca_bundle_name`"]
    pub fn accepted_authorities(&self, id: &str) -> String {
        self.ca_bundle_name(id)
    }

    #[deprecated = "renamed to `ca_secret_name`"]
    pub fn authority_secret(&self) -> String {
        self.ca_secret_name()
    }

    #[deprecated = "renamed to `pvc_name`"]
    pub fn claim(&self, ordinal: u32) -> String {
        self.pvc_name(ordinal)
    }

    #[deprecated = "renamed to `client_dns_names`"]
    pub fn client_names(&self) -> [String; 4] {
        self.client_dns_names()
    }

    #[deprecated = "renamed to `client_service_name`"]
    pub fn client_service(&self) -> String {
        self.client_service_name()
    }

    #[deprecated = "renamed to `client_tls_secret_name`"]
    pub fn client_tls_secret(&self) -> String {
        self.client_tls_secret_name()
    }

    #[deprecated = "renamed to `config_map_name`"]
    pub fn config_map(&self) -> String {
        self.config_map_name()
    }

    #[deprecated = "renamed to `domain_from_peer_urls`"]
    pub fn domain_of_members<'a>(
        &self,
        peer_urls: impl IntoIterator<Item = &'a String>,
    ) -> Option<&'a str> {
        self.domain_from_peer_urls(peer_urls)
    }

    #[deprecated = "renamed to `drill_cluster_name`"]
    pub fn drill(&self) -> String {
        self.drill_cluster_name()
    }

    #[deprecated = "renamed to `client_service_url`"]
    pub fn endpoint(&self) -> String {
        self.client_service_url()
    }

    #[deprecated = "renamed to `are_ids_from_single_member_bootstrap`"]
    pub fn has_begun_alone(&self, member: u64, cluster: u64) -> bool {
        self.are_ids_from_single_member_bootstrap(member, cluster)
    }

    #[deprecated = "renamed to `member_dns_name`"]
    pub fn host(&self, ordinal: u32) -> String {
        self.member_dns_name(ordinal)
    }

    #[deprecated = "renamed to `member_dns_names`"]
    pub fn member_names(&self) -> [String; 5] {
        self.member_dns_names()
    }

    #[deprecated = "renamed to `external_member_name`"]
    pub fn name_of_other(&self, id: u64, name: &str) -> String {
        self.external_member_name(id, name)
    }

    #[deprecated = "renamed to `peer_service_name`"]
    pub fn peer_service(&self) -> String {
        self.peer_service_name()
    }

    #[deprecated = "renamed to `peer_url_for_tls_mode`"]
    pub fn peer_url_over(&self, ordinal: u32, tls: bool) -> String {
        self.peer_url_for_tls_mode(ordinal, tls)
    }

    #[deprecated = "renamed to `parse_recovery_number_from_name`"]
    pub fn recovery_of_name(&self, name: &str) -> Option<u32> {
        self.parse_recovery_number_from_name(name)
    }

    #[deprecated = "renamed to `server_certificate_name`"]
    pub fn server_certificate(&self) -> String {
        self.server_certificate_name()
    }

    #[deprecated = "renamed to `tls_secret_name`"]
    pub fn tls_secret(&self) -> String {
        self.tls_secret_name()
    }

    #[deprecated = "renamed to `data_volume_name`"]
    pub fn volume(&self) -> String {
        self.data_volume_name()
    }
}

impl ConnectionPool {
    #[deprecated = "renamed to `connect_to_url`"]
    pub async fn at(&self, dial: &dyn Dial, url: &str) -> Result<MemberClient, String> {
        self.connect_to_url(dial, url).await
    }

    #[deprecated = "renamed to `evict_pod_connection`"]
    pub fn forget(&self, pod: &PodView) {
        self.evict_pod_connection(pod)
    }

    #[deprecated = "renamed to `with_tls`"]
    pub fn over_tls(&self, tls: Option<TlsClient>, may_be_plain: bool) -> Self {
        self.with_tls(tls, may_be_plain)
    }

    #[deprecated = "renamed to `connect`"]
    pub async fn through(
        &self,
        dial: &dyn Dial,
        door: MemberEndpoint<'_>,
    ) -> Result<MemberClient, String> {
        self.connect(dial, door).await
    }

    #[deprecated = "renamed to `connect_to_pod`"]
    pub async fn to(&self, dial: &dyn Dial, pod: &PodView) -> Result<MemberClient, String> {
        self.connect_to_pod(dial, pod).await
    }

    #[deprecated = "renamed to `with_search_domain`"]
    pub fn within(self, namespace: &str, domain: &str) -> Self {
        self.with_search_domain(namespace, domain)
    }
}

impl CorruptionVerdict {
    #[deprecated = "renamed to `is_member_corrupt`"]
    pub fn is_of(&self, id: u64) -> bool {
        self.is_member_corrupt(id)
    }
}

impl CrdMonitor {
    #[deprecated = "renamed to `run`"]
    pub async fn keep(self, kube: Client, metrics: Metrics) {
        self.run(kube, metrics).await
    }

    #[deprecated = "renamed to `check_crds`"]
    pub async fn look(&mut self, kube: &Client, metrics: &Metrics) {
        self.check_crds(kube, metrics).await
    }
}

impl EtcdDefaultsProfile {
    #[deprecated = "renamed to `fill_in_etcd_options`"]
    pub fn complete(self, options: &EtcdOptions, volume: i128) -> EtcdOptions {
        self.fill_in_etcd_options(options, volume)
    }

    #[deprecated = "renamed to `advice_for_raising_quota`"]
    pub fn larger_quota(self) -> &'static str {
        self.advice_for_raising_quota()
    }

    #[deprecated = "renamed to `max_learners`"]
    pub fn learners(self) -> usize {
        self.max_learners()
    }

    #[deprecated = "renamed to `from_annotation_value`"]
    pub fn of(word: &str) -> Self {
        Self::from_annotation_value(word)
    }

    #[deprecated = "renamed to `to_annotation_value`"]
    pub fn word(self) -> Option<&'static str> {
        self.to_annotation_value()
    }
}

impl Desired {
    #[deprecated = "renamed to `requires_client_certificates`"]
    pub fn asks_for_certificates(&self) -> bool {
        self.requires_client_certificates()
    }

    #[deprecated = "renamed to `allows_plaintext`"]
    pub fn serves_plain(&self) -> bool {
        self.allows_plaintext()
    }
}

impl EtcdCluster {
    #[deprecated = "renamed to `fenced_member_names`"]
    pub fn fenced(&self) -> Vec<String> {
        self.fenced_member_names()
    }
}

impl EtcdClusterStatus {
    #[deprecated = "renamed to `pruned_for_oldest_crd`"]
    pub fn as_of_first_release(self) -> Self {
        self.pruned_for_oldest_crd()
    }
}

impl EtcdOptions {
    #[deprecated = "renamed to `effective_election_timeout_ms`"]
    pub fn election_ms(&self) -> i64 {
        self.effective_election_timeout_ms()
    }

    #[deprecated = "renamed to `effective_heartbeat_ms`"]
    pub fn heartbeat_ms(&self) -> i64 {
        self.effective_heartbeat_ms()
    }

    #[deprecated = "renamed to `effective_quota_bytes`"]
    pub fn quota(&self) -> i64 {
        self.effective_quota_bytes()
    }

    #[deprecated = "renamed to `config_file_entries`"]
    pub fn settings(&self) -> Vec<(&'static str, String)> {
        self.config_file_entries()
    }
}

impl EtcdVersion {
    #[deprecated = "renamed to `known_issue_warning`"]
    pub fn caution(self) -> Option<&'static str> {
        self.known_issue_warning()
    }

    #[deprecated = "renamed to `check_known_bugs`"]
    pub fn check(self) -> Result<(), BuggyEtcdVersionError> {
        self.check_known_bugs()
    }

    #[deprecated = "renamed to `is_compact_hash_check_safe`"]
    pub fn compares_soundly(self) -> bool {
        self.is_compact_hash_check_safe()
    }

    #[deprecated = "renamed to `version_fixing_watch_vulnerability`"]
    pub fn keeps_users_apart_from(self) -> Option<Self> {
        self.version_fixing_watch_vulnerability()
    }

    #[deprecated = "renamed to `check_change_to`"]
    pub fn may_become(self, wanted: Self, recovered: bool) -> Result<(), VersionChangeError> {
        self.check_change_to(wanted, recovered)
    }

    /// No etcd release guarantees that a CORRUPT alarm names the member that differs from the majority: the periodic
    /// check takes the leader's data as correct (`PeriodicCheck` in etcd's `corrupt.go`).
    #[deprecated = "always false: compare the members' hashes instead"]
    pub fn names_the_corrupt(self) -> bool {
        false
    }
}

impl Executor<'_> {
    #[deprecated = "use `check_preconditions` with `Precondition::MakesRoom`"]
    pub async fn makes_room(&self, observed: &Observed) -> Result<bool, WriteFailed> {
        let checked = self.check_preconditions([Precondition::MakesRoom], Instant::now(), observed);
        Ok(checked.await?.is_ok())
    }

    #[deprecated = "use `check_preconditions` with `Precondition::MayStop`"]
    pub async fn may_stop(&self, observed: &Observed) -> bool {
        let checked = self.check_preconditions([Precondition::MayStop], Instant::now(), observed);
        matches!(checked.await, Ok(Ok(())))
    }

    #[deprecated = "only the controller executes actions"]
    pub async fn act(
        &self,
        plan: &Plan,
        observed: &Observed,
    ) -> Result<ActionOutcome, WriteFailed> {
        self.execute_action_of_plan(plan.action.clone(), plan, observed).await
    }

    #[deprecated = "renamed to `check_preconditions`"]
    pub async fn ask_all(
        &self,
        questions: impl IntoIterator<Item = Precondition>,
        since: Instant,
        observed: &Observed,
    ) -> Result<Result<(), ActionDeferralReason>, WriteFailed> {
        self.check_preconditions(questions, since, observed).await
    }

    #[deprecated = "renamed to `resync_stateful_set`"]
    pub async fn ask_for_pods(&self, set: &StatefulSet, now: Timestamp) -> Result<(), WriteFailed> {
        self.resync_stateful_set(set, now).await
    }

    #[deprecated = "renamed to `apply_objects`"]
    pub async fn declare(
        &self,
        plan: &Plan,
        observed: &Observed,
        live: &LiveObjects,
    ) -> Result<(), WriteFailed> {
        self.apply_objects(plan, observed, live).await
    }

    #[deprecated = "renamed to `run_backup_tasks`"]
    pub async fn do_tasks(
        &self,
        tasks: &[Task],
        observed: &mut Observed,
    ) -> Result<(), WriteFailed> {
        self.run_backup_tasks(tasks, observed).await
    }

    #[deprecated = "renamed to `is_spec_current`"]
    pub async fn is_latest(&self) -> Result<bool, WriteFailed> {
        self.is_spec_current().await
    }

    #[deprecated = "renamed to `reconcile_pvc_ownership`"]
    pub async fn own_claims(
        &self,
        live: &LiveObjects,
        status: &EtcdClusterStatus,
    ) -> Result<(), WriteFailed> {
        self.reconcile_pvc_ownership(live, status).await
    }

    #[deprecated = "renamed to `execute_restore_step`"]
    pub async fn restore(
        &self,
        step: &RestoreStep,
        observed: &Observed,
    ) -> Result<Result<(), ActionDeferralReason>, WriteFailed> {
        self.execute_restore_step(step, observed).await
    }
}

impl ExternalCertificate {
    #[deprecated = "renamed to `issuer_name`"]
    pub fn signer(&self) -> Option<String> {
        self.issuer_name()
    }
}

impl QuorumSafetyChecker {
    #[deprecated = "renamed to `healthy_count`"]
    pub fn healthy(&self) -> usize {
        self.healthy_count()
    }

    #[deprecated = "renamed to `check_promotion`"]
    pub fn promotion(&self) -> Result<(), TooFewHealthyVotersError> {
        self.check_promotion()
    }

    #[deprecated = "renamed to `check_can_promote_unresponsive_learner`"]
    pub fn promotion_unseen(&self) -> Result<(), TooFewHealthyVotersError> {
        self.check_can_promote_unresponsive_learner()
    }

    #[deprecated = "renamed to `check_removal`"]
    pub fn removal(&self, id: u64) -> Result<(), TooFewHealthyVotersError> {
        self.check_removal(id)
    }

    #[deprecated = "renamed to `check_restart`"]
    pub fn restart(&self, id: u64) -> Result<(), TooFewHealthyVotersError> {
        self.check_restart(id)
    }

    #[deprecated = "renamed to `unhealthy_voters`"]
    pub fn sick(&self) -> impl Iterator<Item = u64> + '_ {
        self.unhealthy_voters()
    }

    #[deprecated = "renamed to `check_indefinite_stop`"]
    pub fn stop(&self, id: u64) -> Result<(), TooFewHealthyVotersError> {
        self.check_indefinite_stop(id)
    }

    #[deprecated = "renamed to `voter_count`"]
    pub fn voters(&self) -> usize {
        self.voter_count()
    }
}

impl KeyRange {
    #[deprecated = "renamed to `single_key`"]
    pub fn one(key: &str) -> Self {
        Self::single_key(key)
    }

    #[deprecated = "renamed to `from_prefix`"]
    pub fn starting_with(prefix: &str) -> Self {
        Self::from_prefix(prefix)
    }
}

impl LatestBackup {
    #[deprecated = "renamed to `record_backup`"]
    pub fn see(&mut self, backup: &EtcdBackup) {
        self.record_backup(backup)
    }
}

impl LatestBackupTracker {
    #[deprecated = "renamed to `apply_event`"]
    pub fn hear(&self, event: &Event<EtcdBackup>) {
        self.apply_event(event)
    }

    #[deprecated = "renamed to `latest_for_cluster`"]
    pub fn of(&self, identity: &ClusterIdentity) -> Option<LatestBackup> {
        self.latest_for_cluster(identity)
    }

    #[deprecated = "renamed to `record_backup`"]
    pub fn see(&self, backup: &EtcdBackup) {
        self.record_backup(backup)
    }
}

impl Member {
    #[deprecated = "renamed to `has_started`"]
    pub fn started(&self) -> bool {
        self.has_started()
    }
}

impl MemberClient {
    #[deprecated = "renamed to `hash_kv_at_revision`"]
    pub async fn hash(
        &self,
        revision: i64,
    ) -> Result<crate::etcd::KvHash, crate::etcd::EtcdCallError> {
        self.hash_kv_at_revision(revision).await
    }

    #[deprecated = "renamed to `is_auth_enabled`"]
    pub async fn authentication_is_on(&self) -> Result<bool, EtcdCallError> {
        self.is_auth_enabled().await
    }

    #[deprecated = "renamed to `confirm_quorum`"]
    pub async fn confirm_majority(&self) -> Result<(), EtcdCallError> {
        self.confirm_quorum().await
    }

    #[deprecated = "renamed to `disarm_corrupt_alarm`"]
    pub async fn disarm_corrupt(&self, id: u64) -> Result<(), EtcdCallError> {
        self.disarm_corrupt_alarm(id).await
    }

    #[deprecated = "renamed to `disarm_space_alarm`"]
    pub async fn disarm_space(&self, id: u64) -> Result<(), EtcdCallError> {
        self.disarm_space_alarm(id).await
    }

    #[deprecated = "renamed to `granted_lease_ttl`"]
    pub async fn granted(&self, lease: i64) -> Result<Option<i64>, EtcdCallError> {
        self.granted_lease_ttl(lease).await
    }

    #[deprecated = "renamed to `fetch_member_status`"]
    pub async fn report(&self) -> Result<MemberStatusResponse, EtcdCallError> {
        self.fetch_member_status().await
    }

    #[deprecated = "renamed to `user_roles`"]
    pub async fn roles_of(&self, user: &str) -> Result<BTreeSet<String>, EtcdCallError> {
        self.user_roles(user).await
    }
}

impl MemberStatusResponse {
    #[deprecated = "renamed to `member_ids_with_nospace_alarm`"]
    pub fn full_members(&self) -> impl Iterator<Item = u64> + '_ {
        self.member_ids_with_nospace_alarm()
    }

    #[deprecated = "renamed to `has_unattributed_corrupt_alarm`"]
    pub fn has_corrupt_alarm_of_nobody(&self) -> bool {
        self.has_unattributed_corrupt_alarm()
    }

    #[deprecated = "renamed to `has_any_corrupt_alarm`"]
    pub fn has_corrupt_alarm_of_unknown(&self) -> bool {
        self.has_any_corrupt_alarm()
    }
}

impl Membership {
    #[deprecated = "renamed to `is_quorum_confirmed`"]
    pub fn is_confirmed(&self) -> bool {
        self.is_quorum_confirmed()
    }
}

impl Metrics {
    #[deprecated = "renamed to `request_counter_layer`"]
    pub fn count_requests(&self) -> CountRequestsLayer {
        self.request_counter_layer()
    }

    #[deprecated = "renamed to `crd_problem`"]
    pub fn lacking(&self) -> Option<CrdProblem> {
        self.crd_problem()
    }
}

impl Observed {
    #[deprecated = "renamed to `status_response_by_ordinal`"]
    pub fn answer_of(&self, ordinal: u32) -> Option<&MemberStatusResponse> {
        self.status_response_by_ordinal(ordinal)
    }

    #[deprecated = "renamed to `responding_voters`"]
    pub fn answering_voters(&self) -> Vec<(&PodView, &MemberStatusResponse)> {
        self.responding_voters()
    }

    #[deprecated = "renamed to `has_external_voters`"]
    pub fn others_vote(&self, identity: &ClusterIdentity) -> bool {
        self.has_external_voters(identity)
    }

    #[deprecated = "renamed to `discard_status_of_split_brain_member`"]
    pub fn recall_first_member(&mut self) {
        self.discard_status_of_split_brain_member()
    }

    #[deprecated = "renamed to `member_status_by_id`"]
    pub fn recorded(&self, id: u64) -> Option<&MemberStatus> {
        self.member_status_by_id(id)
    }

    #[deprecated = "renamed to `external_members_in_status`"]
    pub fn recorded_others(
        &self,
        identity: &ClusterIdentity,
    ) -> impl Iterator<Item = &MemberStatus> {
        self.external_members_in_status(identity)
    }

    #[deprecated = "renamed to `unresponsive_reason`"]
    pub fn silence(&self, ordinal: u32) -> String {
        self.unresponsive_reason(ordinal)
    }

    #[deprecated = "renamed to `why_external_member_is_unresponsive`"]
    pub fn silence_of_other(&self, member: &Member) -> String {
        self.why_external_member_is_unresponsive(member)
    }

    #[deprecated = "renamed to `responding_voter_endpoints`"]
    pub fn voters_to_ask(&self) -> Vec<(MemberEndpoint<'_>, &MemberStatusResponse)> {
        self.responding_voter_endpoints()
    }
}

impl PeerListenerTlsMode {
    #[deprecated = "renamed to `for_tls_migration`"]
    pub fn between(peers: PeerConnections, over_tls: bool) -> Self {
        Self::for_tls_migration(peers, over_tls)
    }
}

impl Plan {
    #[deprecated = "renamed to `precondition_for_stopping_pods`"]
    pub fn asked_before_a_stop(
        &self,
        desired: &Desired,
        observed: &Observed,
    ) -> Option<Precondition> {
        self.precondition_for_stopping_pods(desired, observed)
    }
}

impl PodMetadata {
    #[deprecated = "renamed to `first_reserved_key`"]
    pub fn reserved(&self) -> Option<&str> {
        self.first_reserved_key()
    }
}

impl PodView {
    #[deprecated = "renamed to `is_running_and_not_deleted`"]
    pub fn runs_on(&self) -> bool {
        self.is_running_and_not_deleted()
    }
}

impl ReconcileMemory {
    #[deprecated = "renamed to `record_fields_added_by_webhook`"]
    pub fn adds_by_rule(&self, cluster: &EtcdCluster, object: String, part: &Value) {
        self.record_fields_added_by_webhook(cluster, object, part)
    }

    #[deprecated = "renamed to `record_applied_object`"]
    pub fn applied(
        &self,
        cluster: &EtcdCluster,
        object: String,
        wanted: &Value,
        seen: Option<String>,
    ) {
        self.record_applied_object(cluster, object, wanted, seen)
    }

    #[deprecated = "renamed to `cached_certificates`"]
    pub fn certificates(&self, cluster: &EtcdCluster, picture: u64) -> Option<Certificates> {
        self.cached_certificates(cluster, picture)
    }

    #[deprecated = "renamed to `cached_corruption_verdict`"]
    pub fn corruption(&self, cluster: &EtcdCluster) -> CorruptionVerdict {
        self.cached_corruption_verdict(cluster)
    }

    #[deprecated = "renamed to `release_rollout_slot`"]
    pub fn end_turn(&self, cluster: &EtcdCluster) {
        self.release_rollout_slot(cluster)
    }

    #[deprecated = "renamed to `record_cluster_from_api_server`"]
    pub fn hear(&self, cluster: &EtcdCluster) {
        self.record_cluster_from_api_server(cluster)
    }

    #[deprecated = "renamed to `recent_status_from_api_server`"]
    pub fn heard_status(&self, cluster: &EtcdCluster) -> Option<EtcdClusterStatus> {
        self.recent_status_from_api_server(cluster)
    }

    #[deprecated = "renamed to `are_extra_fields_from_webhook`"]
    pub fn is_added_by_rule(&self, cluster: &EtcdCluster, object: &str, part: &Value) -> bool {
        self.are_extra_fields_from_webhook(cluster, object, part)
    }

    #[deprecated = "renamed to `is_already_applied`"]
    pub fn is_applied(
        &self,
        cluster: &EtcdCluster,
        object: &str,
        wanted: &Value,
        seen: Option<&str>,
    ) -> bool {
        self.is_already_applied(cluster, object, wanted, seen)
    }

    #[deprecated = "renamed to `is_cached_spec_current`"]
    pub fn is_latest(&self, cluster: &EtcdCluster) -> bool {
        self.is_cached_spec_current(cluster)
    }

    #[deprecated = "renamed to `is_resource_version_stale`"]
    pub fn is_past(&self, cluster: &EtcdCluster, object: &str, revision: &str) -> bool {
        self.is_resource_version_stale(cluster, object, revision)
    }

    #[deprecated = "renamed to `are_objects_known_to_match_spec`"]
    pub fn is_unchanged(&self, cluster: &EtcdCluster, picture: u64) -> bool {
        self.are_objects_known_to_match_spec(cluster, picture)
    }

    #[deprecated = "renamed to `cache_certificates`"]
    pub fn know_certificates(
        &self,
        cluster: &EtcdCluster,
        picture: u64,
        settled: bool,
        lasts: Duration,
        certificates: &Certificates,
    ) {
        self.cache_certificates(cluster, picture, settled, lasts, certificates)
    }

    #[deprecated = "renamed to `store_corruption_verdict`"]
    pub fn know_corruption(&self, cluster: &EtcdCluster, corruption: &CorruptionVerdict) {
        self.store_corruption_verdict(cluster, corruption)
    }

    #[deprecated = "renamed to `record_user_sync`"]
    pub fn know_users(&self, cluster: &EtcdCluster, picture: u64, look: UserSyncOutcome) {
        self.record_user_sync(cluster, picture, look)
    }

    #[deprecated = "renamed to `can_skip_user_sync`"]
    pub fn knows_users(&self, cluster: &EtcdCluster, picture: u64) -> bool {
        self.can_skip_user_sync(cluster, picture)
    }

    #[deprecated = "renamed to `is_secret_check_due`"]
    pub fn may_miss_secrets(&self, cluster: &EtcdCluster) -> bool {
        self.is_secret_check_due(cluster)
    }

    #[deprecated = "renamed to `record_objects_in_sync`"]
    pub fn nothing_differs(&self, cluster: &EtcdCluster, picture: u64) {
        self.record_objects_in_sync(cluster, picture)
    }

    #[deprecated = "renamed to `record_stale_resource_version`"]
    pub fn passed(&self, cluster: &EtcdCluster, object: String, revision: &str) {
        self.record_stale_resource_version(cluster, object, revision)
    }

    #[deprecated = "renamed to `next_backoff_delay`"]
    pub fn pause(&self, cluster: &EtcdCluster, what: String, longest: Duration) -> Duration {
        self.next_backoff_delay(cluster, what, longest)
    }

    #[deprecated = "renamed to `record_rejected_write`"]
    pub fn refused(&self, cluster: &EtcdCluster, write: (String, String)) {
        self.record_rejected_write(cluster, write)
    }

    #[deprecated = "renamed to `recently_rejected_write_and_error`"]
    pub fn refused_lately(&self, cluster: &EtcdCluster) -> Option<(String, String)> {
        self.recently_rejected_write_and_error(cluster)
    }

    #[deprecated = "renamed to `time_since_status_write`"]
    pub fn since_status(&self, cluster: &EtcdCluster) -> Option<Duration> {
        self.time_since_status_write(cluster)
    }

    #[deprecated = "renamed to `status_at_reconcile_start`"]
    pub fn status(&self, cluster: &EtcdCluster) -> EtcdClusterStatus {
        self.status_at_reconcile_start(cluster)
    }

    #[deprecated = "renamed to `take_status_written_in_background`"]
    pub fn take_told(&self, cluster: &EtcdCluster) -> Option<EtcdClusterStatus> {
        self.take_status_written_in_background(cluster)
    }

    #[deprecated = "renamed to `record_status_from_background_task`"]
    pub fn told_meanwhile(&self, cluster: &EtcdCluster, status: EtcdClusterStatus) {
        self.record_status_from_background_task(cluster, status)
    }

    #[deprecated = "renamed to `acquire_rollout_slot_or_wait_reason`"]
    pub fn turns_ahead(
        &self,
        cluster: &EtcdCluster,
        outdated: usize,
        edited: bool,
    ) -> Option<String> {
        self.acquire_rollout_slot_or_wait_reason(cluster, outdated, edited)
    }

    #[deprecated = "renamed to `recent_resource_version`"]
    pub fn version(&self, cluster: &EtcdCluster) -> Option<String> {
        self.recent_resource_version(cluster)
    }

    #[deprecated = "renamed to `was_recently_applied`"]
    pub fn was_applied_lately(&self, cluster: &EtcdCluster, object: &str) -> bool {
        self.was_recently_applied(cluster, object)
    }

    #[deprecated = "renamed to `record_status_write`"]
    pub fn wrote_status(&self, cluster: &EtcdCluster, status: EtcdClusterStatus) {
        self.record_status_write(cluster, status)
    }
}

impl Restore {
    #[deprecated = "renamed to `is_unset`"]
    pub fn is_nothing(&self) -> bool {
        self.is_unset()
    }

    #[deprecated = "renamed to `parse_restore_target`"]
    pub fn moment(&self) -> Result<Option<RestoreTarget>, String> {
        self.parse_restore_target()
    }

    #[deprecated = "renamed to `from_backup`"]
    pub fn of_backup(name: &str) -> Self {
        Self::from_backup(name)
    }
}

impl RestoreRequestResolver<'_> {
    #[deprecated = "renamed to `observe_restore`"]
    pub async fn look(&self, observed: &Observed, now: Timestamp) -> Option<RestoreView> {
        self.observe_restore(observed, now).await
    }
}

impl RotatingCa {
    #[deprecated = "renamed to `legacy_ca_rotation_time`"]
    pub fn better_from(&self) -> Option<Timestamp> {
        self.legacy_ca_rotation_time()
    }

    #[deprecated = "renamed to `is_well_formed`"]
    pub fn is_whole(&self) -> bool {
        self.is_well_formed()
    }

    #[deprecated = "renamed to `rotate_if_due`"]
    pub fn successors(&self, cluster: &str, now: Timestamp) -> Result<Option<Self>, TlsError> {
        self.rotate_if_due(cluster, now)
    }
}

impl RunningVersionRange {
    #[deprecated = "renamed to `is_minor_downgrade`"]
    pub fn goes_behind(self, to: EtcdVersion) -> bool {
        self.is_minor_downgrade(to)
    }

    #[deprecated = "renamed to `check_version_change_to`"]
    pub fn may_become(self, to: EtcdVersion) -> Result<(), VersionChangeError> {
        self.check_version_change_to(to)
    }
}

impl Schedule {
    #[deprecated = "renamed to `next_after`"]
    pub fn after(&self, time: Timestamp) -> Option<Timestamp> {
        self.next_after(time)
    }

    #[deprecated = "renamed to `last_at_or_before`"]
    pub fn until(&self, time: Timestamp) -> Option<Timestamp> {
        self.last_at_or_before(time)
    }
}

impl ServerClock {
    #[deprecated = "renamed to `sync_from_response`"]
    pub fn listen<Body>(&self, answer: Response<Body>) -> Response<Body> {
        self.sync_from_response::<Body>(answer)
    }
}

impl ServerSideEncryption {
    #[deprecated = "renamed to `header_value`"]
    pub const fn word(self) -> &'static str {
        self.header_value()
    }
}

impl DesiredStateFingerprint {
    #[deprecated = "renamed to `from_cluster`"]
    pub fn of(cluster: &EtcdCluster) -> Self {
        Self::from_cluster(cluster)
    }
}

impl Store {
    #[deprecated = "renamed to `is_same_location`"]
    pub fn is_same_place(&self, other: &Self) -> bool {
        self.is_same_location(other)
    }
}

impl ObjectCaches {
    #[deprecated = "renamed to `wait_until_synced`"]
    pub fn filled(&self) -> CachesSynced {
        self.wait_until_synced()
    }

    #[deprecated = "renamed to `is_backup_running`"]
    pub fn is_backed_up(&self, identity: &ClusterIdentity) -> bool {
        self.is_backup_running(identity)
    }

    #[deprecated = "renamed to `cluster_objects`"]
    pub fn objects(&self, identity: &ClusterIdentity, cluster: &EtcdCluster) -> ClusterObjects {
        self.cluster_objects(identity, cluster)
    }

    #[deprecated = "renamed to `member_pods`"]
    pub fn pods_of(&self, identity: &ClusterIdentity) -> BTreeMap<u32, PodView> {
        self.member_pods(identity)
    }

    #[deprecated = "renamed to `etcd_users`"]
    pub fn users_of(&self, identity: &ClusterIdentity) -> Option<Vec<Arc<EtcdUser>>> {
        self.etcd_users(identity)
    }
}

impl TlsClient {
    #[deprecated = "renamed to `clone_without_presented_certificate`"]
    pub fn afresh(&self) -> Self {
        self.clone_without_presented_certificate()
    }

    #[deprecated = "renamed to `handshake`"]
    pub async fn greet<S>(&self, stream: S) -> std::io::Result<TlsStream<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        self.handshake::<S>(stream).await
    }

    #[deprecated = "renamed to `server_name`"]
    pub fn name(&self) -> String {
        self.server_name()
    }

    #[deprecated = "renamed to `from_server_certificate`"]
    pub fn of_server(
        authorities: &[String],
        own: Option<&CertKeyPair>,
        server: &str,
        names: &[String],
    ) -> Result<Self, TlsError> {
        Self::from_server_certificate(authorities, own, server, names)
    }

    #[deprecated = "renamed to `presented_certificate`"]
    pub fn shown(&self) -> Option<&PresentedCertificate> {
        self.presented_certificate()
    }
}

impl Waiting {
    #[deprecated = "renamed to `is_spec_rejected`"]
    pub fn is_for_good(&self) -> bool {
        self.is_spec_rejected()
    }

    #[deprecated = "renamed to `awaits_maintenance_window`"]
    pub fn is_scheduled(&self) -> bool {
        self.awaits_maintenance_window()
    }
}

impl WriteFailed {
    #[deprecated = "renamed to `wait_reason_if_permanent`"]
    pub fn refusal(&self) -> Option<Waiting> {
        self.wait_reason_if_permanent()
    }
}

impl crate::cluster::identity::ClusterIdentity {
    #[deprecated = "renamed to `member_name_during_quorum_recovery`"]
    pub fn recovering_member(&self, ordinal: u32, recovery: u32) -> String {
        self.member_name_during_quorum_recovery(ordinal, recovery)
    }

    #[deprecated = "renamed to `cluster_token_for_restore`"]
    pub fn restored_token(&self, backup: &str, replaces: Option<&String>) -> String {
        self.cluster_token_for_restore(backup, replaces)
    }

    #[deprecated = "renamed to `namespace_name_and_uid`"]
    pub fn full_name(&self) -> String {
        self.namespace_name_and_uid()
    }

    #[deprecated = "renamed to `label_selector`"]
    pub fn selector(&self) -> String {
        self.label_selector()
    }

    #[deprecated = "renamed to `member_name`"]
    pub fn member(&self, ordinal: u32) -> String {
        self.member_name(ordinal)
    }

    #[deprecated = "renamed to `cluster_and_member_id_after_restore`"]
    pub fn restored_ids(&self, backup: &str, replaces: Option<&String>) -> (u64, u64) {
        self.cluster_and_member_id_after_restore(backup, replaces)
    }
}

impl crate::etcd::exit_cause::ExitCause {
    #[deprecated = "renamed to `is_data_loss`"]
    pub fn tell_of_a_loss(self) -> bool {
        self.is_data_loss()
    }

    #[deprecated = "renamed to `from_message`"]
    pub fn of(message: &str) -> Option<Self> {
        Self::from_message(message)
    }
}

impl crate::metrics::Metrics {
    #[deprecated = "renamed to `operator_state`"]
    pub fn standing(&self) -> crate::metrics::OperatorReadinessState {
        self.operator_state()
    }

    #[deprecated = "renamed to `encode_text`"]
    pub fn text(&self) -> Result<String, std::fmt::Error> {
        self.encode_text()
    }
}

impl crate::observe::Observed {
    #[deprecated = "renamed to `status_response_by_member_id`"]
    pub fn report_of(&self, id: u64) -> Option<&crate::etcd::MemberStatusResponse> {
        self.status_response_by_member_id(id)
    }
}

impl crate::tls::ExternalCertificate {
    #[deprecated = "renamed to `validate_for_names`"]
    pub fn check(
        &self,
        names: &[String],
        now: jiff::Timestamp,
    ) -> Result<(), crate::tls::TlsError> {
        self.validate_for_names(names, now)
    }
}

impl crate::etcd::MemberClient {
    #[deprecated = "renamed to `list_roles`"]
    pub async fn roles(&self) -> Result<Vec<String>, crate::etcd::EtcdCallError> {
        self.list_roles().await
    }

    #[deprecated = "renamed to `list_users`"]
    pub async fn users(&self) -> Result<Vec<String>, crate::etcd::EtcdCallError> {
        self.list_users().await
    }

    #[deprecated = "renamed to `linearizable_member_list`"]
    pub async fn membership(&self) -> Result<Vec<crate::etcd::Member>, crate::etcd::EtcdCallError> {
        self.linearizable_member_list().await
    }

    #[deprecated = "renamed to `remove_member`"]
    pub async fn remove(&self, id: u64) -> Result<(), crate::etcd::EtcdCallError> {
        self.remove_member(id).await
    }

    #[deprecated = "renamed to `linearizable_revision`"]
    pub async fn revision(&self) -> Result<i64, crate::etcd::EtcdCallError> {
        self.linearizable_revision().await
    }

    #[deprecated = "renamed to `role_permissions`"]
    pub async fn permissions(
        &self,
        role: &str,
    ) -> Result<crate::etcd::Permissions, crate::etcd::EtcdCallError> {
        self.role_permissions(role).await
    }

    #[deprecated = "renamed to `promote_learner`"]
    pub async fn promote(&self, id: u64) -> Result<(), crate::etcd::EtcdCallError> {
        self.promote_learner(id).await
    }
}

impl crate::etcd::MemberStatusResponse {
    #[deprecated = "renamed to `corrupt_alarm_member_ids`"]
    pub fn corrupt_alarms(&self) -> impl Iterator<Item = u64> + '_ {
        self.corrupt_alarm_member_ids()
    }

    #[deprecated = "renamed to `is_named_in_corrupt_alarm`"]
    pub fn has_corrupt_alarm(&self) -> bool {
        self.is_named_in_corrupt_alarm()
    }

    #[deprecated = "renamed to `has_nospace_alarm`"]
    pub fn has_space_alarm(&self) -> bool {
        self.has_nospace_alarm()
    }
}

impl crate::explain::Explanation {
    #[deprecated = "renamed to `from_plan`"]
    pub fn of(
        desired: &crate::validate::Desired,
        observed: &crate::observe::Observed,
        plan: &crate::plan::Plan,
    ) -> Self {
        Self::from_plan(desired, observed, plan)
    }
}

impl crate::api::version::VersionChangeError {
    #[deprecated = "renamed to `condition_reason`"]
    pub fn reason(self) -> &'static str {
        self.condition_reason()
    }
}

impl crate::api::version::EtcdVersion {
    #[deprecated = "renamed to `is_defragmentation_safe`"]
    pub fn defragments_safely(self) -> bool {
        self.is_defragmentation_safe()
    }
}

impl crate::plan::Action {
    #[deprecated = "renamed to `event_reason`"]
    pub fn reason(&self) -> &'static str {
        self.event_reason()
    }
}

impl crate::plan::RestartReason {
    #[deprecated = "renamed to `can_be_postponed`"]
    pub fn can_wait(self) -> bool {
        self.can_be_postponed()
    }

    #[deprecated = "renamed to `event_reason`"]
    pub fn reason(self) -> &'static str {
        self.event_reason()
    }
}

impl crate::memory::ReconcileMemory {
    #[deprecated = "renamed to `track_sizes_and_detect_compaction`"]
    pub fn is_compacting(
        &self,
        cluster: &crate::api::EtcdCluster,
        databases: &std::collections::BTreeMap<u32, crate::etcd::DatabaseStatus>,
    ) -> bool {
        self.track_sizes_and_detect_compaction(cluster, databases)
    }
}

impl crate::observe::RestoreRequestResolver<'_> {
    #[deprecated = "renamed to `observe_restore`"]
    pub async fn observe(
        &self,
        observed: &crate::observe::Observed,
        now: jiff::Timestamp,
    ) -> Option<crate::observe::RestoreView> {
        self.observe_restore(observed, now).await
    }
}

pub mod controller_users_diff {
    #[deprecated]
    pub use crate::controller::users::diff::permissions_from_spec as permissions;
}

pub mod cluster_desired {
    #[deprecated]
    pub use crate::cluster::desired::DowngradeTarget as Downgrade;
}

pub mod cluster_quorum {
    #[deprecated]
    pub use crate::cluster::quorum::quorum_size as quorum;
}

pub mod k8s_quantity {
    #[deprecated]
    pub use crate::k8s::quantity::max_quantity as larger;
}
