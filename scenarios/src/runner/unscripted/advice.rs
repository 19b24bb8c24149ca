//! Chooses the step from `status.nextSteps` that the simulated user takes. [`super::steps`] carries it out.

use std::{collections::BTreeSet, time::Duration};

use operator::{
    api::{NextStep, StepAction},
    cluster::identity::RESTORE_ANNOTATION,
};

use super::{RunFailure, ScenarioRun, StepResult};
use crate::{
    client::next_steps::{AdvicePolicy, read_next_steps, recommended_steps, sets_annotation},
    report::Verdict,
};

/// How long a step that is not quick must stand before the user takes it. The operator recommends a quorum recovery only
/// after a minute, so this is longer.
const DELIBERATION_PERIOD: Duration = Duration::from_secs(90);

/// Advice that has not led to the goal after this many steps goes in a circle. Growing from three nodes to nine takes six.
const MAX_STEPS_PER_EXPECTATION: u32 = 10;

/// The user's progress with the advice while one final expectation waits.
#[derive(Default)]
pub(super) struct Deliberation {
    /// The actions of the step that the user considers, and since when.
    considered: Option<(Vec<StepAction>, Duration)>,
    taken: u32,
    /// Why the user declined steps at the last poll.
    pub(super) objections: Vec<String>,
}

impl ScenarioRun<'_> {
    /// Takes a quick step once the user's reaction time has passed.
    pub(in crate::runner) async fn take_due_quick_step(&mut self) -> StepResult {
        if !self.is_unscripted || self.oracles.object.is_null() {
            return Ok(());
        }
        let steps = read_next_steps(&self.oracles.object);
        let wanted = recommended_steps(&steps).filter(|it| !self.is_futile(it));
        let due = self.user.advice.lock().take_due_step(wanted, self.user.elapsed());
        let Some(step) = due else { return Ok(()) };
        let (now, policy) = (self.user.elapsed(), self.user.advice.lock().policy);
        let read_at = now.saturating_sub(policy.map_or(Duration::ZERO, |it| it.delay));
        self.clients.stats.outages.add_reaction(read_at..now);
        // Boxed, because every observation would otherwise carry the state of this large future.
        Box::pin(self.take_step(&step)).await
    }

    fn is_futile(&self, step: &NextStep) -> bool {
        self.oracles.has_given_up_on_backups() && sets_annotation(step, RESTORE_ANNOTATION)
    }

    /// Takes the first needed step of any kind, once it has stood for long enough. Returns whether it did.
    pub(super) async fn take_due_deliberate_step(
        &mut self,
        state: &mut Deliberation,
    ) -> Result<bool, RunFailure> {
        let Some(policy) = self.user.advice.lock().policy else { return Ok(false) };
        let (chosen, objections) = self.choose_deliberate_step(policy)?;
        let (now, before) = (self.user.elapsed(), state.considered.take());
        state.objections = objections;
        let Some(step) = chosen else { return Ok(false) };
        let since = before.filter(|(it, _)| *it == step.actions).map_or(now, |(_, since)| since);
        if now < since + DELIBERATION_PERIOD.max(policy.delay) {
            state.considered = Some((step.actions, since));
            return Ok(false);
        }
        state.taken += 1;
        if state.taken > MAX_STEPS_PER_EXPECTATION {
            let why = format!(
                "the user has taken {MAX_STEPS_PER_EXPECTATION} advised steps, and the status asks \
                 for another (reason: {})",
                step.reason
            );
            return Err(RunFailure::new(Verdict::Liveness, why));
        }
        self.clients.stats.outages.add_reaction(since..now);
        Box::pin(self.take_step(&step)).await.map(|()| true)
    }

    /// Returns the step to consider, and the objections to the steps before it.
    fn choose_deliberate_step(
        &self,
        policy: AdvicePolicy,
    ) -> Result<(Option<NextStep>, Vec<String>), RunFailure> {
        let steps = read_next_steps(&self.oracles.object);
        if steps.is_empty() {
            return Ok((None, Vec::new()));
        }
        let is_under_way = |it: &&NextStep| policy.is_quick(it) && !self.is_futile(it);
        let under_way: BTreeSet<&String> =
            recommended_steps(&steps).filter(is_under_way).map(|it| &it.reason).collect();
        let (evidence, mut objections) = (self.evidence_with_objects()?, Vec::new());
        for step in steps.iter().filter(|it| !under_way.contains(&it.reason)) {
            let Some(why) = evidence.find_objection(step) else {
                return Ok((Some(step.clone()), objections));
            };
            objections.push(format!("The user declined to {}, because {why}", step.goal));
        }
        Ok((None, objections))
    }
}
