//! Shrinks a failing scenario by removing and simplifying its steps and instructions.
//!
//! The result fails in the same way as the input and is no larger. It can be saved to a file and parsed back unchanged,
//! and a correct operator can still pass it.

use std::ops::Range;

use chaos::{Span, faults::ScheduledFault, targeting::FaultTrigger};

use super::{failure::instruction_count, fairness};
use crate::scenario::{
    Action, Expectation, Instruction, KubernetesSetup, Scenario, Step,
    actions::{EffectOnClusterData, cluster::CREATE},
    parse,
    state::ScenarioState,
};

/// The result of [`shrink`]: the smallest failing scenario that was found.
#[derive(Clone, Debug)]
pub struct ShrinkResult {
    pub scenario: Scenario,
    /// The number of candidate scenarios that were run.
    pub tried: u32,
}

/// Searches for a smaller version of `scenario` that still fails. `still_fails` runs a candidate and returns whether it
/// fails in the same way as the original. At most `max_runs` candidates are run.
pub fn shrink(
    scenario: &Scenario,
    max_runs: u32,
    still_fails: &mut dyn FnMut(&Scenario) -> bool,
) -> ShrinkResult {
    let mut shrinker =
        Shrinker { best: scenario.clone(), tried: 0, budget: max_runs, fails: still_fails };
    shrinker.try_dropping_steps_faults_and_traffic();
    loop {
        let before = shrinker.best.clone();
        shrinker.remove_steps();
        shrinker.remove_instructions();
        shrinker.simplify_instructions();
        shrinker.simplify_setup();
        if shrinker.best == before || shrinker.tried >= max_runs {
            return ShrinkResult { scenario: shrinker.best, tried: shrinker.tried };
        }
    }
}

struct Shrinker<'a> {
    best: Scenario,
    tried: u32,
    budget: u32,
    fails: &'a mut dyn FnMut(&Scenario) -> bool,
}

impl Shrinker<'_> {
    /// Runs `candidate`. If it still fails, stores it as the smallest scenario so far and returns `true`. A candidate
    /// is not run if it is invalid, or if even a correct operator would fail it.
    fn try_candidate(&mut self, candidate: Scenario) -> bool {
        if candidate == self.best || self.tried >= self.budget {
            return false;
        }
        let makes_sense = parse(&candidate.to_string()).is_ok_and(|read| read == candidate);
        let is_fair = fairness::check_correct_operator_can_pass(&candidate).is_ok()
            && fairness::keeps_actions_needed_by_expectations(&self.best, &candidate);
        if !makes_sense || !is_fair {
            return false;
        }
        self.tried += 1;
        let fails = (self.fails)(&candidate);
        if fails {
            self.best = candidate;
        }
        fails
    }

    fn try_edit(&mut self, change: impl FnOnce(&mut Scenario)) -> bool {
        let mut candidate = self.best.clone();
        change(&mut candidate);
        candidate.steps.retain(|step| !step.instructions.is_empty());
        self.try_candidate(candidate)
    }

    /// Tries three large reductions: dropping the leading steps, dropping all faults, and dropping client traffic.
    /// These come first in shrinking, because they make all later runs faster.
    fn try_dropping_steps_faults_and_traffic(&mut self) {
        for step in (1..self.best.steps.len()).rev() {
            if self.try_edit(|scenario| collapse_earlier_steps_into_create_step(scenario, step)) {
                break;
            }
        }
        let is_fault =
            |it: &Instruction| matches!(it, Instruction::Do(Action::InjectFault(_) | Action::Heal));
        self.try_edit(|scenario| remove_instructions_if(scenario, is_fault));
        self.try_edit(|scenario| {
            scenario.traffic = None;
            scenario.finally.retain(|it| *it != Expectation::WritesReadable);
            remove_instructions_if(scenario, |it| {
                *it == Instruction::Expect(Expectation::WritesReadable)
            });
        });
    }

    /// Tries to remove each step. Starts with the last, because steps after the failure are the easiest to remove.
    fn remove_steps(&mut self) {
        for index in (0..self.best.steps.len()).rev() {
            self.try_edit(|scenario| drop(scenario.steps.remove(index)));
        }
    }

    /// Tries to remove blocks of instructions, last block first. The block size starts at half the scenario and is
    /// halved after each pass, down to one. Starting with large blocks needs fewer scenario runs, because most
    /// instructions are irrelevant to the failure.
    fn remove_instructions(&mut self) {
        let mut width = instruction_count(&self.best).div_ceil(2);
        while width > 0 {
            let mut end = instruction_count(&self.best);
            while end > 0 {
                let begin = end.saturating_sub(width);
                self.try_edit(|scenario| remove_instruction_range(scenario, begin..end));
                end = begin;
            }
            width /= 2;
        }
    }

    fn simplify_instructions(&mut self) {
        for step in 0..self.best.steps.len() {
            for index in 0..self.best.steps.get(step).map_or(0, |it| it.instructions.len()) {
                while self.try_simplify_instruction(step, index) {}
            }
        }
    }

    fn try_simplify_instruction(&mut self, step: usize, index: usize) -> bool {
        let Some(instruction) = self.best.steps[step].instructions.get(index) else { return false };
        simpler_variants_of_instruction(instruction).into_iter().any(|simpler| {
            self.try_edit(|scenario| scenario.steps[step].instructions[index] = simpler)
        })
    }

    fn simplify_setup(&mut self) {
        self.try_edit(|scenario| scenario.finally.clear());
        self.try_edit(|scenario| scenario.traffic = None);
        // The result must still be about the user's cluster.
        if self.best.cluster.spec.is_some() {
            return;
        }
        self.try_edit(|scenario| scenario.surroundings = KubernetesSetup::default());
        for size in [1, 3] {
            if size < self.best.cluster.size {
                self.try_edit(|scenario| set_initial_size(scenario, size));
            }
        }
    }
}

