//! One way in which a trial differs from the reference.

use std::fmt;

const MAX_SHOWN_CHARACTERS: usize = 200;
const CHARACTERS_BEFORE_DIFFERENCE: usize = 60;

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
    for Difference { object: whole_name, field, expected, actual, .. } in differences {
        let object = excerpt(whole_name, None);
        let Some(field) = field else {
            lines.push(format!("{} {object}", if actual.is_some() { '+' } else { '-' }));
            heading = None;
            continue;
        };
        if heading.replace(whole_name) != Some(whole_name) {
            lines.push(format!("  {object}"));
        }
        for (sign, value, other) in [('-', expected, actual), ('+', actual, expected)] {
            let value = value.as_ref().map(|it| excerpt(it, other.as_deref()));
            lines.extend(value.map(|it| format!("{sign}   {field}: {it}")));
        }
    }
    lines
}

/// Returns one short line of `text`, around its first difference from `other`.
#[must_use]
pub fn excerpt(text: &str, other: Option<&str>) -> String {
    let length = text.chars().count();
    let equal = text.chars().zip(other.unwrap_or_default().chars()).take_while(|(a, b)| a == b);
    let start = equal.count().saturating_sub(CHARACTERS_BEFORE_DIFFERENCE);
    let start = start.min(length.saturating_sub(MAX_SHOWN_CHARACTERS));
    let shown: String = text.chars().skip(start).take(MAX_SHOWN_CHARACTERS).collect();
    let [before, after] =
        [start > 0, start + MAX_SHOWN_CHARACTERS < length].map(|it| if it { "..." } else { "" });
    format!("{before}{}{after}", shown.replace('\n', "\\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_value_is_shown_around_its_difference() {
        let [old, new] = ["old", "new"].map(|it| format!("{0}{it}\n{0}", "é".repeat(5_000)));
        let shown = excerpt(&old, Some(&new));
        assert!(
            shown.starts_with("...é") && shown.contains("éold\\né") && shown.len() < 500,
            "{shown}"
        );
        assert_eq!(excerpt("short", Some("shorter")), "short");
    }
}
