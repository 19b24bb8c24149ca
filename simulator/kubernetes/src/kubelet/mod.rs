//! The simulated kubelets, which run the containers and probes of scheduled pods and report their status. Containers
//! themselves run behind [`ContainerRuntime`](super::runtime::ContainerRuntime).
//!
//! Invariants: containers run only on the node that their pod is bound to. A kubelet that is down does nothing, and a
//! node that loses power loses its containers.
//!
//! Reading order: `backoff`, `probe`, `status` and `environment` are pure; `container` and `pod` combine them; this
//! file drives all pods of all nodes.

mod attachments;
pub(crate) mod backoff;
mod container;
pub(crate) mod container_status;
pub(crate) mod content;
pub(crate) mod downward_api;
pub(crate) mod environment;
mod image_name;
mod pod;
mod pod_context;
pub(crate) mod probe;
mod programless;
mod removal;
mod running;
mod shutdown;
pub(crate) mod status;
mod termination;
pub(crate) mod volumes;

use std::{collections::BTreeMap, sync::Arc};

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

use self::{
    container::ContainerWorker,
    container_status::TerminationCause,
    pod::{PodLifecycleStage, PodWorker},
    pod_context::{NodeInfo, PodSyncContext},
};
use super::{
    api::{ApiServer, ObjectChange, resource::PODS},
    controllers::{
        events::{EventRecorder, EventTimeAndCountFormat},
        object::{Meta, ObjectKey},
        pods,
        queue::DelayQueue,
        timings::{DelayRange, DelaySampler, Timings},
    },
    runtime::{ContainerId, ContainerRuntime, RuntimeEvent, Signal},
};
use crate::controllers::client::{ControlPlaneTraceEntry, ControllerClient};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodePowerState {
    On,
    /// The kubelet is down, but containers keep running.
    KubeletDown,
    /// The kubelet runs, but does not refresh mounted ConfigMaps and Secrets.
    OldFiles,
    Off,
}

impl NodePowerState {
    fn is_kubelet_running(self) -> bool {
        matches!(self, Self::On | Self::OldFiles)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct PodWorkerKey {
    node: String,
    pod_uid: String,
    pod: ObjectKey,
}

impl PodWorkerKey {
    fn new(node: &str, pod: &Value) -> Self {
        Self {
            node: node.to_owned(),
            pod_uid: pod.uid().to_owned(),
            pod: ObjectKey::from_object(pod),
        }
    }
}

struct Kubelet {
    node: NodeInfo,
    power: NodePowerState,
    /// Whether the node has been powered off since the kubelet last ran.
    rebooted: bool,
    /// The time of the last heartbeat, if the kubelet is down.
    silent_since: Option<Timestamp>,
    recorder: EventRecorder,
    pods: BTreeMap<String, PodWorker>,
    /// Container events that occurred while the kubelet was down.
    missed: Vec<RuntimeEvent>,
}

pub(crate) struct Kubelets {
    timings: Timings,
    draw: DelaySampler,
    nodes: BTreeMap<String, Kubelet>,
    syncs: DelayQueue<PodWorkerKey>,
    running: BTreeMap<ContainerId, PodWorkerKey>,
    attachments: attachments::VolumeAttachments,
    token: u64,
}

/// The IDs of a container's two most recent instances, for `kubectl logs`. Each restart creates a new instance.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct RecentContainerIds {
    /// The ID of the container's most recent instance, whether it is running or has exited.
    pub latest: Option<ContainerId>,
    /// The ID of the container's previous instance, which `kubectl logs --previous` reads.
    pub previous: Option<ContainerId>,
}

impl Kubelets {
    #[must_use]
    pub(crate) fn new(timings: Timings, seed: u64) -> Self {
        Self {
            timings,
            draw: DelaySampler::new(seed),
            nodes: BTreeMap::new(),
            syncs: DelayQueue::default(),
            running: BTreeMap::new(),
            attachments: attachments::VolumeAttachments::default(),
            token: 1,
        }
    }

    pub(crate) fn add_node(&mut self, name: &str, ip: &str) {
        let relist = DelayRange { least: SignedDuration::ZERO, most: self.timings.relist };
        let node = NodeInfo {
            name: name.to_owned(),
            ip: ip.to_owned(),
            phase: self.draw.sample_delay(relist),
            clock_offset: SignedDuration::ZERO,
        };
        let kubelet = Kubelet {
            node,
            power: NodePowerState::On,
            rebooted: false,
            silent_since: None,
            recorder: EventRecorder::new("kubelet", name, EventTimeAndCountFormat::Counted),
            pods: BTreeMap::new(),
            missed: Vec::new(),
        };
        self.nodes.insert(name.to_owned(), kubelet);
    }

    /// Sets how far a node's clock is ahead of the API server's.
    pub(crate) fn set_clock_offset(&mut self, node: &str, offset: SignedDuration) {
        if let Some(kubelet) = self.nodes.get_mut(node) {
            kubelet.node.clock_offset = offset;
        }
    }

