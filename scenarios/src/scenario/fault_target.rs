//! Checks at parse time that each fault targets members or zones that can exist. If in doubt, it accepts the fault.

use chaos::{
    faults::ScheduledFault,
    targeting::{FaultTarget, FaultTrigger},
};

use super::{
    Action, Instruction, Span,
    actions::cluster::{CREATE, SCALE},
    lexer::Word,
    slot,
    state::require_condition,
};

/// Rejects faults whose target cannot exist at that line of the scenario, such as member 5 of a three-member cluster.
pub(super) struct FaultTargetValidator {
    /// An upper bound on the number of member pods, given the scenario lines checked so far. `None` if no bound is
    /// known, because an action or fault may have added pods.
    pub(super) pods: Option<u32>,
    pub(super) has_zones: bool,
}

impl FaultTargetValidator {
    /// Checks that the pod targeted by a fault instruction can exist at this point of the scenario. To know that,
    /// tracks the maximum possible number of pods, so call it for every instruction in order.
    pub(super) fn validate_instruction(&mut self, instruction: &Instruction) -> Result<(), String> {
        match instruction {
            Instruction::Do(Action::User(it))
                if it.matches_definition(&CREATE) || it.matches_definition(&SCALE) =>
            {
                self.pods = self.pods.map(|pods| pods.max(it.number_arg()));
            }
            Instruction::Do(Action::User(_)) => self.pods = None,
            Instruction::Do(Action::InjectFault(scheduled)) => {
                self.check_fault_target_and_rate(scheduled)?;
                self.pods = None;
            }
            _ => {}
        }
        Ok(())
    }

    fn check_fault_target_and_rate(&self, scheduled: &ScheduledFault) -> Result<(), String> {
        let ScheduledFault { trigger, fault } = scheduled;
        let is_too_fast = matches!(trigger, FaultTrigger::Every(span, _) if *span < Span::SECOND);
        let why = "a fault can repeat at most once per second: use `every 1s` or longer";
        require_condition(!is_too_fast, why)?;
        if let Some((one, other)) = fault.target().zip(fault.peer()) {
            let is_the_same =
                one == other && matches!(one, FaultTarget::Leader | FaultTarget::Ordinal(_));
            let why = "this fault needs exactly two different members, as in `partition the \
                       leader from a follower for 30s`";
            let has_group = one.selects_multiple_members() || other.selects_multiple_members();
            require_condition(!is_the_same && !has_group, why)?;
        }
        let pods = self.pods.filter(|_| *trigger == FaultTrigger::Now);
        fault.target().into_iter().chain(fault.peer()).try_for_each(|target| match (target, pods) {
            (FaultTarget::Zone, _) if !self.has_zones => {
                Err("this fault targets a zone, but there are no zones: add `volumes in zones` \
                     before the first step"
                    .to_owned())
            }
            (FaultTarget::Ordinal(ordinal), Some(pods)) if ordinal >= pods => Err(format!(
                "there is no {target} in a cluster of size {pods}: members are numbered from 0"
            )),
            (FaultTarget::Followers(count), Some(pods)) if count >= pods => Err(format!(
                "this fault targets {target}, but a cluster of size {pods} has at most {}, because \
                 one member is the leader",
                pods.saturating_sub(1)
            )),
            _ => Ok(()),
        })
    }
}

/// Returns an error message if `words` name a pod of another cluster, such as `other-0` when `cluster` is `demo`.
pub(super) fn find_wrong_cluster_name_problem(words: &[Word], cluster: &str) -> Option<String> {
    let mut pods = words.iter().filter_map(slot::parse_pod_name);
    let (name, ordinal) = pods.find(|(name, _)| !name.eq_ignore_ascii_case(cluster))?;
    Some(format!(
        "`{name}-{ordinal}` is not a pod of this cluster: did you mean `{cluster}-{ordinal}`?"
    ))
}
