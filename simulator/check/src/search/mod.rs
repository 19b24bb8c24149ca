//! Decides which trials to run: the reference, one for each fault, and the repetitions of each alarm.

mod batch;

use std::{collections::BTreeMap, num::NonZero, sync::atomic::Ordering::Relaxed, thread};

use simulator_kubernetes::search::{
    FaultInPlan, PlannedFault, Reference, RunFailure, RunRecord, plan_faults,
};

use self::batch::{BatchRunner, Phase};
use crate::{
    error::CheckError,
    findings::{Alarm, Cause, FindingKind, find_alarm},
    options::{CheckOptions, NO_FAULT},
    report::{Finding, Report, Undecided},
    trial::{TrialResult, TrialRunner},
};

const FIRST_REFERENCE_RUNS: usize = 3;
/// Before an alarm is believed, more runs show what else varies without a fault.
const FURTHER_REFERENCE_RUNS: usize = 3;
/// An alarm is a finding if it recurs in two of three repetitions of one of its first faults.
const REPETITIONS: usize = 3;
const RECURRENCES_NEEDED: usize = 2;
const FAULTS_REPEATED_PER_ALARM: usize = 3;
/// Trials in real time mostly wait.
const REAL_TIME_JOBS: usize = 16;

struct Search<'a> {
    options: &'a CheckOptions,
    runner: &'a TrialRunner,
    batches: BatchRunner<'a>,
    reference: Reference,
    report: Report,
    /// The alarms of runs that had no fault.
    plain_alarms: Vec<Alarm>,
}

#[expect(clippy::disallowed_methods, reason = "the report says how long the search took")]
pub(crate) fn search(options: &CheckOptions, runner: &TrialRunner) -> Result<Report, CheckError> {
    let began = std::time::Instant::now();
    // A trial leaves its core idle while it waits for the program.
    let cores = thread::available_parallelism().map_or(1, NonZero::get);
    let jobs = if runner.real_time_reason.is_some() { REAL_TIME_JOBS } else { cores + 1 };
    let batches = BatchRunner::new(runner, options.jobs.map_or(jobs, usize::from));
    let (reference, report) = (Reference::default(), Report::new(options, runner));
    let mut search =
        Search { options, runner, batches, reference, report, plain_alarms: Vec::new() };
    let undecided = search.run()?;
    let Search { batches, mut report, reference, .. } = search;
    report.notes.merge(batches.notes.into_inner());
    report.notes.varying_fields = reference.varying_fields();
    (report.trials, report.seconds) =
        (batches.trial_count.load(Relaxed), began.elapsed().as_secs_f64());
    report.decide(undecided);
    Ok(report)
}

