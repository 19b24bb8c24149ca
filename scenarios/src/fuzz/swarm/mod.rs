//! Picks random faults from a seed, using swarm testing (Groce et al., "Swarm testing", ISSTA 2012).
//!
//! Each seed disables about half of the fault kinds. The remaining kinds are then picked more often, so that otherwise
//! rare combinations of them occur.
//!
//! Invariant: the same seed gives the same faults.

pub(crate) mod environment;
mod unscripted;

use std::time::Duration;

use chaos::{
    Span,
    faults::{Fault, ScheduledFault},
    targeting::{AwaitedClusterState, FaultTarget, FaultTrigger, OperatorCall, TargetRole},
};
use rand::{RngExt, rngs::SmallRng, seq::IndexedRandom};
use simulator::determinism::Seed;

use self::unscripted::UnscriptedFaultPicker;

const MAX_FAULT_DURATION: Duration = Duration::from_secs(60);

/// Draws random faults from a seed-specific subset of the fault kinds (swarm testing).
pub(crate) struct FaultGenerator {
    random: SmallRng,
    /// All fault kinds that this fuzzing campaign may inject.
    allowed: Vec<Fault>,
    /// The fault kinds that can currently be drawn: a random subset of `allowed`.
    kinds: Vec<Fault>,
    unscripted: UnscriptedFaultPicker,
}

impl FaultGenerator {
    /// Creates a generator that draws from a random subset of `allowed_kinds`.
    #[must_use]
    pub(crate) fn new(seed: Seed, allowed_kinds: &[Fault]) -> Self {
        let mut random = seed.stream("swarm");
        let allowed = allowed_kinds.to_vec();
        let drawable: Vec<Fault> =
            allowed_kinds.iter().copied().filter(|kind| kind.definition().is_drawn).collect();
        let mut kinds = drawable.clone();
        kinds.retain(|kind| random.random_bool(kind.definition().probability));
        if kinds.is_empty() {
            kinds.extend(drawable.choose(&mut random));
        }
        let unscripted = UnscriptedFaultPicker::new(seed, &allowed);
        Self { random, allowed, kinds, unscripted }
    }

    /// Picks the next random fault for an unscripted (fully random) scenario. Returns `None` if no kind is enabled.
    ///
    /// The fault suits any cluster size and lasts up to 15 minutes. It can be of any kind that was passed to
    /// [`FaultGenerator::new`], even a kind that [`Self::pick_random_scheduled_fault`] never picks.
    pub(crate) fn draw_unscripted_fault(&mut self) -> Option<Fault> {
        self.unscripted.draw_fault()
    }

    /// Returns the fault kind with this name, or `None` if the campaign excludes it.
    #[must_use]
    pub(crate) fn find_allowed_fault_kind(&self, name: &str) -> Option<Fault> {
        self.allowed.iter().copied().find(|it| it.kind_name() == name)
    }

    /// Returns true with the given probability. Uses the random number generator for faults, so that calling it does
    /// not change which user actions a seed generates.
    pub(crate) fn random_bool(&mut self, probability: f64) -> bool {
        self.random.random_bool(probability)
    }

    /// Picks a random fault and its trigger. The trigger is either a delay of at most `max_delay`, or the cluster
    /// reaching a randomly chosen state. Returns `None` if no fault kind is enabled.
    pub(crate) fn pick_random_scheduled_fault(
        &mut self,
        max_delay: Duration,
    ) -> Option<ScheduledFault> {
        let kind = *self.kinds.choose(&mut self.random)?;
        let target = self.pick_random_fault_target();
        let lasts =
            draw_log_uniform(&mut self.random, Duration::from_millis(500), MAX_FAULT_DURATION)?;
        let mut fault = with_random_amount(kind, &mut self.random)?;
        fault = fault.with_target(target).with_duration(lasts);
        if fault.triggering_call_number_and_kind().is_some() {
            let (_, call) = *OperatorCall::ALL.choose(&mut self.random)?;
            let last = if call == OperatorCall::Write { 12 } else { 2 };
            fault = fault.with_trigger_call(self.random.random_range(1..=last), call);
        }
        let trigger = if self.random.random_bool(0.25) {
            let (_, situation) = *AwaitedClusterState::ALL.choose(&mut self.random)?;
            FaultTrigger::When(situation)
        } else {
            let shortest = Duration::from_millis(1);
            FaultTrigger::In(draw_log_uniform(&mut self.random, shortest, max_delay)?)
        };
        Some(ScheduledFault { trigger, fault })
    }

