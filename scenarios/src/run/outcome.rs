//! What comes out of a run.

use std::{collections::BTreeMap, time::Duration};

use chaos::{
    Violation,
    history::{History, Summary},
};
use simulator::kubernetes::api::Lives;

use crate::report::{Effort, Remarks, Untested, Verdict};

/// What the runner found; the rest of a report is known to whoever started the run.
#[derive(Clone, Debug)]
pub struct Outcome {
    pub verdict: Verdict,
    /// Why, when it did not pass.
    pub reason: Option<String>,
    pub traffic: Option<Summary>,
    /// The client histories in order, if the request asked for them.
    pub histories: Vec<History>,
    /// What must never happen, and did.
    pub violations: Vec<Violation>,
    /// What the status and the events said, when it did not pass.
    pub said: Vec<String>,
    /// Of a run with an adapter.
    pub remarks: Option<Remarks>,
    /// How often which kind of fault hit in which situation.
    pub situations: BTreeMap<String, u64>,
    /// How often each object was created and deleted; empty where nobody counts.
    pub object_counts: BTreeMap<String, Lives>,
    /// Faults that have tested nothing, where it passed.
    pub untested: Vec<Untested>,
    /// Time in the world.
    pub took: Duration,
}

/// What came of a run in its world.
#[derive(Clone, Debug)]
pub struct Ran {
    /// What the runner found.
    pub outcome: Outcome,
    /// Hash over the trace, in worlds that are deterministic.
    pub trace_hash: Option<u64>,
    /// The trace, when it was asked for.
    pub trace: Vec<String>,
    /// What the simulation took; `None` in worlds that are not one.
    pub effort: Option<Effort>,
}

impl Ran {
    /// What there is of a run that came to no end of its own, after so long.
    #[must_use]
    pub fn crashed(reason: String, took: Duration) -> Self {
        let outcome = Outcome {
            verdict: Verdict::Crash,
            reason: Some(reason),
            traffic: None,
            histories: Vec::new(),
            violations: Vec::new(),
            remarks: None,
            said: Vec::new(),
            situations: BTreeMap::new(),
            object_counts: BTreeMap::new(),
            untested: Vec::new(),
            took,
        };
        Self { outcome, trace_hash: None, trace: Vec::new(), effort: None }
    }
}
