//! The `EtcdBackup` resource, which requests a backup and then describes where the backup is stored.
//!
//! Invariants: deleting an EtcdBackup deletes no data from the store. Deleting a cluster keeps its EtcdBackups, because
//! they are needed most when the cluster is lost.

use std::{fmt, sync::LazyLock};

use jiff::Timestamp;
use k8s_openapi::{
    apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition,
    apimachinery::pkg::apis::meta::v1::Time,
};
use kube::{CustomResource, CustomResourceExt, KubeSchema, ResourceExt};
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

use super::{
    ENCRYPTED_SUFFIX,
    input::{ParsedSpec, spec_schema},
    prepare_crd_for_installation, schema,
    store::Store,
};

/// Desired state of the backup.
#[derive(CustomResource, KubeSchema, Serialize, Clone, Debug, PartialEq)]
#[kube(
    group = "etcd.etcd.io",
    version = "v1alpha1",
    kind = "EtcdBackup",
    plural = "etcdbackups",
    singular = "etcdbackup",
    namespaced,
    status = "EtcdBackupStatus",
    derive = "PartialEq",
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.clusterRef.name"),
    printcolumn(name = "Phase", type_ = "string", json_path = ".status.phase"),
    printcolumn(name = "Revision", type_ = "integer", json_path = ".status.revision"),
    printcolumn(name = "Size", type_ = "integer", json_path = ".status.size"),
    printcolumn(name = "Completed", type_ = "date", json_path = ".status.completed"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(name = "Trigger", type_ = "string", json_path = r".metadata.labels.etcd\.etcd\.io/trigger"),
    validation = Rule::new("size(self.metadata.name) <= 60").message(
        "metadata.name must have 60 characters or fewer: pods are named after it"
    ),
)]
#[serde(rename_all = "camelCase")]
pub struct EtcdBackupSpec {
    /// The EtcdCluster to back up, in the same namespace.
    pub cluster_ref: ClusterReference,
    /// Where to store the backup. Defaults to `spec.backup.store` of the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub store: Option<Store>,

    /// The validation errors found while deserializing the spec.
    #[serde(skip_serializing_if = "super::always_skip_serializing")]
    #[schemars(skip)]
    pub(crate) refused: Vec<super::SpecError>,
}

impl<'de> Deserialize<'de> for EtcdBackupSpec {
    /// Parses the spec leniently (see [`super::input`]). Invalid fields become errors in the `refused` field.
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        static SCHEMA: LazyLock<Value> = LazyLock::new(|| spec_schema(&EtcdBackup::crd()));
        let mut input = ParsedSpec::parse(Value::deserialize(deserializer)?, &SCHEMA);
        let mut spec = Self {
            cluster_ref: input.take_field("clusterRef").unwrap_or_default(),
            store: input.take_field("store"),
            refused: Vec::new(),
        };
        spec.refused = input.parse_errors_or_validate(|| spec.validation_errors());
        Ok(spec)
    }
}

/// An EtcdCluster in the same namespace.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct ClusterReference {
    /// Name of the EtcdCluster.
    #[schemars(length(min = 1, max = 63))]
    pub name: String,
}

