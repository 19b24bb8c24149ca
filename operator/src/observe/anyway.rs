//! When a cluster makes room without a backup of what it has, as its user allows.
//!
//! Owns: what `/anyway` does not set aside.
//! Always holds: members that serve are not stopped for something encrypted before a pod has tried the keys. The operator
//! does not read them, so it is the pod of that backup, which tells of keys before any failure of its own.

use super::{First, Observed};
use crate::{agent::NO_WAY, desired::RestoreSource};

/// Words of what a pod tells of the member and of the upload: it does so only where the keys are not in the way.
const AFTER_THE_KEYS: [&str; 5] =
    ["failed: member ", "from member ", "what member ", "reach member ", "failed to store "];

/// `first` is how far the backup of what is there has come, where that is known.
pub(super) fn may_go_without(
    first: Option<&First>,
    source: &RestoreSource,
    observed: &Observed,
) -> bool {
    let says = |what: &str| matches!(first, Some(First::Awaited { message: Some(it), .. }) if it.contains(what));
    let runs = observed.stateful_set.as_ref().is_some_and(|it| it.replicas > 0);
    // Without such a member no pod is made, and nobody is served who could miss it.
    let serves = runs && observed.status.members.iter().any(|it| it.healthy && !it.learner);
    let were_tried = first == Some(&First::Done) || AFTER_THE_KEYS.into_iter().any(says);
    !says(NO_WAY) && (!source.is_encrypted || !serves || were_tried)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{api::MemberStatus, observe::StatefulSetView};

    fn goes(message: &str, is_encrypted: bool, healthy: bool) -> bool {
        let set = StatefulSetView { replicas: 1, ..StatefulSetView::default() };
        let mut observed = Observed { stateful_set: Some(set), ..Observed::default() };
        observed.status.members = vec![MemberStatus { healthy, ..MemberStatus::default() }];
        let first =
            First::Awaited { name: "b".into(), message: Some(message.into()), failed: false };
        let source = RestoreSource { is_encrypted, ..RestoreSource::default() };
        may_go_without(Some(&first), &source, &observed)
    }

    #[test]
    fn only_members_that_serve_wait_and_only_for_word_of_the_keys() {
        assert!(goes("", false, true) && goes("", true, false));
        assert!(!goes("", true, true));
        assert!(!goes("no member of demo is healthy: a backup is made once one is", true, true));
        assert!(!goes("attempt 1 failed: without its key, nothing leads to b", true, true));
        assert!(goes("attempt 1 failed: failed to store a.db.age: no room", true, true));
        assert!(goes("attempt 1 failed: failed to read a snapshot from member demo-0", true, true));
    }
}
