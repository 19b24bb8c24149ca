//! The parts of an agent's termination message that the operator reads as data.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::AgentOutcome;
use crate::api::BackupWaitReason;

/// Precedes the reason in a failure message. It comes last because the kubelet keeps only the end of a long message.
const REASON_SEPARATOR: &str = "\nreason=";

/// The termination message of an agent that has succeeded.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct SuccessMessage {
    #[serde(flatten)]
    pub(crate) done: AgentOutcome,
    /// The state that a restore produced. Absent for other agents and in messages from earlier builds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) reached: Option<RestoredState>,
}

impl From<AgentOutcome> for SuccessMessage {
    fn from(done: AgentOutcome) -> Self {
        Self { done, reached: None }
    }
}

/// The state of the data that a restore has produced.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RestoredState {
    pub(crate) revision: i64,
    /// The data has every write that was acknowledged before this time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) time: Option<Timestamp>,
    /// Names of newer backups that were not used, because their snapshots are not in the store.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) skipped: Vec<String>,
}

/// Appends a machine-readable `reason` to the termination message of a failed backup.
pub(super) fn with_reason(message: &str, reason: BackupWaitReason) -> String {
    format!("{message}{REASON_SEPARATOR}{}", json!(reason).as_str().unwrap_or_default())
}

/// Splits a termination message into its text and its reason. Messages from Kubernetes and from earlier builds have no
/// reason.
pub(crate) fn split_reason(message: &str) -> (&str, Option<BackupWaitReason>) {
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
        let message = with_reason(text, BackupWaitReason::UploadFailed);
        assert_eq!(split_reason(&message), (text, Some(BackupWaitReason::UploadFailed)));
        assert_eq!(split_reason("Evicted: full"), ("Evicted: full", None));
        assert_eq!(
            split_reason("x\nreason=OfANewerBuild"),
            ("x", Some(BackupWaitReason::AttemptFailed))
        );
    }
}
