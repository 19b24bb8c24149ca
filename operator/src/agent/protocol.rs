//! The contract between the operator and its agent pods: mount paths, environment variables, exit codes and the
//! termination message.
//!
//! Invariants: this module imports nothing else from `agent`.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::api::BackupWaitReason;

/// The error text for an encrypted backup that has no decryption key. Callers add the backup and the spec field, as in
/// `"EtcdBackup nightly {MISSING_DECRYPTION_KEY_MESSAGE} spec.backup.identitySecretRef"`.
pub const MISSING_DECRYPTION_KEY_MESSAGE: &str = "is encrypted, but no decryption key is configured. Put \
    the `age-keygen` key file in a Secret, and name the Secret in";

/// The error text for restoring a backup that uses etcd authentication into a cluster without client certificates.
/// Callers put the backup's name before this text.
pub(crate) const RESTORE_NEEDS_CLIENT_CERTS_MESSAGE: &str = "was taken with etcd authentication \
     enabled. The operator supports authentication only on clusters that require client \
     certificates. Set spec.tls.mode to Required and spec.tls.clientCertificates to true";

pub(crate) const NO_AGENT_IMAGE_MESSAGE: &str = "no container image is configured for backups, \
    restores and recoveries. Start the operator with --agent-image set to the operator's own image";

/// The directory for an agent's temporary files.
pub const STAGING_DIR: &str = "/staging";
/// The mount path of a volume-based backup store.
pub const STORE_MOUNT: &str = "/backups";
/// The mount path of those entries of the store's Secret that are no credentials.
pub(crate) const STORE_SECRET_MOUNT: &str = "/store";
/// The mount path of the Secret that holds the `age` secret keys.
pub const KEYS_MOUNT: &str = "/keys";
pub(crate) const SNAPSHOT_FILE: &str = "snapshot.db";
pub(crate) const COPIED_DATA_DIR_NAME: &str = "copied";
pub(crate) const EXIT_CODE_NEEDS_FULL_BACKUP: u8 = 3;
/// Exit code that asks the operator to recreate the agent's pod. A container restart cannot fix a missing or outdated
/// cloud identity, because the identity is injected only when a pod is created.
pub(crate) const EXIT_NEEDS_NEW_POD: u8 = 4;
/// The exit code of `agent commit-wal` if the configuration file has [`RECOVERY_ON_HOLD_LINE`].
pub(crate) const EXIT_RECOVERY_ON_HOLD: u8 = 5;
/// The exit code of `agent commit-wal` if the database has applied entries that the write-ahead log lacks.
pub(crate) const EXIT_WAL_BEHIND_DATABASE: u8 = 6;
pub(crate) const DATA_DIR_SETTING: &str = "data-dir: ";
pub(crate) const FORCE_NEW_CLUSTER_LINE: &str = "force-new-cluster: true";
/// An invalid line in the survivor's configuration file, which makes etcd exit before it opens its data.
pub(crate) const RECOVERY_ON_HOLD_LINE: &str =
    "initial-election-tick-advance: the recovery is on hold";
pub(crate) const LATEST_BACKUP: &str = "latest";
/// In a restore request, selects the newest revision in the backup store. The `@` avoids clashes with EtcdBackup names.
pub(crate) const LATEST_RESTORE_TARGET: &str = "@latest";

pub(crate) const ARCHIVER_HTTP_PORT: u16 = 8080;
/// The path at which the log archiver serves its [`ArchiverReport`].
pub(crate) const ARCHIVER_REPORT_PATH: &str = "/status";
pub(crate) const LAST_ARCHIVED_REVISION_METRIC: &str = "etcd_backup_saved_revision";

/// The environment variable with the CA bundle that an agent uses to verify etcd's server certificate.
pub(crate) const CA_ENV_VAR: &str = "ETCD_CA";
pub(crate) const TLS_SERVER_NAME_ENV_VAR: &str = "ETCD_SERVER_NAME";
pub(crate) const CLIENT_CERT_ENV_VAR: &str = "ETCD_CERT";
pub(crate) const CLIENT_KEY_ENV_VAR: &str = "ETCD_KEY";

