//! Counts how many of a scenario's faults were actually injected, based on the events of its run.
//!
//! A fault counts once, even if it repeats or has several targets. A fault does not count as injected if:
//! - the same fault was already active, or
//! - its trigger is an API call that the operator never made.

use std::{collections::BTreeMap, ops::AddAssign, time::Duration};

use chaos::{faults::ScheduledFault, targeting::FaultTrigger};
use serde::{Deserialize, Serialize};

use crate::{
    report::run::{DiagramMarkerKind, RunEvent},
    scenario::{Action, Instruction, Scenario},
};

/// How many of a scenario's faults were injected, were missed, or were not yet due when the run ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultCounts {
    pub landed: u64,
    /// The number of faults that should have been injected but were not. Such a fault found no target, was cancelled,
    /// or was still waiting for its trigger when the run ended.
    pub missed: u64,
    /// The number of faults that were not injected, possibly only because a failure ended the run before they were due.
    /// They do not count as `missed`.
    pub not_due: u64,
}

impl FaultCounts {
    #[must_use]
    pub(crate) fn fraction_of_due_faults_injected(&self) -> Option<f64> {
        let due = self.landed + self.missed;
        (due > 0).then(|| self.landed as f64 / due as f64)
    }
}

impl AddAssign for FaultCounts {
    fn add_assign(&mut self, other: Self) {
        self.landed += other.landed;
        self.missed += other.missed;
        self.not_due += other.not_due;
    }
}

pub(super) struct FaultInjectionTracker<'a> {
    /// Every instruction, with the index of its step.
    lines: Vec<(usize, &'a Instruction)>,
    /// For each executed instruction in `lines`, an upper bound on the time at which it ran. The run's events do not
    /// give an exact time for every instruction.
    executed_by: Vec<Duration>,
    steps_began: Vec<Duration>,
    /// The time and text of each injection.
    injected: Vec<(Duration, String)>,
    now: Duration,
}

impl<'a> FaultInjectionTracker<'a> {
    pub(super) fn new(scenario: &'a Scenario) -> Self {
        let steps = scenario.steps.iter().enumerate();
        let lines =
            steps.flat_map(|(index, step)| step.instructions.iter().map(move |it| (index, it)));
        Self {
            lines: lines.collect(),
            executed_by: Vec::new(),
            steps_began: Vec::new(),
            injected: Vec::new(),
            now: Duration::ZERO,
        }
    }

    pub(super) fn record_run_event(&mut self, event: &RunEvent) {
        use DiagramMarkerKind::{Fault, FaultBegins, User};
        match event {
            RunEvent::Began { .. } => self.steps_began.push(self.now),
            RunEvent::Looked(snapshot) => self.now = self.now.max(snapshot.at),
            RunEvent::Ended(step) => {
                self.now = step.began + step.took;
                if step.failed.is_none() {
                    let started = self.steps_began.len();
                    let lines = self.lines.partition_point(|(step, _)| *step < started);
                    self.executed_by.resize(lines, self.now);
                }
            }
            RunEvent::Marked(mark) if mark.about == User => {
                self.mark_instructions_executed_up_to(&mark.what, mark.at)
            }
            RunEvent::Marked(mark) if matches!(mark.about, Fault | FaultBegins) => {
                let injection = (mark.at, mark.what.clone());
                if self.injected.last() != Some(&injection) {
                    self.injected.push(injection);
                }
            }
            _ => {}
        }
    }

    /// Records that the run has reached `action`. Marks that instruction and all earlier ones as executed.
    fn mark_instructions_executed_up_to(&mut self, action: &str, executed_at: Duration) {
        let (done, started) = (self.executed_by.len(), self.steps_began.len());
        let mut ahead = self.lines[done..].iter().take_while(|(step, _)| *step < started);
        let found = ahead.position(|(_, line)| {
            matches!(line, Instruction::Do(Action::User(it)) if it.to_string() == action)
        });
        if let Some(offset) = found {
            self.executed_by.resize(done + offset + 1, executed_at);
        }
    }

