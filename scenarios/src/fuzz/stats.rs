//! Running statistics of a fuzzing campaign: run counts, coverage and throughput.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use operator::k8s::time::format_rough_duration;
use serde::{Deserialize, Serialize};

use super::{
    FuzzRunResult,
    coverage::{PlannerCoverage, add_counts},
    fault_counts::FaultCounts,
};

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct CampaignStats {
    /// The number of finished runs, whatever their verdict.
    pub runs: u64,
    pub failed: u64,
    /// The number of failed runs with the same cause as a scenario marked `known to fail`.
    pub known: u64,
    /// The CPU time of the workers for all runs.
    pub cpu_ms: u64,
    /// The runs in which nothing failed, but that skipped a final expectation. They are not passes.
    #[serde(default)]
    pub undecided: u64,
    pub coverage: PlannerCoverage,
    pub landings: FaultCounts,
    /// The total simulated time of all runs, in milliseconds.
    pub world_ms: u64,
    /// How often each combination of fault kind and cluster state occurred.
    pub situations: BTreeMap<String, u64>,
    #[serde(skip)]
    targets: BTreeSet<String>,
}

impl CampaignStats {
    #[must_use]
    pub(crate) fn with_coverage_targets(targets: BTreeSet<String>) -> Self {
        Self { targets, ..Self::default() }
    }

    pub(crate) fn add_run(&mut self, run: &FuzzRunResult) {
        self.runs += 1;
        self.failed += u64::from(!run.passed());
        self.undecided += u64::from(run.passed() && run.has_skipped_check);
        self.world_ms += run.world_ms;
        add_counts(&mut self.situations, &run.situations);
        self.coverage.add_counts_from(&run.coverage);
        self.landings += run.landings;
    }

    pub(crate) fn add_stats_from_shard(&mut self, shard: &Self) {
        self.runs += shard.runs;
        self.failed += shard.failed;
        self.known += shard.known;
        self.undecided += shard.undecided;
        self.cpu_ms += shard.cpu_ms;
        self.world_ms += shard.world_ms;
        add_counts(&mut self.situations, &shard.situations);
        self.coverage.add_counts_from(&shard.coverage);
        self.landings += shard.landings;
    }

    /// Whether there was no run, or a quarter of the runs was undecided.
    pub(crate) fn has_decided_too_little(&self) -> bool {
        self.undecided * 4 >= self.runs
    }

    pub(crate) fn unexpected_failure_count(&self) -> u64 {
        self.failed.saturating_sub(self.known)
    }

    /// Returns the coverage targets that were hit fewer than `min_hits` times. A target is a fault kind injected in a
    /// given cluster state, or during a given API call of the operator.
    #[must_use]
    pub(crate) fn coverage_targets_with_too_few_hits(&self, min_hits: u64) -> Vec<&str> {
        let met = |situation: &str| self.situations.get(situation).copied().unwrap_or(0);
        let missing = self.targets.iter().filter(|it| met(it) < min_hits);
        missing.map(String::as_str).collect()
    }

    #[must_use]
    pub(crate) fn coverage_target_count(&self) -> usize {
        self.targets.len()
    }

    #[must_use]
    pub(crate) fn simulated_days(&self) -> f64 {
        self.world_ms as f64 / 86_400_000.0
    }

    /// Returns the number of runs per minute of CPU time. Until a worker has reported its CPU time, that time is
    /// estimated as the wall-clock time `elapsed` multiplied by the number of workers `jobs`.
    #[must_use]
    pub(crate) fn runs_per_cpu_minute(&self, elapsed: Duration, jobs: u32) -> f64 {
        let cpu =
            if self.cpu_ms == 0 { elapsed * jobs } else { Duration::from_millis(self.cpu_ms) };
        let minutes = cpu.as_secs_f64() / 60.0;
        self.runs as f64 / minutes.max(f64::EPSILON)
    }

    /// Formats a progress line with the run count, throughput and estimated remaining time. The estimate assumes that
    /// the fuzzing campaign ends after `max_runs` runs or after `time_limit`, whichever comes first.
    #[must_use]
    pub(crate) fn progress_line(
        &self,
        max_runs: Option<u64>,
        time_limit: Option<Duration>,
        elapsed: Duration,
        jobs: u32,
    ) -> String {
        let for_all = max_runs.map(|max_runs| {
            let left = max_runs.saturating_sub(self.runs);
            elapsed.mul_f64(left as f64 / self.runs.max(1) as f64)
        });
        let until_limit = time_limit.map(|time_limit| time_limit.saturating_sub(elapsed));
        let left = for_all.into_iter().chain(until_limit).min();
        let reached =
            self.coverage_target_count() - self.coverage_targets_with_too_few_hits(1).len();
        format!(
            "{}{} runs, {} failed, {reached} of {} coverage targets reached, {:.0} runs per \
             core-minute, {} to go",
            self.runs,
            max_runs.map_or(String::new(), |max_runs| format!(" of {max_runs}")),
            self.unexpected_failure_count(),
            self.coverage_target_count(),
            self.runs_per_cpu_minute(elapsed, jobs),
            format_rough_duration(left.unwrap_or_default()),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fuzz::FailureSymptom;

    fn attempt_with(verdict: &str, situations: &[(&str, u64)]) -> FuzzRunResult {
        let met = situations.iter().map(|(it, count)| ((*it).to_owned(), *count));
        FuzzRunResult {
            seed: 1,
            symptom: FailureSymptom { verdict: verdict.to_owned(), what: String::new() },
            situations: met.collect(),
            world_ms: 43_200_000,
            ..FuzzRunResult::default()
        }
    }

    #[test]
    fn targets_reached_too_rarely_are_missing() {
        let mut tally =
            CampaignStats::with_coverage_targets(["a", "b", "c"].map(str::to_owned).into());
        tally.add_run(&attempt_with("pass", &[("a", 3), ("b", 1), ("other", 1)]));
        assert_eq!(tally.coverage_targets_with_too_few_hits(1), ["c"]);
        assert_eq!(tally.coverage_targets_with_too_few_hits(2), ["b", "c"]);
        tally.add_run(&attempt_with("safety", &[("b", 1), ("c", 2)]));
        assert_eq!(tally.coverage_targets_with_too_few_hits(2), Vec::<&str>::new());
        assert_eq!((tally.runs, tally.failed), (2, 1));
        assert!((tally.simulated_days() - 1.0).abs() < 1e-9);
    }

    #[test]
    fn the_rate_is_in_cpu_time_summed_over_the_shards() {
        let mut tally = CampaignStats::default();
        for cpu_ms in [20_000, 40_000] {
            let shard = CampaignStats { runs: 15, cpu_ms, ..CampaignStats::default() };
            tally.add_stats_from_shard(&shard);
        }
        assert!((tally.runs_per_cpu_minute(Duration::from_secs(3600), 8) - 30.0).abs() < 1e-9);
    }

    #[test]
    fn progress_shows_rate_per_core_and_remaining_time() {
        let mut tally = CampaignStats::with_coverage_targets(["a", "b"].map(str::to_owned).into());
        (0..30).for_each(|_| tally.add_run(&attempt_with("pass", &[("a", 1)])));
        let minute = Duration::from_secs(60);
        let line = tally.progress_line(Some(120), None, minute, 2);
        let expected = "30 of 120 runs, 0 failed, 1 of 2 coverage targets reached, 15 runs per \
             core-minute, 3m to go";
        assert_eq!(line, expected);
        let line = tally.progress_line(None, Some(minute * 2), minute, 2);
        assert!(line.starts_with("30 runs, ") && line.ends_with(", 1m to go"), "{line}");
    }
}
