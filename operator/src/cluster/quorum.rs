//! Raft quorum size.

/// Returns the number of voters that form a majority of `voters` (etcd FAQ, "What is failure tolerance").
#[must_use]
pub(crate) fn quorum_size(voters: usize) -> usize {
    voters / 2 + 1
}