impl Search<'_> {
    /// Returns the reason why a lack of findings would prove nothing.
    fn run(&mut self) -> Result<Option<Undecided>, CheckError> {
        let references = self.run_references(FIRST_REFERENCE_RUNS)?;
        self.report.command_line.clone_from(&references[0].command_line);
        if let Some(reason) = self.find_reason_to_stop(&references)? {
            self.report.log = references[0].log.last_lines.iter().cloned().collect();
            return Ok(Some(reason));
        }
        let records: Vec<RunRecord> = references.into_iter().map(|it| it.record).collect();
        self.check_ignored_kinds(&records[0])?;
        let mut plan = plan_faults(&records);
        let filter = self.options.fault.as_deref().unwrap_or_default();
        plan.retain(|it| it.fault.first_step() <= self.runner.steps.deletion_step());
        let example = plan.get(plan.len() / 2).map(|it| it.fault.to_string()).unwrap_or_default();
        plan.retain(|it| filter != NO_FAULT && it.fault.to_string().contains(filter));
        let results = self.try_faults(&plan)?;
        let alarms = self.find_alarms(&plan, &results)?;
        self.report_plain_alarms();
        self.report_repeatable(alarms)?;
        let is_complete =
            records.iter().any(|it| it.steps.contains_key(&self.runner.steps.deletion_step()));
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

    fn run_references(&mut self, count: usize) -> Result<Vec<TrialResult>, CheckError> {
        let results = self.batches.run(Phase::Reference, &vec![None; count], None)?;
        for result in &results {
            result
                .record
                .steps
                .iter()
                .for_each(|(step, record)| self.reference.learn(*step, record));
            self.plain_alarms.extend(find_alarm(result, None, &self.reference, &self.runner.steps));
        }
        Ok(results)
    }

    /// Tells a mistake in the inputs, and a controller that cannot work here, from a bug in the controller.
    fn find_reason_to_stop(
        &self,
        references: &[TrialResult],
    ) -> Result<Option<Undecided>, CheckError> {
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
            None => (!has_written && self.plain_alarms.is_empty()).then_some(Undecided::DidNothing),
        })
    }

    fn check_ignored_kinds(&self, record: &RunRecord) -> Result<(), CheckError> {
        match self.options.ignore.iter().find(|(kind, _)| !record.kinds.contains(kind)) {
            Some((kind, _)) => Err(CheckError::UnknownIgnoredKind(kind.clone())),
            None => Ok(()),
        }
    }

    /// Runs a trial for each fault, and one more if the controller has missed a write that it usually makes.
    fn try_faults(&mut self, plan: &[FaultInPlan]) -> Result<Vec<TrialResult>, CheckError> {
        let faults: Vec<_> = plan.iter().map(|it| Some(&it.fault)).collect();
        let mut results = self.batches.run(Phase::Faults, &faults, Some(&self.reference))?;
        let is_missed = |index: &usize| {
            let record = &results[*index].record;
            plan[*index].is_certain && !record.has_fault_occurred && record.failure.is_none()
        };
        let missed: Vec<usize> = (0..plan.len()).filter(is_missed).collect();
        let again: Vec<_> = missed.iter().map(|index| faults[*index]).collect();
        let repeated = self.batches.run(Phase::Faults, &again, Some(&self.reference))?;
        for (index, result) in missed.into_iter().zip(repeated) {
            results[index] = result;
        }
        for (planned, result) in plan.iter().zip(&results) {
            self.report.faults_injected += usize::from(result.record.has_fault_occurred);
            if planned.is_certain && !result.record.has_fault_occurred {
                self.report.notes.missed_faults.push(planned.fault.to_string());
            }
        }
        Ok(results)
    }

    /// Learns more about what varies, and returns the alarms that remain, by cause.
    fn find_alarms(
        &mut self,
        plan: &[FaultInPlan],
        results: &[TrialResult],
    ) -> Result<BTreeMap<Cause, Vec<Alarm>>, CheckError> {
        let trials = || plan.iter().map(|it| &it.fault).zip(results);
        let has_alarm = trials().any(|(fault, result)| self.alarm_of(fault, result).is_some());
        if has_alarm || (1..RECURRENCES_NEEDED).contains(&self.plain_alarms.len()) {
            self.run_references(FURTHER_REFERENCE_RUNS)?;
        }
        // The steps before a fault are further runs without one.
        for (fault, result) in trials() {
            let end = if result.record.has_fault_occurred {
                fault.last_step()
            } else {
                fault.first_step()
            };
            for (step, record) in result.record.steps.range(..end) {
                if self.reference.compare(*step, record, None).iter().any(|it| it.minor.is_none()) {
                    self.reference.learn(*step, record);
                }
            }
        }
        let alarms: Vec<Alarm> =
            trials().filter_map(|(fault, result)| self.alarm_of(fault, result)).collect();
        let (plain, alarms): (Vec<_>, Vec<_>) =
            alarms.into_iter().partition(|it| it.fault.is_none());
        self.plain_alarms
            .extend(plain.into_iter().filter(|it| it.cause.kind != FindingKind::LeftBehind));
        Ok(group_by_cause(alarms))
    }

    fn alarm_of(&self, fault: &PlannedFault, result: &TrialResult) -> Option<Alarm> {
        find_alarm(result, Some(fault), &self.reference, &self.runner.steps)
    }

    fn report_plain_alarms(&mut self) {
        for alarms in group_by_cause(self.plain_alarms.clone()).into_values() {
            if alarms.len() >= RECURRENCES_NEEDED {
                self.report.findings.push(Finding::new(
                    &alarms,
                    0,
                    self.options,
                    &self.runner.steps,
                ));
            } else {
                self.report.notes.add_unrepeated(&alarms[0]);
            }
        }
    }

    fn report_repeatable(&mut self, alarms: BTreeMap<Cause, Vec<Alarm>>) -> Result<(), CheckError> {
        let is_known = |cause: &Cause| {
            self.plain_alarms.iter().filter(|it| it.cause == *cause).count() >= RECURRENCES_NEEDED
        };
        let mut open: Vec<Vec<Alarm>> =
            alarms.into_iter().filter(|it| !is_known(&it.0)).map(|it| it.1).collect();
        let mut findings = Vec::new();
        for round in 0..FAULTS_REPEATED_PER_ALARM {
            let unrepeated = open.extract_if(.., |alarms| alarms.len() <= round);
            unrepeated.for_each(|alarms| self.report.notes.add_unrepeated(&alarms[0]));
            let faults: Vec<_> =
                open.iter().flat_map(|it| [it[round].fault.as_ref(); REPETITIONS]).collect();
            let results = self.batches.run(Phase::Repetitions, &faults, Some(&self.reference))?;
            let mut results = results.chunks(REPETITIONS);
            let confirmed = open.extract_if(.., |alarms| {
                let Alarm { fault, cause, .. } = &alarms[round];
                let again = results.next().into_iter().flatten();
                let again = again.filter_map(|it| self.alarm_of(fault.as_ref()?, it));
                again.filter(|it| it.fault.is_some() && it.cause.overlaps(cause)).count()
                    >= RECURRENCES_NEEDED
            });
            findings.extend(
                confirmed.map(|it| Finding::new(&it, round, self.options, &self.runner.steps)),
            );
        }
        open.iter().for_each(|alarms| self.report.notes.add_unrepeated(&alarms[0]));
        findings.sort_by_key(|it| it.step);
        self.report.findings.extend(findings);
        Ok(())
    }
}

fn group_by_cause(alarms: Vec<Alarm>) -> BTreeMap<Cause, Vec<Alarm>> {
    let mut groups = BTreeMap::<Cause, Vec<Alarm>>::new();
    for alarm in alarms {
        groups.entry(alarm.cause.clone()).or_default().push(alarm);
    }
    groups
}
