//! Which schedules prove something.
//!
//! Owns: what has to hold of a scenario so that a right operator passes it.
//! Always holds: a fair scenario that fails shows a bug, of the operator or of the world.
//! Deliberately does not know: how scenarios are made or made smaller.

use chaos::fault::{Target, Trigger};

use crate::scenario::{
    Action, Condition, Expectation, Instruction, Scenario, actions::data::APPROVE, story::Story,
};

/// Checks that whatever is expected is expected of a world in which nothing is wrong any more, and
/// that no more than one member loses its data at a time, out of three or more.
///
/// # Errors
/// Says what is not fair.
pub fn check(scenario: &Scenario) -> Result<(), &'static str> {
    if scenario.unscripted {
        return super::unscripted::check(scenario);
    }
    let mut told = scenario.steps.iter().flat_map(|step| &step.instructions);
    let is_approved = told.clone().any(|it| *it == APPROVE.once());
    let mut state = State {
        story: Story::new(&scenario.cluster, scenario.traffic.is_some(), &[]),
        wrong: false,
        lost: 0,
        may_lose_quorum: scenario.traffic.is_none() && is_approved,
    };
    told.try_for_each(|instruction| state.tell(instruction))
}

/// Whether each expectation of words in the smaller scenario still has its cause. Which line that is cannot be told, so
/// it is all that was done since the members were last counted, to a cluster of the same size. Without its cause, no
/// operator says the words.
pub(super) fn keeps_causes(larger: &Scenario, smaller: &Scenario) -> bool {
    let known = causes(larger);
    causes(smaller).iter().all(|cause| known.contains(cause))
}

fn causes(scenario: &Scenario) -> Vec<(&Expectation, u32, Vec<&Action>)> {
    let (mut size, mut done, mut causes) = (scenario.cluster.size, Vec::new(), Vec::new());
    for instruction in scenario.steps.iter().flat_map(|step| &step.instructions) {
        match instruction {
            Instruction::Do(action) => done.push(action),
            Instruction::Expect(Expectation::Members { count, .. }) => {
                (size, done) = (*count, Vec::new());
            }
            Instruction::Expect(it) if needs_a_cause(it) => causes.push((it, size, done.clone())),
            Instruction::Expect(_) => {}
        }
    }
    causes
}

/// It is not true of every cluster that is well.
fn needs_a_cause(expectation: &Expectation) -> bool {
    match expectation {
        Expectation::StatusNames { .. } | Expectation::BackupNames { .. } => true,
        Expectation::Condition { kind, holds, .. } => {
            *holds != matches!(kind, Condition::Available | Condition::Ready)
        }
        _ => false,
    }
}

struct State {
    story: Story,
    /// A fault may still last, or come.
    wrong: bool,
    /// Members that have lost their data since all was well.
    lost: u32,
    /// A majority may lose its data: there are no clients who could miss it, and the user approves.
    may_lose_quorum: bool,
}

impl State {
    fn tell(&mut self, instruction: &Instruction) -> Result<(), &'static str> {
        match instruction {
            Instruction::Do(Action::Strike(strike)) => {
                let is_many = strike.fault.target().is_some_and(Target::is_group)
                    || matches!(strike.trigger, Trigger::Every(..));
                if strike.fault.row().destroys_data {
                    self.lost = self.lost.saturating_add(if is_many { 2 } else { 1 });
                }
                if self.story.claims_go {
                    self.lost = u32::MAX; // Whatever ends a pod may take the last copy.
                }
                let announced = strike.trigger != Trigger::Now;
                let lasts = strike.fault.lasts().is_some() || strike.fault.call().is_some();
                self.wrong |= announced || lasts;
            }
            Instruction::Do(Action::Heal) => self.wrong = false,
            Instruction::Do(_) => {}
            Instruction::Expect(expectation) => self.expect(expectation)?,
        }
        // What makes no sense is refused by whoever reads it.
        let _ = self.story.tell(instruction);
        let is_too_much = self.lost > 1 || (self.lost == 1 && self.story.least < 3);
        if is_too_much && !self.may_lose_quorum {
            return Err("data is lost that a right operator cannot bring back");
        }
        Ok(())
    }

    fn expect(&mut self, expectation: &Expectation) -> Result<(), &'static str> {
        if self.story.refuses() {
            return Err("something is expected while Kubernetes refuses new pods or volumes");
        }
        let late = "something is expected while things may go wrong: `heal everything` comes first";
        match expectation {
            Expectation::Members { .. } if self.wrong => Err(late),
            Expectation::Members { .. } => {
                self.lost = 0;
                Ok(())
            }
            Expectation::Beside { .. } if self.wrong => Err(late),
            Expectation::Stays { .. } if self.wrong || self.lost > 0 => Err(late),
            Expectation::Stays { .. } if self.story.awaits_signer => {
                Err("nothing moves is expected while members get another certificate")
            }
            Expectation::NothingLeft { .. } | Expectation::OnlyVolumesLeft { .. } if self.wrong => {
                Err(late)
            }
            Expectation::WritesReadable | Expectation::SameData if self.wrong || self.lost > 0 => {
                Err(late)
            }
            Expectation::BackedUp { .. }
            | Expectation::Restored { .. }
            | Expectation::Drilled { .. }
            | Expectation::MomentStored { .. }
            | Expectation::MomentReadable
            | Expectation::BackupReadable
                if self.wrong =>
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

    fn judge(lines: &str) -> Result<(), &'static str> {
        let text = format!("cluster demo: size 3, version 3.5.21\nstep \"a\"\n{lines}");
        check(&parse(&text).unwrap_or_else(|wrong| panic!("{wrong:?}")))
    }

    #[test]
    fn what_is_wrong_has_to_be_healed_before_anything_is_expected() {
        let cut = "create the cluster\nin 5s: cut off the leader for 1h\n";
        let expect = "expect 3 members within 5m\n";
        assert!(judge(&format!("{cut}{expect}")).is_err());
        assert_eq!(judge(&format!("{cut}heal everything\n{expect}")), Ok(()));
    }

    #[test]
    fn nothing_is_expected_of_a_namespace_in_which_nothing_may_be_made() {
        let expect = "expect 3 members within 5m\n";
        let rule = "create the cluster\na ResourceQuota named rule exists\n";
        assert!(judge(&format!("{rule}{expect}")).is_err());
        let back = "delete the ResourceQuota named rule\n";
        assert_eq!(judge(&format!("{rule}{back}{expect}")), Ok(()));
    }

    #[test]
    fn members_restart_for_a_signer_whenever_he_signs() {
        let stays = "expect 3 members for 20s\n";
        assert_eq!(judge(&format!("create the cluster\n{stays}")), Ok(()));
        let signed = "create the cluster\nhave cert-manager sign the certificate\n";
        assert!(judge(&format!("{signed}{stays}")).is_err());
    }

    #[test]
    fn two_members_must_not_lose_their_data_before_the_first_is_replaced() {
        let lose = "lose the data of a follower\n";
        let expect = "expect 3 members within 5m\n";
        let twice = format!("create the cluster\n{expect}{lose}");
        assert!(judge(&format!("{twice}{lose}{expect}")).is_err());
        assert_eq!(judge(&format!("{twice}{expect}{lose}{expect}")), Ok(()));
        assert!(judge(&format!("create the cluster\nscale to 2\n{lose}")).is_err());
    }
}
