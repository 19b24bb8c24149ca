//! The parts of a run that do not depend on timing, so that runs in different worlds can be compared.

use std::collections::{BTreeMap, BTreeSet};

use super::{ClusterSnapshot, PodRole, RunEvent, RunOutcome};
use crate::{
    report::Verdict,
    scenario::{Action, Expectation, Instruction, Oracle, Scenario},
};

#[derive(Debug, Default)]
pub(crate) struct RunBehavior {
    outcome: ComparableOutcome,
    /// The planner rules, waiting reasons and etcd errors that occurred.
    sightings: BTreeSet<String>,
    /// Why the run did not pass.
    pub(crate) reason: Option<String>,
    /// Whether the run found a problem that other timing would not excuse.
    pub(crate) is_conclusive_failure: bool,
}

#[derive(Debug, Default, PartialEq, Eq)]
struct ComparableOutcome {
    verdict: Option<Verdict>,
    violated_invariant: Option<&'static str>,
    /// `None` if the run ended at an arbitrary moment.
    final_state: Option<ClusterState>,
}

#[derive(Debug, PartialEq, Eq)]
struct ClusterState {
    voters: usize,
    learners: usize,
    /// The status of each condition, by type.
    conditions: BTreeMap<String, Option<bool>>,
}

impl RunBehavior {
    pub(crate) fn record_event(&mut self, event: &RunEvent) {
        let RunEvent::Looked(snapshot) = event else { return };
        for plan in &snapshot.plans.new {
            self.sightings.extend(plan.rule.iter().map(|it| format!("planner rule `{it}`")));
            self.sightings.extend(plan.waiting.iter().map(|it| format!("waiting reason `{it}`")));
        }
        self.outcome.final_state = Some(ClusterState::of(snapshot));
    }

    pub(crate) fn record_outcome(&mut self, scenario: &Scenario, outcome: &RunOutcome) {
        self.sightings.extend(outcome.etcd_errors.iter().map(|it| format!("etcd error `{it}`")));
        self.reason.clone_from(&outcome.reason);
        self.is_conclusive_failure =
            Verdict::FAILED.contains(&outcome.verdict) && !outcome.is_timing_failure;
        self.outcome.verdict = Some(outcome.verdict);
        self.outcome.violated_invariant = outcome.violations.first().map(|it| it.invariant);
        if outcome.verdict != Verdict::Pass || !ends_in_expected_state(scenario) {
            self.outcome.final_state = None;
        }
    }

    pub(crate) fn has_outcome_among(&self, others: &[Self]) -> bool {
        others.iter().any(|it| it.outcome == self.outcome)
    }

    pub(crate) fn sightings_not_in<'a>(
        &'a self,
        others: &'a [Self],
    ) -> impl Iterator<Item = &'a String> {
        self.sightings.iter().filter(|it| !others.iter().any(|run| run.sightings.contains(*it)))
    }

    /// Returns, for example, `pass, voters=3, learners=0, Available=True`.
    pub(crate) fn describe_outcome(&self) -> String {
        let ComparableOutcome { verdict, violated_invariant, final_state } = &self.outcome;
        let verdict = verdict.map(|it| it.to_string());
        let invariant = violated_invariant.map(|it| format!("violating `{it}`"));
        let parts = [verdict, invariant, final_state.as_ref().map(ClusterState::describe)];
        parts.into_iter().flatten().collect::<Vec<_>>().join(", ")
    }
}

/// Whether the last line of the steps, other than `wait`, is an expectation that does not itself start a change.
fn ends_in_expected_state(scenario: &Scenario) -> bool {
    let is_wait = |it: &Instruction| matches!(it, Instruction::Do(Action::Wait(_)));
    match scenario.instructions().filter(|it| !is_wait(it)).last() {
        Some(Instruction::Expect(Expectation::Oracle { oracle, .. })) => {
            !matches!(oracle, Oracle::EditHasEffect(_))
        }
        last => matches!(last, Some(Instruction::Expect(_))),
    }
}

impl ClusterState {
    fn of(snapshot: &ClusterSnapshot) -> Self {
        let count =
            |roles: &[PodRole]| snapshot.pods.values().filter(|it| roles.contains(it)).count();
        Self {
            voters: count(&[PodRole::Leader, PodRole::Voter]),
            learners: count(&[PodRole::Learner]),
            conditions: snapshot.conditions.iter().map(|it| (it.kind.clone(), it.holds)).collect(),
        }
    }

    fn describe(&self) -> String {
        let conditions = self.conditions.iter().map(|(kind, holds)| {
            format!(", {kind}={}", holds.map_or("Unknown", |it| if it { "True" } else { "False" }))
        });
        let conditions: String = conditions.collect();
        format!("voters={}, learners={}{conditions}", self.voters, self.learners)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn scenario_ending_with(line: &str) -> Scenario {
        let header = "unscripted\ncluster demo: size 1, version 3.6.16";
        let text = format!("{header}\nstep \"a\"\n  create the cluster\n  {line}\n");
        crate::scenario::parse(&text).expect("a scenario")
    }

    #[test]
    fn a_wait_after_the_last_expectation_keeps_the_expected_state() {
        assert!(ends_in_expected_state(&scenario_ending_with(
            "expect 1 member within 1m\n  wait 10s"
        )));
    }

    #[test]
    fn a_run_that_ends_during_a_change_has_no_expected_state() {
        for line in ["scale to 3\n  wait 5s", "expect the patch {size: 3} has an effect within 1m"]
        {
            assert!(!ends_in_expected_state(&scenario_ending_with(line)), "{line}");
        }
    }
}
