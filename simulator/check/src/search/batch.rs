//! Runs trials in parallel, and collects what all of them could not test.

use std::{
    io::{IsTerminal, stderr},
    sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed},
    thread,
};

use parking_lot::Mutex;
use simulator_kubernetes::search::{Focus, PlannedFault, Reference};

use crate::{
    error::CheckError,
    report::Notes,
    trial::{TrialResult, TrialRunner},
};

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

    /// Runs all steps without a fault, `count` times.
    pub(super) fn run_references(&self, count: usize) -> Result<Vec<TrialResult>, CheckError> {
        self.run_in_parallel("runs without a fault", &vec![(); count], |()| {
            self.run_trial(None, None)
        })
    }

    /// For each of `steps`, runs a trial that is timed like one with a fault in that step, but has none.
    pub(super) fn run_controls(
        &self,
        steps: &[usize],
        reference: &Reference,
    ) -> Result<Vec<TrialResult>, CheckError> {
        self.run_in_parallel("runs without a fault", steps, |&step| {
            self.run_trial(None, Some(Focus { step, reference }))
        })
    }

    /// Runs one trial for each fault. The results have only the steps that differ from the reference.
    pub(super) fn run_faults(
        &self,
        label: &str,
        faults: &[&PlannedFault],
        reference: &Reference,
    ) -> Result<Vec<TrialResult>, CheckError> {
        self.run_in_parallel(label, faults, |&fault| {
            let focus = Focus { step: fault.last_step(), reference };
            let mut result = self.run_trial(Some(fault), Some(focus))?;
            // A search has hundreds of trials, so this bounds its memory.
            result.record.steps.retain(|step, record| {
                let differences = reference.compare(*step, record, Some(fault));
                let is_major = differences.iter().any(|it| it.minor.is_none());
                if *step == focus.step && !is_major {
                    self.notes.lock().add_minor_differences(&differences, fault);
                }
                is_major
            });
            Ok(result)
        })
    }

    /// Returns the results in the order of `inputs`.
    fn run_in_parallel<T: Sync>(
        &self,
        label: &str,
        inputs: &[T],
        run: impl Fn(&T) -> Result<TrialResult, CheckError> + Sync,
    ) -> Result<Vec<TrialResult>, CheckError> {
        let (next, results) = (AtomicUsize::new(0), Mutex::new(Vec::new()));
        let work = || {
            while let Some((index, input)) =
                inputs.iter().enumerate().nth(next.fetch_add(1, Relaxed))
            {
                let result = run(input);
                if result.is_err() {
                    next.store(inputs.len(), Relaxed);
                }
                let mut results = results.lock();
                results.push((index, result));
                show_progress(&format!("{label}: {} of {}", results.len(), inputs.len()));
            }
        };
        thread::scope(|scope| {
            (0..self.jobs.min(inputs.len())).for_each(|_| drop(scope.spawn(work)))
        });
        show_progress("");
        let mut results = results.into_inner();
        results.sort_by_key(|(index, _)| *index);
        results.into_iter().map(|(_, result)| result).collect()
    }

    fn run_trial(
        &self,
        fault: Option<&PlannedFault>,
        focus: Option<Focus>,
    ) -> Result<TrialResult, CheckError> {
        let result = self.runner.run(self.trial_count.fetch_add(1, Relaxed), fault, focus)?;
        self.notes.lock().add_trial(&result, focus.is_none());
        Ok(result)
    }
}

fn show_progress(line: &str) {
    if stderr().is_terminal() {
        eprint!("\r\x1b[K{line}");
    }
}
