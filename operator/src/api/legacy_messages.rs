//! Parses the status messages of older operator builds. Those builds reported some facts, such as why a restore failed,
//! only as message text. Current builds have status fields for them.
//!
//! The functions here are used only if the status lacks the newer field. Two more such fallbacks are
//! `rejection_message_from_conditions` in `plan/restore/request.rs` and `approvals_from_conditions` in the kubectl
//! plugin's `approve.rs`. To reword a message that any of them reads, add the new text and keep matching the old one.

use crate::api::{BackupWaitReason, DEGRADED, EtcdClusterStatus, PROGRESSING};

/// Separates a fault from the spec's error in the message of `Degraded`.
pub(crate) const SPEC_ERROR_SEPARATOR: &str = ". Also, ";

/// Opens the condition message of a restore that has a problem. Do not reword it: older builds wrote this text.
pub(crate) const RESTORE_PROBLEM_MESSAGE: &str = "the backup is not restored yet";
/// Separates [`RESTORE_PROBLEM_MESSAGE`] from the description of the problem.
pub(crate) const PROBLEM_SEPARATOR: &str = ". Problem: ";

/// Infers an EtcdBackup's `status.reason` from its `status.message`.
pub(crate) fn infer_backup_wait_reason(message: &str) -> BackupWaitReason {
    use BackupWaitReason::*;
    let fragments = [
        ("nothing leads to", RestoreSourceUnusable),
        // The current wording, for a status from which an older CRD has pruned the reason.
        ("the backup store cannot restore", RestoreSourceUnusable),
        ("the image of the members has no etcdutl", EtcdutlMissing),
        ("failed: member ", MemberUnavailable),
        ("from member ", MemberUnavailable),
        ("what member ", MemberUnavailable),
        ("reach member ", MemberUnavailable),
        ("failed to store ", UploadFailed),
        ("no member of ", NoHealthyMember),
    ];
    match fragments.into_iter().find(|(fragment, _)| message.contains(fragment)) {
        Some((_, reason)) => reason,
        None if message.starts_with("attempt ") => AttemptFailed,
        None => NotStarted,
    }
}

/// Given the error `message` from looking up the backup to restore, returns whether the cause was a failed Kubernetes
/// API request.
pub(crate) fn is_api_request_failure(message: &str) -> bool {
    message.starts_with("failed to")
}

/// The status message while a restore is being aborted. With a CRD that lacks `status.restore`, it is the only record
/// of the abort.
pub(crate) const ABORTING_RESTORE_MESSAGE: &str = "the restore is being cancelled. The cluster restarts with its \
    previous data once member 0 has stopped";

/// The advice that the operator appends to the status message of a failed restore. The name of the annotation comes
/// directly after this text.
pub(crate) const ABORT_RESTORE_HINT: &str =
    ". To cancel the restore and restart with the previous data, remove the annotation ";

/// Whether the conditions say that a restore is being reverted.
pub(crate) fn is_restore_being_reverted(status: &EtcdClusterStatus) -> bool {
    let older = "taken back: the cluster starts as it was once the first member has stopped";
    let mut progressing = status.conditions.iter().filter(|it| it.type_ == PROGRESSING);
    progressing
        .any(|it| it.message.contains(ABORTING_RESTORE_MESSAGE) || it.message.contains(older))
}

/// Why the last attempt of a restore failed, according to the conditions.
pub(crate) fn restore_failure_message_from_conditions(
    status: &EtcdClusterStatus,
) -> Option<String> {
    let degraded =
        status.conditions.iter().find(|it| it.type_ == DEGRADED && it.status == "True")?;
    let fault = degraded.message.split(SPEC_ERROR_SEPARATOR).next()?;
    let rest = fault.strip_prefix(RESTORE_PROBLEM_MESSAGE)?;
    let in_parentheses = || rest.strip_prefix(" (")?.strip_suffix(')');
    let failure = rest.strip_prefix(PROBLEM_SEPARATOR).or_else(in_parentheses)?;
    let failure = failure.split(ABORT_RESTORE_HINT).next()?;
    failure.split("; to have the cluster start as it was").next().map(str::to_owned)
}

/// Whether any condition message mentions the `recover-quorum` annotation, which approves a quorum recovery.
pub(crate) fn mentions_recover_quorum_annotation(status: &EtcdClusterStatus) -> bool {
    status.conditions.iter().any(|it| it.message.contains("etcd.etcd.io/recover-quorum"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn with_condition(kind: &str, message: &str) -> EtcdClusterStatus {
        let condition = json!({
            "type": kind, "status": "True", "reason": "Restoring", "message": message,
            "lastTransitionTime": "2026-12-20T06:00:00Z",
        });
        serde_json::from_value(json!({"conditions": [condition]})).expect("a status")
    }

    #[test]
    fn backup_messages_of_earlier_builds_have_a_reason() {
        use BackupWaitReason::*;
        let no_quorum = "attempt 2 failed: member demo-1 cannot confirm a read with the others";
        let no_etcdutl = "attempt 1 failed: the image of the members has no etcdutl, without which";
        for (message, reason) in [
            ("attempt 1 failed: failed to read a snapshot from member demo-0", MemberUnavailable),
            (no_quorum, MemberUnavailable),
            ("attempt 1 failed: failed to store a.db.age: no room", UploadFailed),
            ("attempt 1 failed: without its key, nothing leads to b", RestoreSourceUnusable),
            (no_etcdutl, EtcdutlMissing),
            ("no member of demo is healthy: a backup is made once one is", NoHealthyMember),
            ("attempt 3 failed: Evicted: full", AttemptFailed),
            ("ErrImagePull", NotStarted),
        ] {
            assert_eq!(infer_backup_wait_reason(message), reason, "{message}");
        }
    }

    #[test]
    fn conditions_of_earlier_builds_are_understood() {
        let failed = "the backup is not restored yet (no bucket; to have the cluster start as it was, remove the \
                      annotation etcd.etcd.io/restore)";
        let reverting = "the backup is being restored (taken back: the cluster starts as it was once the first member \
                         has stopped)";
        let advice = "recover from demo-1: `kubectl annotate etcdcluster demo etcd.etcd.io/recover-quorum=c/1`";
        let read = |kind: &str, message: &str| {
            let status = with_condition(kind, message);
            let failure = restore_failure_message_from_conditions(&status);
            let is_reverted = is_restore_being_reverted(&status);
            (failure, is_reverted, mentions_recover_quorum_annotation(&status))
        };
        assert_eq!(read(DEGRADED, failed), (Some("no bucket".into()), false, false));
        let current = "the backup is not restored yet. Problem: no bucket";
        assert_eq!(read(DEGRADED, current), read(DEGRADED, failed));
        let with_spec_error = format!("{failed}{SPEC_ERROR_SEPARATOR}spec.size is too large");
        assert_eq!(read(DEGRADED, &with_spec_error), read(DEGRADED, failed));
        assert_eq!(read(PROGRESSING, reverting), (None, true, false));
        assert_eq!(read(DEGRADED, advice), (None, false, true));
    }
}
