//! The states in which a correct operator cannot meet the final expectations of an unscripted scenario.

use std::fmt;

/// A state in which an expectation is impossible to meet and the operator is not to blame, with an explanation.
pub(crate) struct DeadEnd(pub(crate) DeadEndKind, pub(crate) String);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DeadEndKind {
    DataLost,
    ManualRecovery,
    InconclusiveCorruption,
    ImpossibleRestore,
    ImpossibleJoin,
    RejectedSpec,
    UnreachableStore,
    NodesTooSmall,
}

/// The name under which a campaign counts the runs that ended here.
impl fmt::Display for DeadEndKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::DataLost => "no copy of the data is left",
            Self::ManualRecovery => "the recovery needs a manual step",
            Self::InconclusiveCorruption => "no majority has the same data",
            Self::ImpossibleRestore => "the requested restore may be impossible",
            Self::ImpossibleJoin => "the join is impossible",
            Self::RejectedSpec => "the spec is rejected",
            Self::UnreachableStore => "the backup store is not simulated",
            Self::NodesTooSmall => "the nodes cannot fit a second cluster",
        })
    }
}
