//! Runs all controllers and kubelets of a simulated cluster, and delivers API changes to them. This module does no I/O.
//! The caller advances it by calling `step` with the current time.
//!
//! Invariants: `step` returns once no more work is due at that time. If controllers keep undoing each other's work,
//! `step` panics and names them. The same seed and inputs give the same actions.

mod driver;
mod machines;
mod nodes;
#[cfg(test)]
mod tests;
pub(crate) mod topology;

use std::{collections::BTreeMap, sync::Arc};

use jiff::{SignedDuration, Timestamp};
use parking_lot::Mutex;

pub use self::nodes::WorkerNodeOptions;
use super::{
    api::{ApiServer, ObjectChange},
    controllers::{
        accounts::ServiceAccountController,
        cert_manager::{CertManager, SignCertificateFn},
        daemon_set::DaemonSetController,
        deployment::DeploymentController,
        disruption::DisruptionController,
        endpoints::EndpointsController,
        events::{EventRecorder, EventTimeAndCountFormat},
        garbage::GarbageCollector,
        job::{JobController, JobTtlController, OrphanedJobPodController},
        namespaces::NamespaceController,
        node_lifecycle::NodeLifecycleController,
        object::ObjectKey,
        queue::{Controller, WorkQueue},
        quotas::ResourceQuotaController,
        replica_set::ReplicaSetController,
        role_aggregation::RoleAggregationController,
        scheduler::Scheduler,
        statefulset::StatefulSetController,
        timings::{DelayRange, DelaySampler, Timings},
        unmodelled::UnmodelledJobReporter,
        volumes::{VolumeBinder, VolumeProtectionController},
    },
    dns::DnsZone,
    firewall::Firewall,
    kubelet::{Kubelets, NodePowerState, RecentContainerIds},
    proxy::Proxy,
    runtime::{ContainerId, ContainerRuntime},
};
use crate::controllers::client::{ControlPlaneTraceEntry, ControllerClient};
pub use driver::{
    ControlPlaneTaskSignals, SharedContainerRuntime, container_log_callback, run_control_plane,
};
pub(crate) use topology::volume_node_affinity;
pub use topology::{ClusterTopology, VolumeTopology};

/// The maximum number of rounds in one call of `step`. A round runs every controller and kubelet once. If work remains
/// after this many rounds, the controllers must be undoing each other's work, so `step` panics.
const MAX_ROUNDS_PER_STEP: usize = 1_000;
/// How often a reconcile is repeated while one of its writes waits for a webhook.
const WEBHOOK_POLL_INTERVAL: SignedDuration = SignedDuration::from_millis(20);

#[derive(Clone, Debug)]
pub struct ControlPlaneOptions {
    /// Seeds the random delays, which determine the order of nearly simultaneous actions.
    pub seed: u64,
    /// Number of nodes; they are called `node-1`, `node-2`, ...
    pub nodes: usize,
    pub timings: Timings,
    pub places: ClusterTopology,
    pub workers: WorkerNodeOptions,
    pub sign: SignCertificateFn,
}

impl Default for ControlPlaneOptions {
    fn default() -> Self {
        Self {
            seed: 0,
            nodes: 3,
            timings: Timings::default(),
            places: ClusterTopology::default(),
            workers: WorkerNodeOptions::default(),
            sign: |_, _, _| {
                Err("not modelled: the simulated cert-manager has no function to sign \
                     certificates with. Set `ControlPlaneOptions::sign`"
                    .to_owned())
            },
        }
    }
}

struct ControlLoop {
    controller: Box<dyn Controller>,
    queue: WorkQueue,
    recorder: EventRecorder,
    manager: &'static str,
    delay: DelayRange,
}

/// All controllers and kubelets of a cluster.
pub struct ControlPlane {
    options: ControlPlaneOptions,
    draw: DelaySampler,
    /// The last revision delivered to controllers and kubelets. `None` before the first step.
    seen: Option<u64>,
    loops: Vec<ControlLoop>,
    kubelets: Kubelets,
    silent: Arc<Mutex<BTreeMap<String, Timestamp>>>,
    zone: Arc<Mutex<DnsZone>>,
    proxy: Arc<Mutex<Proxy>>,
    firewall: Arc<Mutex<Firewall>>,
    binder_deletes: Arc<Mutex<Vec<String>>>,
    /// Every machine that has ever joined the cluster, in the order of joining.
    machines: Vec<nodes::NodeMachine>,
    notes: Vec<ControlPlaneTraceEntry>,
}