    #[must_use]
    pub(crate) fn last_heartbeats_of_down_nodes(&self) -> BTreeMap<String, Timestamp> {
        let silent =
            |(name, kubelet): (&String, &Kubelet)| Some((name.clone(), kubelet.silent_since?));
        self.nodes.iter().filter_map(silent).collect()
    }

    /// Schedules a pod sync on the responsible kubelet if the changed object is a pod.
    pub(crate) fn observe_change(&mut self, change: &ObjectChange, now: Timestamp) {
        if !change.is_for_resource(&PODS) {
            return;
        }
        let Some(node) = pods::node_name(&change.object) else { return };
        let Some(kubelet) = self.nodes.get_mut(node) else { return };
        let location = PodWorkerKey::new(node, &change.object);
        let at = now + self.draw.sample_delay(self.timings.kubelet);
        match kubelet.pods.get_mut(&location.pod_uid) {
            Some(worker) if worker_has_seen_change(worker, change) => return,
            Some(worker) => {
                if change.deleted {
                    // The final version of the pod carries the remaining grace period.
                    worker.pod = Arc::clone(&change.object);
                }
                worker.schedule_sync(at);
            }
            None if change.deleted => return,
            None => {}
        }
        self.syncs.add(location, at);
    }

    #[must_use]
    pub(crate) fn next_deadline(&self) -> Option<Timestamp> {
        self.syncs.next_due_time()
    }

    /// Handles runtime events and runs all due pod syncs. Returns whether there was any work.
    pub(crate) fn step(
        &mut self,
        api: &mut ApiServer,
        runtime: &mut dyn ContainerRuntime,
        trace_entries: &mut Vec<ControlPlaneTraceEntry>,
        now: Timestamp,
    ) -> bool {
        let mut busy = false;
        for observation in runtime.observe() {
            busy = true;
            self.handle_runtime_event(api, runtime, trace_entries, now, observation);
        }
        while let Some(location) = self.syncs.pop(now) {
            busy = true;
            self.with_pod_worker(api, runtime, trace_entries, now, &location, |worker, context| {
                worker.run_due_work(context);
            });
        }
        busy
    }

    /// Returns the IDs of a container's two most recent instances. If a pod was deleted and recreated under the same
    /// name, prefers the pod that still exists.
    #[must_use]
    pub(crate) fn recent_container_ids(
        &self,
        namespace: &str,
        pod: &str,
        container: &str,
    ) -> RecentContainerIds {
        let named =
            |worker: &&PodWorker| worker.pod.namespace() == namespace && worker.pod.name() == pod;
        let workers = self.nodes.values().flat_map(|kubelet| kubelet.pods.values());
        let worker = workers.filter(named).max_by_key(|worker| !worker.removed);
        let found = worker.and_then(|it| it.containers.iter().find(|run| run.name == container));
        found.map_or(RecentContainerIds::default(), |worker| RecentContainerIds {
            latest: worker.latest_container_id(),
            previous: worker.previous_container_id(),
        })
    }

    /// Returns the saved log of a container that the runtime has already removed.
    pub(super) fn saved_log(&self, run: ContainerId) -> Option<Vec<String>> {
        let mut workers = self.nodes.values().flat_map(|kubelet| kubelet.pods.values());
        workers.find_map(|worker| worker.logs.get(&run).cloned())
    }

    pub(crate) fn set_power(
        &mut self,
        api: &mut ApiServer,
        runtime: &mut dyn ContainerRuntime,
        trace_entries: &mut Vec<ControlPlaneTraceEntry>,
        now: Timestamp,
        node: &str,
        power: NodePowerState,
    ) {
        let Some(kubelet) = self.nodes.get_mut(node) else { return };
        let before = std::mem::replace(&mut kubelet.power, power);
        kubelet.rebooted |= power == NodePowerState::Off;
        let rebooted = power.is_kubelet_running() && std::mem::take(&mut kubelet.rebooted);
        if !power.is_kubelet_running() {
            let since = last_heartbeat_time(now, kubelet.node.phase, self.timings.heartbeat);
            kubelet.silent_since.get_or_insert(since);
        } else {
            kubelet.silent_since = None;
        }
        let locations: Vec<_> =
            kubelet.pods.values().map(|it| PodWorkerKey::new(node, &it.pod)).collect();
        if power == NodePowerState::Off && before != NodePowerState::Off {
            let containers = kubelet.pods.values().flat_map(|pod| &pod.containers);
            for id in containers.filter_map(ContainerWorker::running_container_id) {
                runtime.signal(id, Signal::Kill);
            }
        }
        for location in locations {
            self.syncs.cancel(&location);
            if power.is_kubelet_running() {
                let resume = |worker: &mut PodWorker, context: &mut PodSyncContext| {
                    worker.abandon_probe_attempts();
                    if rebooted {
                        worker.handle_reboot(context);
                    }
                    worker.relist_at = Some(now);
                };
                self.with_pod_worker(api, runtime, trace_entries, now, &location, resume);
            }
        }
        if power.is_kubelet_running() {
            let kubelet = self.nodes.get_mut(node).expect("looked up above");
            for observation in std::mem::take(&mut kubelet.missed) {
                self.handle_runtime_event(api, runtime, trace_entries, now, observation);
            }
            self.resync_node_pods(api, node, now);
        }
    }

