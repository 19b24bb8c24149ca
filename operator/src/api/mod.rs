//! The custom resource types (`EtcdCluster`, `EtcdBackup` and `EtcdUser`) and the CRDs generated from them.
//!
//! Invariants: the operator validates input against these types. The API server gets a permissive schema that rejects
//! almost nothing (see `permissive_crd`).

mod backup;
mod backup_options;
mod backup_status;
mod bootstrap;
mod client_service;
mod cluster;
mod conditions;
mod defragmentation;
mod encryption;
mod etcd_bugs;
mod field_selector;
mod flags;
mod input;
mod join_status;
pub(crate) mod legacy_messages;
mod maintenance;
mod membership_change;
pub(crate) mod mounts;
mod network_policy;
mod next_step;
mod omitted_fields;
mod options;
mod permissive_crd;
mod pod_security;
mod pod_spec;
mod pod_template;
mod references;
mod restore_status;
pub mod restore_target;
mod rules;
pub(crate) mod schedule;
mod schema;
mod spec_error;
mod status;
mod storage;
mod store;
mod strict_decode;
mod tenant_policy;
mod tls;
mod user;
mod user_metadata;
pub mod version;
mod workload_identity;

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::{CustomResourceExt, ResourceExt};
use serde_json::Value;

pub(crate) use backup::REQUESTED_AT_ANNOTATION;
pub(crate) use backup::backup_crd;
pub use backup::{
    BackupPhase, BackupWaitReason, ClusterReference, EtcdBackup, EtcdBackupSpec, EtcdBackupStatus,
};
pub use backup_options::{BackupOptions, Compression, Continuous, Keep};
pub use backup_status::{BackupStatus, ContinuousStatus, DrillStatus};
pub use bootstrap::{BackupReference, Bootstrap, Join, Restore};
pub use client_service::ClientService;
pub(crate) use cluster::{DEFAULT_IMAGE, DesiredStateFingerprint, MAX_CLUSTER_SIZE, default_size};
pub use cluster::{EtcdCluster, EtcdClusterSpec, FENCED_ANNOTATION, PAUSED_ANNOTATION};
pub(crate) use conditions::CERTIFICATES_VALID;
pub use conditions::{AVAILABLE, BACKED_UP, DEGRADED, MEMBERS_SPREAD, PROGRESSING, READY};
pub(crate) use conditions::{
    BOOTSTRAP_SOURCE_PENDING, REASON_BOOTSTRAPPING, REASON_JOINING, REASON_MOVED_OUT,
    REASON_QUORUM_LOST, REASON_RESTORE_REJECTED, REASON_RESTORING, REASON_RESUMING, REASON_STOPPED,
    REASON_UP_TO_DATE, SPLIT_BRAIN,
};
pub use defragmentation::Defragmentation;
pub use encryption::Encryption;
pub(crate) use encryption::InvalidRecipients;
pub(crate) use encryption::{
    ENCRYPTED_SUFFIX, EncryptionRecipient, SECRET_KEY_PREFIX, contains_age_secret_key,
    parse_recipients,
};
pub(crate) use flags::{extra_wal_disk_bytes, render_flags, repeated_flag_errors};
pub use join_status::JoinStatus;
pub(crate) use maintenance::MaintenanceWindowState;
pub use maintenance::{Maintenance, MaintenanceWindow};
pub use membership_change::{
    DEFAULT_REPLACE_MEMBER_AFTER, FailureTolerance, MembershipChange, PlannedRestart,
    UnscheduledMember, parse_replace_member_after,
};
pub use network_policy::NetworkPolicyOptions;
pub use next_step::{Need, NextStep, StepAction, StepLoss};
pub(crate) use options::MAX_ELECTION_TIMEOUT_MS;
pub use options::{AutoCompactionMode, EtcdOptions, LogLevel};
pub use pod_template::{PodMetadata, PodTemplate};
pub use restore_status::{RestorePhase, RestoreStatus};
pub(crate) use spec_error::SpecError;
pub use status::{EtcdClusterStatus, MemberRole, MemberStatus, PendingApproval, Phase};
pub use storage::{RetentionPolicy, Storage};
pub(crate) use store::{
    AZURE_ACCOUNT_KEY, STORE_CA_BUNDLE_SECRET_ENTRY, STORE_CA_FILE_ENV_VAR, STORE_PROXY_ENV_VAR,
    STORE_TOKEN_FILE_ENV_VAR, SecretKeyMapping,
};
pub use store::{
    AzureStore, GcsStore, S3Store, SecretReference, ServerSideEncryption, Store, VolumeStore,
};
pub use tenant_policy::TenantPolicy;
pub use tls::{IssuerReference, PeerConnections, TlsMode, TlsOptions, TlsStatus};
pub use user::{Access, EtcdUser, EtcdUserSpec, EtcdUserStatus, KeyPermission};
pub(crate) use user::{MAX_USERS_PER_CLUSTER, user_crd};
pub(crate) use user_metadata::{VELERO_EXCLUDE_LABEL, VELERO_RESTORE_LABEL};
pub(crate) use workload_identity::google_token_audiences;

/// The CRD annotation that holds the schema revision, used to determine which of two CRDs is newer.
pub const CRD_REVISION_ANNOTATION: &str = "etcd.etcd.io/crd-revision";
/// The revision of the CRD schemas. Increment it with every CRD change.
pub(crate) const CRD_REVISION: u32 = 50;

/// Returns the schema revision from the CRD's annotation, or 1 for the operator's first release, which set none.
pub(crate) fn crd_schema_revision(crd: &impl ResourceExt) -> u32 {
    let written = crd.annotations().get(CRD_REVISION_ANNOTATION);
    written.and_then(|it| it.parse().ok()).unwrap_or(1)
}

#[must_use]
pub fn cluster_crd() -> CustomResourceDefinition {
    prepare_crd_for_installation(EtcdCluster::crd())
}

#[must_use]
pub fn crds() -> [CustomResourceDefinition; 3] {
    [cluster_crd(), backup_crd(), user_crd()]
}

/// Prepares a generated CRD for installation by relaxing its schema and adding annotations.
///
/// One annotation records the schema revision. The others stop Argo CD, Flux and Helm from deleting the CRD, which
/// would also delete every object of its kind.
fn prepare_crd_for_installation(mut crd: CustomResourceDefinition) -> CustomResourceDefinition {
    let annotations = [
        (CRD_REVISION_ANNOTATION, CRD_REVISION.to_string().as_str()),
        ("argocd.argoproj.io/sync-options", "Prune=false,Delete=false"),
        ("kustomize.toolkit.fluxcd.io/prune", "disabled"),
        ("helm.sh/resource-policy", "keep"),
    ]
    .map(|(key, value)| (key.to_owned(), value.to_owned()));
    crd.metadata.annotations = Some(annotations.into());
    permissive_crd::relax_crd_validation(crd)
}

/// Returns the strict `spec` schema of each resource, in the order of [`crds`]. The installed CRDs are more permissive.
#[must_use]
pub fn strict_spec_schemas() -> [Value; 3] {
    [EtcdCluster::crd(), EtcdBackup::crd(), EtcdUser::crd()].map(|crd| {
        let mut crd = serde_json::json!(crd);
        crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"].take()
    })
}

/// A `skip_serializing_if` predicate for internal fields that are set during deserialization and never serialized.
fn always_skip_serializing<T>(_: &T) -> bool {
    true
}

fn is_zero(count: &u32) -> bool {
    *count == 0
}

fn is_false(value: &bool) -> bool {
    !value
}
