//! Runs trials in parallel, and collects what all of them could not test.

use std::{
    io::{IsTerminal, stderr},
    sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed},
    thread,
};

use parking_lot::Mutex;
use simulator_kubernetes::search::{PlannedFault, Reference};

use crate::{
    error::CheckError,
    report::Notes,
    trial::{TrialResult, TrialRunner},
};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Phase {
    Reference,
    Faults,
    /// These trials wait as long as the reference did, so that only the fault can explain an alarm.
    Repetitions,
}

pub(super) struct BatchRunner<'a> {
    runner: &'a TrialRunner,
    jobs: usize,
    /// Also the seed of the next trial.
    pub(super) trial_count: AtomicU64,
    pub(super) notes: Mutex<Notes>,
}

impl<'a> BatchRunner<'a> {
    pub(super) fn new(runner: &'a TrialRunner, jobs: usize) -> Self {
        Self { runner, jobs, trial_count: AtomicU64::new(0), notes: Mutex::default() }
    }

    /// Runs one trial for each fault, and returns the results in that order.
    pub(super) fn run(
        &self,
        phase: Phase,
        faults: &[Option<&PlannedFault>],
        reference: Option<&Reference>,
    ) -> Result<Vec<TrialResult>, CheckError> {
        let label = match phase {
            Phase::Reference => "runs without a fault",
            Phase::Faults => "faults",
            Phase::Repetitions => "repetitions",
        };
        let (next, results) = (AtomicUsize::new(0), Mutex::new(Vec::new()));
        let work = || {
            while let Some((index, fault)) =
                faults.iter().enumerate().nth(next.fetch_add(1, Relaxed))
            {
                let result = self.run_trial(phase, *fault, reference);
                if result.is_err() {
                    next.store(faults.len(), Relaxed);
                }
                let mut results = results.lock();
                results.push((index, result));
                show_progress(&format!("{label}: {} of {}", results.len(), faults.len()));
            }
        };
        thread::scope(|scope| {
            (0..self.jobs.min(faults.len())).for_each(|_| drop(scope.spawn(work)))
        });
        show_progress("");
        let mut results = results.into_inner();
        results.sort_by_key(|(index, _)| *index);
        results.into_iter().map(|(_, result)| result).collect()
    }

    fn run_trial(
        &self,
        phase: Phase,
        fault: Option<&PlannedFault>,
        reference: Option<&Reference>,
    ) -> Result<TrialResult, CheckError> {
        let mut result = self.runner.run(
            self.trial_count.fetch_add(1, Relaxed),
            fault,
            reference,
            phase == Phase::Faults,
        )?;
        let (record, mut notes) = (&mut result.record, self.notes.lock());
        notes.failed_connections.append(&mut result.failed_connections);
        notes.denied_requests.append(&mut record.denied);
        notes.not_modelled.append(&mut record.not_modelled);
        notes.unknown_resources.append(&mut record.unknown_resources);
        notes.lacks_permission |= record.lacks_permission;
        drop(notes);
        if let Some(reference) = reference {
            // A search has hundreds of trials, and only their differences matter.
            let last = record.steps.last_key_value().map(|(step, _)| *step);
            let mut minor = Vec::new();
            record.steps.retain(|step, it| {
                let differences = reference.compare(*step, it, fault);
                let is_major = differences.iter().any(|it| it.minor.is_none());
                if Some(*step) == last && !is_major {
                    minor = differences;
                }
                is_major
            });
            self.notes.lock().add_minor_differences(&minor, fault);
        }
        Ok(result)
    }
}

fn show_progress(line: &str) {
    if stderr().is_terminal() {
        eprint!("\r\x1b[K{line}");
    }
}
