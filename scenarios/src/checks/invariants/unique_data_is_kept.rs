//! Invariant: the operator never deletes a volume that holds the only copy of a committed entry.
//!
//! After a quorum recovery from one surviving member, the other members' volumes may hold acknowledged writes that the
//! survivor lacks. So only the user may delete those volumes.
//!
//! Exception: after an in-place restore, the operator may delete the old volumes once the restored members are voters.
//!
//! Source: etcd documentation, "Disaster recovery": the survivor may lack committed entries.

use std::collections::BTreeSet;

use chaos::{
    Observation,
    destructive_call::{
        DestructiveCall,
        DestructiveCallEffect::{
            BeginsAnew, Disturbs, DropsVolumes, RemovesMember, TouchesStranger,
        },
        MemberDataDirState,
    },
    world::Ability,
};

use super::Invariant;

#[derive(Default)]
pub(super) struct LastCopyOfDataIsKept {
    /// The members that had data when a quorum recovery started, including the one that the cluster is rebuilt from.
    members_before_recovery: BTreeSet<u64>,
    left_behind: BTreeSet<u64>,
    removal_requested: BTreeSet<u64>,
    /// The members that were removed normally, with `MemberRemove`. The operator may delete their PVCs even after a
    /// quorum recovery, because they had left the cluster before the recovery.
    removed: BTreeSet<u64>,
}

impl Invariant for LastCopyOfDataIsKept {
    fn name(&self) -> &'static str {
        "no volume with unique data is deleted"
    }

    fn source(&self) -> &'static str {
        "the page \"Disaster recovery\" in the etcd documentation"
    }

    fn needs(&self) -> &'static [Ability] {
        &[Ability::InspectVolumes, Ability::InterceptOperator]
    }

    fn judge(&mut self, observed: &Observation) -> Option<String> {
        let mut found = None;
        for record in &observed.destructive_calls {
            match &record.act {
                BeginsAnew => {
                    let voters = record.before.voters_with_data();
                    self.members_before_recovery.extend(voters.difference(&self.removed))
                }
                DropsVolumes(claims) => {
                    found = found.or_else(|| self.check_deletion(record, claims, observed));
                }
                RemovesMember(id) => {
                    self.removal_requested.insert(*id);
                    // The operator abandons a recovery if quorum returns, so a member that still votes was not dropped.
                    if record.before.voters.as_ref().is_some_and(|voters| voters.contains(id)) {
                        self.members_before_recovery.remove(id);
                    }
                }
                TouchesStranger(_) | Disturbs(_) => {}
            }
        }
        if let Some(voters) = observed.newest_voter_ids() {
            self.removed.extend(self.removal_requested.iter().filter(|it| !voters.contains(it)));
            if voters.len() == 1 {
                // A quorum recovery ends with one voter. It leaves behind the other members that had data.
                let members = std::mem::take(&mut self.members_before_recovery);
                self.left_behind.extend(members.difference(&voters));
            }
        }
        found
    }
}

impl LastCopyOfDataIsKept {
    fn check_deletion(
        &self,
        record: &DestructiveCall,
        claims: &BTreeSet<String>,
        observed: &Observation,
    ) -> Option<String> {
        record.before.wanted?;
        record.before.member_data_on_pvcs(claims).find_map(|(claim, data)| {
            let MemberDataDirState { member, committed, .. } = data;
            if observed.was_member_replaced_by_restore(record, *member) {
                return None;
            }
            if data.also_on.is_subset(claims) {
                return Some(format!(
                    "the operator's request `{}` led to the deletion of PVC {claim}, on which \
                     member {member:x} held the only copy of committed Raft entry {committed}",
                    record.call
                ));
            }
            self.was_member_dropped_by_quorum_recovery(record, *member).then(|| {
                format!(
                    "the operator's request `{}` led to the deletion of PVC {claim} of member \
                     {member:x}. An earlier quorum recovery rebuilt the cluster without that \
                     member, so the PVC may have held the only copy of some writes",
                    record.call
                )
            })
        })
    }

