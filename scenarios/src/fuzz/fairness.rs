//! Checks that a scenario is *fair*, which means that a correct operator can pass it.
//!
//! A fair scenario that fails shows a bug in the operator or in the test environment.

use chaos::targeting::{FaultTarget, FaultTrigger};

use crate::scenario::{
    Action, Expectation, Instruction, Scenario, actions::data::APPROVE_RECOVERY,
    state::ScenarioState,
};

/// Checks that a correct operator can pass the scenario. The scenario must:
/// - heal every fault before the next `expect`;
/// - destroy the data of at most one member at a time, and only in a cluster of three or more.
///
/// A scenario without client traffic may destroy more data if it approves a quorum recovery.
///
/// # Errors
///
/// Returns the reason why even a correct operator could fail the scenario.
pub(crate) fn check_correct_operator_can_pass(scenario: &Scenario) -> Result<(), &'static str> {
    if scenario.unscripted {
        return super::unscripted::check_scenario_is_feasible(scenario);
    }
    let is_approved = scenario.instructions().any(|it| *it == APPROVE_RECOVERY.to_instruction());
    let mut state = ScenarioFairnessChecker {
        state: ScenarioState::new(&scenario.cluster, scenario.traffic.is_some(), &[]),
        may_be_faulty: false,
        lost: 0,
        may_lose_quorum: scenario.traffic.is_none() && is_approved,
    };
    scenario.instructions().try_for_each(|instruction| state.check_instruction(instruction))
}

/// Whether `smaller`, a shrunk version of `larger`, still has the actions that its status expectations depend on.
///
/// For example, a scenario that expects an error in the status needs the edit that causes the error. The shrinker
/// cannot tell which action is the cause. So `smaller` must keep every action between such an expectation and the last
/// `expect N members` line before it, and must keep the same N.
pub(super) fn keeps_actions_needed_by_expectations(larger: &Scenario, smaller: &Scenario) -> bool {
    let known = expectations_with_size_and_prior_actions(larger);
    expectations_with_size_and_prior_actions(smaller).iter().all(|cause| known.contains(cause))
}

fn expectations_with_size_and_prior_actions(
    scenario: &Scenario,
) -> Vec<(&Expectation, u32, Vec<&Action>)> {
    let (mut size, mut done, mut causes) = (scenario.cluster.size, Vec::new(), Vec::new());
    for instruction in scenario.instructions() {
        match instruction {
            Instruction::Do(action) => done.push(action),
            Instruction::Expect(Expectation::Members { count, .. }) => {
                (size, done) = (*count, Vec::new());
            }
            Instruction::Expect(it) if it.is_about_trouble() => {
                causes.push((it, size, done.clone()))
            }
            Instruction::Expect(_) => {}
        }
    }
    causes
}

struct ScenarioFairnessChecker {
    state: ScenarioState,
    /// Whether a fault may still be active or pending.
    may_be_faulty: bool,
    /// The number of members that lost their data since the cluster was last healthy.
    lost: u32,
    /// Whether the scenario is allowed to destroy the data of a majority of members. True only if the scenario has no
    /// client traffic and approves a quorum recovery.
    may_lose_quorum: bool,
}

