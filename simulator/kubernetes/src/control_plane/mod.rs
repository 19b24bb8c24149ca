//! The control plane of a simulated cluster: all controllers and kubelets, run together.
//!
//! Owns: feeding changes to everyone whom they concern, and the order in which they act.
//! Always holds: a step ends when nothing is due any more at that time; the same seed and the same
//! changes at the same times give the same acts. Parts that keep undoing each other's work are a
//! bug here and end in a panic that names them.
//! Deliberately does not know: sockets, and real or virtual time; it is told the time.

mod drive;
mod machines;
mod nodes;
mod places;
#[cfg(test)]
mod tests;

use std::{
    collections::BTreeMap,
    net::{IpAddr, SocketAddr},
    sync::Arc,
};

use jiff::Timestamp;
use parking_lot::Mutex;

pub use self::{
    drive::{Calls, Shared, drive, logs},
    nodes::Workers,
    places::{Places, Reach, node_affinity},
};
use super::{
    api::{ApiServer, Changed},
    controllers::{
        accounts::Accounts,
        cert_manager::{CertManager, Sign},
        cluster::{Cluster, Note},
        disruption::Disruption,
        endpoints::Endpoints,
        events::{Recorder, Style},
        garbage::Garbage,
        namespaces::Namespaces,
        node_lifecycle::NodeLifecycle,
        object::Key,
        queue::{Controller, Queue},
        quotas::Quotas,
        scheduler::Scheduler,
        statefulset::StatefulSets,
        timings::{Delay, Draw, Timings},
        unmodelled::Unmodelled,
        volumes::{Binder, Protection},
    },
    dns::Zone,
    firewall::Firewall,
    kubelet::{Kubelets, Power, Runs},
    proxy::Proxy,
    runtime::{ContainerId, ContainerRuntime},
};

/// So many rounds at one moment mean that parts of the plane undo each other's work.
const ROUNDS: usize = 1_000;

/// What a cluster is made of.
#[derive(Clone, Debug)]
pub struct Options {
    /// Makes delays, and with them the order of what happens at nearly the same time.
    pub seed: u64,
    /// Number of nodes; they are called `node-1`, `node-2`, ...
    pub nodes: usize,
    /// How long everything takes.
    pub timings: Timings,
    /// Where its volumes are, and what other nodes it has.
    pub places: Places,
    /// Taints and clocks of the worker nodes.
    pub workers: Workers,
    /// Signs for cert-manager, where that is installed.
    pub sign: Sign,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            seed: 0,
            nodes: 3,
            timings: Timings::default(),
            places: Places::default(),
            workers: Workers::default(),
            sign: |_, _, _| Err("not modelled: a cert-manager that nobody signs for".to_owned()),
        }
    }
}

/// One controller with its queue.
struct Loop {
    controller: Box<dyn Controller>,
    queue: Queue,
    recorder: Recorder,
    manager: &'static str,
    delay: Delay,
}

/// All controllers and kubelets of a cluster.
pub struct ControlPlane {
    options: Options,
    draw: Draw,
    /// Up to which revision changes have been fed to everyone; none before the first step.
    seen: Option<u64>,
    loops: Vec<Loop>,
    kubelets: Kubelets,
    silent: Arc<Mutex<BTreeMap<String, Timestamp>>>,
    zone: Arc<Mutex<Zone>>,
    proxy: Arc<Mutex<Proxy>>,
    firewall: Arc<Mutex<Firewall>>,
    binder_deletes: Arc<Mutex<Vec<String>>>,
    /// Every machine that there ever was, in the order in which they joined.
    machines: Vec<nodes::Machine>,
    notes: Vec<Note>,
}

