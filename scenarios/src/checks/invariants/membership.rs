//! Filters out stale etcd member lists. Some invariants compare consecutive lists, and would mistake a stale list for a
//! membership change.
//!
//! A list is accepted in two cases:
//!
//! - Its member has just served a linearizable read, so the list is current.
//! - It comes from the same member as the previous list, so it cannot be older.
//!
//! Lists from different members cannot be ordered by applied index. A member's index is read before its list, so the
//! list may be newer than the index suggests.

use chaos::{
    Observation,
    observation::{MemberList, MemberStatus},
};

/// Filters out stale member lists. Remembers which member supplied the last accepted list, and that member's applied
/// index.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct StaleMemberListFilter {
    source: Option<(u64, u64)>,
}

impl StaleMemberListFilter {
    /// Returns a member list from `observed` that is at least as new as the list returned last time. Returns `None` if
    /// every list might be older.
    pub(super) fn pick_non_stale_member_list<'a>(
        &mut self,
        observed: &'a Observation,
    ) -> Option<&'a MemberList> {
        let sources = || observed.member_statuses().filter(|member| member.list.is_some());
        let is_linearizable =
            |member: &&MemberStatus| member.list.as_ref().is_some_and(|list| list.linearizable);
        let newest = |member: &&MemberStatus| member.applied;
        let chosen = match self.source {
            None => sources().max_by_key(newest),
            Some((id, applied)) => sources()
                .filter(is_linearizable)
                .max_by_key(newest)
                .or_else(|| sources().find(|it| it.id == id && it.applied >= applied)),
        }?;
        self.source = Some((chosen.id, chosen.applied));
        chosen.list.as_ref()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos::example::{observation_at, voter};

    fn without_linearizable_reads(mut observed: Observation) -> Observation {
        for pod in &mut observed.pods {
            let list = pod.member.as_mut().and_then(|member| member.list.as_mut());
            list.expect("a member list").linearizable = false;
        }
        observed
    }

    /// Returns the length of the next list that `tracker` accepts.
    fn next_len(tracker: &mut StaleMemberListFilter, observed: &Observation) -> Option<usize> {
        tracker.pick_non_stale_member_list(observed).map(|list| list.members.len())
    }

    #[test]
    fn list_from_another_member_requires_a_linearizable_read() {
        let mut tracker = StaleMemberListFilter::default();
        let (both, one) = ([voter(1), voter(2)], [voter(1)]);
        assert_eq!(next_len(&mut tracker, &observation_at(1, 10, &both, &[1])), Some(2));
        assert_eq!(next_len(&mut tracker, &observation_at(2, 10, &one, &[1])), Some(1));
        let lagging = without_linearizable_reads(observation_at(3, 10, &both, &[2]));
        assert_eq!(next_len(&mut tracker, &lagging), None);
        assert_eq!(next_len(&mut tracker, &observation_at(4, 9, &both, &[2])), Some(2));
    }

    #[test]
    fn list_from_the_same_member_is_accepted_without_quorum() {
        let mut tracker = StaleMemberListFilter::default();
        assert_eq!(next_len(&mut tracker, &observation_at(1, 10, &[voter(1)], &[1])), Some(1));
        let grown = without_linearizable_reads(observation_at(2, 11, &[voter(1), voter(2)], &[1]));
        assert_eq!(next_len(&mut tracker, &grown), Some(2));
        let replayed = without_linearizable_reads(observation_at(3, 5, &[voter(1)], &[1]));
        assert_eq!(next_len(&mut tracker, &replayed), None);
    }
}
