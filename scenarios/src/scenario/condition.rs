//! The status condition types that a scenario can check: `available`, `progressing`, `degraded` and `ready`.

use std::{fmt, str::FromStr};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Condition {
    Available,
    /// The operator is changing the cluster to match its spec.
    Progressing,
    Degraded,
    /// The cluster matches its spec.
    Ready,
}

impl Condition {
    /// Returns the condition's `type` as it appears in the status.
    #[must_use]
    pub(crate) fn type_name(self) -> &'static str {
        match self {
            Self::Available => "Available",
            Self::Progressing => "Progressing",
            Self::Degraded => "Degraded",
            Self::Ready => "Ready",
        }
    }
}

impl fmt::Display for Condition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.type_name().to_lowercase())
    }
}

impl FromStr for Condition {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let all = [Self::Available, Self::Progressing, Self::Degraded, Self::Ready];
        let found = all.into_iter().find(|condition| condition.to_string() == text);
        found.ok_or_else(|| {
            format!("`{text}` is not a condition: use available, progressing, degraded or ready")
        })
    }
}