impl ControlPlane {
    /// A control plane that has not begun to work. It makes its nodes in its first step.
    #[must_use]
    pub fn new(options: Options) -> Self {
        let silent = Arc::default();
        let deletes = Arc::default();
        let timings = &options.timings;
        let loops = controllers(&options, &silent, &deletes);
        Self {
            draw: Draw::new(options.seed),
            seen: None,
            loops,
            kubelets: Kubelets::new(timings.clone(), options.seed.wrapping_add(1)),
            silent,
            zone: Arc::new(Mutex::new(Zone::new(timings))),
            proxy: Arc::default(),
            firewall: Arc::default(),
            binder_deletes: deletes,
            machines: Vec::new(),
            notes: Vec::new(),
            options,
        }
    }

    /// Does everything that is due at `now`. Gives when to come again at the latest.
    pub fn step(
        &mut self,
        api: &mut ApiServer,
        runtime: &mut dyn ContainerRuntime,
        now: Timestamp,
    ) -> Option<Timestamp> {
        if self.seen.is_none() {
            self.begin(api, now);
        }
        for round in 0.. {
            self.feed(api, now);
            let before = self.notes.len();
            let mut busy = self.run_controllers(api, now);
            busy |= self.kubelets.step(api, runtime, &mut self.notes, now);
            for volume in std::mem::take(&mut *self.binder_deletes.lock()) {
                runtime.delete_volume(&volume);
            }
            if !busy && self.seen == Some(api.revision()) {
                break;
            }
            assert!(round < ROUNDS, "{}", endless(&self.notes[before..], now));
        }
        self.next()
    }

    /// When something is due.
    #[must_use]
    pub fn next(&self) -> Option<Timestamp> {
        let queues = self.loops.iter().filter_map(|entry| entry.queue.next());
        queues.chain(self.kubelets.next()).min()
    }

    /// What was done since the last call, in order.
    pub fn take_notes(&mut self) -> Vec<Note> {
        std::mem::take(&mut self.notes)
    }

    /// The names of the cluster; shared with whoever answers DNS.
    #[must_use]
    pub fn zone(&self) -> Arc<Mutex<Zone>> {
        Arc::clone(&self.zone)
    }

    /// The addresses of services; shared with whoever opens connections.
    #[must_use]
    pub fn proxy(&self) -> Arc<Mutex<Proxy>> {
        Arc::clone(&self.proxy)
    }

    /// Who may open connections to pods; shared with whoever opens them.
    #[must_use]
    pub fn firewall(&self) -> Arc<Mutex<Firewall>> {
        Arc::clone(&self.firewall)
    }

    /// The runs of a pod's container, for its logs.
    #[must_use]
    pub fn runs(&self, namespace: &str, pod: &str, container: &str) -> Runs {
        self.kubelets.runs(namespace, pod, container)
    }

    /// What a container printed that its runtime has forgotten.
    pub(super) fn kept_log(&self, run: ContainerId) -> Option<Vec<String>> {
        self.kubelets.kept_log(run)
    }

    /// Switches a node, or its kubelet alone, off or on.
    pub fn set_power(
        &mut self,
        api: &mut ApiServer,
        runtime: &mut dyn ContainerRuntime,
        now: Timestamp,
        node: &str,
        power: Power,
    ) {
        self.notes.push(Note { who: node.to_owned(), what: format!("power {power:?}") });
        self.kubelets.set_power(api, runtime, &mut self.notes, now, node, power);
        *self.silent.lock() = self.kubelets.silent();
        let node = Key::new("", node);
        for entry in &mut self.loops {
            if entry.controller.name() == "node-controller" {
                entry.queue.add(node.clone(), now);
            }
        }
    }

    fn begin(&mut self, api: &mut ApiServer, now: Timestamp) {
        let places = self.options.places;
        nodes::create_class(api, now, places.volumes);
        for machine in nodes::first(self.options.nodes, places) {
            self.join(api, now, machine);
        }
        self.seen = Some(0);
    }