impl ScenarioFairnessChecker {
    fn check_instruction(&mut self, instruction: &Instruction) -> Result<(), &'static str> {
        match instruction {
            Instruction::Do(Action::InjectFault(scheduled)) => {
                let is_many =
                    scheduled.fault.target().is_some_and(FaultTarget::selects_multiple_members)
                        || matches!(scheduled.trigger, FaultTrigger::Every(..));
                if scheduled.fault.definition().destroys_data {
                    self.lost = self.lost.saturating_add(if is_many { 2 } else { 1 });
                }
                if self.state.claims_go {
                    self.lost = u32::MAX; // Any pod termination may destroy the last copy.
                }
                let announced = scheduled.trigger != FaultTrigger::Now;
                let lasts = scheduled.fault.duration().is_some()
                    || scheduled.fault.triggering_call_number_and_kind().is_some();
                self.may_be_faulty |= announced || lasts;
            }
            Instruction::Do(Action::Heal) => self.may_be_faulty = false,
            Instruction::Do(_) => {}
            Instruction::Expect(expectation) => self.check_expectation(expectation)?,
        }
        // The parser rejects invalid instructions, so the error can be ignored here.
        let _ = self.state.apply_instruction(instruction);
        let is_too_much = self.lost > 1 || (self.lost == 1 && self.state.least < 3);
        if is_too_much && !self.may_lose_quorum {
            return Err("the scenario destroys more data than a correct operator can recover");
        }
        Ok(())
    }

    fn check_expectation(&mut self, expectation: &Expectation) -> Result<(), &'static str> {
        if self.state.are_new_pods_or_pvcs_rejected() {
            return Err("an `expect` line runs while a ResourceQuota or LimitRange blocks new \
                 pods or PVCs. Delete that object first");
        }
        let late = if self.may_be_faulty {
            "the scenario expects a result that an active fault could prevent, even with a \
             correct operator. Add `heal everything` between each fault and the next `expect` \
             line"
        } else {
            "the scenario checks the cluster before the operator can repair a member that lost \
             its data. Add `expect N members within DURATION` after the fault"
        };
        let is_unsettled = self.may_be_faulty || self.lost > 0;
        match expectation {
            Expectation::Members { .. } if self.may_be_faulty => Err(late),
            Expectation::Members { .. } => {
                self.lost = 0;
                Ok(())
            }
            Expectation::Stays { .. } if is_unsettled => Err(late),
            Expectation::Stays { .. } if self.state.awaits_signer => {
                Err("the scenario expects the cluster to stay unchanged, but members still have \
                 to restart to load a new certificate")
            }
            Expectation::WritesReadable | Expectation::SameData if is_unsettled => Err(late),
            Expectation::Beside { .. }
            | Expectation::NothingLeft { .. }
            | Expectation::OnlyVolumesLeft { .. }
            | Expectation::BackedUp { .. }
            | Expectation::Restored { .. }
            | Expectation::Drilled { .. }
            | Expectation::MomentStored { .. }
            | Expectation::MomentReadable
            | Expectation::BackupReadable
                if self.may_be_faulty =>
            {
                Err(late)
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::parse;

    fn check_lines(lines: &str) -> Result<(), &'static str> {
        let text = format!("cluster demo: size 3, version 3.5.21\nstep \"a\"\n{lines}");
        check_correct_operator_can_pass(&parse(&text).unwrap_or_else(|errors| panic!("{errors:?}")))
    }

    #[test]
    fn faults_must_be_healed_before_expectations() {
        let cut = "create the cluster\nin 5s: cut off the leader for 1h\n";
        let expect = "expect 3 members within 5m\n";
        assert!(check_lines(&format!("{cut}{expect}")).is_err());
        assert_eq!(check_lines(&format!("{cut}heal everything\n{expect}")), Ok(()));
    }

    #[test]
    fn expectations_under_a_blocking_quota_are_unfair() {
        let expect = "expect 3 members within 5m\n";
        let rule = "create the cluster\na ResourceQuota named rule exists\n";
        assert!(check_lines(&format!("{rule}{expect}")).is_err());
        let back = "delete the ResourceQuota named rule\n";
        assert_eq!(check_lines(&format!("{rule}{back}{expect}")), Ok(()));
    }

    #[test]
    fn expecting_stability_after_an_issuer_change_is_unfair() {
        let stays = "expect 3 members for 20s\n";
        assert_eq!(check_lines(&format!("create the cluster\n{stays}")), Ok(()));
        let signed = "create the cluster\nhave cert-manager sign the certificate\n";
        assert!(check_lines(&format!("{signed}{stays}")).is_err());
    }

    #[test]
    fn two_members_must_not_lose_their_data_before_the_first_is_replaced() {
        let lose = "lose the data of a follower\n";
        let expect = "expect 3 members within 5m\n";
        let twice = format!("create the cluster\n{expect}{lose}");
        assert!(check_lines(&format!("{twice}{lose}{expect}")).is_err());
        assert_eq!(check_lines(&format!("{twice}{expect}{lose}{expect}")), Ok(()));
        assert!(check_lines(&format!("create the cluster\nscale to 2\n{lose}")).is_err());
    }
}
