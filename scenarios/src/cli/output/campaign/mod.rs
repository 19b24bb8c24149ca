//! Text, JSON and JUnit reports for `scenarios fuzz`.
//!
//! Every failure comes with a command that reproduces it. The report also lists gaps in coverage. The last line of the
//! text report says whether the fuzzing campaign passed.

pub(super) mod findings;

use std::time::Duration;

use chaos::targeting::describe_coverage_key;
use serde_json::{Value, json};

use self::findings::FailureReportEntry;
use super::{color::Colorizer, format_short_duration, junit, markup::escape_markup};
use crate::{
    campaign::{CampaignOptions, CampaignSummary},
    fuzz::{failure::FuzzFailure, group::group_by_cause},
    report::Verdict,
};

/// The message for a campaign that ran out of time before any run finished.
pub(crate) const NOTHING_TESTED_MESSAGE: &str =
    "no run finished in the given time, so nothing was tested. Increase --for";

impl CampaignSummary<'_> {
    fn runs_per_core_minute(&self) -> f64 {
        self.tally.runs_per_cpu_minute(self.wall, self.options.jobs)
    }

    fn unreached_coverage_targets(&self) -> Vec<&str> {
        self.tally.coverage_targets_with_too_few_hits(self.options.until_reached.unwrap_or(1))
    }
}

/// Returns the title of a fuzzing campaign, such as `fuzz seeds 7 to 106, shard 1/8`.
#[must_use]
pub(crate) fn campaign_name(options: &CampaignOptions) -> String {
    let last = options.seed_count.map(|count| options.seed.saturating_add(count - 1));
    let last = last.map_or("and up".to_owned(), |last| format!("to {last}"));
    let CampaignOptions { seed, shard, .. } = options;
    format!("fuzz seeds {seed} {last}, shard {shard}")
}

/// Renders the text report: statistics, then the findings, and the verdict last.
#[must_use]
pub(crate) fn render_text(campaign: &CampaignSummary<'_>, lists_situations: bool) -> String {
    let CampaignSummary { tally, options, .. } = campaign;
    let mut text = String::new();
    let missing = campaign.unreached_coverage_targets();
    if lists_situations {
        let planner =
            tally.coverage.coverage_by_category().map(|section| (section.title, section.reached));
        for (title, reached) in planner.into_iter().chain([("situations", &tally.situations)]) {
            text += &format!("{title} reached:\n");
            for (key, count) in reached {
                text += &format!("  {count:>7} ×  {}\n", describe_coverage_key(key));
            }
        }
    }
    // With `--until-reached`, a situation that was not reached fails the campaign.
    if lists_situations || options.until_reached.is_some() {
        let described = missing.iter().copied().map(describe_coverage_key);
        text.extend(described.map(|situation| format!("  not reached: {situation}\n")));
    }
    let lists_gaps = lists_situations || options.require_coverage;
    text.extend(
        findings::format_coverage_section(tally, lists_gaps).into_iter().map(|it| it + "\n"),
    );
    let (reached, all) =
        (tally.coverage_target_count() - missing.len(), tally.coverage_target_count());
    let listed = if lists_situations {
        ""
    } else {
        ". Pass --situations to list the tested and the untested ones"
    };
    text += &format!(
        "{reached} of {all} situations (a kind of fault in a given cluster state) were \
         tested{listed}\n"
    );
    text += &format!(
        "{:.1} simulated days, {} wall time, {} CPU time, {:.0} runs per core-minute\n",
        tally.simulated_days(),
        format_short_duration(campaign.wall),
        format_short_duration(Duration::from_millis(tally.cpu_ms)),
        campaign.runs_per_core_minute(),
    );
    text.extend(campaign.all_failure_entries().iter().map(format_failure));
    let known = campaign.known.iter().map(findings::format_known_cause);
    text.extend(known.chain(campaign.campaign_level_errors()).map(|note| note + "\n"));
    let paint = Colorizer::for_stdout();
    let verdict = match campaign.verdict {
        Verdict::Pass if campaign.stopped.is_some() => "STOPPED".to_owned(),
        Verdict::Pass => paint.green("PASS"),
        Verdict::Undecided => paint.red("UNDECIDED"),
        _ => paint.red("FAILED"),
    };
    format!("{text}{verdict}  {}\n", campaign.headline())
}

