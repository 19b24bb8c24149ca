//! Picks random settings for the simulated environment, such as latency, node count and clock skew, from a seed.
//!
//! Each seed changes only about half of the settings. If all were changed, one could mask the effect of another.

use rand::{RngExt, seq::IndexedRandom};
use simulator::determinism::Seed;

use crate::scenario::{ScenarioInfrastructure, Span};

/// Picks random infrastructure settings, such as latency and node count. Each has its own RNG, derived from `seed`.
pub(crate) fn random_environment(seed: Seed) -> ScenarioInfrastructure {
    let seed = seed.derive("environment");
    let span = |dimension, millis: &[u64]| {
        maybe_choose(seed, dimension, millis).and_then(Span::from_millis)
    };
    let is_drawn = |dimension, odds| seed.derive("rare").stream(dimension).random_bool(odds);
    let default = ScenarioInfrastructure::default();
    ScenarioInfrastructure {
        // Large factors are rare, because they make a run several times as expensive.
        kubernetes_slowdown: maybe_choose(seed, "timings", &[2, 2, 3, 3, 5, 5, 10, 20, 50])
            .unwrap_or(default.kubernetes_slowdown),
        dns_cache: span("DNS cache", &[1_000, 5_000, 30_000]),
        latency: span("latency", &[2, 5, 10, 25]),
        nodes: maybe_choose(seed, "nodes", &[4, 5, 6]).unwrap_or(default.nodes),
        // Taints are rare, because every spec then needs a toleration.
        tainted: maybe_choose(seed, "taint", &[true, false, false]).unwrap_or(default.tainted),
        clock_skew: span("clock skew", &[1_000, 5_000, 30_000, 120_000]),
        snapshot_transfer: span("store", &[1_000, 5_000, 20_000, 90_000]),
        two_operators: maybe_choose(seed, "operators", &[true]).unwrap_or(default.two_operators),
        late_node: span("late node", &[5_000, 25_000, 90_000])
            .filter(|_| is_drawn("late node", 0.4)),
        volume_attachment: span("attachment", &[1_000, 5_000, 15_000])
            .filter(|_| is_drawn("attachment", 0.4)),
        disk_speed: None,
        requires_probes: is_drawn("probes", 0.08),
        requires_unique_selectors: is_drawn("selectors", 0.08),
        denies_metrics: is_drawn("mesh", 0.05),
    }
}

/// Picks one of `values` at random, or `None` with a probability of 50%. The choice is determined by `seed` and
/// `stream_label`.
fn maybe_choose<T: Copy>(seed: Seed, stream_label: &str, values: &[T]) -> Option<T> {
    let mut random = seed.stream(stream_label);
    values.choose(&mut random).copied().filter(|_| random.random_bool(0.5))
}

impl ScenarioInfrastructure {
    /// Returns the factor by which to multiply a scenario's timeouts in this environment.
    ///
    /// Slow Kubernetes, DNS caching and slow snapshot transfers each raise the factor, because they delay pod starts.
    /// Small delays add up: about ten pods may have to start, one after another, within a timeout of a few minutes.
    pub(crate) fn scenario_timeout_multiplier(&self) -> u32 {
        const POD_START_DELAY_SECS_PER_TIMEOUT_FACTOR: u64 = 15;
        let seconds = |span: Option<Span>| span.map_or(0, |span| span.duration().as_secs());
        let per_start = u64::from(self.kubernetes_slowdown.saturating_sub(1)) * 2
            + seconds(self.dns_cache)
            + seconds(self.volume_attachment) * 2
            + seconds(self.snapshot_transfer) / 3;
        u32::try_from(1 + per_start.div_ceil(POD_START_DELAY_SECS_PER_TIMEOUT_FACTOR))
            .unwrap_or(u32::MAX)
    }
}

#[cfg(test)]
mod tests {
    use std::mem::discriminant;

    use super::*;
    use crate::scenario::parse;

    const CLUSTER: &str = "cluster demo: size 3, version 3.6.16\n";
    const STEP: &str = "step \"a\"\ncreate the cluster\n";

    #[test]
    fn a_drawn_environment_prints_and_parses_back() {
        let mut scenario = parse(&format!("{CLUSTER}{STEP}")).expect("a scenario");
        for seed in 0..50 {
            scenario.surroundings.environment = random_environment(Seed(seed));
            assert_eq!(parse(&scenario.to_string()).as_ref(), Ok(&scenario));
        }
    }

    #[test]
    fn a_setting_that_is_stated_twice_is_rejected() {
        let text = format!("{CLUSTER}packets take up to 5ms\npackets take up to 9ms\n{STEP}");
        assert_eq!(parse(&text).expect_err("a conflict")[0].line, 3);
    }

    #[test]
    fn timings_vary_in_half_of_the_seeds_and_the_other_dimensions_in_fewer() {
        let mut settings: Vec<_> = (0..400)
            .flat_map(|seed| random_environment(Seed(seed)).non_default_settings())
            .collect();
        let mut counts = Vec::new();
        while let Some(kind) = settings.first().map(discriminant) {
            counts.push(settings.extract_if(.., |it| discriminant(it) == kind).count());
        }
        assert_eq!(counts.len(), 13);
        counts.sort_unstable();
        assert!(counts[..6].iter().all(|count| (10..110).contains(count)), "{counts:?}");
        assert!(counts[6..].iter().all(|count| (160..240).contains(count)), "{counts:?}");
    }

    #[test]
    fn deadlines_grow_only_in_a_slow_environment() {
        let default = ScenarioInfrastructure::default();
        let dns_cache = Span::from_millis(30_000);
        for (environment, multiplier) in [
            (ScenarioInfrastructure { nodes: 6, tainted: true, ..default }, 1),
            (ScenarioInfrastructure { kubernetes_slowdown: 50, ..default }, 8),
            (ScenarioInfrastructure { dns_cache, ..default }, 3),
        ] {
            assert_eq!(environment.scenario_timeout_multiplier(), multiplier);
        }
    }
}
