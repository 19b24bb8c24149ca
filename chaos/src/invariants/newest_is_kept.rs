//! Invariant: the operator never deletes a volume that holds the only copy of a committed entry.
//!
//! After a quorum recovery from one survivor, it also keeps the other members' volumes: they may hold acknowledged
//! writes that the survivor lacks, and only the user can give those up. After an in-place restore, it may delete the
//! old volumes once the new members are the voters.
//!
//! Source: etcd documentation, "Disaster recovery": the survivor may lack committed entries.

use std::collections::BTreeSet;

use super::Invariant;
use crate::{
    Observation,
    destructive_call::{Act, Data, DestructiveCall},
};

/// Checks that the operator deletes no volume with unique data, including volumes left behind by a quorum recovery.
#[derive(Default)]
pub struct NewestIsKept {
    /// The members that had data when a quorum recovery started, including the survivor.
    chosen_from: BTreeSet<u64>,
    left_behind: BTreeSet<u64>,
}

impl Invariant for NewestIsKept {
    fn name(&self) -> &'static str {
        "no volume is deleted that has what no other has"
    }

    fn source(&self) -> &'static str {
        "etcd documentation, Disaster recovery"
    }

    fn judge(&mut self, look: &Observation) -> Option<String> {
        let mut found = None;
        for deed in &look.destructive_calls {
            match &deed.act {
                Act::BeginsAnew => self.chosen_from.extend(deed.before.holders()),
                Act::DropsVolumes(claims) => {
                    found = found.or_else(|| self.judge_drop(deed, claims, look));
                }
                Act::RemovesMember(_) | Act::TouchesStranger(_) | Act::Disturbs(_) => {}
            }
        }
        self.see_who_survived(look);
        found
    }
}

impl NewestIsKept {
    /// Once the recovered cluster has its single voter, records all other members as left behind.
    fn see_who_survived(&mut self, look: &Observation) {
        let voters = look.newest_list().map(|(_, list)| list.voters());
        if let Some(survivor) = voters.filter(|voters| voters.len() == 1) {
            let others = std::mem::take(&mut self.chosen_from).into_iter();
            self.left_behind.extend(others.filter(|id| !survivor.contains(id)));
        }
    }

    fn judge_drop(
        &self,
        deed: &DestructiveCall,
        claims: &BTreeSet<String>,
        look: &Observation,
    ) -> Option<String> {
        deed.before.wanted?;
        deed.before.data_on(claims).find_map(|(claim, data)| {
            let Data { member, committed, .. } = data;
            if look.made_room(deed, *member) {
                return None;
            }
            if data.also_on.is_subset(claims) {
                return Some(format!(
                    "{} deletes the volume of {claim}, the only one with committed entry \
                     {committed} of member {member:x}",
                    deed.call
                ));
            }
            self.was_left_behind(deed, *member).then(|| {
                format!(
                    "{} deletes the volume of {claim} with the data of member {member:x}, which \
                     a quorum recovery left behind",
                    deed.call
                )
            })
        })
    }

    fn was_left_behind(&self, deed: &DestructiveCall, member: u64) -> bool {
        let voters = deed.before.voters.as_ref();
        let votes = voters.is_some_and(|voters| voters.contains(&member));
        !votes && (self.left_behind.contains(&member) || self.chosen_from.contains(&member))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        destructive_call::example::{claims, done, holdings},
        observation::example::{look, voter},
    };

    fn drops(members: &[u64]) -> Act {
        Act::DropsVolumes(claims(members))
    }

    #[test]
    fn deleting_the_only_volume_with_an_entry_is_a_violation() {
        let mut before = holdings(2, 3, &[1, 2, 3]);
        before.volumes[2].data[0].also_on.clear();
        let evidence = NewestIsKept::default().judge(&done(drops(&[3]), before));
        assert!(evidence.expect("a violation").contains("the only one with"));
        let both_at_once = done(drops(&[1, 2]), holdings(2, 2, &[1, 2]));
        assert!(NewestIsKept::default().judge(&both_at_once).is_some());
    }

    #[test]
    fn deleting_what_a_recovery_left_behind_is_a_violation() {
        let recovered = || holdings(3, 1, &[1, 2, 3]);
        let judged = |begun: bool| {
            let mut rule = NewestIsKept::default();
            if begun {
                let begins = done(Act::BeginsAnew, holdings(3, 3, &[1, 2, 3]));
                assert_eq!(rule.judge(&begins), None);
                assert_eq!(rule.judge(&look(2, 11, &[voter(1)], &[1])), None);
            }
            // The survivor may be replaced later, like any other member.
            let mut replaced = holdings(3, 4, &[1, 4]);
            replaced.voters = Some(BTreeSet::from([4, 5]));
            assert_eq!(rule.judge(&done(drops(&[1]), replaced)), None);
            rule.judge(&done(drops(&[2]), recovered()))
        };
        assert!(judged(true).expect("a violation").contains("left behind"));
        assert_eq!(judged(false), None, "it was removed");
    }

    #[test]
    fn earlier_members_make_room_for_a_backup_once_others_vote() {
        let judged = |voters: &[u64], went_back| {
            let mut before = holdings(3, 3, &[1, 2, 3]);
            before.volumes[2].data[0].also_on.clear();
            before.voters = Some(voters.iter().copied().collect());
            let mut look = done(drops(&[3]), before);
            look.went_back = went_back;
            NewestIsKept::default().judge(&look)
        };
        assert_eq!(judged(&[9], 1), None);
        assert!(judged(&[1, 2, 3], 1).is_some(), "too early");
        assert!(judged(&[9], 0).is_some(), "no restore was requested");
    }

    #[test]
    fn a_user_may_delete_everything() {
        let mut before = holdings(1, 1, &[1]);
        before.wanted = None;
        let deleted = done(drops(&[1]), before);
        assert_eq!(NewestIsKept::default().judge(&deleted), None);
    }
}
