//! Describes a fuzzing campaign's failed runs, coverage and overall errors, in text that all report formats share.

use super::NOTHING_TESTED_MESSAGE;
use crate::{
    campaign::CampaignSummary,
    fuzz::{
        failure::FuzzFailure,
        group::{FailureGroup, KnownFailureCause, group_by_cause},
        shard::FailedScenario,
        stats::CampaignStats,
    },
    report::{Verdict, format_count},
};

/// The maximum number of seeds listed on one line. The JSON report has all of them.
const MAX_LISTED_SEEDS: usize = 50;

const COVERAGE_INTRODUCTION: &str = "coverage of the operator's planner, the code that decides \
    its next action (gaps are normal in a short run, and are an error only with \
    --require-coverage):";

/// A report entry for one failure cause or one failed scenario file.
pub(in crate::cli::output) struct FailureReportEntry {
    pub name: String,
    pub verdict: String,
    pub reason: String,
    pub details: Vec<String>,
    pub reproduce: String,
    /// The seed of one fuzz run that failed in this way. `None` if the entry is for a scenario file.
    pub seed: Option<u64>,
}

impl FailureReportEntry {
    pub(super) fn from_fuzz_failure(found: &FuzzFailure) -> Self {
        let attempt = &found.attempt;
        let mut details = attempt.explanation.clone();
        if found.tried > 0 {
            let FuzzFailure { tried, faults, .. } = found;
            details.push(format!("scenario shrunk (faults left: {faults}, attempts: {tried})"));
        }
        if found.shrink_skipped {
            let note = "this scenario was not shrunk to a smaller one, because the time limit \
                 --shrink-total ran out. To shrink it, pass the saved file to `scenarios shrink`";
            details.push(note.to_owned());
        }
        Self {
            name: format!("seed {}", attempt.seed),
            verdict: attempt.symptom.verdict.clone(),
            reason: attempt.reason.clone().unwrap_or_default(),
            details,
            reproduce: found.reproduce.clone(),
            seed: Some(attempt.seed),
        }
    }

    fn from_failure_group(group: &FailureGroup<'_>) -> Self {
        let mut failure = Self::from_fuzz_failure(group.example);
        failure.details.extend([format!("cause: {}", group.cause), format_seeds(&group.seeds)]);
        failure
    }

    fn from_scenario(failed: &FailedScenario) -> Self {
        Self {
            name: format!("{}, seed {}", failed.scenario, failed.seed),
            verdict: failed.verdict.to_string(),
            reason: failed.reason.clone(),
            details: failed.explanation.clone(),
            reproduce: failed.reproduce.clone(),
            seed: None,
        }
    }

    /// Returns the lines below the failure's name: the reason, the details and the command that reproduces it.
    pub(super) fn detail_lines(&self) -> Vec<String> {
        let mut lines = vec![format!("{}: {}", self.verdict, self.reason)];
        lines.extend(self.details.iter().cloned());
        lines.push(format!("reproduce: {}", self.reproduce));
        lines
    }
}

/// Returns one entry per failed scenario file, then one per failure cause.
pub(in crate::cli::output) fn failure_entries(
    scenarios: &[FailedScenario],
    found: &[FuzzFailure],
) -> Vec<FailureReportEntry> {
    let scenarios = scenarios.iter().map(FailureReportEntry::from_scenario);
    scenarios
        .chain(group_by_cause(found).iter().map(FailureReportEntry::from_failure_group))
        .collect()
}

fn format_seeds(seeds: &[u64]) -> String {
    let listed: Vec<String> = seeds.iter().take(MAX_LISTED_SEEDS).map(u64::to_string).collect();
    let listed = listed.join(", ");
    match seeds.len() {
        0 => "no seed".to_owned(),
        1 => format!("1 seed: {listed}"),
        count if count <= MAX_LISTED_SEEDS => format!("{count} seeds: {listed}"),
        count => format!("{count} seeds: {listed} and {} more", count - MAX_LISTED_SEEDS),
    }
}

fn format_failed_run_count(failed: u64, runs: u64) -> String {
    match (failed, runs) {
        (0, 0) => "no generated scenario finished".to_owned(),
        _ => format!("{failed} of {} failed", format_count(runs, "run")),
    }
}

pub(in crate::cli::output) fn format_known_cause(known: &KnownFailureCause) -> String {
    let KnownFailureCause { cause, file, note, .. } = known;
    let verdict = &cause.verdict;
    let hits = if known.seeds.is_empty() {
        "No generated scenario failed with this cause".to_owned()
    } else {
        format!("Fuzzing also hit this bug with {}", format_seeds(&known.seeds))
    };
    format!(
        "known bug \"{note}\": the saved scenario {file} still fails ({verdict}), as \
         expected. Cause: {cause}. {hits}"
    )
}

