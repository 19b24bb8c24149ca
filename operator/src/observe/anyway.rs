//! Decides whether a restore with `/anyway` may skip the backup of the current data.
//!
//! Serving members are not stopped for an encrypted source until a pod has tried the keys. The operator does not read the
//! keys, so that pod is the one of the skipped backup: it reports a key that does not fit before any other failure.

use super::Observed;
use crate::{api::BackupWaitReason, desired::RestoreSource};

/// `is_saved` says that the backup of the current data is complete, and `reason` why it is not.
pub(super) fn may_go_without(
    is_saved: bool,
    reason: Option<BackupWaitReason>,
    source: &RestoreSource,
    observed: &Observed,
) -> bool {
    use BackupWaitReason::{MemberUnavailable, RestoreSourceUnusable, UploadFailed};
    let runs = observed.stateful_set.as_ref().is_some_and(|it| it.replicas > 0);
    // Without a healthy voter no backup pod is created, and no client is served that the stop would disturb.
    let serves = runs && observed.status.members.iter().any(|it| it.healthy && !it.learner);
    let do_keys_fit = is_saved || matches!(reason, Some(MemberUnavailable | UploadFailed));
    reason != Some(RestoreSourceUnusable) && (!source.is_encrypted || !serves || do_keys_fit)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{api::MemberStatus, observe::StatefulSetView};

    fn goes(reason: Option<BackupWaitReason>, is_encrypted: bool, healthy: bool) -> bool {
        let set = StatefulSetView { replicas: 1, ..StatefulSetView::default() };
        let mut observed = Observed { stateful_set: Some(set), ..Observed::default() };
        observed.status.members = vec![MemberStatus { healthy, ..MemberStatus::default() }];
        let source = RestoreSource { is_encrypted, ..RestoreSource::default() };
        may_go_without(false, reason, &source, &observed)
    }

    #[test]
    fn serving_members_are_not_stopped_until_the_keys_are_known_to_fit() {
        use BackupWaitReason::*;
        assert!(goes(None, false, true) && goes(None, true, false));
        assert!(!goes(None, true, true));
        assert!(!goes(Some(NoHealthyMember), true, true));
        assert!(!goes(Some(RestoreSourceUnusable), false, false));
        assert!(goes(Some(UploadFailed), true, true));
        assert!(goes(Some(MemberUnavailable), true, true));
    }
}
