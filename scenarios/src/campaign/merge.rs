//! Combines the results of a fuzzing campaign that was split into shards.

use std::{path::PathBuf, time::Duration};

use super::{
    error::{CampaignError, CampaignResult},
    shards::CampaignShardResults,
    state::FuzzCampaign,
};
use crate::{
    fuzz::{
        failure::FuzzFailure,
        group::group_by_cause,
        shard::{ScenarioSuiteResult, ShardMergeSummary, ShardResult, build_id},
        worker::FuzzWorkerTask,
    },
    stop_signal,
};

/// Reads the shards' results below `folders`. Returns at least one, in the order of the shards.
pub(crate) fn read_shard_results(
    folders: &[PathBuf],
) -> CampaignResult<(ShardMergeSummary, Vec<ShardResult>)> {
    let shards = CampaignShardResults::read(folders, &build_id().map_err(CampaignError::BuildId)?);
    let problems: Vec<String> = shards.problems.iter().map(ToString::to_string).collect();
    let Some(count) = shards.first_shard_result().map(|first| first.shards) else {
        return Err(CampaignError::NothingToMerge(problems));
    };
    let mut results: Vec<_> = shards.results.into_values().map(|(_, result)| result).collect();
    let mut suite = ScenarioSuiteResult::default();
    results.iter_mut().filter_map(|result| result.suite.take()).for_each(|part| suite.add(part));
    Ok((ShardMergeSummary { joined: results.len(), shards: count, problems, suite }, results))
}

impl FuzzCampaign<'_> {
    pub(crate) fn merge(&mut self, results: Vec<ShardResult>) -> CampaignResult {
        // The shards report the files that no longer fail, so the merge needs only the causes.
        self.rerun_known_failures()?;
        self.add_shard_results(results);
        self.save_one_scenario_per_failure_cause()
    }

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
    fn save_one_scenario_per_failure_cause(&mut self) -> CampaignResult {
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
    ) -> CampaignResult<Option<String>> {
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
        ran.map(|()| page).map_err(CampaignError::StartWorker)
    }
}
