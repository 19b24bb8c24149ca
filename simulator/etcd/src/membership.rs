//! The member list, the IDs of removed members, and etcd's validation of membership changes.
//!
//! Invariants: a removed ID is never reused; no two members share a peer URL.

use std::collections::{BTreeMap, BTreeSet};

use etcd_client::proto::PbMember;
use raft::eraftpb::ConfState;

use super::failure::Failure;

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Change {
    Add(PbMember),
    Promote(u64),
    Remove(u64),
}

/// The current members and the IDs of removed ones.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Membership {
    members: BTreeMap<u64, PbMember>,
    removed: BTreeSet<u64>,
}

impl Membership {
    pub(super) fn new(
        members: impl IntoIterator<Item = PbMember>,
        removed: impl IntoIterator<Item = u64>,
    ) -> Self {
        let members = members.into_iter().map(|member| (member.id, member)).collect();
        Self { members, removed: removed.into_iter().collect() }
    }

    pub(super) fn get(&self, id: u64) -> Option<&PbMember> {
        self.members.get(&id)
    }

    pub(super) fn list(&self) -> Vec<PbMember> {
        self.members.values().cloned().collect()
    }

    pub(super) fn ids(&self) -> impl Iterator<Item = u64> {
        self.members.keys().copied()
    }

    pub(super) fn voters(&self) -> impl Iterator<Item = &PbMember> {
        self.members.values().filter(|member| !member.is_learner)
    }

    pub(super) fn is_removed(&self, id: u64) -> bool {
        self.removed.contains(&id)
    }

    pub(super) fn removed_ids(&self) -> impl Iterator<Item = u64> {
        self.removed.iter().copied()
    }

    pub(super) fn is_learner(&self, id: u64) -> bool {
        self.get(id).is_some_and(|member| member.is_learner)
    }

    pub(super) fn conf_state(&self) -> ConfState {
        let ids = |learner: bool| {
            let members = self.members.values().filter(move |member| member.is_learner == learner);
            members.map(|member| member.id).collect::<Vec<_>>()
        };
        ConfState::from((ids(false), ids(true)))
    }

    /// Checks that a change is still valid when its log entry is applied.
    pub(super) fn validate_change(
        &self,
        change: &Change,
        max_learners: usize,
    ) -> Result<(), Failure> {
        match change {
            Change::Add(member) if self.is_removed(member.id) => Err(Failure::MemberNotFound),
            Change::Add(member) if self.get(member.id).is_some() => Err(Failure::MemberExists),
            Change::Add(member) => {
                self.check_peer_urls_unused(member)?;
                let learners = self.members.values().filter(|other| other.is_learner).count();
                if member.is_learner && learners >= max_learners {
                    return Err(Failure::TooManyLearners);
                }
                Ok(())
            }
            Change::Promote(id) if !self.is_learner(*id) => match self.get(*id) {
                Some(_) => Err(Failure::NotALearner),
                None => Err(Failure::MemberNotFound),
            },
            Change::Promote(_) => Ok(()),
            Change::Remove(id) => self.get(*id).map(|_| ()).ok_or(Failure::MemberNotFound),
        }
    }

    pub(super) fn apply(&mut self, change: Change) {
        match change {
            Change::Add(member) => {
                self.members.insert(member.id, member);
            }
            Change::Promote(id) => {
                if let Some(member) = self.members.get_mut(&id) {
                    member.is_learner = false;
                }
            }
            Change::Remove(id) => {
                self.members.remove(&id);
                self.removed.insert(id);
            }
        }
    }

    /// Records the name and client URLs that a member published. Ignores unknown and removed members.
    pub(super) fn apply_published_attributes(&mut self, update: &PbMember) {
        if let Some(member) = self.members.get_mut(&update.id) {
            member.name.clone_from(&update.name);
            member.client_ur_ls.clone_from(&update.client_ur_ls);
        }
    }

    /// Updates a member's peer URLs. `clears_learner_flag` simulates an etcd bug in which this update also turns a
    /// learner into a voter.
    pub(super) fn update_peer_urls(
        &mut self,
        update: &PbMember,
        clears_learner_flag: bool,
    ) -> Result<(), Failure> {
        if !self.members.contains_key(&update.id) {
            return Err(Failure::MemberNotFound);
        }
        self.check_peer_urls_unused(update)?;
        if let Some(member) = self.members.get_mut(&update.id) {
            member.peer_ur_ls.clone_from(&update.peer_ur_ls);
            member.is_learner &= !clears_learner_flag;
        }
        Ok(())
    }

