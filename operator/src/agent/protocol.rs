//! The contract between the operator and its agent pods: mount paths, environment variables, exit codes and the
//! termination message.
//!
//! Invariants: this module imports nothing else from `agent`.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::api::BackupWaitReason;

/// Part of the error message that reports an encrypted backup without a decryption key. The caller puts a subject
/// before this text, such as "the backup", and puts the name of the spec field to set after it.
pub const MISSING_IDENTITY_MESSAGE: &str = "is encrypted, but no decryption key is configured. Put \
    the `age-keygen` key file in a Secret, and name the Secret in";

/// The end of the error message for this case: a backup has etcd authentication enabled, but the cluster to restore it
/// into has no client certificates.
pub(crate) const CERTIFICATES_REQUIRED_MESSAGE: &str = "has etcd authentication enabled, so \
     clients need certificates to log in. Set spec.tls.mode to Required and spec.tls.clientCertificates to true";

/// Error message for backups and restores when the operator has no image for agent pods.
pub(crate) const NO_AGENT_IMAGE_MESSAGE: &str = "the operator does not know its own image, which it needs for backup and restore pods: start \
     the operator with --agent-image";

/// The directory for an agent's temporary files.
pub const STAGING_DIR: &str = "/staging";
/// The mount path of a volume-based backup store.
pub const STORE_MOUNT: &str = "/backups";
/// The mount path of the Secret that holds the `age` secret keys.
pub const KEYS_MOUNT: &str = "/keys";
/// The name of the snapshot file in the staging directory.
pub const SNAPSHOT_FILE: &str = "snapshot.db";
/// The name of the copied data directory in the staging directory.
pub const COPIED_DATA_DIR: &str = "copied";
/// Exit code of a log archiver that needs a new full backup before it can continue.
pub const EXIT_NEEDS_BACKUP: u8 = 3;
/// Exit code that asks the operator to recreate the agent's pod, because only a new pod gets new cloud credentials.
pub const EXIT_NEEDS_NEW_POD: u8 = 4;
/// The alias that selects the newest backup.
pub const LATEST_BACKUP: &str = "latest";
/// The value that requests an in-place restore to the highest stored revision. No EtcdBackup can have this name.
pub(crate) const LATEST_RESTORE_TARGET: &str = "@latest";

/// The name of the log archiver's metric that reports the last revision saved to the backup store.
pub(crate) const SAVED_REVISION_METRIC: &str = "etcd_backup_saved_revision";

/// The environment variable with the CA bundle that an agent uses to verify etcd's server certificate.
pub(crate) const CA_ENV_VAR: &str = "ETCD_CA";
pub(crate) const SERVER_NAME_ENV_VAR: &str = "ETCD_SERVER_NAME";
pub(crate) const CLIENT_CERT_ENV_VAR: &str = "ETCD_CERT";
pub(crate) const CLIENT_KEY_ENV_VAR: &str = "ETCD_KEY";

/// The metadata of a backup, stored as JSON next to its snapshot.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Manifest {
    pub format: u32,
    pub name: String,
    /// The cluster that was backed up, as `NAMESPACE/NAME/UID`.
    pub cluster: String,
    /// The time at which the backup was requested.
    pub time: Timestamp,
    /// Whether the backup is a scheduled one, and so subject to the retention policy.
    #[serde(default)]
    pub scheduled: bool,
    /// The backup's revision: the snapshot has every write up to it. Older operators' backups may have later writes.
    pub revision: i64,
    /// The snapshot's compaction revision, or -1 if it was never compacted.
    pub compact_revision: i64,
    /// etcd's own hash (`HashKV`) of all keys at `revision`.
    pub hash: u32,
    /// The snapshot's size in bytes, before compression and encryption.
    pub size: u64,
    /// The SHA-256 of the snapshot's database. etcd appends this same hash to the snapshot, as the last 32 bytes.
    pub sha256: String,
    /// The etcd version of the member that the snapshot was taken from.
    pub etcd_version: String,
    /// Whether etcd authentication was enabled. `None` if that was not recorded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub authentication: Option<bool>,
    /// The backup's `HistoryId`, as `CLUSTER_ID-RECOVERIES`. Older releases set it only with continuous backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub history: Option<String>,
    pub path: String,
    /// Whether the snapshot is compressed with zstd.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub compressed: bool,
    /// The `age` public keys that the snapshot is encrypted to. Post-quantum keys are truncated.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub recipients: Vec<String>,
}

/// The result that a successful agent reports to the operator.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AgentOutcome {
    /// The manifest of the backup that was taken or fetched.
    pub backup: Manifest,
    /// The names of the backups that the retention policy deleted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pruned: Vec<String>,
}

/// Separates a failure message from its reason code. The code goes last, because the kubelet keeps only the end of a
/// long message.
const REASON_SEPARATOR: &str = "\nreason=";

/// The termination message of an agent that has succeeded.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct AgentSuccessMessage {
    #[serde(flatten)]
    pub(crate) done: AgentOutcome,
    /// The revision and time that a fetch agent restored. `None` for other agents, and in messages from older versions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) reached: Option<RestoredState>,
}

impl From<AgentOutcome> for AgentSuccessMessage {
    fn from(done: AgentOutcome) -> Self {
        Self { done, reached: None }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RestoredState {
    pub(crate) revision: i64,
    /// The time that was restored, if known: the data has every write that etcd acknowledged before this time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) time: Option<Timestamp>,
    /// Names of newer backups that were not used, because their snapshots are not in the store.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) skipped: Vec<String>,
}

pub(super) fn append_failure_reason(message: &str, reason: BackupWaitReason) -> String {
    format!("{message}{REASON_SEPARATOR}{}", json!(reason).as_str().unwrap_or_default())
}

/// Splits an agent's failure message into its text and its reason code. Agents of older releases append no code.
pub(crate) fn split_failure_reason(message: &str) -> (&str, Option<BackupWaitReason>) {
    let Some((text, name)) = message.rsplit_once(REASON_SEPARATOR) else { return (message, None) };
    let reason = serde_json::from_value(Value::from(name.trim()));
    (text, Some(reason.unwrap_or(BackupWaitReason::AttemptFailed)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reason_does_not_depend_on_the_text() {
        let text = "failed to store a\nreason=MemberUnavailable";
        let message = append_failure_reason(text, BackupWaitReason::UploadFailed);
        assert_eq!(split_failure_reason(&message), (text, Some(BackupWaitReason::UploadFailed)));
        assert_eq!(split_failure_reason("Evicted: full"), ("Evicted: full", None));
        let unknown = split_failure_reason("x\nreason=OfANewerBuild");
        assert_eq!(unknown, ("x", Some(BackupWaitReason::AttemptFailed)));
    }
}
