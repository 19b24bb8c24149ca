//! What came of a commit, as a page of Markdown.
//!
//! Owns: the summary that a forge shows beside a build.
//! Always holds: each failure is there with its reason and the line that runs it again.

use std::fmt::Write;

use crate::{
    fuzz::found::Found,
    report::{Report, Verdict},
};

#[must_use]
pub fn page(reports: &[Report], found: &[Found], stories: u64) -> String {
    let failed = reports.iter().filter(|report| report.counted() != Verdict::Pass);
    let known = reports.iter().filter(|report| report.known.is_some()).count();
    let (count, of, new) = (failed.clone().count(), reports.len(), found.len());
    let mut page =
        format!("### {count} of {of} scenarios and {new} of {stories} stories failed\n\n");
    for report in failed {
        let subject = &report.subject;
        let name = format!("{}, seed {}", subject.scenario, subject.seed);
        let reason = report.reason.as_deref().unwrap_or_default();
        let said = report.explanation();
        entry(&mut page, &name, report.verdict, reason, &said, &subject.reproduce);
    }
    for found in found {
        let name = format!("seed {}", found.attempt.seed);
        let reason = found.attempt.reason.as_deref().unwrap_or_default();
        let attempt = &found.attempt;
        let said = &attempt.explanation;
        entry(&mut page, &name, attempt.verdict(), reason, said, &found.reproduce);
    }
    if known > 0 {
        // Writing to a String cannot fail.
        let _ = writeln!(page, "{known} more fail as is known.\n");
    }
    page
}

fn entry(
    page: &mut String,
    name: &str,
    verdict: Verdict,
    reason: &str,
    said: &[String],
    reproduce: &str,
) {
    // Writing to a String cannot fail.
    let _ = writeln!(page, "**{name}**: {verdict}: {}\n", plain(reason));
    for said in said {
        let _ = writeln!(page, "> {}\n", plain(said));
    }
    let _ = writeln!(page, "```\n{reproduce}\n```\n");
}

/// On one line, and no tag of HTML.
fn plain(text: &str) -> String {
    text.replace('\n', " ").replace('<', "&lt;")
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::fuzz::{Attempt, Symptom};

    #[test]
    fn a_story_that_fails_has_its_reason_and_its_line() {
        let symptom = Symptom { verdict: "safety".to_owned(), what: String::new() };
        let attempt = Attempt {
            broken: None,
            seed: 7,
            symptom,
            reason: Some("a <b>\nc".to_owned()),
            explanation: vec!["rule: d".to_owned()],
            situations: BTreeMap::new(),
            writes: 0,
            world_ms: 0,
            object_counts: BTreeMap::new(),
            lost: false,
        };
        let found = Found {
            attempt,
            scenario: String::new(),
            faults: 1,
            tried: 0,
            reproduce: "scenarios run x".to_owned(),
        };
        let expected = "### 0 of 0 scenarios and 1 of 9 stories failed\n\n**seed 7**: safety: a \
                        &lt;b> c\n\n> rule: d\n\n```\nscenarios run x\n```\n\n";
        assert_eq!(page(&[], &[found], 9), expected);
    }
}