/// Observed state of the backup.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Default)]
#[serde(rename_all = "camelCase")]
pub struct EtcdBackupStatus {
    /// Summary of the backup's state.
    #[serde(default)]
    pub phase: BackupPhase,
    /// The reason why the backup is waiting or has failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// Machine-readable reason why the backup is waiting or has failed. `message` has the details.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<BackupWaitReason>,
    /// Number of pods that were started for the backup.
    #[serde(default, skip_serializing_if = "super::is_zero")]
    pub attempts: u32,
    /// Location of the snapshot in the backup store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub location: Option<String>,
    /// The store that holds the backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub store: Option<Store>,
    /// The cluster that was backed up, as NAMESPACE/NAME/UID.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
    /// ID of the etcd cluster when the operator first saw this EtcdBackup. If the ID changes before the backup is
    /// taken, for example through a restore, the backup fails.
    #[serde(default, rename = "clusterID", skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<String>,
    /// etcd revision of the backup. It contains every write up to this revision.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<i64>,
    /// Revision up to which etcd's history was compacted when the backup was taken.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compact_revision: Option<i64>,
    /// Hash of all keys at `revision`, as `etcdctl endpoint hashkv` prints it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hash: Option<u32>,
    /// Size of the snapshot in bytes, before it is compressed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub size: Option<i64>,
    /// SHA-256 of the database.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sha256: Option<String>,
    /// etcd version of the member that was backed up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub etcd_version: Option<String>,
    /// Whether etcd authentication was enabled. If so, clients of a cluster restored from this backup need
    /// certificates.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub authentication: Option<bool>,
    /// Time at which the backup completed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::timestamp_schema")]
    pub completed: Option<Time>,
}

/// Why a backup is not complete.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub enum BackupWaitReason {
    /// The backup pod has not run: it cannot be created or started.
    NotStarted,
    /// The cluster has no healthy member to read from.
    NoHealthyMember,
    /// The member did not deliver a snapshot.
    MemberUnavailable,
    /// The store did not accept the snapshot.
    UploadFailed,
    /// The data to restore is missing or cannot be decrypted. Applies only to the backup taken before a restore.
    RestoreSourceUnusable,
    /// The members' container image lacks etcdutl. Applies only to the backup taken before a restore.
    EtcdutlMissing,
    /// The backup pod failed for another reason.
    AttemptFailed,
}

impl EtcdBackupStatus {
    pub(crate) fn with_wait_reason(self, reason: BackupWaitReason, message: String) -> Self {
        Self { reason: Some(reason), message: Some(message), ..self }
    }

    /// Whether the backup is encrypted, so that restoring it needs a secret key.
    #[must_use]
    pub fn is_encrypted(&self) -> bool {
        self.location.as_ref().is_some_and(|it| it.ends_with(ENCRYPTED_SUFFIX))
    }
}

/// The annotation that records when a completed EtcdBackup was requested. This time identifies the backup in the store.
///
/// The creation timestamp is not enough, because it changes when a user exports the EtcdBackup and creates it again.
pub(crate) const REQUESTED_AT_ANNOTATION: &str = "etcd.etcd.io/asked-at";

impl EtcdBackup {
    /// Returns the time at which the backup was requested: the `asked-at` annotation, or else the creation timestamp.
    pub(crate) fn requested_at(&self) -> Option<Timestamp> {
        let annotated =
            self.annotations().get(REQUESTED_AT_ANNOTATION).and_then(|it| it.parse().ok());
        annotated.or_else(|| self.metadata.creation_timestamp.as_ref().map(|it| it.0))
    }

    /// Whether this EtcdBackup was recreated from an exported copy of an earlier one. A copy is recognized by its
    /// `asked-at` annotation (the original request time), which is earlier than its creation timestamp.
    pub(crate) fn is_recreated_from_export(&self) -> bool {
        self.requested_at() < self.metadata.creation_timestamp.as_ref().map(|it| it.0)
    }
}

/// Summary of the backup's state.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum BackupPhase {
    /// The backup has not started.
    #[default]
    Pending,
    /// A pod is taking the backup.
    Running,
    /// The backup is in the store.
    Completed,
    /// The backup failed and will not be retried. Create a new EtcdBackup to try again.
    Failed,
}

/// Writes the value as it appears in the status.
impl fmt::Display for BackupPhase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

impl BackupPhase {
    /// Whether the phase is terminal: `Completed` or `Failed`.
    #[must_use]
    pub fn is_final(self) -> bool {
        matches!(self, Self::Completed | Self::Failed)
    }
}

/// The CustomResourceDefinition of [`EtcdBackup`].
#[must_use]
pub(crate) fn backup_crd() -> CustomResourceDefinition {
    prepare_crd_for_installation(EtcdBackup::crd())
}
