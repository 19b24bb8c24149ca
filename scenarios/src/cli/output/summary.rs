//! Renders the Markdown summary that CI shows for a build. Every failure has its reason and a command that reproduces
//! it.

use super::campaign::findings::{self, FailureReportEntry};
use crate::{
    campaign::CampaignSummary,
    fuzz::{failure::FuzzFailure, shard::ScenarioSuiteResult},
    report::{Report, Verdict},
};

#[must_use]
pub(crate) fn render_markdown(
    reports: &[Report],
    fuzz_failures: &[FuzzFailure],
    fuzz_run_count: u64,
) -> String {
    let suite = ScenarioSuiteResult::from_reports(reports);
    let (count, of, new) = (suite.failed.len(), suite.runs, fuzz_failures.len());
    let mut page = format!(
        "### {count} of {of} scenario files and {new} of {fuzz_run_count} generated scenarios failed\n\n"
    );
    page.extend(findings::failure_entries(&suite.failed, fuzz_failures).iter().map(render_failure));
    page + &known_failures_note(&suite)
}

pub(crate) fn render_campaign_markdown(campaign: &CampaignSummary<'_>) -> String {
    let verdict = if campaign.verdict == Verdict::Pass { "PASS" } else { "FAILED" };
    let mut page = format!("### {verdict}: {}\n\n", campaign.headline());
    page.extend(campaign.all_failure_entries().iter().map(render_failure));
    page.extend(campaign.merged.map(|merged| known_failures_note(&merged.suite)));
    page + &render_errors_and_coverage(campaign)
}

/// Renders the end of a fuzzing campaign's Markdown summary: overall errors, known failures and coverage.
pub(crate) fn render_errors_and_coverage(campaign: &CampaignSummary<'_>) -> String {
    let errors = campaign.campaign_level_errors().into_iter();
    let problems = errors.map(|it| format!("**{}**\n\n", escape_markdown(&it)));
    let known = campaign.known.iter().map(findings::format_known_cause);
    let items = known.chain(findings::format_coverage_section(campaign.tally, true));
    problems.chain(items.map(|item| format!("- {}\n", escape_markdown(&item)))).collect()
}

fn known_failures_note(suite: &ScenarioSuiteResult) -> String {
    match suite.known {
        0 => String::new(),
        1 => "Not counted as failed: 1 scenario that is marked `known to fail`.\n\n".to_owned(),
        known => {
            format!("Not counted as failed: {known} scenarios that are marked `known to fail`.\n\n")
        }
    }
}

fn render_failure(failure: &FailureReportEntry) -> String {
    let FailureReportEntry { name, verdict, reason, details, reproduce, .. } = failure;
    let [name, verdict, reason] = [name, verdict, reason].map(|it| escape_markdown(it));
    let mut entry = format!("**{name}**: {verdict}: {reason}\n\n");
    entry.extend(details.iter().map(|detail| format!("> {}\n\n", escape_markdown(detail))));
    entry + &markdown_code_block(reproduce)
}

/// Puts `text` on one line in a code fence that is longer than any run of backticks in it.
fn markdown_code_block(text: &str) -> String {
    let longest = text.split(|c| c != '`').map(str::len).max().unwrap_or_default();
    let fence = "`".repeat(longest.max(2) + 1);
    format!("{fence}\n{}\n{fence}\n\n", text.replace(char::is_control, " "))
}

/// Puts `text` on one line and escapes it so that none of it is read as Markdown or HTML.
pub(super) fn escape_markdown(text: &str) -> String {
    let mut escaped = String::new();
    for c in text.replace(char::is_control, " ").trim().chars() {
        match c {
            '<' => escaped.push_str("&lt;"),
            '&' => escaped.push_str("&amp;"),
            '\\' | '`' | '*' | '_' | '[' | ']' | '~' | '|' | '#' | '$' => escaped.extend(['\\', c]),
            // At the start of a line, these open a block quote, a list or a horizontal rule.
            '>' | '-' | '+' if escaped.is_empty() => escaped.extend(['\\', c]),
            c => escaped.push(c),
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_field_of_a_failure_is_read_as_markup() {
        let text = "- <i>&[a](b)*\u{1b}\r\n```";
        let failure = FailureReportEntry {
            name: text.to_owned(),
            verdict: text.to_owned(),
            reason: text.to_owned(),
            details: vec![text.to_owned()],
            reproduce: "a\n```\nb".to_owned(),
            seed: None,
        };
        let it = r"\- &lt;i>&amp;\[a\](b)\*   \`\`\`";
        let expected = format!("**{it}**: {it}: {it}\n\n> {it}\n\n````\na ``` b\n````\n\n");
        assert_eq!(render_failure(&failure), expected);
    }

    #[test]
    fn a_cause_has_one_entry_with_its_reason_its_seeds_and_its_command() {
        let mut found = [7, 8].map(|seed| FuzzFailure::example_for_tests(seed, "a <b>\nc"));
        found[0].attempt.explanation = vec!["rule: d".to_owned()];
        let expected = "### 0 of 0 scenario files and 2 of 9 generated scenarios failed\n\n**seed 7**: safety: \
             a &lt;b> c\n\n> rule: d\n\n> cause: a &lt;b> c\n\n> 2 seeds: 7, 8\n\n```\nscenarios \
             run x\n```\n\n";
        assert_eq!(render_markdown(&[], &found, 9), expected);
    }
}