/// Replaces all steps before index `step` with one step that creates the cluster. The cluster starts at the size and
/// version that the replaced steps ended with. Later instructions that become invalid are removed.
fn collapse_earlier_steps_into_create_step(scenario: &mut Scenario, step: usize) {
    let initial_state =
        |it: &Scenario| ScenarioState::new(&it.cluster, it.traffic.is_some(), &it.surroundings.own);
    let mut state = initial_state(scenario);
    let mut before = scenario.steps[..step].iter().flat_map(|it| &it.instructions);
    let applied = before.try_for_each(|it| state.apply_instruction(it));
    let timeout = Span::from_millis(300_000);
    let (Ok(()), Some(count), Some(within)) = (applied, state.size, timeout) else { return };
    (scenario.cluster.size, scenario.cluster.version) = (count, state.version);
    let instructions =
        vec![CREATE.to_instruction(), Instruction::Expect(Expectation::Members { count, within })];
    scenario.steps.splice(..step, [Step { title: "create".to_owned(), instructions }]);
    let mut state = initial_state(scenario);
    remove_instructions_if(scenario, |it| state.apply_instruction(it).is_err());
}

fn remove_instructions_if(
    scenario: &mut Scenario,
    mut is_removed: impl FnMut(&Instruction) -> bool,
) {
    for step in &mut scenario.steps {
        step.instructions.retain(|it| !is_removed(it));
    }
}

/// Removes the instructions in `range`, where indices run across all steps.
fn remove_instruction_range(scenario: &mut Scenario, range: Range<usize>) {
    let mut indexes = 0_usize..;
    remove_instructions_if(scenario, |_| {
        indexes.next().is_some_and(|index| range.contains(&index))
    });
}

/// Sets the cluster's initial size. Also updates the member count in each expectation that comes before the first
/// resize or deletion of the cluster.
fn set_initial_size(scenario: &mut Scenario, size: u32) {
    use EffectOnClusterData::{Deleted, MembersChange};
    use Expectation::{Members, Stays};
    scenario.cluster.size = size;
    for instruction in scenario.steps.iter_mut().flat_map(|it| &mut it.instructions) {
        match instruction {
            Instruction::Do(Action::User(it)) if matches!(it.row.data, MembersChange | Deleted) => {
                return;
            }
            Instruction::Expect(Members { count, .. } | Stays { count, .. }) => *count = size,
            _ => {}
        }
    }
}

/// Returns simpler variants of a wait or fault instruction, the simplest first.
fn simpler_variants_of_instruction(instruction: &Instruction) -> Vec<Instruction> {
    let Instruction::Do(action) = instruction else { return Vec::new() };
    let simpler: Vec<Action> = match action {
        Action::Wait(span) => shorter_durations(*span).into_iter().map(Action::Wait).collect(),
        Action::InjectFault(fault) => {
            simpler_faults(*fault).into_iter().map(Action::InjectFault).collect()
        }
        _ => Vec::new(),
    };
    simpler.into_iter().map(Instruction::Do).collect()
}

fn simpler_faults(scheduled: ScheduledFault) -> Vec<ScheduledFault> {
    let ScheduledFault { trigger, fault } = scheduled;
    let delays = match trigger {
        FaultTrigger::Now => vec![],
        FaultTrigger::In(span) => shorter_durations(span),
        FaultTrigger::Every(span, _) => vec![span],
        FaultTrigger::When(_) => vec![Span::SECOND],
    };
    let after = |delay| ScheduledFault { trigger: FaultTrigger::In(delay), fault };
    let mut simpler: Vec<_> = delays.into_iter().map(after).collect();
    for span in fault.duration().map(shorter_durations).into_iter().flatten() {
        simpler.push(ScheduledFault { trigger, fault: fault.with_duration(span) });
    }
    if let Some((nth, call)) = fault.triggering_call_number_and_kind() {
        let earlier = [1, nth / 2, nth - 1].into_iter().filter(|nth| *nth > 0);
        let earlier = earlier.map(|nth| fault.with_trigger_call(nth, call));
        simpler.extend(earlier.map(|fault| ScheduledFault { trigger, fault }));
    }
    simpler
}

