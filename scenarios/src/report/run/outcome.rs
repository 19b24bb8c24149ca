//! The results of a run.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use chaos::{
    Violation,
    history::{History, HistorySummary, latency::ClientLatencies},
};
use simulator::kubernetes::api::CreateDeleteCounts;

use crate::report::{
    AdapterNotes, ClientImpact, ClientSeconds, SimulationCost, UntestedFault, Verdict,
};

/// The results of executing a scenario. Together with the run parameters, they make up a report.
#[derive(Clone, Debug)]
pub struct RunOutcome {
    pub verdict: Verdict,
    pub reason: Option<String>,
    /// Describes what the run was still waiting for when an expectation timed out. `None` if the run ended otherwise.
    pub unmet: Option<String>,
    /// Whether the run failed only by missing a timeout, or a limit on write stalls or failed requests.
    pub is_timing_failure: bool,
    /// Whether a signal interrupted the run. The verdict is then `Crash`, even if no check failed.
    pub interrupted: bool,
    pub traffic: Option<HistorySummary>,
    pub latency: Option<ClientLatencies>,
    /// Empty in a soak run.
    pub client_seconds: ClientSeconds,
    /// Set only for unscripted scenarios.
    pub impact: Option<ClientImpact>,
    /// The logs of client requests and their results, oldest first. Empty unless the run set `keep_histories`.
    pub histories: Vec<History>,
    pub violations: Vec<Violation>,
    /// Unhealthy status conditions and recent warning events, if the run failed.
    pub said: Vec<String>,
    /// Additional findings about an operator that was tested with `--adapter`.
    pub remarks: Option<AdapterNotes>,
    /// Number of injected faults, by fault kind and cluster state.
    pub situations: BTreeMap<String, u64>,
    /// How often each Kubernetes object was created and deleted. Empty unless Kubernetes is simulated.
    pub object_counts: BTreeMap<String, CreateDeleteCounts>,
    /// Faults that never triggered or whose effect was never checked. Empty if the run ended early.
    pub untested: Vec<UntestedFault>,
    /// Whether an unscripted run skipped one of its final expectations.
    pub has_skipped_check: bool,
    /// Whether etcd rejected writes at the end, because its database had reached the quota.
    pub has_full_database: bool,
    /// The names of the checks that could not detect a violation in this run's environment.
    pub inactive_checks: Vec<String>,
    /// The header lines that only tune timing, and that the environment did not apply.
    pub ignored_lines: Vec<String>,
    /// The distinct errors that etcd returned to the operator. Empty unless the operator runs in this process.
    pub etcd_errors: BTreeSet<String>,
    /// How long the run took: simulated time, or real time on a real cluster.
    pub took: Duration,
}

#[derive(Clone, Debug)]
pub struct RunOutcomeWithTrace {
    pub outcome: RunOutcome,
    /// Hash of the run's event trace. Set only for deterministic runs (`--world sim`).
    pub trace_hash: Option<u64>,
    /// The trace lines, if the request set `keep_trace`.
    pub trace: Vec<String>,
    /// The work done by the simulator, or `None` if the run was in real time.
    pub effort: Option<SimulationCost>,
}

impl RunOutcomeWithTrace {
    #[must_use]
    pub(crate) fn from_crash(reason: String, took: Duration) -> Self {
        let outcome = RunOutcome {
            verdict: Verdict::Crash,
            reason: Some(reason),
            unmet: None,
            is_timing_failure: false,
            interrupted: false,
            traffic: None,
            latency: None,
            client_seconds: ClientSeconds::default(),
            impact: None,
            histories: Vec::new(),
            violations: Vec::new(),
            remarks: None,
            said: Vec::new(),
            situations: BTreeMap::new(),
            object_counts: BTreeMap::new(),
            untested: Vec::new(),
            has_skipped_check: false,
            has_full_database: false,
            inactive_checks: Vec::new(),
            ignored_lines: Vec::new(),
            etcd_errors: BTreeSet::new(),
            took,
        };
        Self { outcome, trace_hash: None, trace: Vec::new(), effort: None }
    }
}
