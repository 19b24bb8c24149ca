//! Selects member lists that never go back in time, for invariants that compare consecutive memberships.
//!
//! A member reports its applied index before its list, so the list may be newer than the index, and the indexes of two
//! members cannot be compared. A list is known not to be older only if it follows a linearizable read or comes from the
//! same member.

use crate::{
    Observation,
    observation::{List, Member},
};

/// Remembers which member reported the last accepted member list, and at which applied index.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Believed {
    teller: Option<(u64, u64)>,
}

impl Believed {
    /// Returns the next member list, or `None` if no reported list is known to be at least as new as the last one.
    pub(super) fn next<'a>(&mut self, look: &'a Observation) -> Option<&'a List> {
        let tellers = || look.members().filter(|member| member.list.is_some());
        let vouched = |member: &&Member| {
            let list = member.list.as_ref();
            list.is_some_and(|list| list.linearizable)
        };
        let newest = |member: &&Member| member.applied;
        let told = match self.teller {
            None => tellers().max_by_key(newest),
            Some((id, applied)) => tellers()
                .filter(vouched)
                .max_by_key(newest)
                .or_else(|| tellers().find(|it| it.id == id && it.applied >= applied)),
        }?;
        self.teller = Some((told.id, told.applied));
        told.list.as_ref()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observation::example::{look, voter};

    fn unvouched(mut look: Observation) -> Observation {
        for pod in &mut look.pods {
            let list = pod.member.as_mut().and_then(|member| member.list.as_mut());
            list.expect("tells").linearizable = false;
        }
        look
    }

    fn ids(list: Option<&List>) -> Option<usize> {
        list.map(|list| list.members.len())
    }

    #[test]
    fn another_member_is_believed_only_after_a_linearizable_read() {
        let mut believed = Believed::default();
        let (both, one) = ([voter(1), voter(2)], [voter(1)]);
        assert_eq!(ids(believed.next(&look(1, 10, &both, &[1]))), Some(2));
        assert_eq!(ids(believed.next(&look(2, 10, &one, &[1]))), Some(1));
        let lagging = unvouched(look(3, 10, &both, &[2]));
        assert_eq!(ids(believed.next(&lagging)), None);
        assert_eq!(ids(believed.next(&look(4, 9, &both, &[2]))), Some(2));
    }

    #[test]
    fn the_same_member_is_believed_without_a_majority_too() {
        let mut believed = Believed::default();
        assert_eq!(ids(believed.next(&look(1, 10, &[voter(1)], &[1]))), Some(1));
        let grown = unvouched(look(2, 11, &[voter(1), voter(2)], &[1]));
        assert_eq!(ids(believed.next(&grown)), Some(2));
        let replayed = unvouched(look(3, 5, &[voter(1)], &[1]));
        assert_eq!(ids(believed.next(&replayed)), None);
    }
}
