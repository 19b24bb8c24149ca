//! The categories in which a score card counts failures.

use chaos::invariants::{
    Invariant, available_is_true::AvailableIsTrue, one_change::OneChange,
    quorum_is_kept::QuorumIsKept, ready_is_true::ReadyIsTrue,
    strangers_are_left_alone::StrangersAreLeftAlone,
};
use serde::{Deserialize, Serialize};

/// The score card category of a failed check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Aspect {
    Data,
    Service,
    GetsThere,
    Status,
    Manners,
}

impl Aspect {
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Data => "data",
            Self::Service => "service",
            Self::GetsThere => "gets there",
            Self::Status => "status",
            Self::Manners => "manners",
        }
    }

    /// Returns the category of the named invariant. Defaults to `Data`.
    pub(crate) fn of_rule(name: &str) -> Self {
        let rules: [(&dyn Invariant, Self); 5] = [
            (&QuorumIsKept::default(), Self::Service),
            (&OneChange, Self::Service),
            (&ReadyIsTrue::default(), Self::Status),
            (&AvailableIsTrue::default(), Self::Status),
            (&StrangersAreLeftAlone, Self::Manners),
        ];
        rules.iter().find(|(rule, _)| rule.name() == name).map_or(Self::Data, |(_, aspect)| *aspect)
    }
}