/// Returns a tenth and a half of `span`, omitting values below 500 ms.
fn shorter_durations(span: Span) -> Vec<Span> {
    let millis = u64::try_from(span.duration().as_millis()).unwrap_or(u64::MAX);
    let parts = [millis / 10, millis / 2].into_iter().filter(|part| *part >= 500);
    parts.filter_map(|part| Span::from_millis(part / 100 * 100)).collect()
}

#[cfg(test)]
mod tests {
    use chaos::{faults::Fault, targeting::FaultTarget};

    use super::*;
    use crate::fuzz::generate;

    fn scheduled_faults(scenario: &Scenario) -> Vec<ScheduledFault> {
        scenario.instructions().filter_map(Instruction::scheduled_fault).copied().collect()
    }

    /// A fake failure predicate: the scenario fails if it partitions the leader.
    fn partitions_leader(scenario: &Scenario) -> bool {
        let hit = |it: &ScheduledFault| {
            it.fault.kind_name() == "cut off" && it.fault.target() == Some(FaultTarget::Leader)
        };
        scheduled_faults(scenario).iter().any(hit)
    }

    #[test]
    fn only_the_triggering_fault_remains() {
        let mut shrunk_any = false;
        for seed in 0..300 {
            let made = generate::scenario(seed, &Fault::one_of_each_kind());
            if !partitions_leader(&made) {
                continue;
            }
            shrunk_any = true;
            let shrunk = shrink(&made, 1_000, &mut |it| partitions_leader(it));
            assert!(partitions_leader(&shrunk.scenario));
            assert_eq!(scheduled_faults(&shrunk.scenario).len(), 1, "{}", shrunk.scenario);
            assert!(instruction_count(&shrunk.scenario) <= 2, "{}", shrunk.scenario);
        }
        assert!(shrunk_any);
    }

    #[test]
    fn heal_is_kept_before_an_expectation() {
        let text = "cluster demo: size 3, version 3.5.21\nstep \"a\"\n create the cluster\n \
            in 5s: cut off the leader for 1m\n wait 10s\n heal everything\n \
            expect 3 members within 5m\n";
        let scenario = parse(text).unwrap_or_else(|wrong| panic!("{wrong:?}"));
        let expects = |it: &Scenario| partitions_leader(it) && it.to_string().contains("expect");
        let shrunk = shrink(&scenario, 1_000, &mut |it| expects(it)).scenario;
        assert!(shrunk.to_string().contains("heal everything"), "{shrunk}");
    }

    #[test]
    fn actions_that_cause_an_expected_status_are_kept() {
        let read = |before: &str, expectation: &str| {
            let heading = "cluster demo: size 3, version 3.5.21\nstep \"a\"\ncreate the cluster";
            let cause = "expect 3 members\nkill leader\nwait 20s";
            parse(&format!("{heading}\n{before}{cause}\n{expectation}")).expect("a scenario")
        };
        for expectation in
            ["expect the status names \"down\" within 1m", "expect Degraded within 1m"]
        {
            let expects =
                |it: &Scenario| it.steps.last().and_then(|it| it.instructions.last()).cloned();
            let long = read("kill a follower\n", expectation);
            let shrunk = shrink(&long, 1_000, &mut |it| expects(it) == expects(&long));
            assert_eq!(shrunk.scenario, read("", expectation));
        }
    }

    #[test]
    fn the_first_candidate_starts_at_the_last_step() {
        let read = |size, lines: &str| {
            let heading = format!("cluster demo: size {size}, version 3.5.21\nstep \"create\"");
            parse(&format!("{heading}\ncreate the cluster\n{lines}")).expect("a scenario")
        };
        let lines = "scale to 3\nback up the cluster\nstep \"b\"\nrestore the cluster in place\nkill leader";
        let shrunk = shrink(&read(1, lines), 1, &mut |_| true).scenario;
        assert_eq!(shrunk, read(3, "expect 3 members\nstep \"b\"\nkill leader"));
    }

    #[test]
    fn shrinking_respects_the_budget() {
        let made = generate::scenario(1, &Fault::one_of_each_kind());
        assert_eq!(shrink(&made, 7, &mut |_| false).tried, 7);
    }
}