    /// Tells everyone what has changed.
    fn feed(&mut self, api: &ApiServer, now: Timestamp) {
        let revision = api.revision();
        if self.seen == Some(revision) {
            return;
        }
        for change in api.changes_since(self.seen.unwrap_or(0)) {
            self.kubelets.observe_change(&change, now);
            self.firewall.lock().observe(&change);
            self.announce(&change, api, now);
            self.publish(&change, now);
        }
        self.seen = Some(revision);
    }

    fn announce(&mut self, change: &Changed, api: &ApiServer, now: Timestamp) {
        for entry in &mut self.loops {
            for key in entry.controller.affected(change, api) {
                let at = now + self.draw.delay(entry.delay);
                entry.queue.add(key, at);
            }
        }
    }

    /// Brings names and service addresses up to date, each with its own delay.
    fn publish(&mut self, change: &Changed, now: Timestamp) {
        if !Zone::concerns(change) {
            return;
        }
        let timings = &self.options.timings;
        let dns = now + self.draw.delay(timings.dns);
        self.zone.lock().observe(change, now, dns);
        let proxy = now + self.draw.delay(timings.proxy);
        self.proxy.lock().observe(change, now, proxy);
    }

    fn run_controllers(&mut self, api: &mut ApiServer, now: Timestamp) -> bool {
        let mut busy = false;
        for entry in &mut self.loops {
            // What this round adds for the same moment is for the next round.
            let due: Vec<Key> = std::iter::from_fn(|| entry.queue.pop(now)).collect();
            for key in due {
                busy = true;
                let name = entry.controller.name();
                let recorder = &mut entry.recorder;
                let notes = &mut self.notes;
                let mut cluster = Cluster::new(api, recorder, notes, now, entry.manager, name);
                let outcome = entry.controller.reconcile(&mut cluster, &key);
                if let Err(error) = &outcome {
                    cluster.note(format_args!("{key}: will try again: {error}"));
                }
                entry.queue.done(key, &outcome, now);
            }
        }
        busy
    }
}

/// Where a connection to a service's address goes now.
#[must_use]
pub fn backend(proxy: &Mutex<Proxy>, ip: IpAddr, port: u16, now: Timestamp) -> Option<SocketAddr> {
    proxy.lock().backend(ip, port, now)
}

fn controllers(
    options: &Options,
    silent: &Arc<Mutex<BTreeMap<String, Timestamp>>>,
    deletes: &Arc<Mutex<Vec<String>>>,
) -> Vec<Loop> {
    let manager = "kube-controller-manager";
    let timings = &options.timings;
    let entry = |controller: Box<dyn Controller>, delay: Delay| Loop {
        recorder: Recorder::new(controller.name(), "", Style::Counted),
        controller,
        queue: Queue::default(),
        manager,
        delay,
    };
    let mut loops = vec![
        entry(Box::new(Accounts), timings.controller),
        entry(Box::new(StatefulSets), timings.controller),
        entry(Box::new(Binder::new(timings, deletes)), timings.controller),
        entry(Box::new(Protection), timings.controller),
        entry(Box::new(Endpoints), timings.endpoints),
        entry(Box::new(Disruption), timings.controller),
        entry(Box::new(NodeLifecycle::new(timings, silent)), timings.controller),
        entry(Box::<Garbage>::default(), timings.garbage),
        entry(Box::new(Namespaces), timings.controller),
        entry(Box::new(Quotas), timings.controller),
        entry(Box::new(Unmodelled), timings.controller),
        entry(Box::new(CertManager(options.sign)), timings.signing),
    ];
    loops.push(Loop {
        controller: Box::new(Scheduler::default()),
        queue: Queue::default(),
        recorder: Recorder::new("default-scheduler", "default-scheduler-simulated", Style::Series),
        manager: "kube-scheduler",
        delay: timings.scheduler,
    });
    loops
}

fn endless(notes: &[Note], now: Timestamp) -> String {
    let last: Vec<String> =
        notes.iter().rev().take(6).map(|note| format!("{}: {}", note.who, note.what)).collect();
    format!("the control plane does not come to rest at {now}; it last did: {}", last.join("; "))
}