impl ControlPlane {
    /// Creates a control plane. Its Nodes are created during the first `step`.
    #[must_use]
    pub fn new(options: ControlPlaneOptions) -> Self {
        let silent = Arc::default();
        let deletes = Arc::default();
        let timings = &options.timings;
        let loops = build_control_loops(&options, &silent, &deletes);
        Self {
            draw: DelaySampler::new(options.seed),
            seen: None,
            loops,
            kubelets: Kubelets::new(timings.clone(), options.seed.wrapping_add(1)),
            silent,
            zone: Arc::new(Mutex::new(DnsZone::new(timings))),
            proxy: Arc::default(),
            firewall: Arc::default(),
            binder_deletes: deletes,
            machines: Vec::new(),
            notes: Vec::new(),
            options,
        }
    }

    /// Runs all work that is due at `now`. Returns the time at which more work is due.
    pub fn step(
        &mut self,
        api: &mut ApiServer,
        runtime: &mut dyn ContainerRuntime,
        now: Timestamp,
    ) -> Option<Timestamp> {
        if self.seen.is_none() {
            self.create_initial_objects(api, now);
        }
        for round in 0.. {
            self.dispatch_changes(api, now);
            api.mark_changes_as_read();
            let before = self.notes.len();
            let mut busy = self.run_controllers(api, now);
            busy |= self.kubelets.step(api, runtime, &mut self.notes, now);
            for volume in std::mem::take(&mut *self.binder_deletes.lock()) {
                runtime.delete_volume(&volume);
            }
            if !busy && self.seen == Some(api.revision()) {
                break;
            }
            let explain = || livelock_message(&self.notes[before..], now);
            assert!(round < MAX_ROUNDS_PER_STEP, "{}", explain());
        }
        self.next_due_time()
    }

    #[must_use]
    pub(crate) fn next_due_time(&self) -> Option<Timestamp> {
        let queues = self.loops.iter().filter_map(|entry| entry.queue.next_due_time());
        queues.chain(self.kubelets.next_deadline()).min()
    }

    /// Removes and returns the trace entries recorded since the last call, in order.
    pub(crate) fn take_trace_entries(&mut self) -> Vec<ControlPlaneTraceEntry> {
        std::mem::take(&mut self.notes)
    }

    /// Returns the cluster's DNS zone, which is shared with the DNS resolver.
    #[must_use]
    pub fn dns_zone(&self) -> Arc<Mutex<DnsZone>> {
        Arc::clone(&self.zone)
    }

    /// Returns the kube-proxy state, which the network uses to route connections to Services.
    #[must_use]
    pub fn proxy(&self) -> Arc<Mutex<Proxy>> {
        Arc::clone(&self.proxy)
    }

    /// Returns the NetworkPolicy state, which the network uses to allow or deny connections to pods.
    #[must_use]
    pub fn firewall(&self) -> Arc<Mutex<Firewall>> {
        Arc::clone(&self.firewall)
    }

    /// Returns the last two runs of a pod's container, which `kubectl logs` and `kubectl logs --previous` read.
    #[must_use]
    pub(crate) fn recent_container_ids(
        &self,
        namespace: &str,
        pod: &str,
        container: &str,
    ) -> RecentContainerIds {
        self.kubelets.recent_container_ids(namespace, pod, container)
    }

    pub(super) fn saved_log_of_removed_container(
        &self,
        container: ContainerId,
    ) -> Option<Vec<String>> {
        self.kubelets.saved_log(container)
    }

    pub fn set_node_power_state(
        &mut self,
        api: &mut ApiServer,
        runtime: &mut dyn ContainerRuntime,
        now: Timestamp,
        node: &str,
        power: NodePowerState,
    ) {
        let what = format!("power {power:?}");
        self.notes.push(ControlPlaneTraceEntry { who: node.to_owned(), what });
        self.kubelets.set_power(api, runtime, &mut self.notes, now, node, power);
        *self.silent.lock() = self.kubelets.last_heartbeats_of_down_nodes();
        let node = ObjectKey::new("", node);
        for entry in &mut self.loops {
            if entry.controller.name() == "node-controller" {
                entry.queue.add(node.clone(), now);
            }
        }
    }

    fn create_initial_objects(&mut self, api: &mut ApiServer, now: Timestamp) {
        let places = self.options.places;
        nodes::create_default_storage_class(api, now, places.volumes);
        for machine in nodes::initial_machines(self.options.nodes, places) {
            self.add_machine(api, now, machine);
        }
        self.seen = Some(0);
    }

    /// Delivers new API changes to the kubelets, controllers, firewall, DNS and proxy.
    fn dispatch_changes(&mut self, api: &ApiServer, now: Timestamp) {
        let revision = api.revision();
        if self.seen == Some(revision) {
            return;
        }
        for change in api.changes_since(self.seen.unwrap_or(0)) {
            self.kubelets.observe_change(&change, now);
            self.firewall.lock().apply_object_change(&change);
            self.enqueue_reconciles(&change, api, now);
            self.update_dns_and_proxy(&change, now);
        }
        self.seen = Some(revision);
    }

