//! The structure of all recovery advice, and its one renderer.
//!
//! Invariants: an option states its consequence before its command. The approvals are in the order of their commands.

use crate::{
    api::{NextStep, StepAction, StepLoss},
    cluster::identity::ClusterIdentity,
    plan::{Approval, text::capitalize},
};

/// A problem and the ways out of it.
pub(super) struct Advice {
    /// Sentences, without their full stops, that say what is wrong and what applies to all options.
    pub(super) problem: Vec<String>,
    /// The clause that says when to act at all, such as "if you cannot bring back the node".
    pub(super) only_if: Option<&'static str>,
    /// The recommended option comes first.
    pub(super) options: Vec<RecoveryOption>,
}

pub(super) struct RecoveryOption {
    /// What the option achieves, as an imperative.
    pub(super) goal: String,
    /// What the user keeps or loses.
    consequence: String,
    /// Completes "to ..., run this command".
    purpose: &'static str,
    steps: Vec<Step>,
    loses: StepLoss,
    /// The actions that the user must take before the approvals.
    manual_actions: Vec<StepAction>,
    is_in_message: bool,
}

pub(super) enum Step {
    /// An instruction, with any command in backticks.
    Manual(String),
    /// The command that sets an approval annotation.
    Approve { command: String, approval: Approval },
}

/// Advice as the status shows it: a message, the approval annotations that its commands set, and its options.
#[derive(Default)]
pub(in crate::plan) struct RecoveryAdvice {
    pub(in crate::plan) message: String,
    pub(in crate::plan) approvals: Vec<Approval>,
    pub(in crate::plan) options: Vec<NextStep>,
}

impl Step {
    pub(super) fn approve(identity: &ClusterIdentity, approval: Approval) -> Self {
        Self::Approve { command: approval.kubectl_command(identity), approval }
    }
}

impl RecoveryOption {
    pub(super) fn new(
        goal: impl Into<String>,
        consequence: impl Into<String>,
        steps: impl IntoIterator<Item = Step>,
    ) -> Self {
        let steps = steps.into_iter().collect();
        Self {
            goal: goal.into(),
            consequence: consequence.into(),
            purpose: "do so",
            steps,
            loses: StepLoss::RecentWrites,
            manual_actions: Vec::new(),
            is_in_message: true,
        }
    }

    /// Replaces the default, [`StepLoss::RecentWrites`].
    pub(super) fn losing(self, loses: StepLoss) -> Self {
        Self { loses, ..self }
    }

    pub(super) fn with_actions(self, actions: impl IntoIterator<Item = StepAction>) -> Self {
        Self { manual_actions: actions.into_iter().collect(), ..self }
    }

    /// The next steps list every last resort, but the message names only those that are likely to be needed.
    pub(super) fn shown_in_message_if(self, is_in_message: bool) -> Self {
        Self { is_in_message, ..self }
    }

    fn to_next_step(&self, only_if: Option<&str>) -> NextStep {
        let approvals = self.steps.iter().filter_map(|step| match step {
            Step::Approve { approval, .. } => Some(approval.action()),
            Step::Manual(_) => None,
        });
        let goal = only_if.map_or_else(|| self.goal.clone(), |it| format!("{}, {it}", self.goal));
        NextStep::new(goal, self.loses, self.manual_actions.iter().cloned().chain(approvals))
    }

    /// Names the steps' purpose, for an option whose consequence mentions another action.
    pub(super) fn with_purpose(self, purpose: &'static str) -> Self {
        Self { purpose, ..self }
    }
}

impl Advice {
    /// Renders the advice as one paragraph. It starts in lower case, so that it can continue a sentence.
    pub(super) fn render(mut self) -> RecoveryAdvice {
        let (mut sentences, mut approvals) = (self.problem, Vec::new());
        let options = self.options.iter().map(|it| it.to_next_step(self.only_if)).collect();
        self.options.retain(|it| it.is_in_message);
        let has_choice = self.options.len() > 1;
        let lead_in = self.only_if.map(|it| format!("{it}, ")).unwrap_or_default();
        sentences.extend(has_choice.then(|| format!("{lead_in}read all options and choose one")));
        for (option, number) in self.options.into_iter().zip(1_u32..) {
            let label = if has_choice { format!("option {number}: ") } else { lead_in.clone() };
            sentences.extend([format!("{label}{}", option.goal), option.consequence]);
            for (index, step) in option.steps.into_iter().enumerate() {
                let instruction = match step {
                    Step::Manual(instruction) => instruction,
                    Step::Approve { command, approval } => {
                        approvals.push(approval);
                        format!("run this command as is: {command}")
                    }
                };
                sentences.push(match index {
                    0 => format!("to {}, {instruction}", option.purpose),
                    _ => format!("then {instruction}"),
                });
            }
        }
        sentences.iter_mut().skip(1).for_each(|it| *it = capitalize(it));
        RecoveryAdvice { message: sentences.join(". "), approvals, options }
    }
}