/// The metadata of a backup, stored as JSON next to its snapshot.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct BackupManifest {
    pub format: u32,
    pub name: String,
    /// The cluster that was backed up, as `NAMESPACE/NAME/UID`.
    pub cluster: String,
    /// The time at which the backup was requested.
    pub time: Timestamp,
    /// Whether the backup is a scheduled one, and so subject to the retention policy.
    #[serde(default)]
    pub scheduled: bool,
    /// The etcd revision of the backup. The snapshot contains every write up to this revision. A snapshot taken by an
    /// older operator release may also contain later writes.
    pub revision: i64,
    /// The snapshot's compaction revision, or -1 if it was never compacted.
    pub compact_revision: i64,
    /// etcd's own hash (`HashKV`) of all keys at `revision`.
    pub hash: u32,
    /// How `hash` compared with that of other voters. `None` if that was not recorded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub comparison: Option<VoterComparison>,
    /// The snapshot's size in bytes, before compression and encryption.
    pub size: u64,
    /// The SHA-256 of the snapshot's database. etcd appends this same hash to the snapshot, as the last 32 bytes.
    pub sha256: String,
    /// The etcd version of the member that the snapshot was taken from.
    pub etcd_version: String,
    /// Whether etcd authentication was enabled. `None` if that was not recorded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub authentication: Option<bool>,
    /// The etcd cluster ID and the number of quorum recoveries, as `CLUSTER_ID-RECOVERIES`. This links the backup to
    /// its change log. Older releases set this field only if continuous backup was enabled.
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

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum VoterComparison {
    Same,
    /// One voter had other data, and no third could say which is right.
    Disputed,
    /// There was no other voter, none answered, or its history was compacted to another revision.
    #[serde(other)]
    Inconclusive,
}

/// The result that a successful agent reports to the operator.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct AgentOutcome {
    /// The manifest of the backup that was taken or fetched.
    pub backup: BackupManifest,
    /// The names of the backups that the retention policy deleted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pruned: Vec<String>,
}

/// What the log archiver says about its change log. The times come from the clock that dates the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ArchiverReport {
    /// The time after which writes may not be restorable. Set only while the archiver is behind.
    pub(crate) stalled_since: Option<Timestamp>,
    /// The earliest time that the files in the store can restore. `None` until the archiver has listed them.
    pub(crate) since: Option<Timestamp>,
    /// The time since which this process has dated the writes closely enough for a restore to any time.
    pub(crate) uninterrupted_since: Option<Timestamp>,
}

/// Separates a failure message from its reason code. The code goes last, because the kubelet keeps only the end of a
/// long message.
const FAILURE_REASON_SEPARATOR: &str = "\nreason=";

/// Separates a failure message from the last revision before a gap in the backups.
const RESTORABLE_REVISION_SEPARATOR: &str = "\nrestorable=";

/// The termination message of an agent that has succeeded.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct AgentSuccessMessage {
    #[serde(flatten)]
    pub(crate) done: AgentOutcome,
    /// The revision and time that the data was restored to. Only `agent fetch` sets this, and older releases omit it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) reached: Option<RestoredRevisionAndTime>,
}

impl From<AgentOutcome> for AgentSuccessMessage {
    fn from(done: AgentOutcome) -> Self {
        Self { done, reached: None }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RestoredRevisionAndTime {
    pub(crate) revision: i64,
    /// The point in time that the data was restored to, if known. The data includes every write that etcd acknowledged
    /// before then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) time: Option<Timestamp>,
    /// Names of newer backups that were not used, because their snapshots are not in the store.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) skipped: Vec<String>,
}

pub(super) fn append_failure_reason(message: &str, reason: BackupWaitReason) -> String {
    format!("{message}{FAILURE_REASON_SEPARATOR}{}", json!(reason).as_str().unwrap_or_default())
}

/// Splits an agent's failure message into its text and its reason code. Agents of older releases append no code.
pub(crate) fn split_failure_text_and_reason(message: &str) -> (&str, Option<BackupWaitReason>) {
    let Some((text, name)) = message.rsplit_once(FAILURE_REASON_SEPARATOR) else {
        return (message, None);
    };
    let reason = serde_json::from_value(Value::from(name.trim()));
    (text, Some(reason.unwrap_or(BackupWaitReason::AttemptFailed)))
}

pub(super) fn append_restorable_revision(message: &str, revision: i64) -> String {
    format!("{message}{RESTORABLE_REVISION_SEPARATOR}{revision}")
}

/// Splits the failure message of a restore into its text and the last revision before a gap, if that is the cause.
pub(crate) fn split_failure_text_and_restorable_revision(message: &str) -> (&str, Option<i64>) {
    let split = message.rsplit_once(RESTORABLE_REVISION_SEPARATOR);
    split.map_or((message, None), |(text, revision)| (text, revision.trim().parse().ok()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reason_does_not_depend_on_the_text() {
        let text = "failed to store a\nreason=MemberUnavailable";
        let message = append_failure_reason(text, BackupWaitReason::UploadFailed);
        let split = split_failure_text_and_reason(&message);
        assert_eq!(split, (text, Some(BackupWaitReason::UploadFailed)));
        assert_eq!(split_failure_text_and_reason("Evicted: full"), ("Evicted: full", None));
        let unknown = split_failure_text_and_reason("x\nreason=OfANewerBuild");
        assert_eq!(unknown, ("x", Some(BackupWaitReason::AttemptFailed)));
    }
}
