//! What a pod's worker is lent for one step of its kubelet: the cluster, the container runtime and the delays.

use jiff::{SignedDuration, Timestamp};

use crate::{
    controllers::{
        cluster::Cluster,
        timings::{Delay, Draw, Timings},
    },
    runtime::ContainerRuntime,
};

/// Lent to the workers of one kubelet for one step.
pub(super) struct PodContext<'a, 'b> {
    pub(super) cluster: &'a mut Cluster<'b>,
    pub(super) runtime: &'a mut dyn ContainerRuntime,
    pub(super) timings: &'a Timings,
    pub(super) draw: &'a mut Draw,
    pub(super) node: &'a Node,
    /// Whether mounted files stay as they are.
    pub(super) old_files: bool,
    /// Number of the next probe attempt.
    pub(super) token: &'a mut u64,
}

/// What a kubelet knows of its node.
#[derive(Clone, Debug)]
pub(super) struct Node {
    pub(super) name: String,
    pub(super) ip: String,
    /// When in each period of relisting this kubelet relists.
    pub(super) phase: SignedDuration,
    /// How far the node's clock is ahead of the API server's.
    pub(super) clock_offset: SignedDuration,
}

impl PodContext<'_, '_> {
    pub(super) fn now(&self) -> Timestamp {
        self.cluster.now()
    }

    pub(super) fn after(&mut self, delay: Delay) -> Timestamp {
        self.cluster.now() + self.draw.delay(delay)
    }

    /// When the kubelet looks at its containers next.
    pub(super) fn next_relist(&self) -> Timestamp {
        let period = self.timings.relist.as_nanos().max(1);
        let now = self.now().as_nanosecond() - self.node.phase.as_nanos();
        let wait = period - now.rem_euclid(period);
        let wait = i64::try_from(wait).unwrap_or(i64::MAX);
        self.now() + SignedDuration::from_nanos(wait)
    }
}