/// Formats a failed run with the command that reproduces it.
#[must_use]
pub(crate) fn format_failed_run(found: &FuzzFailure) -> String {
    format_failure(&FailureReportEntry::from_fuzz_failure(found))
}

fn format_failure(failure: &FailureReportEntry) -> String {
    format!("{}: {}\n", failure.name, failure.detail_lines().join("\n  "))
}

#[must_use]
pub(crate) fn render_json(campaign: &CampaignSummary<'_>) -> Value {
    let CampaignSummary { tally, found, known, merged, wall, options, verdict, stopped } = campaign;
    let [rules, actions, waiting_reasons] = tally.coverage.coverage_by_category();
    json!({
        "verdict": verdict,
        "exit_code": verdict.exit_code(),
        "first_seed": options.seed,
        "seeds": options.seed_count,
        "stopped_by": stopped.map(|it| it.to_string()),
        "shard": options.shard.to_string(),
        "runs": tally.runs,
        "undecided": tally.undecided,
        "world_days": tally.simulated_days(),
        "wall_s": wall.as_secs_f64(),
        "runs_per_core_minute": campaign.runs_per_core_minute().round(),
        "situations": tally.situations,
        "to_reach": tally.coverage_target_count(),
        "not_reached": campaign.unreached_coverage_targets(),
        "failed": found,
        "causes": group_by_cause(found),
        "known": known,
        "cpu_s": Duration::from_millis(tally.cpu_ms).as_secs_f64(),
        "coverage": { "rules": rules, "actions": actions, "waiting_reasons": waiting_reasons },
        "faults": {
            "landed": tally.landings.landed,
            "missed": tally.landings.missed,
            "not_due": tally.landings.not_due,
            "landed_share": tally.landings.fraction_of_due_faults_injected(),
        },
        "problems": campaign.campaign_level_errors(),
        "merged": merged.map(|it| {
            json!({ "joined": it.joined, "shards": it.shards, "scenarios": it.suite })
        }),
    })
}

/// Renders a JUnit report with one test case for the campaign and one per failure cause. The test cases of known
/// failures are marked as skipped.
#[must_use]
pub(crate) fn render_junit(campaign: &CampaignSummary<'_>) -> String {
    let CampaignSummary { known, wall, options, .. } = campaign;
    let mut cases = String::new();
    let mut problems = campaign.campaign_level_errors();
    // A campaign that is still running may yet reach the missing coverage.
    problems.retain(|_| campaign.verdict != Verdict::Pass);
    if !problems.is_empty() {
        problems.extend(findings::format_coverage_section(campaign.tally, true));
    }
    let missing = campaign.unreached_coverage_targets();
    if options.until_reached.is_some() && !missing.is_empty() {
        let missing: Vec<String> = missing.into_iter().map(describe_coverage_key).collect();
        problems.push(format!("not reached:\n{}", missing.join("\n")));
    }
    let problems = (!problems.is_empty()).then(|| problems.join("\n"));
    let took = wall.as_secs_f64();
    junit::write_test_case(&mut cases, "fuzz", "the campaign", took, problems.as_deref());
    let failures = campaign.all_failure_entries();
    for failure in &failures {
        let why = failure.detail_lines().join("\n");
        junit::write_test_case(&mut cases, "fuzz", &failure.name, 0.0, Some(&why));
    }
    for known in *known {
        let (name, message) =
            (escape_markup(&known.file), escape_markup(&findings::format_known_cause(known)));
        cases += &format!(
            "    <testcase classname=\"fuzz\" name=\"{name}\" time=\"0.000\">\n      \
             <skipped message=\"{message}\"/>\n    </testcase>\n"
        );
    }
    let undecided = campaign.tally.undecided;
    if undecided > 0 {
        cases += &format!(
            "    <testcase classname=\"fuzz\" name=\"undecided runs\" time=\"0.000\">\n      \
             <skipped message=\"{undecided} skipped a final check\"/>\n    </testcase>\n"
        );
    }
    format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites>\n  <testsuite name=\"{}\" \
         tests=\"{}\" failures=\"{}\" time=\"{took:.3}\">\n{cases}  </testsuite>\n</testsuites>\n",
        escape_markup(&campaign_name(options)),
        failures.len() + known.len() + 1 + usize::from(undecided > 0),
        failures.len() + usize::from(problems.is_some()),
    )
}