    fn pick_random_fault_target(&mut self) -> FaultTarget {
        match self.random.random_range(0..6) {
            0 | 1 => FaultTarget::Leader,
            2 => FaultTarget::OrAny(TargetRole::Follower),
            3 => FaultTarget::OrAny(TargetRole::Learner),
            // Every cluster has a member 0, and the operator treats it specially.
            _ if self.random.random_range(0..5_u32) == 0 => FaultTarget::Ordinal(0),
            _ => FaultTarget::Any,
        }
    }
}

/// Draws the delay or the packet loss of `fault`, if it has one.
fn with_random_amount(fault: Fault, random: &mut SmallRng) -> Option<Fault> {
    if fault.packet_loss_percent().is_some() {
        return Some(fault.with_packet_loss(*[1, 2, 5, 10, 20, 30, 50].choose(random)?));
    }
    let (least, most) = match (fault.delay(), fault.target()) {
        (None, _) => return Some(fault),
        // A member's delays range from harmless to longer than the election timeout.
        (Some(_), Some(_)) => (Duration::from_millis(10), Duration::from_millis(1500)),
        (Some(_), None) => (Duration::from_millis(100), Duration::from_secs(30)),
    };
    Some(fault.with_delay(draw_log_uniform(random, least, most)?))
}

/// Draws a duration from a log-uniform distribution, so that every order of magnitude is equally likely.
fn draw_log_uniform(random: &mut SmallRng, shortest: Duration, longest: Duration) -> Option<Span> {
    let ratio = longest.as_secs_f64().max(0.002) / shortest.as_secs_f64();
    let power: f64 = random.random_range(0.0..1.0);
    let millis = shortest.as_millis() as f64 * ratio.max(1.0).powf(power);
    let millis = millis as u64;
    // Round for readability; more precision finds no more bugs.
    let coarse = match millis {
        0..=99 => millis.max(1),
        100..=999 => millis / 10 * 10,
        1_000..=9_999 => millis / 100 * 100,
        _ => millis / 1_000 * 1_000,
    };
    Span::from_millis(coarse)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn draw_faults(seed: u64, count: usize) -> Vec<ScheduledFault> {
        let mut swarm = FaultGenerator::new(Seed(seed), &Fault::one_of_each_kind());
        (0..count)
            .filter_map(|_| swarm.pick_random_scheduled_fault(Duration::from_secs(30)))
            .collect()
    }

    #[test]
    fn the_same_seed_draws_the_same_faults() {
        assert_eq!(draw_faults(7, 40), draw_faults(7, 40));
        assert_ne!(draw_faults(7, 40), draw_faults(8, 40));
        assert_eq!(draw_faults(7, 40).len(), 40);
    }

    #[test]
    fn over_many_seeds_every_kind_is_drawn_and_each_seed_leaves_some_out() {
        let kinds = |seed: u64| {
            BTreeSet::from_iter(draw_faults(seed, 60).iter().map(|it| it.fault.kind_name()))
        };
        let all: BTreeSet<_> = (0..200).flat_map(kinds).collect();
        let drawn = Fault::one_of_each_kind()
            .into_iter()
            .filter(|kind| kind.definition().is_drawn && kind.definition().probability > 0.0);
        assert_eq!(all.len(), drawn.count());
        assert!((0..20).all(|seed| kinds(seed).len() < all.len()));
    }
}
