//! Run options in a scenario file: the seed, a bug to inject and `known to fail`. The command line overrides them.

use std::fmt;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ScenarioOptions {
    pub seed: Option<u64>,
    /// The name of a deliberate bug to inject into the operator, to test that the checks detect the bug.
    pub planted: Option<String>,
    /// The text of the `known to fail` line, which says where the failure is documented.
    pub known: Option<String>,
}

/// Returns the error message for a scenario that passes although it is marked as known to fail.
#[must_use]
pub(crate) fn unexpected_pass_message(bug_reference: &str) -> String {
    format!(
        "the scenario passed, but its file has the line `known to fail: \"{bug_reference}\"`. If the \
        bug is fixed, remove that line"
    )
}

impl fmt::Display for ScenarioOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(seed) = self.seed {
            writeln!(f, "seed {seed}")?;
        }
        if let Some(bug) = &self.planted {
            writeln!(f, "inject the bug {bug}")?;
        }
        self.known.iter().try_for_each(|known| writeln!(f, "known to fail: \"{known}\""))
    }
}