/// Returns the coverage section of a fuzz report: how much of the operator's planner was exercised, and how many of the
/// scheduled faults were injected.
pub(in crate::cli::output) fn format_coverage_section(
    tally: &CampaignStats,
    lists_gaps: bool,
) -> Vec<String> {
    let sections = tally.coverage.coverage_by_category().map(|section| {
        let (reached, total) = (section.reached.len(), section.total);
        let mut line = format!("{reached} of {total} {} reached", section.title);
        let exempt: Vec<&str> = section.exempt.into_keys().collect();
        for (label, names) in [("never reached", section.never_reached), ("exempt", exempt)] {
            if lists_gaps && !names.is_empty() {
                line.push_str(&format!("; {label}: {}", names.join(", ")));
            }
        }
        line
    });
    let faults = tally.landings;
    let (landed, due) = (faults.landed, faults.landed + faults.missed);
    // Rounded down, so that the report never overstates the share.
    let share = (landed * 100).checked_div(due).map(|share| format!(" ({share} %)"));
    let mut line = format!(
        "injected {landed} of {}{}",
        format_count(due, "scheduled fault"),
        share.unwrap_or_default()
    );
    if faults.not_due > 0 {
        line.push_str(&format!(
            ". This excludes {} scheduled for after a run had already failed",
            format_count(faults.not_due, "fault")
        ));
    }
    [COVERAGE_INTRODUCTION.to_owned()].into_iter().chain(sections).chain([line]).collect()
}

impl CampaignSummary<'_> {
    pub(in crate::cli::output) fn all_failure_entries(&self) -> Vec<FailureReportEntry> {
        failure_entries(self.merged.map_or(&[], |merged| &merged.suite.failed), self.found)
    }

    /// Returns the errors of the fuzzing campaign as a whole. There are three kinds:
    ///
    /// - A shard's results are missing.
    /// - No run finished in the given time.
    /// - `--require-coverage` is set, and parts of the operator's planner never ran.
    ///
    /// Failed runs and untested pairs of fault and cluster state are reported separately.
    pub(in crate::cli::output) fn campaign_level_errors(&self) -> Vec<String> {
        let shards = self.merged.iter().flat_map(|merged| &merged.problems);
        let mut problems: Vec<String> =
            shards.map(|it| format!("incomplete results: {it}")).collect();
        if self.tally.runs == 0 && self.options.lasting.is_some() {
            problems.push(NOTHING_TESTED_MESSAGE.to_owned());
        } else if self.verdict == Verdict::Undecided && self.tally.has_decided_too_little() {
            problems.push("a quarter of the runs or more skipped their final checks".to_owned());
        }
        let sections = self.tally.coverage.coverage_by_category();
        let missing: usize = sections.iter().map(|section| section.never_reached.len()).sum();
        if self.options.require_coverage && missing > 0 {
            problems.push(format!(
                "--require-coverage: fuzzing never reached {} of the operator's decision logic \
                 (rules, actions or reasons to wait). Run more seeds, or extend the scenario \
                 generator",
                format_count(missing, "part")
            ));
        }
        problems
    }

    pub(in crate::cli::output) fn headline(&self) -> String {
        let tally = self.tally;
        let counts = format_failed_run_count(tally.unexpected_failure_count(), tally.runs);
        let counts = if tally.known > 0 { counts + " unexpectedly" } else { counts };
        let mut parts = vec![match group_by_cause(self.found).len() {
            0 => counts,
            causes => format!("{counts} ({})", format_count(causes, "distinct cause")),
        }];
        if tally.undecided > 0 {
            parts.push(format!("{} undecided (a final check was skipped)", tally.undecided));
        }
        if tally.known > 0 {
            parts.push(format!("{} hit a known bug", format_count(tally.known, "other run")));
        }
        if let Some(merged) = self.merged {
            let (failed, runs) = (merged.suite.failed.len(), merged.suite.runs);
            parts.extend((runs > 0).then(|| format!("{failed} of {runs} scenario files failed")));
            parts.push(format!("{} of {} shards merged", merged.joined, merged.shards));
        }
        parts.extend(self.stopped.map(|signal| format!("stopped by {signal}")));
        parts.join(", ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_campaign_without_runs_says_that_none_finished() {
        assert_eq!(format_failed_run_count(0, 0), "no generated scenario finished");
        assert_eq!(format_failed_run_count(0, 3), "0 of 3 runs failed");
    }
}