    fn enqueue_reconciles(&mut self, change: &ObjectChange, api: &ApiServer, now: Timestamp) {
        for entry in &mut self.loops {
            for key in entry.controller.affected(change, api) {
                let at = now + self.draw.sample_delay(entry.delay);
                entry.queue.add(key, at);
            }
        }
    }

    /// Passes a change to the DNS zone and the proxy, each with its own propagation delay.
    fn update_dns_and_proxy(&mut self, change: &ObjectChange, now: Timestamp) {
        if !DnsZone::is_affected_by(change) {
            return;
        }
        let timings = &self.options.timings;
        let dns = now + self.draw.sample_delay(timings.dns);
        self.zone.lock().queue_change(change, now, dns);
        let proxy = now + self.draw.sample_delay(timings.proxy);
        self.proxy.lock().queue_change(change, now, proxy);
    }

    fn run_controllers(&mut self, api: &mut ApiServer, now: Timestamp) -> bool {
        let mut busy = false;
        for entry in &mut self.loops {
            // Keys that this round queues for `now` are handled in the next round.
            let due: Vec<ObjectKey> = std::iter::from_fn(|| entry.queue.pop(now)).collect();
            for key in due {
                busy = true;
                let name = entry.controller.name();
                let (recorder, notes) = (&mut entry.recorder, &mut self.notes);
                let mut cluster =
                    ControllerClient::new(api, recorder, notes, now, entry.manager, name);
                let outcome = entry.controller.reconcile(&mut cluster, &key);
                if cluster.is_waiting_for_webhook() {
                    entry.queue.add(key, now + WEBHOOK_POLL_INTERVAL);
                    continue;
                }
                if let Err(error) = &outcome {
                    cluster
                        .trace(format_args!("failed to reconcile {key} and will retry: {error}"));
                }
                entry.queue.record_outcome(key, &outcome, now);
            }
        }
        busy
    }
}

fn build_control_loops(
    options: &ControlPlaneOptions,
    down_node_heartbeats: &Arc<Mutex<BTreeMap<String, Timestamp>>>,
    volumes_to_delete: &Arc<Mutex<Vec<String>>>,
) -> Vec<ControlLoop> {
    let manager = "kube-controller-manager";
    let timings = &options.timings;
    let entry = |controller: Box<dyn Controller>, delay: DelayRange| ControlLoop {
        recorder: EventRecorder::new(controller.name(), "", EventTimeAndCountFormat::Counted),
        controller,
        queue: WorkQueue::default(),
        manager,
        delay,
    };
    let node_lifecycle = NodeLifecycleController::new(timings, down_node_heartbeats);
    let mut loops = vec![
        entry(Box::new(ServiceAccountController), timings.controller),
        entry(Box::new(StatefulSetController), timings.controller),
        entry(Box::new(VolumeBinder::new(timings, volumes_to_delete)), timings.controller),
        entry(Box::new(VolumeProtectionController), timings.controller),
        entry(Box::new(EndpointsController), timings.endpoints),
        entry(Box::new(DisruptionController), timings.controller),
        entry(Box::new(node_lifecycle), timings.controller),
        entry(Box::<GarbageCollector>::default(), timings.garbage),
        entry(Box::new(NamespaceController), timings.controller),
        entry(Box::new(ResourceQuotaController), timings.controller),
        entry(Box::new(UnmodelledJobReporter), timings.controller),
        entry(Box::new(DeploymentController), timings.controller),
        entry(Box::new(ReplicaSetController), timings.controller),
        entry(Box::<JobController>::default(), timings.controller),
        entry(Box::new(OrphanedJobPodController), timings.controller),
        entry(Box::new(JobTtlController), timings.controller),
        entry(Box::new(RoleAggregationController), timings.controller),
        entry(Box::<DaemonSetController>::default(), timings.controller),
        entry(Box::new(CertManager(options.sign)), timings.signing),
    ];
    let instance = "default-scheduler-simulated";
    let format = EventTimeAndCountFormat::Series;
    loops.push(ControlLoop {
        controller: Box::new(Scheduler::new(options.seed.wrapping_add(2))),
        queue: WorkQueue::default(),
        recorder: EventRecorder::new("default-scheduler", instance, format),
        manager: "kube-scheduler",
        delay: timings.scheduler,
    });
    loops
}

fn livelock_message(trace_entries: &[ControlPlaneTraceEntry], now: Timestamp) -> String {
    let last = trace_entries.iter().rev().take(6);
    let last: Vec<String> = last.map(|note| format!("{}: {}", note.who, note.what)).collect();
    format!(
        "the simulated Kubernetes controllers are stuck in a loop at {now}. Their last actions, \
         newest first, were:\n  {}",
        last.join("\n  ")
    )
}
