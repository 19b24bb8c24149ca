//! Ignores the survivor of a quorum recovery if it has formed a cluster of one beside the real cluster. It then has that
//! cluster's ID, but lacks its later writes.
//!
//! That happens if the other members have regained quorum and removed it. It also happens if it applies
//! `force-new-cluster` again: after a recovery without the init container, a survivor whose PVC was deleted keeps its pod,
//! and with it perhaps a mounted file that still has the flag.

use super::{Observed, parse_member_id};
use crate::cluster::identity::ClusterIdentity;

const REPEATED_RECOVERY_MESSAGE: &str =
    "the member has restarted with force-new-cluster, and has formed a cluster of its own";

impl Observed {
    /// If the member list comes from such a survivor, replaces that member's status response with an error and returns
    /// `true`. The caller must then read the member list again.
    pub fn discard_status_of_survivor_in_own_cluster(
        &mut self,
        identity: &ClusterIdentity,
    ) -> bool {
        let Some(survivor) = self.survivor_in_own_cluster(identity) else { return false };
        let mut reports = self.reports.iter();
        let found = reports.find(|(_, it)| it.as_ref().is_ok_and(|it| it.member_id == survivor));
        let Some((&ordinal, _)) = found else { return false };
        self.discard_report(ordinal, REPEATED_RECOVERY_MESSAGE);
        true
    }

    fn survivor_in_own_cluster(&self, identity: &ClusterIdentity) -> Option<u64> {
        let [survivor] = self.membership.members()? else { return None };
        let recovery = identity.parse_recovery_number_from_name(&survivor.name)?;
        let was_removed =
            !self.status.members.is_empty() && self.member_status_by_id(survivor.id).is_none();
        // The status that counts a recovery lists only its survivor, so any other voter has joined since. A voter
        // that the operator has removed stops responding.
        let voters = self.status.members.iter().filter(|it| !it.learner);
        let has_left_voter_behind = voters
            .filter_map(|it| parse_member_id(&it.id))
            .any(|id| id != survivor.id && self.status_response_by_member_id(id).is_some());
        let is_counted = recovery <= self.status.recoveries;
        (was_removed || is_counted && has_left_voter_behind).then_some(survivor.id)
    }
}
