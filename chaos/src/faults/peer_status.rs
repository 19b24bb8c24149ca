//! A race in etcd's peer transport, after which the leader counts a healthy member as disconnected.

use super::{DEFAULT_FAULT_DEFINITION, FaultDefinition, ready_future};
use crate::world::{Ability, FaultState};

pub(super) static FAULTS: &[FaultDefinition] = &[FaultDefinition {
    name: "mark as inactive",
    syntax: "make the leader mark <member> as inactive",
    cause: "the leader counts the member as disconnected until it reconnects, although it works. \
            Seen on etcd 3.7.5, when a request to a recreated pod's old address timed out late",
    needs: &[Ability::MarkPeerInactive],
    probability: 0.03,
    is_drawn: false,
    can_hit: |_, observed, victim| {
        let pod = observed.pods.iter().find(|pod| pod.uid == victim.uid);
        pod.and_then(|it| it.member.as_ref()).is_some_and(|it| ![0, it.id].contains(&it.leader))
    },
    inject: |it| {
        let marked = it.pods().map(|pods| pods.runtime.mark_inactive_on_leader(&it.victim.uid));
        if matches!(marked, Ok(false)) {
            it.set_state(FaultState::NoEffect);
        }
        ready_future(marked.map(drop))
    },
    ..DEFAULT_FAULT_DEFINITION
}];
