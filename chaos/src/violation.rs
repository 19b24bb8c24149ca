//! The report of a violated invariant.

use std::{fmt, time::Duration};

use serde::Serialize;

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Violation {
    pub invariant: &'static str,
    /// When the violation was detected, relative to the start of the run.
    #[serde(rename = "at_ms", serialize_with = "serialize_as_millis")]
    pub at: Duration,
    pub evidence: String,
}

/// Prints what was observed, without naming the violated invariant.
impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.evidence)
    }
}

fn serialize_as_millis<S: serde::Serializer>(
    duration: &Duration,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    serializer.serialize_u128(duration.as_millis())
}
