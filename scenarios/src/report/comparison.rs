//! How the runs of a scenario on real etcd compare with its simulated runs.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub(crate) struct WorldComparison {
    /// The outcome of each real run, in order. The report describes the last run.
    pub real_outcomes: Vec<String>,
    /// The reasons of the real runs that failed before the last one.
    pub replaced_failures: Vec<String>,
    /// How many simulated seeds had each outcome.
    pub simulated_outcomes: BTreeMap<String, u64>,
    /// The etcd errors, planner rules and waiting reasons that no simulated run had.
    pub only_in_real_runs: BTreeSet<String>,
    /// The saved scenario file, if no simulated run had the outcome of the last real run.
    pub divergence: Option<String>,
}

impl WorldComparison {
    pub(crate) fn to_report_lines(&self) -> Vec<String> {
        let real = self.real_outcomes.iter().map(|it| format!("on real etcd: {it}"));
        let replaced =
            self.replaced_failures.iter().map(|it| format!("rerun after this failure: {it}"));
        let all: u64 = self.simulated_outcomes.values().sum();
        let simulated = self.simulated_outcomes.iter();
        let simulated =
            simulated.map(|(it, seeds)| format!("in {seeds} of {all} simulated runs: {it}"));
        let only_real = self.only_in_real_runs.iter().map(|it| format!("only on real etcd: {it}"));
        let saved = self.divergence.iter().map(|it| format!("the divergence is saved as {it}"));
        real.chain(replaced).chain(simulated).chain(only_real).chain(saved).collect()
    }
}