    /// Counts how many faults of a finished run were injected, missed or not yet due.
    ///
    /// `situation_counts` says how often each situation occurred in the run. A fault that should kill the operator
    /// during an API call counts as injected only if such a kill is among these situations.
    pub(super) fn count_injected_and_missed_faults(
        mut self,
        situation_counts: &BTreeMap<String, u64>,
    ) -> FaultCounts {
        let (mut landings, mut kills) = (FaultCounts::default(), situation_counts.clone());
        for (index, (step, line)) in self.lines.clone().into_iter().enumerate() {
            let Instruction::Do(Action::InjectFault(scheduled)) = line else { continue };
            if self.take_matching_injected_fault(scheduled, step)
                && confirm_operator_kill_happened(scheduled, &mut kills)
            {
                landings.landed += 1;
            } else if self.was_due(scheduled, index) {
                landings.missed += 1;
            } else {
                landings.not_due += 1;
            }
        }
        landings
    }

    fn take_matching_injected_fault(&mut self, scheduled: &ScheduledFault, step: usize) -> bool {
        let Some(began) = self.steps_began.get(step) else { return false };
        let fault = scheduled.fault.to_string();
        let found = self.injected.iter().position(|(at, what)| at >= began && *what == fault);
        found.map(|index| self.injected.remove(index)).is_some()
    }

    /// Whether the fault at instruction index `fault_index` should have been injected before the run ended.
    fn was_due(&self, scheduled: &ScheduledFault, fault_index: usize) -> bool {
        let Some(scheduled_by) = self.executed_by.get(fault_index) else { return false };
        let ran_to_its_end = self.executed_by.len() == self.lines.len();
        let mut later = self.lines[fault_index..self.executed_by.len()].iter();
        let is_cancelled = later.any(|(_, line)| matches!(line, Instruction::Do(Action::Heal)));
        let is_overdue = match scheduled.trigger {
            _ if scheduled.fault.triggering_call_number_and_kind().is_some() => false,
            FaultTrigger::In(delay) | FaultTrigger::Every(delay, _) => {
                *scheduled_by + delay.duration() < self.now
            }
            trigger => trigger == FaultTrigger::Now,
        };
        ran_to_its_end || is_cancelled || is_overdue
    }
}

/// Returns `false` if the fault `scheduled` should have killed the operator during an API call, but did not.
///
/// `kills` counts the observed kills. Each confirmed fault uses up one of them, so that no kill is counted twice.
fn confirm_operator_kill_happened(
    scheduled: &ScheduledFault,
    kills: &mut BTreeMap<String, u64>,
) -> bool {
    let fault = &scheduled.fault;
    let Some((_, call)) = fault.triggering_call_number_and_kind() else { return true };
    let Some(situation) = (fault.definition().coverage_target)(call) else { return true };
    kills.get_mut(&situation).filter(|left| **left > 0).map(|left| *left -= 1).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{fuzz::run_fuzz_scenario, scenario::parse};

    /// Runs the scenario lines and returns the fault counts as `[landed, missed, not_due]`.
    fn run_and_count_faults(lines: &str) -> [u64; 3] {
        let text = format!(
            "cluster demo: size 1, version 3.5.21\nstep \"a\"\ncreate the cluster\n{lines}"
        );
        let scenario = parse(&text).expect("a scenario");
        let FaultCounts { landed, missed, not_due } = run_fuzz_scenario(&scenario, 1).landings;
        [landed, missed, not_due]
    }

    #[test]
    fn faults_without_a_victim_cancelled_or_never_triggered_are_misses() {
        let lines = "in 100ms: kill the operator\nin 100ms: kill a learner\n\
                     kill the operator before its next MemberAdd\nin 1m: kill the operator\n\
                     wait 1s\nheal everything\nin 1m: kill the operator";
        assert_eq!(run_and_count_faults(lines), [1, 4, 0]);
    }

    #[test]
    fn a_failed_run_does_not_miss_the_faults_that_were_not_yet_due() {
        let lines = "in 100ms: kill the operator\nin 100ms: kill a learner\n\
                     in 1m: kill the leader\nwait 1s\nscale to 3\n\
                     expect 3 members within 200ms\nkill the operator\n\
                     step \"b\"\nkill the operator";
        assert_eq!(run_and_count_faults(lines), [1, 1, 3]);
    }
}
