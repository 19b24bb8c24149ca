//! The majority rule, which the model defines independently of the operator that it checks.

pub(crate) fn quorum(voters: usize) -> usize {
    voters / 2 + 1
}
