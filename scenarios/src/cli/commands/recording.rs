//! Records the events of a run, to build its report and HTML timeline.
//!
//! Invariant: the completed steps are kept even if the run crashes.

use std::time::Duration;

use chaos::world::WorldSetupError;
use simulator::determinism::real_monotonic_time;

use super::{CommandError, CommandResult};
use crate::{
    campaign::FailurePage,
    cli::output::page::{assessment::render_timeline, render_html, run_log::RunLog},
    report::{
        Report, RunParameters, StepReport,
        run::{RunEvent, RunOutcome, RunOutcomeWithTrace},
    },
    scenario::Scenario,
};

#[derive(Clone, Default)]
pub(super) struct RunRecording {
    steps: Vec<StepReport>,
    step_began: Duration,
    log: RunLog,
}

impl RunRecording {
    /// Records `event` and returns it. For an event that ends a step, also fills in the step's wall-clock duration.
    pub(super) fn record_event(&mut self, mut event: RunEvent) -> RunEvent {
        self.log.record_event(&event);
        match &mut event {
            RunEvent::Began { .. } => self.step_began = real_monotonic_time(),
            RunEvent::Ended(step) => {
                step.wall = real_monotonic_time() - self.step_began;
                self.steps.push(step.clone());
            }
            _ => {}
        }
        event
    }

    /// Returns the outcome of a run under `catch_panic`. A panic becomes a crash at the end of the last completed step.
    pub(super) fn outcome_or_crash(
        &self,
        ran: Result<Result<RunOutcomeWithTrace, WorldSetupError>, String>,
    ) -> CommandResult<RunOutcomeWithTrace> {
        let took = self.steps.last().map_or(Duration::ZERO, |step| step.began + step.took);
        let ran = ran.unwrap_or_else(|panic| Ok(RunOutcomeWithTrace::from_crash(panic, took)));
        ran.map_err(|failed| CommandError::Cannot(failed.to_string()))
    }

    pub(super) fn build_report(
        &mut self,
        parameters: RunParameters,
        result: RunOutcomeWithTrace,
        wall_time: Duration,
    ) -> Report {
        let RunOutcome {
            verdict,
            reason,
            traffic,
            latency,
            client_seconds,
            impact,
            violations,
            said,
            remarks,
            untested,
            inactive_checks,
            ignored_lines,
            took,
            has_skipped_check,
            ..
        } = result.outcome;
        let never_came = untested.iter().filter(|it| it.has_never_triggered());
        Report {
            subject: parameters,
            verdict,
            reason,
            known: None,
            steps: std::mem::take(&mut self.steps),
            traffic,
            latency,
            client_seconds,
            impact,
            violations,
            said,
            remarks,
            never_came: never_came.map(|it| it.fault.clone()).collect(),
            untested,
            has_skipped_check,
            inactive_checks,
            ignored_lines,
            comparison: None,
            took,
            wall: wall_time,
            trace_hash: result.trace_hash.map(|hash| format!("{hash:016x}")),
            effort: result.effort,
        }
    }

    pub(super) fn render_timeline(&self, report: &Report) -> String {
        render_timeline(report, &self.log)
    }

    pub(super) fn render_page(&self, report: &Report, scenario: &Scenario) -> String {
        render_html(report, scenario, &self.log)
    }
}

impl FailurePage for RunRecording {
    fn record(&mut self, event: RunEvent) {
        self.record_event(event);
    }

    fn render(
        mut self,
        subject: RunParameters,
        ran: RunOutcomeWithTrace,
        wall: Duration,
        scenario: &Scenario,
    ) -> String {
        let report = self.build_report(subject, ran, wall);
        self.render_page(&report, scenario)
    }
}
