//! Ignores a member that an earlier operator release found to be in split brain.
//!
//! In earlier releases, member 0 could lose its data and bootstrap a new, empty cluster. This release prevents that
//! (`plan/bootstrap/seed.rs`), but the status may still mark such a member with `beganAgain`.
//!
//! The empty cluster has the same IDs as the real one, so its member list could be mistaken for the real list.

use super::{Observed, parse_member_id};

const SPLIT_BRAIN_MESSAGE: &str = "the member has bootstrapped an empty cluster of its own (split \
    brain). Writes sent to this member will be lost. To replace the member, delete its PVC and \
    then its pod";

impl Observed {
    /// If the EtcdCluster's status marks a member as `beganAgain` (it has bootstrapped its own empty cluster), replaces
    /// that member's etcd status response with an error.
    pub fn discard_status_of_split_brain_member(&mut self) {
        let marked = self.status.members.iter().find(|it| it.began_again);
        self.split_brain_member = marked.and_then(|it| parse_member_id(&it.id));
        if self.split_brain_member.is_some_and(|id| self.status_response_by_member_id(id).is_some())
        {
            self.discard_report(0, SPLIT_BRAIN_MESSAGE);
        }
    }
}
