//! Decides which trials to run: the reference, one for each fault, and the repetitions of each alarm.

mod batch;
mod evidence;

use std::{
    collections::{BTreeMap, BTreeSet},
    mem::replace,
    num::NonZero,
    sync::atomic::Ordering::Relaxed,
    thread,
};

use simulator_kubernetes::search::{
    COMMAND_KIND, FaultInPlan, PlannedFault, Reference, RunFailure, RunRecord, plan_faults,
};

use self::batch::BatchRunner;
pub(crate) use self::evidence::{AlarmGroup, Evidence};
use crate::{
    error::CheckError,
    findings::{Alarm, find_alarms},
    options::{CheckOptions, NO_FAULT},
    report::{Finding, Report, Undecided},
    trial::{TrialResult, TrialRunner},
};

const REFERENCE_RUNS: usize = 3;
/// Each round repeats every alarm that is not yet confirmed, with its fault and without it.
const ROUNDS: usize = 4;
const TRIALS_PER_ROUND: usize = 3;
const REPETITIONS: usize = ROUNDS * TRIALS_PER_ROUND;
/// Trials in real time mostly wait.
const REAL_TIME_JOBS: usize = 16;

struct Search<'a> {
    options: &'a CheckOptions,
    runner: &'a TrialRunner,
    batches: BatchRunner<'a>,
    reference: Reference,
    report: Report,
    /// The reference runs and the controls.
    plain_trials: Vec<TrialResult>,
    /// The steps that a trial has ended in a new way without a fault, each with whether controls have followed.
    surprising_steps: BTreeMap<usize, bool>,
    trials_by_fault: BTreeMap<PlannedFault, Vec<TrialResult>>,
}

#[expect(clippy::disallowed_methods, reason = "the report says how long the search took")]
pub(crate) fn search(options: &CheckOptions, runner: &TrialRunner) -> Result<Report, CheckError> {
    let began = std::time::Instant::now();
    // A trial leaves its core idle while it waits for the program.
    let cores = thread::available_parallelism().map_or(1, NonZero::get);
    let jobs = if runner.real_time_reason.is_some() { REAL_TIME_JOBS } else { cores + 1 };
    let batches = BatchRunner::new(runner, options.jobs.map_or(jobs, usize::from));
    let (reference, plain_trials, surprising_steps, trials_by_fault) = Default::default();
    let report = Report::new(options, runner);
    let mut search = Search {
        options,
        runner,
        batches,
        reference,
        report,
        plain_trials,
        surprising_steps,
        trials_by_fault,
    };
    let undecided = search.run()?;
    let Search { batches, mut report, reference, .. } = search;
    report.notes = batches.notes.into_inner();
    report.notes.skipped_objects.clone_from(&runner.installation.skipped);
    report
        .notes
        .not_watched
        .extend((!runner.watches_unix_sockets).then(|| "Unix sockets".to_owned()));
    report.notes.varying_fields = reference.varying_fields();
    (report.trials, report.seconds) =
        (batches.trial_count.load(Relaxed), began.elapsed().as_secs_f64());
    report.decide(undecided, options);
    Ok(report)
}

