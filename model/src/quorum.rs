//! The majority rule, which the model defines independently of the operator that it checks.

/// Returns the number of voters that form a majority.
pub fn quorum(voters: usize) -> usize {
    voters / 2 + 1
}
