//! Draws the faults of unscripted scenarios. They can be of any kind, suit any cluster size, and last up to 15 minutes.

use std::time::Duration;

use chaos::{
    Span,
    faults::{Fault, FaultLocation},
    targeting::{FaultDamageKind, FaultTarget, OperatorCall, TargetRole},
};
use rand::{RngExt, rngs::SmallRng, seq::IndexedRandom};
use simulator::determinism::Seed;

use super::{draw_log_uniform, with_random_amount};

const MIN_FAULT_DURATION: Duration = Duration::from_millis(500);
/// The maximum duration of a short fault, which ends before any of the [`FAILURE_DETECTION_TIMEOUTS_SECS`] expires.
const MAX_SHORT_FAULT_DURATION: Duration = Duration::from_secs(45);
const MAX_FAULT_DURATION: Duration = Duration::from_secs(15 * 60);
/// The maximum duration of a fault that is expensive to simulate. It is still long enough to outlast the node monitor
/// grace period (50 s) and the operator's member timeout (60 s).
const MAX_DURATION_OF_SLOW_TO_SIMULATE_FAULT: Duration = Duration::from_secs(70);

/// Some faults are timed to end just before or just after one of these timeouts:
/// - 50 s: Kubernetes' node monitor grace period.
/// - 60 s: the operator's member timeout.
/// - 300 s: the operator's learner timeout, and a pod's default toleration of an unreachable node.
const FAILURE_DETECTION_TIMEOUTS_SECS: [u64; 3] = [50, 60, 300];

/// The probability that an unscripted (fully random) scenario enables a fault kind whose definition has `odds: 0`.
/// Other generated scenarios never enable such a kind at random.
const DEFAULT_FAULT_KIND_PROBABILITY: f64 = 0.5;

/// Picks random faults for an unscripted scenario, which is one made of random user actions.
pub(super) struct UnscriptedFaultPicker {
    random: SmallRng,
    kinds: Vec<Fault>,
}

impl UnscriptedFaultPicker {
    pub(super) fn new(seed: Seed, allowed: &[Fault]) -> Self {
        let mut random = seed.stream("unscripted faults");
        let mut kinds = allowed.to_vec();
        kinds.retain(|kind| {
            let odds = kind.definition().probability;
            random.random_bool(if odds > 0.0 { odds } else { DEFAULT_FAULT_KIND_PROBABILITY })
        });
        if kinds.is_empty() {
            kinds.extend(allowed.choose(&mut random));
        }
        Self { random, kinds }
    }

    pub(super) fn draw_fault(&mut self) -> Option<Fault> {
        let kind = *self.kinds.choose(&mut self.random)?;
        if kind.definition().damage == Some(FaultDamageKind::Database) {
            // Two simulated bit flips give the same hash, and would outvote the healthy member.
            self.kinds.retain(|other| *other != kind);
        }
        let mut fault = kind
            .with_target(self.pick_random_target(&kind)?)
            .with_duration(self.pick_fault_duration(&kind)?);
        if fault.peer().is_some() {
            fault = fault.with_other_end_of_link(FaultTarget::Any);
        }
        if fault.client_traffic_multiplier().is_some() {
            fault = fault.with_traffic_multiplier(self.random.random_range(2..=10));
        }
        fault = with_random_amount(fault, &mut self.random)?;
        // Prefer the generic write trigger, the only call that the operator is certain to make.
        Some(match self.random.random_bool(0.8) {
            true => fault.with_trigger_call(self.random.random_range(1..=8), OperatorCall::Write),
            false => fault.with_trigger_call(1, OperatorCall::ALL.choose(&mut self.random)?.1),
        })
    }