impl Search<'_> {
    /// Returns the reason why a lack of findings would prove nothing.
    fn run(&mut self) -> Result<Option<Undecided>, CheckError> {
        self.learn_from(self.batches.run_references(REFERENCE_RUNS)?);
        let first = &self.plain_trials[0];
        self.report.command_line.clone_from(&first.command_line);
        if let Some(reason) = self.find_reason_to_stop()? {
            self.report.log = first.log.last_lines();
            return Ok(Some(reason));
        }
        self.check_ignored_kinds(&first.record)?;
        let records: Vec<&RunRecord> = self.plain_trials.iter().map(|it| &it.record).collect();
        let deletion = self.runner.steps.deletion_step();
        let is_complete = records.iter().any(|it| it.steps.contains_key(&deletion));
        let mut plan = plan_faults(&records);
        let filter = self.options.fault.as_deref().unwrap_or_default();
        plan.retain(|it| it.fault.first_step() <= deletion);
        let example = plan.get(plan.len() / 2).map(|it| it.fault.to_string()).unwrap_or_default();
        plan.retain(|it| filter != NO_FAULT && it.fault.to_string().contains(filter));
        self.try_faults(&plan)?;
        self.repeat_selection(&plan, filter)?;
        self.repeat_alarms()?;
        self.report_alarms();
        Ok(match self.report.faults_injected {
            _ if !is_complete => Some(Undecided::NoCompleteReference),
            0 if filter == NO_FAULT => None,
            0 if plan.is_empty() && !filter.is_empty() => {
                Some(Undecided::NoMatchingFault { example })
            }
            0 => Some(Undecided::NoFaultInjected),
            _ => None,
        })
    }

    /// The command that repeats a finding names one fault or none, and the finding may depend on a race.
    fn repeat_selection(&mut self, plan: &[FaultInPlan], filter: &str) -> Result<(), CheckError> {
        let named = plan.iter().find(|it| it.fault.to_string() == filter);
        if (named.is_none() && filter != NO_FAULT) || !self.group_alarms().is_empty() {
            return Ok(());
        }
        match named {
            Some(it) => self.run_faults("repetitions", &[&it.fault; REPETITIONS])?,
            None => self.learn_from(self.batches.run_references(REPETITIONS)?),
        }
        Ok(())
    }

    /// Adds runs without a fault to the reference.
    fn learn_from(&mut self, results: Vec<TrialResult>) {
        for (step, record) in results.iter().flat_map(|it| &it.record.steps) {
            self.reference.learn(*step, record);
        }
        self.plain_trials.extend(results);
    }

    /// Tells a mistake in the inputs, and a controller that cannot work here, from a bug in the controller.
    fn find_reason_to_stop(&self) -> Result<Option<Undecided>, CheckError> {
        let references = &self.plain_trials;
        let record = references.iter().map(|it| &it.record).max_by_key(|it| it.steps.len());
        let record = record.expect("there are reference runs");
        let steps = &self.runner.steps;
        let is_denied = references.iter().any(|it| it.record.lacks_permission);
        let has_written = record.steps.range(1..).any(|(_, step)| step.write_count() > 0);
        Ok(match record.failure.clone() {
            Some((_, RunFailure::InvariantUnusable { invariant, why })) => {
                return Err(CheckError::Invariant { invariant, why });
            }
            Some((0, RunFailure::Exited { message } | RunFailure::KeepsExiting { message })) => {
                Some(Undecided::DoesNotStart(message))
            }
            Some((_, RunFailure::KeepsExiting { message }))
                if !has_written && record.last_requests.is_empty() =>
            {
                Some(Undecided::DoesNotStart(message))
            }
            Some((step, RunFailure::StepFailed(error))) if step < steps.deletion_step() => {
                let (step, why) = (steps.name(step).to_owned(), error.message);
                if error.is_invalid {
                    return Err(CheckError::StepRejected { step, why });
                }
                Some(Undecided::StepNotApplied { step, why })
            }
            Some(_) if !self.batches.notes.lock().not_modelled.is_empty() => {
                Some(Undecided::NotModelled)
            }
            Some((_, RunFailure::NeverSettled { .. } | RunFailure::Loop { .. })) if is_denied => {
                Some(Undecided::Denied)
            }
            Some(_) => None,
            None if is_denied && !has_written => Some(Undecided::Denied),
            None => {
                (!has_written && self.group_alarms().is_empty()).then_some(Undecided::DidNothing)
            }
        })
    }

    fn check_ignored_kinds(&self, record: &RunRecord) -> Result<(), CheckError> {
        let mut kinds = self.options.ignore.iter().map(|(kind, _)| kind);
        match kinds.find(|it| *it != COMMAND_KIND && !record.kinds.contains(*it)) {
            Some(kind) => Err(CheckError::UnknownIgnoredKind(kind.clone())),
            None => Ok(()),
        }
    }

    /// Runs a trial for each fault, and one more if the controller has missed a write that it usually makes.
    fn try_faults(&mut self, plan: &[FaultInPlan]) -> Result<(), CheckError> {
        self.run_faults("faults", &plan.iter().map(|it| &it.fault).collect::<Vec<_>>())?;
        let find_missed = |search: &Self| -> Vec<&PlannedFault> {
            let missed = plan.iter().filter(|it| it.is_certain && !search.has_occurred(&it.fault));
            missed.map(|it| &it.fault).collect()
        };
        self.run_faults("faults", &find_missed(self))?;
        self.batches.notes.lock().missed_faults =
            find_missed(self).into_iter().map(ToString::to_string).collect();
        self.report.faults_injected = plan.iter().filter(|it| self.has_occurred(&it.fault)).count();
        Ok(())
    }

    fn has_occurred(&self, fault: &PlannedFault) -> bool {
        self.trials_by_fault[fault].iter().any(|it| it.record.has_fault_occurred)
    }

    fn run_faults(&mut self, label: &str, faults: &[&PlannedFault]) -> Result<(), CheckError> {
        let results = self.batches.run_faults(label, faults, &self.reference)?;
        for (&fault, result) in faults.iter().zip(results) {
            // The steps before a fault are further runs without one.
            let end = result.record.first_disturbed_step(Some(fault));
            for (step, record) in result.record.steps.range(..end) {
                if !self.reference.allows(*step, record, None) {
                    self.reference.learn(*step, record);
                    self.surprising_steps.entry(*step).or_default();
                }
            }
            self.trials_by_fault.entry(fault.clone()).or_default().push(result);
        }
        Ok(())
    }

    /// Compares all trials so far with the current reference, and groups their alarms.
    fn group_alarms(&self) -> Vec<AlarmGroup> {
        let alarms = self.trials().flat_map(|(result, fault)| {
            find_alarms(result, fault, &self.reference, &self.runner.steps)
        });
        AlarmGroup::collect(alarms, |alarm| match &alarm.fault {
            Some(fault) => self.trials_by_fault[fault].len(),
            None => {
                let is_plain = |(result, fault): &(&TrialResult, _)| {
                    !result.record.has_fault_occurred
                        || alarm.step < result.record.first_disturbed_step(*fault)
                };
                self.trials().filter(is_plain).count()
            }
        })
    }

    fn trials(&self) -> impl Iterator<Item = (&TrialResult, Option<&PlannedFault>)> {
        let by_fault = self.trials_by_fault.iter();
        let with_fault =
            by_fault.flat_map(|(fault, all)| all.iter().map(move |it| (it, Some(fault))));
        self.plain_trials.iter().map(|it| (it, None)).chain(with_fault)
    }

    fn unconfirmed_alarms(&self) -> Vec<Alarm> {
        let groups = self.group_alarms();
        groups
            .iter()
            .filter(|it| !it.is_confirmed())
            .map(|it| it.most_promising().clone())
            .collect()
    }

    /// Repeats each alarm until it is confirmed, or a control shows that it needs no fault.
    fn repeat_alarms(&mut self) -> Result<(), CheckError> {
        for _ in 0..ROUNDS {
            let step_under_test =
                |it: Alarm| it.fault.as_ref().map_or(it.step, PlannedFault::last_step);
            let mut steps: BTreeSet<usize> =
                self.unconfirmed_alarms().into_iter().map(step_under_test).collect();
            // Trials shorten their steps, so only runs that do the same can tell a race from a timer.
            let surprises = self.surprising_steps.iter_mut();
            steps.extend(
                surprises.filter_map(|(step, is_done)| (!replace(is_done, true)).then_some(*step)),
            );
            if steps.is_empty() {
                break;
            }
            let steps = Vec::from_iter(steps).repeat(TRIALS_PER_ROUND);
            let controls = self.batches.run_controls(&steps, &self.reference)?;
            for (step, record) in controls.iter().flat_map(|it| &it.record.steps) {
                if !self.reference.allows(*step, record, None) {
                    self.surprising_steps.entry(*step).or_insert(steps.contains(step));
                }
            }
            self.learn_from(controls);
            let faults: BTreeSet<PlannedFault> =
                self.unconfirmed_alarms().into_iter().filter_map(|it| it.fault).collect();
            self.run_faults("repetitions", &Vec::from_iter(&faults).repeat(TRIALS_PER_ROUND))?;
        }
        Ok(())
    }

    fn report_alarms(&mut self) {
        let mut groups = self.group_alarms();
        groups.sort_by_key(|it| (it.strongest().alarm.fault.is_some(), it.strongest().alarm.step));
        for group in groups {
            let Report { findings, unconfirmed, .. } = &mut self.report;
            let list = if group.is_confirmed() { findings } else { unconfirmed };
            list.push(Finding::new(&group, self.options, &self.runner.steps));
        }
    }
}
