//! Computes a fuzzing campaign's verdict, and writes its shard result.

use simulator::determinism::real_monotonic_time;

use super::{
    error::{CampaignError, CampaignResult},
    reporter::CampaignSummary,
    state::{FuzzCampaign, FuzzCampaignMode, save_report},
};
use crate::{
    fuzz::{
        group::group_by_cause,
        shard::{ShardResult, build_id, shard_result_path},
    },
    report::Verdict,
    stop_signal,
};

impl FuzzCampaign<'_> {
    pub(crate) fn write_junit_report(&self) -> CampaignResult {
        self.reporter.write_junit_report(&self.summary())
    }

    /// Writes the results so far to the shard's result file, for `scenarios merge`.
    pub(crate) fn save_shard_result(&self) -> CampaignResult {
        let FuzzCampaignMode::Shard { folder, suite } = &self.role else { return Ok(()) };
        if !self.options.wants_result {
            return Ok(());
        }
        let seeds = group_by_cause(&self.found).into_iter().map(|group| group.example.attempt.seed);
        let examples = seeds.filter_map(|seed| Some((seed, self.texts.get(&seed)?.clone())));
        let result = ShardResult {
            build: build_id().map_err(CampaignError::BuildId)?,
            options: self.options.args_common_to_all_shards(),
            shard: self.options.shard.index + 1,
            shards: self.options.shard.of,
            state: self.state,
            wall_ms: u64::try_from(self.summary().wall.as_millis()).unwrap_or(u64::MAX),
            tally: self.tally.clone(),
            found: self.found.clone(),
            examples: examples.collect(),
            known: self.known.clone(),
            suite: suite.clone(),
        };
        let text = serde_json::to_string(&result).map_err(CampaignError::Serialize)?;
        save_report(&shard_result_path(folder, self.options.shard), &(text + "\n"))
    }

    pub(crate) fn summary(&self) -> CampaignSummary<'_> {
        let merged = match &self.role {
            FuzzCampaignMode::Merge(merged) => Some(merged),
            FuzzCampaignMode::Shard { .. } => None,
        };
        let scenarios = merged.iter().flat_map(|it| &it.suite.failed).map(|it| it.verdict);
        let verdicts = self.found.iter().map(|found| found.attempt.verdict()).chain(scenarios);
        let mut verdict = verdicts.fold(Verdict::Pass, Verdict::worse);
        if verdict == Verdict::Pass && merged.is_some_and(|it| !it.problems.is_empty()) {
            verdict = Verdict::Crash;
        }
        if self.took.is_some() && self.has_missed_coverage_target() {
            verdict = verdict.worse(Verdict::Liveness);
        }
        let is_complete = self.took.is_some() && stop_signal::received_stop_signal().is_none();
        if is_complete && self.tally.has_decided_too_little() {
            verdict = verdict.worse(Verdict::Undecided);
        }
        CampaignSummary {
            tally: &self.tally,
            found: &self.found,
            known: &self.known,
            merged,
            wall: self.took.unwrap_or_else(|| real_monotonic_time() - self.began),
            options: self.options,
            verdict,
            stopped: stop_signal::received_stop_signal(),
        }
    }

    fn has_missed_coverage_target(&self) -> bool {
        let is_missed = |times| !self.tally.coverage_targets_with_too_few_hits(times).is_empty();
        self.options.until_reached.is_some_and(is_missed)
            || (self.options.require_coverage && !self.tally.coverage.is_everything_covered())
    }
}
