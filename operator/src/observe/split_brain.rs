//! Handles a split brain recorded by an earlier operator release: member 0 lost its data and bootstrapped an empty
//! cluster.
//!
//! This release prevents that (`plan/bootstrap/seed.rs`), but may inherit a status that has `beganAgain`. The member
//! keeps its old member and cluster IDs, so its member list would be mistaken for the real one.

use super::{Observed, parse_member_id};
use crate::{cluster::identity::ClusterIdentity, etcd::Member};

const SPLIT_BRAIN_MESSAGE: &str = "it has bootstrapped an empty cluster, and writes to that cluster will be lost: delete its PVC and then its pod, so that the operator replaces it";

impl Observed {
    /// Discards the status report of the member that the status marks with `beganAgain`.
    pub fn discard_split_brain_report(&mut self) {
        let marked = self.status.members.iter().find(|it| it.began_again);
        self.second_cluster = marked.and_then(|it| parse_member_id(&it.id));
        if self.second_cluster.is_some_and(|id| self.report_of(id).is_some()) {
            self.reports.insert(0, Err(SPLIT_BRAIN_MESSAGE.to_owned()));
            self.databases.remove(&0);
        }
    }

    /// Whether the status marks a member with `beganAgain`.
    #[deprecated = "members can no longer bootstrap a cluster; read `MemberStatus::began_again`"]
    #[must_use]
    pub fn doubts_first_member(&self, _identity: &ClusterIdentity) -> bool {
        self.status.members.iter().any(|it| it.began_again)
    }

    /// Calls [`Self::discard_split_brain_report`] if the first member lists only itself.
    #[deprecated = "members can no longer bootstrap a cluster; use `discard_split_brain_report`"]
    pub fn hear_first_member(&mut self, _identity: &ClusterIdentity, list: &[Member]) {
        if list.len() == 1 {
            self.discard_split_brain_report();
        }
    }

    /// Calls [`Self::discard_split_brain_report`] if the first member's list lacks a voter.
    #[deprecated = "members can no longer bootstrap a cluster; use `discard_split_brain_report`"]
    pub fn compare_first_member(&mut self, list: &[Member]) {
        let mut voters = self.membership.members().into_iter().flatten().filter(|it| !it.learner);
        if voters.any(|voter| list.iter().all(|listed| listed.id != voter.id)) {
            self.discard_split_brain_report();
        }
    }
}
