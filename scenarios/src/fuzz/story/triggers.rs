//! Predicts the cluster states and operator calls that a step causes, so that the generator picks faults whose triggers
//! fire.

use chaos::fault::{Call, Situation, Trigger};

use crate::faults::ScheduledFault;

/// The probability of keeping a fault whose trigger is unlikely to fire. Repairs and restores sometimes fire such
/// triggers.
pub(super) const UNLIKELY_KEPT: f64 = 0.1;

/// How a step changes the number of members.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Resizes {
    pub(super) grows: bool,
    pub(super) shrinks: bool,
}

impl Resizes {
    /// Whether the step causes the cluster state and the operator call that this fault waits for.
    pub(super) fn will_trigger(self, scheduled: &ScheduledFault) -> bool {
        let has_situation = match scheduled.trigger {
            Trigger::When(Situation::Learner | Situation::Unstarted) => self.grows,
            Trigger::When(Situation::PodGoing) => self.shrinks,
            Trigger::When(Situation::NoLeader) => false,
            Trigger::Now | Trigger::In(_) | Trigger::Every(..) => true,
        };
        let has_call = scheduled.fault.call().is_none_or(|(_, call)| match call {
            Call::MemberAdd | Call::MemberPromote => self.grows,
            Call::MemberRemove | Call::Deletion => self.shrinks,
            Call::MoveLeader => false,
            Call::Write | Call::ConfigWrite | Call::StatefulSetWrite | Call::StatusWrite => {
                self.grows || self.shrinks
            }
        });
        has_situation && has_call
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::faults::Fault;

    #[test]
    fn only_a_step_that_grows_the_cluster_has_a_learner() {
        let fault = Fault::named("kill").expect("a kind of fault");
        let scheduled = ScheduledFault { trigger: Trigger::When(Situation::Learner), fault };
        assert!(Resizes { grows: true, shrinks: false }.will_trigger(&scheduled));
        assert!(!Resizes { grows: false, shrinks: true }.will_trigger(&scheduled));
    }
}
