//! Records the events of a run, to build its report and HTML timeline.
//!
//! Invariant: the completed steps are kept even if the run crashes.

use std::time::Duration;

use simulator::determinism::wall_time;

use crate::{
    report::{Report, StepReport, Subject},
    run::{Event, Outcome, Ran},
    scenario::Scenario,
    show::page::{chronicle::Chronicle, page},
};

#[derive(Clone, Default)]
pub(super) struct Recording {
    steps: Vec<StepReport>,
    step_began: Duration,
    chronicle: Chronicle,
}

impl Recording {
    /// Records `event` and returns it. Adds the wall-clock duration to a finished step, because the world's clock may
    /// be virtual.
    pub(super) fn add(&mut self, mut event: Event) -> Event {
        self.chronicle.hear(&event);
        match &mut event {
            Event::Began { .. } => self.step_began = wall_time(),
            Event::Ended(step) => {
                step.wall = wall_time() - self.step_began;
                self.steps.push(step.clone());
            }
            _ => {}
        }
        event
    }

    /// Returns the time, on the world's clock, at which the last completed step ended.
    pub(super) fn reached(&self) -> Duration {
        self.steps.last().map_or(Duration::ZERO, |step| step.began + step.took)
    }

    pub(super) fn report(&mut self, subject: Subject, ran: Ran, wall: Duration) -> Report {
        let Outcome { verdict, reason, traffic, violations, said, remarks, untested, took, .. } =
            ran.outcome;
        let never_came = untested.iter().filter(|it| it.never_came());
        Report {
            subject,
            verdict,
            reason,
            known: None,
            steps: std::mem::take(&mut self.steps),
            traffic,
            violations,
            said,
            remarks,
            never_came: never_came.map(|it| it.fault.clone()).collect(),
            untested,
            took,
            wall,
            trace_hash: ran.trace_hash.map(|hash| format!("{hash:016x}")),
            effort: ran.effort,
        }
    }

    /// Renders the run's HTML report with its timeline.
    pub(super) fn page(&self, report: &Report, scenario: &Scenario) -> String {
        page(report, scenario, &self.chronicle)
    }
}
