//! The categories in which a score card counts failures.

use serde::{Deserialize, Serialize};

use crate::checks::invariants::{
    Invariant, available_is_accurate::AvailableConditionIsAccurate,
    one_membership_change::OneMembershipChangeAtATime, quorum_is_kept::QuorumIsKept,
    ready_count_is_accurate::ReadyCountIsAccurate,
    unowned_objects_untouched::UnownedObjectsUntouched,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ScoreCardFailureCategory {
    Data,
    Service,
    GetsThere,
    Status,
    Manners,
}

impl ScoreCardFailureCategory {
    #[must_use]
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Data => "data",
            Self::Service => "service",
            Self::GetsThere => "convergence",
            Self::Status => "status",
            Self::Manners => "ownership",
        }
    }

    /// Returns the category of the named invariant. Defaults to `Data`.
    pub(crate) fn from_invariant(name: &str) -> Self {
        let rules: [(&dyn Invariant, Self); 5] = [
            (&QuorumIsKept::default(), Self::Service),
            (&OneMembershipChangeAtATime, Self::Service),
            (&ReadyCountIsAccurate::default(), Self::Status),
            (&AvailableConditionIsAccurate::default(), Self::Status),
            (&UnownedObjectsUntouched, Self::Manners),
        ];
        rules.iter().find(|(rule, _)| rule.name() == name).map_or(Self::Data, |(_, aspect)| *aspect)
    }
}
