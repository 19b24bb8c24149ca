//! Reads a member's status straight from memory, without an RPC, so that the harness can check a running cluster.
//!
//! Invariants: reading has no side effects and takes no simulated time. Only members that serve clients have a status.
//! A member's status can be read even if the member is cut off from the network.

use super::member::Member;

/// The values that a member would currently return for `Status` and `MemberList`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StatusSnapshot {
    pub cluster: u64,
    pub id: u64,
    /// The leader's ID, or 0 if the member knows no leader.
    pub leader: u64,
    pub term: u64,
    pub learner: bool,
    pub applied: u64,
    pub revision: i64,
    /// The size of the database file in bytes.
    pub database: i64,
    pub version: String,
    /// The member list, as tuples of ID, name and whether the member is a learner.
    pub members: Vec<(u64, String, bool)>,
}

impl StatusSnapshot {
    pub(super) fn from_member(member: &Member) -> Self {
        let state = member.state();
        let listed = state.members.list().into_iter();
        Self {
            cluster: state.cluster,
            id: member.id(),
            leader: member.leader(),
            term: member.term(),
            learner: member.is_learner(),
            applied: member.applied_index(),
            revision: state.store.revision(),
            database: member.db_size_bytes(),
            version: member.version().to_string(),
            members: listed.map(|it| (it.id, it.name, it.is_learner)).collect(),
        }
    }
}