    fn check_peer_urls_unused(&self, candidate: &PbMember) -> Result<(), Failure> {
        let peers = self.members.values().filter(|member| member.id != candidate.id);
        let mut taken = peers.flat_map(|member| &member.peer_ur_ls);
        if taken.any(|url| candidate.peer_ur_ls.contains(url)) {
            return Err(Failure::PeerUrlExists);
        }
        Ok(())
    }

    /// Whether the cluster would keep its quorum after adding a voter. The new voter counts as down, as does any voter
    /// that has never started. As an exception, a started single-voter cluster may always add a second voter.
    pub(super) fn can_add_voter(&self) -> bool {
        let (voters, started) = self.count_total_and_started_voters(None);
        // The exception lets a restored single-member cluster grow again.
        (started == 1 && voters == 1) || started >= quorum(voters + 1)
    }

    /// Whether the cluster would keep its quorum after removing voter `id`. Only voters that have started at least once
    /// count as available.
    pub(super) fn can_remove_voter(&self, id: u64) -> bool {
        let (voters, started) = self.count_total_and_started_voters(Some(id));
        started >= quorum(voters)
    }

    /// Whether the cluster would keep its quorum after promoting a learner. The learner counts as available, as does
    /// each voter that has started at least once.
    pub(super) fn can_promote_learner(&self) -> bool {
        let (voters, started) = self.count_total_and_started_voters(None);
        started + 1 >= quorum(voters + 1)
    }

    /// Returns (number of voters, number of voters that have ever started), leaving out the member `excluded`.
    fn count_total_and_started_voters(&self, excluded: Option<u64>) -> (usize, usize) {
        let counted = || self.voters().filter(|member| Some(member.id) != excluded);
        (counted().count(), counted().filter(|member| !member.name.is_empty()).count())
    }
}

pub(super) fn quorum(voters: usize) -> usize {
    voters / 2 + 1
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(id: u64, name: &str) -> PbMember {
        let peer_ur_ls = vec![format!("http://m{id}:2380")];
        PbMember { id, name: name.into(), peer_ur_ls, ..PbMember::default() }
    }

    #[test]
    fn the_last_started_member_cannot_be_removed() {
        assert!(!Membership::new([member(1, "a")], []).can_remove_voter(1));
        let unstarted_second = Membership::new([member(1, "a"), member(2, "")], []);
        assert!(!unstarted_second.can_remove_voter(1));
        assert!(unstarted_second.can_remove_voter(2));
    }

    #[test]
    fn a_second_voter_is_refused_while_the_first_added_one_has_not_started() {
        assert!(Membership::new([member(1, "a")], []).can_add_voter());
        assert!(!Membership::new([member(1, "a"), member(2, "")], []).can_add_voter());
    }

    #[test]
    fn a_removed_id_or_a_taken_url_cannot_be_added() {
        let members = Membership::new([member(1, "a")], [7]);
        let add = |candidate| members.validate_change(&Change::Add(candidate), 1);
        assert_eq!(add(member(7, "")), Err(Failure::MemberNotFound));
        assert_eq!(add(member(1, "")), Err(Failure::MemberExists));
        let squatter = PbMember { id: 2, ..member(1, "") };
        assert_eq!(add(squatter), Err(Failure::PeerUrlExists));
    }

    #[test]
    fn learners_are_limited_and_only_learners_are_promoted() {
        let learner = |id| PbMember { is_learner: true, ..member(id, "") };
        let members = Membership::new([member(1, "a"), learner(2)], []);
        let second = Change::Add(learner(3));
        assert_eq!(members.validate_change(&second, 1), Err(Failure::TooManyLearners));
        assert_eq!(members.validate_change(&second, 2), Ok(()));
        assert_eq!(members.validate_change(&Change::Promote(1), 1), Err(Failure::NotALearner));
        assert_eq!(members.validate_change(&Change::Promote(9), 1), Err(Failure::MemberNotFound));
        assert_eq!(members.validate_change(&Change::Promote(2), 1), Ok(()));
    }

    #[test]
    fn an_update_drops_the_learner_flag_only_in_versions_with_that_bug() {
        let learner = PbMember { is_learner: true, ..member(2, "") };
        let update = PbMember { peer_ur_ls: vec!["http://new:2380".into()], ..learner.clone() };
        for drops in [false, true] {
            let mut members = Membership::new([member(1, "a"), learner.clone()], []);
            members.update_peer_urls(&update, drops).expect("a free URL");
            assert_eq!(members.is_learner(2), !drops);
        }
    }
}
