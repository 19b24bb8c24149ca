//! Ignores a member that an earlier operator release found to be in split brain.
//!
//! In earlier releases, member 0 could lose its data and bootstrap a new, empty cluster. This release prevents that
//! (`plan/bootstrap/seed.rs`), but the status may still mark such a member with `beganAgain`.
//!
//! The empty cluster has the same IDs as the real one, so its member list could be mistaken for the real list.

use super::{Observed, parse_member_id};
use crate::{cluster::identity::ClusterIdentity, etcd::Member};

const SPLIT_BRAIN_MESSAGE: &str = "the member has bootstrapped an empty cluster of its own (split \
    brain). Writes sent to this member will be lost. To replace the member, delete its PVC and \
    then its pod";

impl Observed {
    /// If the EtcdCluster's status marks a member as `beganAgain` (it has bootstrapped its own empty cluster), replaces
    /// that member's etcd status response with an error.
    pub fn discard_status_of_split_brain_member(&mut self) {
        let marked = self.status.members.iter().find(|it| it.began_again);
        self.second_cluster = marked.and_then(|it| parse_member_id(&it.id));
        if self.second_cluster.is_some_and(|id| self.status_response_by_member_id(id).is_some()) {
            self.reports.insert(0, Err(SPLIT_BRAIN_MESSAGE.to_owned()));
            self.databases.remove(&0);
        }
    }

    /// Whether the status records a split brain (`beganAgain`): a member lost its data and started an empty cluster.
    #[deprecated = "this release prevents split brain. To find one that an earlier release \
        recorded, read `MemberStatus::began_again`"]
    #[must_use]
    pub fn doubts_first_member(&self, _identity: &ClusterIdentity) -> bool {
        self.status.members.iter().any(|it| it.began_again)
    }

    /// Calls [`Self::discard_status_of_split_brain_member`] if member 0 reports a one-member cluster in `list`.
    #[deprecated = "this release prevents split brain. To handle one that an earlier release \
        recorded, use `discard_status_of_split_brain_member`"]
    pub fn hear_first_member(&mut self, _identity: &ClusterIdentity, list: &[Member]) {
        if list.len() == 1 {
            self.discard_status_of_split_brain_member();
        }
    }

    /// Calls [`Self::discard_status_of_split_brain_member`] if a known voter is missing from `list`, the member list that member
    /// 0 reports.
    #[deprecated = "this release prevents split brain. To handle one that an earlier release \
        recorded, use `discard_status_of_split_brain_member`"]
    pub fn compare_first_member(&mut self, list: &[Member]) {
        let mut voters = self.membership.members().into_iter().flatten().filter(|it| !it.learner);
        if voters.any(|voter| list.iter().all(|listed| listed.id != voter.id)) {
            self.discard_status_of_split_brain_member();
        }
    }
}
