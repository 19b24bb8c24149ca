//! An in-place restore first backs up the current data. The user can ask to skip that backup by adding `/anyway` to the
//! `restore` annotation. This module decides whether the backup may be skipped.
//!
//! Restoring an encrypted backup with the wrong keys would stop working members and then fail. The operator cannot read
//! the keys, so the backup pod verifies them as its first step. While members serve clients, skipping is therefore
//! allowed only after that step has passed.

use crate::{api::BackupWaitReason, cluster::desired::RestoreSource, observe::Observed};

/// Whether to grant the user's request to skip the backup of the current data before an in-place restore. `is_saved`
/// says whether that backup is already complete. If it is not, `reason` says why.
pub(in crate::observe) fn may_skip_pre_restore_backup(
    is_saved: bool,
    reason: Option<BackupWaitReason>,
    source: &RestoreSource,
    observed: &Observed,
) -> bool {
    use BackupWaitReason::{MemberUnavailable, RestoreSourceUnusable, UploadFailed};
    let runs = observed.stateful_set_replicas() > 0;
    // Without a healthy voter no backup pod is created, and stopping the members disrupts no client.
    let serves = runs && observed.status.members.iter().any(|it| it.healthy && !it.learner);
    let do_keys_fit = is_saved || matches!(reason, Some(MemberUnavailable | UploadFailed));
    reason != Some(RestoreSourceUnusable) && (!source.is_encrypted || !serves || do_keys_fit)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{api::MemberStatus, observe::StatefulSetView};

    fn may_skip(reason: Option<BackupWaitReason>, is_encrypted: bool, healthy: bool) -> bool {
        let set = StatefulSetView { replicas: 1, ..StatefulSetView::default() };
        let mut observed = Observed { stateful_set: Some(set), ..Observed::default() };
        observed.status.members = vec![MemberStatus { healthy, ..MemberStatus::default() }];
        let source = RestoreSource { is_encrypted, ..RestoreSource::default() };
        may_skip_pre_restore_backup(false, reason, &source, &observed)
    }

    #[test]
    fn serving_members_are_not_stopped_until_keys_are_verified() {
        use BackupWaitReason::*;
        assert!(may_skip(None, false, true) && may_skip(None, true, false));
        assert!(!may_skip(None, true, true));
        assert!(!may_skip(Some(NoHealthyMember), true, true));
        assert!(!may_skip(Some(RestoreSourceUnusable), false, false));
        assert!(may_skip(Some(UploadFailed), true, true));
        assert!(may_skip(Some(MemberUnavailable), true, true));
    }
}
