//! `scenarios merge`: combines the results of a fuzzing campaign that was split into shards.
//!
//! The command adds up the results, then shrinks and reports the failures as `scenarios fuzz` does. If any shard's
//! result is missing, the command fails, but still reports the failures that the other shards found.

use std::{path::Path, time::Duration};

use super::{
    campaign::{FuzzCampaign, FuzzCampaignMode},
    reports::current_build_id,
    shards::CampaignShardResults,
    worker::worker_spawn_error,
};
use crate::{
    cli::{
        Command, FuzzArgs, MergeShardResultsArgs,
        commands::{CommandResult, bad_input_error, ci, save_report},
        output::{campaign as show, index, summary},
    },
    fuzz::{
        failure::FuzzFailure,
        group::group_by_cause,
        shard::{ScenarioSuiteResult, ShardMergeSummary, ShardResult},
        worker::FuzzWorkerTask,
    },
    report::Verdict,
    stop_signal,
};

pub(in crate::cli::commands) fn merge_shards(
    options: &MergeShardResultsArgs,
) -> CommandResult<Verdict> {
    let shards = CampaignShardResults::read(&options.folders, &current_build_id()?);
    let problems: Vec<String> = shards.problems.iter().map(ToString::to_string).collect();
    let Some(first) = shards.first_shard_result() else {
        let problems = problems.join("\n  ");
        return Err(bad_input_error(format!("there is no result to merge:\n  {problems}")));
    };
    let (fuzz, count) = (fuzz_args_of_shard(options, first)?, first.shards);
    let mut results: Vec<_> = shards.results.into_values().map(|(_, result)| result).collect();
    let mut suite = ScenarioSuiteResult::default();
    results.iter_mut().filter_map(|result| result.suite.take()).for_each(|part| suite.add(part));
    let merged = ShardMergeSummary { joined: results.len(), shards: count, problems, suite };
    // If this fails, a signal ends the merge immediately. The shards' results remain on disk.
    let _ = stop_signal::install_stop_signal_handlers();
    let mut campaign = FuzzCampaign::new(&fuzz, FuzzCampaignMode::Merge(merged))?;
    // The shards report the files that no longer fail, so the merge needs only the causes.
    campaign.rerun_known_failures()?;
    campaign.add_shard_results(results);
    campaign.save_one_scenario_per_failure_cause()?;
    // Shrinking takes minutes, and a job's time limit may kill the merge before it ends.
    write_reports(&campaign, &options.out)?;
    campaign.shrink_failures()?;
    write_reports(&campaign, &options.out)?;
    let page = summary::render_campaign_markdown(&campaign.to_campaign_result());
    ci::publish_ci_job_summary(&options.out, &page)?;
    eprintln!(
        "the reports are in the directory `{}`. Start with summary.md or index.html",
        options.out.display()
    );
    campaign.finish()?.to_command_result()
}

/// Rebuilds the `scenarios fuzz` options that `shard` ran with, taking the output and shrink options from `merge`.
fn fuzz_args_of_shard(
    merge: &MergeShardResultsArgs,
    shard: &ShardResult,
) -> CommandResult<FuzzArgs> {
    let args = std::iter::once("fuzz".to_owned()).chain(shard.options.iter().cloned());
    let Command::Fuzz(shared) = ci::parse_command(args.collect())? else {
        return Err(bad_input_error(
            "a shard's result file was not written by `scenarios fuzz` or `scenarios ci`. Run the shards again",
        ));
    };
    Ok(FuzzArgs {
        out: merge.out.join("found"),
        junit: Some(merge.out.join("junit.xml")),
        html: true,
        json: merge.json,
        no_shrink: merge.no_shrink,
        shrink_for: merge.shrink_for,
        shrink_total: merge.shrink_total,
        require_coverage: merge.require_coverage || shared.require_coverage,
        ..shared
    })
}

impl FuzzCampaign<'_> {
    /// Adds the shards' statistics and failures to this fuzzing campaign. A failure is not reported as new if any shard
    /// lists its cause as a known bug.
    fn add_shard_results(&mut self, results: Vec<ShardResult>) {
        let longest = results.iter().map(|result| result.wall_ms).max().unwrap_or_default();
        self.took = Some(Duration::from_millis(longest));
        let mut failures = Vec::new();
        for result in results {
            self.tally.add_stats_from_shard(&result.tally);
            self.texts.extend(result.examples);
            result.known.into_iter().for_each(|known| self.add_known_failure_cause(known));
            failures.extend(result.found);
        }
        failures.retain(|found| !self.record_if_known_failure(&found.attempt));
        self.found = failures;
    }

    /// Saves one example scenario per failure cause in the output directory, and reruns it to render its HTML page.
    fn save_one_scenario_per_failure_cause(&mut self) -> CommandResult {
        let examples: Vec<_> =
            group_by_cause(&self.found).iter().map(|it| it.example.clone()).collect();
        for example in examples {
            let seed = example.attempt.seed;
            let scenario = self.parse_saved_scenario(seed)?;
            // An existing saved file keeps its name and its comments.
            if !example.is_saved || self.saved_failures.scenario_for_seed(seed) != Some(&scenario) {
                self.save_failing_scenario(seed, scenario.to_string(), None)?;
            }
            if let Some(page) = self.render_failure_page(&example, scenario.to_string())? {
                self.write_failure_page(seed, &page)?;
            }
            let file = self.scenario_path(seed);
            for found in self.found.iter_mut().filter(|found| found.attempt.seed == seed) {
                found.scenario = file.to_string_lossy().into_owned();
                found.reproduce = self.options.reproduce_command(&file, seed);
            }
        }
        Ok(())
    }

    fn render_failure_page(
        &self,
        found: &FuzzFailure,
        scenario: String,
    ) -> CommandResult<Option<String>> {
        if found.attempt.lost {
            return Ok(None);
        }
        let task = FuzzWorkerTask {
            scenario: Some(scenario),
            ..FuzzWorkerTask::from_seed(found.attempt.seed)
        };
        let mut page = None;
        let is_stopped = || stop_signal::received_stop_signal().is_some();
        let ran = self.worker_pool().run(std::iter::once(task), is_stopped, |answer| {
            page = answer.page;
            true
        });
        ran.map(|()| page).map_err(worker_spawn_error)
    }
}

fn write_reports(campaign: &FuzzCampaign<'_>, folder: &Path) -> CommandResult {
    let shown = campaign.to_campaign_result();
    let link = |seed| {
        let scenario = campaign.scenario_path(seed);
        let page = Path::new("found").join(scenario.file_name()?).with_extension("html");
        folder.join(&page).exists().then(|| page.to_string_lossy().into_owned())
    };
    save_report(&folder.join("index.html"), &index::render_campaign_html(&shown, link))?;
    save_report(&folder.join("report.json"), &format!("{:#}\n", show::render_json(&shown)))?;
    save_report(&folder.join("summary.md"), &summary::render_campaign_markdown(&shown))?;
    campaign.write_junit_report()
}
