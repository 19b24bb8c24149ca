//! One way in which a trial differs from the reference.

use std::fmt;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Check {
    /// The objects, once the step has settled.
    State,
    /// How often an object was created and deleted in the step.
    Churn,
    /// The commands that the controller ran in pods.
    Commands,
}

/// The reason that a difference is no finding by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum MinorDifference {
    DerivedObject,
    AbsentCondition,
    TemporaryObject,
    History,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Difference {
    pub check: Check,
    /// `KIND NAMESPACE/NAME`, or `exec POD: COMMAND`.
    pub object: String,
    /// The path of a field, or what was counted. `None` if only one side has the object.
    pub field: Option<String>,
    pub expected: Option<String>,
    pub actual: Option<String>,
    pub minor: Option<MinorDifference>,
}

impl fmt::Display for MinorDifference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::DerivedObject => "an object of a built-in controller differs",
            Self::AbsentCondition => "a condition is absent in one run, and False in the other",
            Self::TemporaryObject => "an object was created and deleted once more",
            Self::History => "a record of earlier versions differs",
        })
    }
}

/// Formats differences like a diff: `-` is the reference, and `+` the trial.
pub fn format_differences<'a>(
    differences: impl IntoIterator<Item = &'a Difference>,
) -> Vec<String> {
    let (mut lines, mut heading) = (Vec::new(), None);
    for Difference { object, field, expected, actual, .. } in differences {
        let Some(field) = field else {
            lines.push(format!("{} {object}", if actual.is_some() { '+' } else { '-' }));
            heading = None;
            continue;
        };
        if heading.replace(object) != Some(object) {
            lines.push(format!("  {object}"));
        }
        lines.extend(expected.iter().map(|value| format!("-   {field}: {value}")));
        lines.extend(actual.iter().map(|value| format!("+   {field}: {value}")));
    }
    lines
}
