//! The part of the model's state ([`World`]) that the operator can observe.
//!
//! [`OperatorView::cache_key`] encodes every input of the planner. Equal keys thus give equal plans, which can be
//! cached.

use jiff::{SignedDuration, Timestamp};

use crate::{
    packed::{self, BitWriter},
    world::{KubeObjectsState, MAX_MEMBERS, MemberState, Pod, World, all_pod_ordinals},
};

pub(crate) const FIXED_PLANNER_TIME: Timestamp = Timestamp::constant(1_800_000_000, 0);

/// How long ago the cluster last changed. The model has no clock, so it gives this same age to every past event, such
/// as a pod starting or a member going down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TimeSinceClusterChange {
    /// One second: shorter than every timeout of the planner.
    Young,
    /// 30 seconds: long enough for the planner's short delays to pass, but not for its long timeouts to expire.
    Settled,
    /// Ten minutes have passed since the change, which is long enough for all of the operator's timeouts to expire.
    Old,
}

impl TimeSinceClusterChange {
    pub(crate) const ALL: [Self; 3] = [Self::Young, Self::Settled, Self::Old];

    pub(crate) fn duration(self) -> SignedDuration {
        SignedDuration::from_secs(match self {
            Self::Young => 1,
            Self::Settled => 30,
            Self::Old => 600,
        })
    }
}

/// The cluster state as the operator observes it in one reconcile pass.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OperatorView {
    pub members: [MemberState; MAX_MEMBERS],
    pub answers: [bool; MAX_MEMBERS],
    pub leader: Option<u8>,
    pub kube: KubeObjectsState,
    pub age: TimeSinceClusterChange,
}

impl OperatorView {
    /// Returns the part of `world` that the operator can observe. A member answers the operator only if it is running
    /// and its current pod is in the operator's cache. The member with the ordinal `unreachable` never answers.
    #[must_use]
    pub(crate) fn from_world(
        world: &World,
        age: TimeSinceClusterChange,
        unreachable: Option<usize>,
    ) -> Self {
        let kube = *world.cached_kube_state();
        Self {
            members: world.members,
            answers: std::array::from_fn(|slot| {
                Some(slot) != unreachable
                    && world.is_pod_running(slot)
                    && world.is_cached_pod_current(slot)
                    && !matches!(kube.slots[slot].pod, Pod::Pending | Pod::None)
            }),
            leader: world.leader,
            kube,
            age,
        }
    }

    /// Returns the planner's entire input, packed into 114 bits.
    #[must_use]
    pub(crate) fn cache_key(&self) -> u128 {
        let (mut low, mut high) = (BitWriter::default(), BitWriter::default());
        for slot in all_pod_ordinals() {
            let writer = if slot < 3 { &mut low } else { &mut high };
            packed::pack_objects_of_ordinal(writer, &self.kube.slots[slot]);
            // The operator cannot observe whether a member has its data.
            writer.write_bits(self.members[slot].role.number(), 2);
            writer.write_bits(self.members[slot].published.number(), 2);
            writer.write_bits(u64::from(self.answers[slot]), 1);
        }
        packed::pack_kube_state(&mut high, &self.kube);
        high.write_bits(self.leader.map_or(7, u64::from), 3);
        high.write_bits(self.age as u64, 2);
        u128::from(low.into_word()) | u128::from(high.into_word()) << 64
    }
}
