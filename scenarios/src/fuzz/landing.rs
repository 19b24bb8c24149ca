//! Counts how many of a scenario's faults landed, from the events of its run.
//!
//! A fault lands when it is injected. A repeating fault, or one with several victims, counts once. A
//! fault that only extends an identical active fault is not injected, and neither is a kill of the
//! operator whose call never comes.

use std::{collections::BTreeMap, ops::AddAssign, time::Duration};

use chaos::fault::Trigger;
use serde::{Deserialize, Serialize};

use crate::{
    faults::ScheduledFault,
    run::{About, Event},
    scenario::{Action, Instruction, Scenario},
};

/// The fate of scheduled faults.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Landings {
    pub landed: u64,
    /// Due and not injected: without a victim, cancelled, or pending when the scenario ended.
    pub missed: u64,
    /// Not known to be due when a failure ended the run early. These are not misses.
    pub not_due: u64,
}

impl Landings {
    /// The share of the due faults that landed, from 0 to 1; `None` if no fault was due.
    #[must_use]
    pub fn share(&self) -> Option<f64> {
        let due = self.landed + self.missed;
        (due > 0).then(|| self.landed as f64 / due as f64)
    }
}

impl AddAssign for Landings {
    fn add_assign(&mut self, other: Self) {
        self.landed += other.landed;
        self.missed += other.missed;
        self.not_due += other.not_due;
    }
}

/// Follows a run through the lines of its scenario.
pub(super) struct FaultLog<'a> {
    /// Every instruction, with the index of its step.
    lines: Vec<(usize, &'a Instruction)>,
    /// For each line that the run is known to have executed, a time by which it had.
    executed_by: Vec<Duration>,
    /// When each step began.
    steps_began: Vec<Duration>,
    /// The time and text of each injection.
    injected: Vec<(Duration, String)>,
    now: Duration,
}

impl<'a> FaultLog<'a> {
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

    pub(super) fn record(&mut self, event: &Event) {
        match event {
            Event::Began { .. } => self.steps_began.push(self.now),
            Event::Looked(snapshot) => self.now = self.now.max(snapshot.at),
            Event::Ended(step) => {
                self.now = step.began + step.took;
                if step.failed.is_none() {
                    let begun = self.steps_began.len();
                    let lines = self.lines.partition_point(|(step, _)| *step < begun);
                    self.executed_by.resize(lines, self.now);
                }
            }
            Event::Marked(mark) if mark.about == About::User => self.reach(&mark.what, mark.at),
            Event::Marked(mark) if matches!(mark.about, About::Fault | About::FaultBegins) => {
                let injection = (mark.at, mark.what.clone());
                if self.injected.last() != Some(&injection) {
                    self.injected.push(injection);
                }
            }
            _ => {}
        }
    }

    /// Advances to the user action that has just begun.
    fn reach(&mut self, action: &str, at: Duration) {
        let (done, begun) = (self.executed_by.len(), self.steps_began.len());
        let mut ahead = self.lines[done..].iter().take_while(|(step, _)| *step < begun);
        let found = ahead.position(|(_, line)| {
            matches!(line, Instruction::Do(Action::User(deed)) if deed.to_string() == action)
        });
        if let Some(offset) = found {
            self.executed_by.resize(done + offset + 1, at);
        }
    }

    /// Counts the faults of the finished run. `situations` says at which calls the operator died.
    pub(super) fn count(mut self, situations: &BTreeMap<String, u64>) -> Landings {
        let (mut landings, mut deaths) = (Landings::default(), situations.clone());
        for (index, (step, line)) in self.lines.clone().into_iter().enumerate() {
            let Instruction::Do(Action::Strike(scheduled)) = line else { continue };
            if self.take_injection(scheduled, step) && take_death(scheduled, &mut deaths) {
                landings.landed += 1;
            } else if self.was_due(scheduled, index) {
                landings.missed += 1;
            } else {
                landings.not_due += 1;
            }
        }
        landings
    }

    fn take_injection(&mut self, scheduled: &ScheduledFault, step: usize) -> bool {
        let Some(began) = self.steps_began.get(step) else { return false };
        let fault = scheduled.fault.to_string();
        let found = self.injected.iter().position(|(at, what)| at >= began && *what == fault);
        found.map(|index| self.injected.remove(index)).is_some()
    }

    /// Whether the fault on this line had its chance to land.
    fn was_due(&self, scheduled: &ScheduledFault, line: usize) -> bool {
        let Some(scheduled_by) = self.executed_by.get(line) else { return false };
        let ran_to_its_end = self.executed_by.len() == self.lines.len();
        let mut later = self.lines[line..self.executed_by.len()].iter();
        let is_cancelled = later.any(|(_, line)| matches!(line, Instruction::Do(Action::Heal)));
        let is_overdue = match scheduled.trigger {
            _ if scheduled.fault.call().is_some() => false,
            Trigger::In(delay) | Trigger::Every(delay, _) => {
                *scheduled_by + delay.duration() < self.now
            }
            trigger => trigger == Trigger::Now,
        };
        ran_to_its_end || is_cancelled || is_overdue
    }
}

/// A fault that waits for a call has landed only if the operator died at such a call.
fn take_death(scheduled: &ScheduledFault, deaths: &mut BTreeMap<String, u64>) -> bool {
    let fault = &scheduled.fault;
    let Some(situation) = fault.call().and_then(|(_, call)| (fault.row().meets)(call)) else {
        return true;
    };
    deaths.get_mut(&situation).filter(|left| **left > 0).map(|left| *left -= 1).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{fuzz::attempt, scenario::parse};

    /// Landed, missed and not due.
    fn landings(lines: &str) -> [u64; 3] {
        let text = format!(
            "cluster demo: size 1, version 3.5.21\nstep \"a\"\ncreate the cluster\n{lines}"
        );
        let scenario = parse(&text).expect("a scenario");
        let Landings { landed, missed, not_due } = attempt(&scenario, 1).landings;
        [landed, missed, not_due]
    }

    #[test]
    fn faults_without_a_victim_cancelled_or_never_triggered_are_misses() {
        let lines = "in 100ms: kill the operator\nin 100ms: kill a learner\n\
                     kill the operator before its next MemberAdd\nin 1m: kill the operator\n\
                     wait 1s\nheal everything\nin 1m: kill the operator";
        assert_eq!(landings(lines), [1, 4, 0]);
    }

    #[test]
    fn a_failed_run_does_not_miss_the_faults_that_were_not_yet_due() {
        let lines = "in 100ms: kill the operator\nin 100ms: kill a learner\n\
                     in 1m: kill the leader\nwait 1s\nscale to 3\n\
                     expect 3 members within 200ms\nkill the operator\n\
                     step \"b\"\nkill the operator";
        assert_eq!(landings(lines), [1, 1, 3]);
    }
}