    /// Schedules a sync of every pod on a node, including pods bound while its kubelet was down.
    fn resync_node_pods(&mut self, api: &ApiServer, node: &str, now: Timestamp) {
        for pod in api.list(&PODS, None) {
            if pods::node_name(&pod) == Some(node) {
                let location = PodWorkerKey::new(node, &pod);
                self.syncs.add(location, now);
            }
        }
    }

    fn handle_runtime_event(
        &mut self,
        api: &mut ApiServer,
        runtime: &mut dyn ContainerRuntime,
        trace_entries: &mut Vec<ControlPlaneTraceEntry>,
        now: Timestamp,
        observation: RuntimeEvent,
    ) {
        let (RuntimeEvent::Exited { container, .. } | RuntimeEvent::Probed { container, .. }) =
            observation;
        let Some(location) = self.running.get(&container).cloned() else { return };
        if let Some(kubelet) = self.nodes.get_mut(&location.node)
            && kubelet.power == NodePowerState::KubeletDown
        {
            kubelet.missed.push(observation);
            return;
        }
        self.with_pod_worker(api, runtime, trace_entries, now, &location, |worker, context| {
            match &observation {
                RuntimeEvent::Exited { container, code, out_of_memory, at } => {
                    use TerminationCause::{Exited, OutOfMemory};
                    let cause = if *out_of_memory { OutOfMemory } else { Exited };
                    worker.handle_exit(*container, *code, cause, *at, context);
                }
                RuntimeEvent::Probed { container, token, result } => {
                    worker.handle_probe_result(*container, *token, result, context);
                }
            }
        });
    }

    /// Calls `work` with a pod's [`PodWorker`], then schedules that worker's next step. Creates the worker if the pod
    /// has none yet. Does nothing if the kubelet is down.
    fn with_pod_worker(
        &mut self,
        api: &mut ApiServer,
        runtime: &mut dyn ContainerRuntime,
        trace_entries: &mut Vec<ControlPlaneTraceEntry>,
        now: Timestamp,
        location: &PodWorkerKey,
        work: impl FnOnce(&mut PodWorker, &mut PodSyncContext),
    ) {
        let Some(kubelet) = self.nodes.get_mut(&location.node) else { return };
        if !kubelet.power.is_kubelet_running() {
            return;
        }
        let who = format!("kubelet/{}", location.node);
        let mut cluster =
            ControllerClient::new(api, &mut kubelet.recorder, trace_entries, now, "kubelet", who);
        let mut context = PodSyncContext {
            cluster: &mut cluster,
            runtime,
            timings: &self.timings,
            draw: &mut self.draw,
            node: &kubelet.node,
            old_files: kubelet.power == NodePowerState::OldFiles,
            attachments: &mut self.attachments,
            token: &mut self.token,
        };
        let uid = &location.pod_uid;
        if !kubelet.pods.contains_key(uid) {
            let Some(pod) = find_pod(context.cluster.api(), location) else { return };
            kubelet.pods.insert(uid.clone(), PodWorker::new(pod, &mut context));
        }
        let worker = kubelet.pods.get_mut(uid).expect("inserted above if it was missing");
        work(worker, &mut context);
        let next = worker.next_deadline();
        for container in worker.containers.iter().filter_map(ContainerWorker::running_container_id)
        {
            self.running.entry(container).or_insert_with(|| location.clone());
        }
        if worker.stage == PodLifecycleStage::Gone
            || (worker.stage == PodLifecycleStage::Finished && worker.removed)
        {
            kubelet.pods.remove(uid);
            self.running.retain(|_, known| known != location);
        }
        match next {
            Some(at) => self.syncs.add(location.clone(), at),
            None => self.syncs.cancel(location),
        }
    }
}

fn find_pod(api: &ApiServer, location: &PodWorkerKey) -> Option<Arc<Value>> {
    let pod = api.get(&PODS, &location.pod.namespace, &location.pod.name);
    pod.filter(|it| it.uid() == location.pod_uid && pods::node_name(it) == Some(&location.node))
}

/// Whether `worker` already has the pod at the `resourceVersion` of `change`, for example because the worker made the
/// change itself.
fn worker_has_seen_change(worker: &PodWorker, change: &ObjectChange) -> bool {
    !change.deleted
        && worker.pod["metadata"]["resourceVersion"] == change.object["metadata"]["resourceVersion"]
}

fn last_heartbeat_time(now: Timestamp, phase: SignedDuration, period: SignedDuration) -> Timestamp {
    let period = period.as_nanos().max(1);
    let since = (now.as_nanosecond() - phase.as_nanos()).rem_euclid(period);
    now - SignedDuration::from_nanos(i64::try_from(since).unwrap_or(0))
}
