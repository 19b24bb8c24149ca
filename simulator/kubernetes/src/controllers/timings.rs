//! Latencies and periods of the simulated control plane.
//!
//! Invariants: delays are drawn from the control plane's own seeded RNG, so runs are reproducible.

use jiff::SignedDuration;
use rand::{RngExt, SeedableRng, rngs::SmallRng};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DelayRange {
    pub least: SignedDuration,
    /// The upper bound of the random delay, inclusive.
    pub most: SignedDuration,
}

impl DelayRange {
    #[must_use]
    pub(crate) const fn millis(min_millis: i64, max_millis: i64) -> Self {
        Self {
            least: SignedDuration::from_millis(min_millis),
            most: SignedDuration::from_millis(max_millis),
        }
    }

    #[cfg(test)]
    pub(crate) const NONE: Self = Self::millis(0, 0);
}

/// All delays of the control plane. The defaults match an idle three-node Kubernetes 1.34 cluster, where a pod runs
/// about a second after its creation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Timings {
    /// Delay from an object change until a controller reconciles it (watch event plus work queue).
    pub controller: DelayRange,
    /// Delay from a Certificate change until cert-manager has issued the certificate.
    pub signing: DelayRange,
    /// Delay until the scheduler binds a pending pod to a node.
    pub scheduler: DelayRange,
    /// Delay from selecting a node for a PVC until its volume is provisioned.
    pub provision: DelayRange,
    /// Delay from a pod or Service change until the endpoints are written.
    pub endpoints: DelayRange,
    /// Delay until the garbage collector processes a change.
    pub garbage: DelayRange,
    /// Delay until the kubelet processes a change to one of its pods.
    pub kubelet: DelayRange,
    /// Time to attach a ReadWriteOnce volume to a node, and again to detach it. Zero by default, as for a shared file
    /// system, which several nodes can mount at once.
    pub attach: SignedDuration,
    /// Time to mount a pod's volumes. The kubelet polls for them every 300 ms.
    pub mount: DelayRange,
    /// Time to create a pod sandbox and its network.
    pub sandbox: DelayRange,
    /// Time to create and start a container whose image is already pulled.
    pub container_start: DelayRange,
    /// Delay from the exit of a deleted pod's last container until the pod object is removed.
    pub teardown: DelayRange,
    /// Interval at which the kubelet polls the runtime. It notices a container's state change only at the next poll.
    pub relist: SignedDuration,
    /// Interval at which the kubelet resyncs an unchanged pod, which refreshes mounted ConfigMaps and Secrets. Real
    /// kubelets use 60 s plus up to 50 % jitter.
    pub sync: DelayRange,
    /// Delay from an EndpointSlice write until cluster DNS serves it.
    pub dns: DelayRange,
    /// TTL of cached DNS answers. Zero by default, because kubeadm's configuration disables the cache for cluster
    /// names.
    pub dns_cache: SignedDuration,
    /// TTL of cached negative DNS answers (NXDOMAIN).
    pub dns_negative_cache: SignedDuration,
    /// Delay from an EndpointSlice write until nodes route Service traffic accordingly.
    pub proxy: DelayRange,
    /// Time for which a node without heartbeats stays ready (`--node-monitor-grace-period`).
    pub node_grace: SignedDuration,
    /// Interval between checks of node heartbeats (`--node-monitor-period`).
    pub node_monitor: SignedDuration,
    pub heartbeat: SignedDuration,
}

impl Default for Timings {
    fn default() -> Self {
        Self {
            controller: DelayRange::millis(5, 20),
            signing: DelayRange::millis(100, 1000),
            scheduler: DelayRange::millis(5, 20),
            provision: DelayRange::millis(40, 80),
            endpoints: DelayRange::millis(20, 60),
            garbage: DelayRange::millis(20, 80),
            kubelet: DelayRange::millis(5, 25),
            attach: SignedDuration::ZERO,
            mount: DelayRange::millis(300, 320),
            sandbox: DelayRange::millis(120, 220),
            container_start: DelayRange::millis(60, 140),
            teardown: DelayRange::millis(300, 500),
            relist: SignedDuration::from_secs(1),
            sync: DelayRange::millis(60_000, 90_000),
            dns: DelayRange::millis(20, 100),
            dns_cache: SignedDuration::ZERO,
            dns_negative_cache: SignedDuration::ZERO,
            proxy: DelayRange::millis(20, 100),
            node_grace: SignedDuration::from_secs(50),
            node_monitor: SignedDuration::from_secs(5),
            heartbeat: SignedDuration::from_secs(10),
        }
    }
}

impl Timings {
    /// Returns these timings with every latency multiplied by `factor`, to simulate a cluster under load. Periods and
    /// timeouts are settings that load does not affect, so they stay the same.
    #[must_use]
    pub fn slowed_by(mut self, factor: i32) -> Self {
        let reactions = [
            &mut self.controller,
            &mut self.signing,
            &mut self.scheduler,
            &mut self.provision,
            &mut self.endpoints,
            &mut self.garbage,
            &mut self.kubelet,
            &mut self.mount,
            &mut self.sandbox,
            &mut self.container_start,
            &mut self.teardown,
            &mut self.dns,
            &mut self.proxy,
        ];
        for delay in reactions {
            *delay = DelayRange { least: delay.least * factor, most: delay.most * factor };
        }
        self
    }
}

#[derive(Debug)]
pub(crate) struct DelaySampler {
    rng: SmallRng,
}

impl DelaySampler {
    #[must_use]
    pub(crate) fn new(seed: u64) -> Self {
        Self { rng: SmallRng::seed_from_u64(seed) }
    }

    /// Draws a duration uniformly from the given range.
    pub(crate) fn sample_delay(&mut self, delay: DelayRange) -> SignedDuration {
        let spread = (delay.most - delay.least).as_micros();
        let spread = i64::try_from(spread).unwrap_or(i64::MAX);
        if spread <= 0 {
            return delay.least;
        }
        delay.least + SignedDuration::from_micros(self.rng.random_range(0..=spread))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_delay_stays_between_its_bounds_and_follows_its_seed() {
        let delay = DelayRange::millis(10, 20);
        let draw = |seed| {
            let mut draw = DelaySampler::new(seed);
            (0..100).map(|_| draw.sample_delay(delay)).collect::<Vec<_>>()
        };
        assert_eq!(draw(1), draw(1));
        assert_ne!(draw(1), draw(2));
        assert!(draw(1).iter().all(|drawn| (delay.least..=delay.most).contains(drawn)));
        assert_eq!(DelaySampler::new(1).sample_delay(DelayRange::NONE), SignedDuration::ZERO);
    }
}
