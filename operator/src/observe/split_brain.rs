//! Handles a split brain recorded by an earlier operator release: member 0 lost its data and bootstrapped an empty
//! cluster.
//!
//! This release prevents split brain (`plan/bootstrap/seed.rs`), but an older status may still have `beganAgain` set.
//! The empty cluster has the same IDs as the real one. Member 0's member list would therefore be mistaken for the real
//! list, and must be ignored.

use super::{Observed, parse_member_id};
use crate::{cluster::identity::ClusterIdentity, etcd::Member};

const SPLIT_BRAIN_MESSAGE: &str = "the member has bootstrapped an empty cluster, and writes to \
     that cluster will be lost. To replace the member, delete its PVC and then its pod";

impl Observed {
    /// Ignores the status report of a member that has bootstrapped its own empty cluster (`beganAgain` in the status).
    pub fn discard_split_brain_report(&mut self) {
        let marked = self.status.members.iter().find(|it| it.began_again);
        self.second_cluster = marked.and_then(|it| parse_member_id(&it.id));
        if self.second_cluster.is_some_and(|id| self.report_by_id(id).is_some()) {
            self.reports.insert(0, Err(SPLIT_BRAIN_MESSAGE.to_owned()));
            self.databases.remove(&0);
        }
    }

    /// Whether the status records a split brain (`beganAgain`): a member lost its data and started an empty cluster.
    #[deprecated = "members can no longer bootstrap a cluster; read `MemberStatus::began_again`"]
    #[must_use]
    pub fn doubts_first_member(&self, _identity: &ClusterIdentity) -> bool {
        self.status.members.iter().any(|it| it.began_again)
    }

    /// Discards the status report of a split-brain member if `list`, the member list from member 0, has one entry.
    #[deprecated = "members can no longer bootstrap a cluster; use `discard_split_brain_report`"]
    pub fn hear_first_member(&mut self, _identity: &ClusterIdentity, list: &[Member]) {
        if list.len() == 1 {
            self.discard_split_brain_report();
        }
    }

    /// Discards the status report of a split-brain member if `list`, the member list from member 0, lacks a voter.
    #[deprecated = "members can no longer bootstrap a cluster; use `discard_split_brain_report`"]
    pub fn compare_first_member(&mut self, list: &[Member]) {
        let mut voters = self.membership.members().into_iter().flatten().filter(|it| !it.learner);
        if voters.any(|voter| list.iter().all(|listed| listed.id != voter.id)) {
            self.discard_split_brain_report();
        }
    }
}
