//! Predicts whether a fault's trigger will fire during a scenario step.
//!
//! Some faults start only when the cluster reaches a given state, or when the operator makes a given API call. The
//! generator uses the prediction to avoid faults that would never start.

use chaos::{
    faults::ScheduledFault,
    targeting::{AwaitedClusterState, FaultTrigger, OperatorCall},
};

/// The probability that the generator keeps a fault whose trigger, such as "a learner exists", is not expected in the
/// current step. Such faults are worth keeping, because a repair or a restore can still trigger them.
pub(super) const FAULT_WITH_UNLIKELY_TRIGGER_PROBABILITY: f64 = 0.1;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ResizeDirection {
    pub(super) grows: bool,
    pub(super) shrinks: bool,
}

impl ResizeDirection {
    /// Whether the event that the fault `scheduled` waits for, such as a `MemberAdd` call, occurs during this resize.
    pub(super) fn will_trigger_fault(self, scheduled: &ScheduledFault) -> bool {
        let has_situation = match scheduled.trigger {
            FaultTrigger::When(AwaitedClusterState::Learner | AwaitedClusterState::Unstarted) => {
                self.grows
            }
            FaultTrigger::When(AwaitedClusterState::PodGoing) => self.shrinks,
            FaultTrigger::When(AwaitedClusterState::NoLeader) => false,
            FaultTrigger::Now | FaultTrigger::In(_) | FaultTrigger::Every(..) => true,
        };
        let has_call =
            scheduled.fault.triggering_call_number_and_kind().is_none_or(|(_, call)| match call {
                OperatorCall::MemberAdd | OperatorCall::MemberPromote => self.grows,
                OperatorCall::MemberRemove | OperatorCall::Deletion => self.shrinks,
                OperatorCall::MoveLeader => false,
                OperatorCall::Write
                | OperatorCall::ConfigWrite
                | OperatorCall::StatefulSetWrite
                | OperatorCall::StatusWrite => self.grows || self.shrinks,
            });
        has_situation && has_call
    }
}

#[cfg(test)]
mod tests {
    use chaos::faults::Fault;

    use super::*;

    #[test]
    fn only_a_step_that_grows_the_cluster_has_a_learner() {
        let fault = Fault::from_name("kill").expect("a kind of fault");
        let scheduled =
            ScheduledFault { trigger: FaultTrigger::When(AwaitedClusterState::Learner), fault };
        assert!(ResizeDirection { grows: true, shrinks: false }.will_trigger_fault(&scheduled));
        assert!(!ResizeDirection { grows: false, shrinks: true }.will_trigger_fault(&scheduled));
    }
}