    fn pick_random_target(&mut self, kind: &Fault) -> Option<FaultTarget> {
        const FAULT_TARGET_WEIGHTS: [(FaultTarget, usize); 6] = [
            (FaultTarget::Any, 6),
            (FaultTarget::OrAny(TargetRole::Leader), 7),
            (FaultTarget::OrAny(TargetRole::Follower), 2),
            (FaultTarget::OrAny(TargetRole::Learner), 2),
            (FaultTarget::OrAny(TargetRole::Majority), 2),
            (FaultTarget::All, 1),
        ];
        let definition = kind.definition();
        let removes_nodes = definition.place == FaultLocation::Node && definition.destroys_data;
        let hits_one = kind.peer().is_some()
            || kind.hits_zone()
            || definition.damage.is_some()
            || removes_nodes;
        let all = FAULT_TARGET_WEIGHTS.into_iter();
        let possible = all.filter(|(target, _)| !(hits_one && target.selects_multiple_members()));
        let weighted: Vec<FaultTarget> =
            possible.flat_map(|(target, weight)| std::iter::repeat_n(target, weight)).collect();
        weighted.choose(&mut self.random).copied()
    }

    /// Picks a fault duration: 70% are short, 10% long, and 20% near one of [`FAILURE_DETECTION_TIMEOUTS_SECS`].
    fn pick_fault_duration(&mut self, kind: &Fault) -> Option<Span> {
        let random = &mut self.random;
        let drawn = match random.random_range(0..10) {
            0..7 => draw_log_uniform(random, MIN_FAULT_DURATION, MAX_SHORT_FAULT_DURATION)?,
            7..9 => {
                let timeout = FAILURE_DETECTION_TIMEOUTS_SECS.choose(random)?;
                Span::from_millis(random.random_range(timeout - 5..=timeout + 20) * 1_000)?
            }
            _ => draw_log_uniform(random, MAX_SHORT_FAULT_DURATION, MAX_FAULT_DURATION)?,
        };
        let is_expensive = kind.definition().is_expensive;
        let longest =
            if is_expensive { MAX_DURATION_OF_SLOW_TO_SIMULATE_FAULT } else { MAX_FAULT_DURATION };
        Span::from_millis(u64::try_from(drawn.duration().min(longest).as_millis()).ok()?)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::{
        fuzz::swarm::FaultGenerator,
        scenario::{Action, Instruction, parse},
    };

    fn draw_faults(seed: u64) -> Vec<Fault> {
        let mut swarm = FaultGenerator::new(Seed(seed), &Fault::one_of_each_kind());
        (0..30).filter_map(|_| swarm.draw_unscripted_fault()).collect()
    }

    #[test]
    fn every_kind_is_drawn_and_parses_back_for_a_cluster_of_one() {
        let mut kinds = BTreeSet::new();
        let is_new =
            |it: &Fault| kinds.insert((it.kind_name(), it.definition().syntax, it.target()));
        for fault in (0..100).flat_map(draw_faults).filter(is_new) {
            let text = format!(
                "cluster demo: size 1, version 3.6.16\n\
                 traffic: 1 puts and 1 reads per second over 8 keys\n\
                 step \"a\"\ncreate the cluster\n{fault}"
            );
            let read = parse(&text).unwrap_or_else(|wrong| panic!("{wrong:?}"));
            let Instruction::Do(Action::InjectFault(read)) = &read.steps[0].instructions[1] else {
                panic!("{fault} is not read as a fault");
            };
            assert_eq!(read.fault, fault);
        }
        let rows: BTreeSet<_> = kinds.iter().map(|(_, words, _)| words).collect();
        assert_eq!(rows.len(), Fault::one_of_each_kind().len());
    }

    #[test]
    fn most_faults_are_short_and_some_outlast_every_timeout() {
        let lasting = (0..100).flat_map(draw_faults).filter_map(|fault| fault.duration());
        let seconds: Vec<u64> = lasting.map(|span| span.duration().as_secs()).collect();
        let percent = |range: std::ops::RangeInclusive<u64>| {
            seconds.iter().filter(|it| range.contains(it)).count() * 100 / seconds.len()
        };
        assert!(percent(0..=45) >= 60);
        assert!(percent(46..=80) >= 10);
        assert!(percent(295..=320) >= 4);
        assert!(percent(321..=900) >= 2);
        assert_eq!(percent(0..=900), 100);
    }

    #[test]
    fn a_seed_flips_at_most_one_bit() {
        let is_flip = |it: &Fault| it.definition().damage == Some(FaultDamageKind::Database);
        let flips = |seed| draw_faults(seed).into_iter().filter(is_flip).count();
        assert_eq!((0..100).map(flips).max(), Some(1));
    }
}