    fn was_member_dropped_by_quorum_recovery(&self, record: &DestructiveCall, member: u64) -> bool {
        let voters = record.before.voters.as_ref();
        let votes = voters.is_some_and(|voters| voters.contains(&member));
        !votes
            && (self.left_behind.contains(&member)
                || self.members_before_recovery.contains(&member))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos::{
        destructive_call::DestructiveCallEffect,
        example::{claim_names, data_placement, observation_at, observation_with_call, voter},
    };

    fn volume_deletion(members: &[u64]) -> DestructiveCallEffect {
        DropsVolumes(claim_names(members))
    }

    #[test]
    fn deleting_the_only_volume_with_an_entry_is_a_violation() {
        let mut before = data_placement(2, 3, &[1, 2, 3]);
        before.volumes[2].data[0].also_on.clear();
        let evidence = LastCopyOfDataIsKept::default()
            .judge(&observation_with_call(volume_deletion(&[3]), before));
        assert!(evidence.expect("a violation").contains("the only copy of"));
        let both_at_once =
            observation_with_call(volume_deletion(&[1, 2]), data_placement(2, 2, &[1, 2]));
        assert!(LastCopyOfDataIsKept::default().judge(&both_at_once).is_some());
    }

    #[test]
    fn a_voter_may_be_replaced_after_an_abandoned_recovery() {
        for (voters_at_removal, is_violation) in [(3, false), (2, true)] {
            let mut rule = LastCopyOfDataIsKept::default();
            let mut judge = |effect, voters| {
                rule.judge(&observation_with_call(effect, data_placement(3, voters, &[1, 2, 3])))
            };
            assert_eq!(judge(BeginsAnew, 3), None);
            assert_eq!(judge(RemovesMember(3), voters_at_removal), None);
            assert_eq!(judge(volume_deletion(&[3]), 2).is_some(), is_violation);
        }
    }

    #[test]
    fn deleting_a_volume_left_behind_by_a_recovery_is_a_violation() {
        let recovered = || data_placement(3, 1, &[1, 2, 3]);
        let check = |has_recovered: bool| {
            let mut rule = LastCopyOfDataIsKept::default();
            if has_recovered {
                let begins = observation_with_call(BeginsAnew, data_placement(3, 3, &[1, 2, 3]));
                assert_eq!(rule.judge(&begins), None);
                assert_eq!(rule.judge(&observation_at(2, 11, &[voter(1)], &[1])), None);
            }
            // The survivor may be replaced later, like any other member.
            let mut replaced = data_placement(3, 4, &[1, 4]);
            replaced.voters = Some(BTreeSet::from([4, 5]));
            assert_eq!(rule.judge(&observation_with_call(volume_deletion(&[1]), replaced)), None);
            rule.judge(&observation_with_call(volume_deletion(&[2]), recovered()))
        };
        let evidence = check(true).expect("a violation");
        assert!(evidence.contains("rebuilt the cluster without that member"));
        assert_eq!(check(false), None, "it was removed");
    }

    #[test]
    fn old_volumes_may_be_deleted_once_restored_members_vote() {
        let check = |voters: &[u64], went_back| {
            let mut before = data_placement(3, 3, &[1, 2, 3]);
            before.volumes[2].data[0].also_on.clear();
            before.voters = Some(voters.iter().copied().collect());
            let mut observed = observation_with_call(volume_deletion(&[3]), before);
            observed.in_place_restores = went_back;
            LastCopyOfDataIsKept::default().judge(&observed)
        };
        assert_eq!(check(&[9], 1), None);
        assert!(check(&[1, 2, 3], 1).is_some(), "too early");
        assert!(check(&[9], 0).is_some(), "no restore was requested");
    }

    #[test]
    fn a_user_may_delete_everything() {
        let mut before = data_placement(1, 1, &[1]);
        before.wanted = None;
        let deleted = observation_with_call(volume_deletion(&[1]), before);
        assert_eq!(LastCopyOfDataIsKept::default().judge(&deleted), None);
    }
}
