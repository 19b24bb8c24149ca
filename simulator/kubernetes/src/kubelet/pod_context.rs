//! The context passed to a pod worker: API access, the container runtime and timings.

use jiff::{SignedDuration, Timestamp};

use super::attachments::VolumeAttachments;
use crate::{
    controllers::{
        client::ControllerClient,
        timings::{DelayRange, DelaySampler, Timings},
    },
    runtime::ContainerRuntime,
};

pub(super) struct PodSyncContext<'a, 'b> {
    pub(super) cluster: &'a mut ControllerClient<'b>,
    pub(super) runtime: &'a mut dyn ContainerRuntime,
    pub(super) timings: &'a Timings,
    pub(super) draw: &'a mut DelaySampler,
    pub(super) node: &'a NodeInfo,
    pub(super) attachments: &'a mut VolumeAttachments,
    /// Whether the kubelet has stopped updating mounted ConfigMap and Secret files (an injected fault).
    pub(super) old_files: bool,
    /// The ID of the next probe attempt.
    pub(super) token: &'a mut u64,
}

#[derive(Clone, Debug)]
pub(super) struct NodeInfo {
    pub(super) name: String,
    pub(super) ip: String,
    /// A random offset that staggers this kubelet's timers, so that the kubelets do not all act at the same instant. It
    /// applies to heartbeats and to polls of the container runtime.
    pub(super) phase: SignedDuration,
    /// How far the node's clock is ahead of the API server's.
    pub(super) clock_offset: SignedDuration,
}

impl PodSyncContext<'_, '_> {
    pub(super) fn now(&self) -> Timestamp {
        self.cluster.now()
    }

    pub(super) fn time_after_random_delay(&mut self, delay: DelayRange) -> Timestamp {
        self.cluster.now() + self.draw.sample_delay(delay)
    }

    /// Returns when the kubelet next polls the runtime for container states (the periodic PLEG relist).
    pub(super) fn next_relist_time(&self) -> Timestamp {
        let period = self.timings.relist.as_nanos().max(1);
        let now = self.now().as_nanosecond() - self.node.phase.as_nanos();
        let wait = period - now.rem_euclid(period);
        let wait = i64::try_from(wait).unwrap_or(i64::MAX);
        self.now() + SignedDuration::from_nanos(wait)
    }
}
