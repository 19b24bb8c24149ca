//! A first member that an earlier release has found to have bootstrapped an empty cluster a second time.
//!
//! Members can no longer do that (`plan/seed.rs`), but the operator may be upgraded while `beganAgain` is in a status. Such a
//! member has its old IDs, so its member list would pass for the real one.

use super::Observed;
use crate::{etcd::Member, identity::Identity};

const IGNORED: &str = "it has bootstrapped an empty cluster, and writes to it will be lost: delete its PVC and then its pod, so that the operator replaces it";

impl Observed {
    /// Discards the answer of the member that the status marks with `beganAgain`.
    pub fn recall_first_member(&mut self) {
        let marked = self.status.members.iter().find(|it| it.began_again);
        self.second_cluster = marked.and_then(|it| u64::from_str_radix(&it.id, 16).ok());
        if self.second_cluster.is_some_and(|id| self.report_of(id).is_some()) {
            self.reports.insert(0, Err(IGNORED.to_owned()));
            self.databases.remove(&0);
        }
    }

    /// Whether the status marks a member with `beganAgain`.
    #[deprecated = "members can no longer bootstrap a cluster; read `MemberStatus::began_again`"]
    #[must_use]
    pub fn doubts_first_member(&self, _identity: &Identity) -> bool {
        self.status.members.iter().any(|it| it.began_again)
    }

    /// Calls [`Self::recall_first_member`] if the first member lists only itself.
    #[deprecated = "members can no longer bootstrap a cluster; use `recall_first_member`"]
    pub fn hear_first_member(&mut self, _identity: &Identity, list: &[Member]) {
        if list.len() == 1 {
            self.recall_first_member();
        }
    }

    /// Calls [`Self::recall_first_member`] if the first member's list lacks a voter.
    #[deprecated = "members can no longer bootstrap a cluster; use `recall_first_member`"]
    pub fn compare_first_member(&mut self, list: &[Member]) {
        let mut voters = self.membership.members().into_iter().flatten().filter(|it| !it.learner);
        if voters.any(|voter| list.iter().all(|listed| listed.id != voter.id)) {
            self.recall_first_member();
        }
    }
}
