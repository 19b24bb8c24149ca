//! One pod on a node, from the moment it is bound until it is gone.
//!
//! Owns: the order of its life: mount, network, containers, and its status on the server.
//! Always holds: containers run only in a sandbox with all volumes mounted; a pod that is to go
//! never starts a container again.

use std::{collections::BTreeMap, net::IpAddr, ops::Range, sync::Arc};

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

use super::{
    container::ContainerWorker,
    container_status::{Cause, ContainerView},
    environment::Place,
    pod_context::PodContext,
    probe::{Purpose, Unusable},
    status::{self, PodView},
    volumes,
};
use crate::{
    api::resource::PODS,
    controllers::{object::Meta, pods, timings::Delay},
    runtime::{ContainerId, Sandbox, Volume},
};

/// After a failed pass a pod is gone over again after 10 s, or up to half of that later.
pub(super) const RETRY: Delay = Delay::millis(10_000, 15_000);

/// How far a pod has got.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// Its volumes are not mounted yet.
    Mounting { failures: u32 },
    /// Its sandbox is not there yet.
    Networking,
    /// Its containers may run.
    Running,
    /// Its containers are asked to stop.
    Stopping,
    /// They have stopped; the rest is taken down.
    Leaving,
    /// All containers have ended by themselves, and none is to start again.
    Finished,
    /// Nothing of it is left on the node.
    Gone,
}

/// A pod and everything its kubelet remembers of it.
#[derive(Debug)]
pub(super) struct PodWorker {
    pub(super) pod: Arc<Value>,
    pub(super) stage: Stage,
    pub(super) stage_at: Option<Timestamp>,
    /// Init containers first.
    pub(super) containers: Vec<ContainerWorker>,
    /// How many of them are init containers.
    pub(super) inits: usize,
    pub(super) volumes: BTreeMap<String, Volume>,
    /// Whether the server has forgotten the pod.
    pub(super) removed: bool,
    ip: Option<IpAddr>,
    sandbox: bool,
    /// What containers printed whose sandbox is gone. Kubernetes keeps it for as long as the pod is there.
    pub(super) logs: BTreeMap<ContainerId, Vec<String>>,
    since: Timestamp,
    pub(super) sync_at: Option<Timestamp>,
    pub(super) relist_at: Option<Timestamp>,
}

impl PodWorker {
    /// Takes on a pod that was bound to this node.
    pub(super) fn new(pod: Arc<Value>, context: &mut PodContext) -> Self {
        let now = context.now();
        let stage_at = context.after(context.timings.mount);
        let mut worker = Self {
            stage: Stage::Mounting { failures: 0 },
            stage_at: Some(stage_at),
            containers: containers(&pod, now),
            inits: pod.items("/spec/initContainers").len(),
            volumes: BTreeMap::new(),
            removed: false,
            ip: None,
            sandbox: false,
            logs: BTreeMap::new(),
            since: now,
            sync_at: Some(now),
            relist_at: None,
            pod,
        };
        if worker.containers.iter().any(|container| container.blocked.is_some()) {
            // What cannot be run is shown, and never started.
            worker.stage_at = None;
            worker.relist_at = Some(context.next_relist());
        }
        if pods::is_finished(&worker.pod) {
            worker.stage = Stage::Finished;
            worker.stage_at = None;
        }
        worker
    }

    /// Does what is due. Gives when to come again.
    pub(super) fn step(&mut self, context: &mut PodContext) -> Option<Timestamp> {
        let now = context.now();
        while self.stage != Stage::Gone {
            let due = |at: Option<Timestamp>| at.is_some_and(|at| at <= now);
            if due(self.stage_at) {
                self.stage_at = None;
                self.advance(context);
            } else if due(self.relist_at) {
                self.relist_at = None;
                self.look(now);
                self.sync_at = Some(now);
            } else if due(self.sync_at) {
                self.sync_at = None;
                self.sync(context);
            } else if !self.step_containers(context) {
                break;
            }
        }
        self.next()
    }

    /// Whether it has a network on its node.
    pub(super) fn has_sandbox(&self) -> bool {
        self.sandbox
    }

    /// When something is due.
    pub(super) fn next(&self) -> Option<Timestamp> {
        if self.stage == Stage::Gone {
            return None;
        }
        let containers = self.containers.iter().filter_map(ContainerWorker::next);
        containers.chain(self.stage_at).chain(self.sync_at).chain(self.relist_at).min()
    }

    /// Forgets probe attempts whose results were lost.
    pub(super) fn abandon_probes(&mut self) {
        for container in &mut self.containers {
            for probe in &mut container.probes {
                probe.abandon();
            }
        }
    }

    /// Has the pod gone over after a change of its object.
    pub(super) fn changed(&mut self, at: Timestamp) {
        self.sync_at = Some(self.sync_at.map_or(at, |known| known.min(at)));
    }

    /// Whether the pod is to go, so that nothing may be started in it.
    pub(super) fn is_ending(&self) -> bool {
        self.removed || self.pod.is_terminating()
    }

    pub(super) fn look(&mut self, now: Timestamp) {
        for container in &mut self.containers {
            container.look(now);
        }
    }

    fn advance(&mut self, context: &mut PodContext) {
        match self.stage {
            Stage::Mounting { failures } => self.mount(context, failures),
            Stage::Networking => self.network(context),
            Stage::Leaving => self.leave(context),
            Stage::Running | Stage::Stopping | Stage::Finished | Stage::Gone => {}
        }
    }

    fn mount(&mut self, context: &mut PodContext, failures: u32) {
        match volumes::contents(context.cluster.api(), &self.pod, &self.place(context)) {
            Ok(volumes) => {
                self.volumes = volumes;
                self.stage = Stage::Networking;
                self.stage_at = Some(context.after(context.timings.sandbox));
            }
            Err(why) => {
                context.cluster.warning(&self.pod, "FailedMount", &why.to_string());
                self.stage = Stage::Mounting { failures: failures + 1 };
                self.stage_at = Some(context.now() + mount_pause(failures));
            }
        }
    }

    fn network(&mut self, context: &mut PodContext) {
        let sandbox = Sandbox {
            namespace: self.pod.namespace().to_owned(),
            name: self.pod.name().to_owned(),
            uid: self.pod.uid().to_owned(),
            hostname: hostname(&self.pod).to_owned(),
            full_name: full_name(&self.pod),
            node: context.node.name.clone(),
        };
        match context.runtime.create_sandbox(&sandbox) {
            Ok(ip) => {
                self.ip = Some(ip);
                self.sandbox = true;
                self.stage = Stage::Running;
                context.cluster.note(format_args!(
                    "sandbox of {}/{} at {ip}",
                    sandbox.namespace, sandbox.name
                ));
                self.start_all(context);
                self.relist_at = Some(context.next_relist());
            }
            Err(why) => {
                let message = format!("Failed to create pod sandbox: {why}");
                context.cluster.warning(&self.pod, "FailedCreatePodSandBox", &message);
                self.stage_at = Some(context.after(RETRY));
            }
        }
    }

    /// Plans the start of every container whose turn it is, one after the other.
    pub(super) fn start_all(&mut self, context: &mut PodContext) {
        let (mut at, turn) = (context.now(), self.turn());
        for container in &mut self.containers[turn] {
            at += context.draw.delay(context.timings.container_start);
            container.start_at = Some(at);
        }
    }

    /// Goes over the whole pod.
    fn sync(&mut self, context: &mut PodContext) {
        self.fetch(context);
        if self.is_ending() {
            self.stop(context);
        }
        if self.stage == Stage::Running {
            if !context.old_files {
                self.refresh_files(context);
            }
            self.revive(context);
        }
        if self.stage == Stage::Gone {
            return;
        }
        self.write_status(context);
        let again = if self.is_blocked() { RETRY } else { context.timings.sync };
        if self.stage != Stage::Finished {
            self.sync_at = Some(context.after(again));
        }
    }

    pub(super) fn fetch(&mut self, context: &PodContext) {
        let key = (self.pod.namespace(), self.pod.name());
        match context.cluster.get(&PODS, key.0, key.1) {
            Some(pod) if pod.uid() == self.pod.uid() => self.pod = pod,
            _ => self.removed = true,
        }
    }

    /// What the pod's object says of a container.
    pub(super) fn spec_of(&self, index: usize) -> &Value {
        match index.checked_sub(self.inits) {
            Some(index) => &self.pod.items("/spec/containers")[index],
            None => &self.pod.items("/spec/initContainers")[index],
        }
    }

    /// The containers that may run now: init containers one at a time, each after the success of the one
    /// before, and then all others (Kubernetes documentation, "Init Containers").
    pub(super) fn turn(&self) -> Range<usize> {
        let mut inits = self.containers[..self.inits].iter();
        match inits.position(|it| it.seen_end().is_none_or(|end| end.code != 0)) {
            Some(next) => next..next + 1,
            None => self.inits..self.containers.len(),
        }
    }

    fn views(&self, range: Range<usize>) -> Vec<ContainerView> {
        self.containers[range].iter().map(ContainerWorker::view).collect()
    }

    fn is_blocked(&self) -> bool {
        self.containers.iter().any(|container| container.blocked.is_some())
    }

    /// Brings the files of mounted ConfigMaps and Secrets up to date.
    fn refresh_files(&mut self, context: &mut PodContext) {
        // What has become unreadable stays as it was; the kubelet would only complain.
        let Ok(fresh) = volumes::contents(context.cluster.api(), &self.pod, &self.place(context))
        else {
            return;
        };
        if fresh == self.volumes {
            return;
        }
        self.volumes = fresh;
        for (index, worker) in self.containers.iter().enumerate() {
            let spec = self.spec_of(index);
            let (Some(id), Ok(mounts)) = (worker.running(), volumes::mounts(spec, &self.volumes))
            else {
                continue;
            };
            for (path, volume) in mounts {
                if let Volume::Files(files) = volume
                    && volumes::follows(spec, &path)
                {
                    context.runtime.refresh_files(id, &path, &files);
                }
            }
        }
    }

    /// Writes the status if it differs from the one on the server.
    pub(super) fn write_status(&mut self, context: &mut PodContext) {
        if self.removed {
            return;
        }
        let now = context.now();
        let mut view = PodView {
            inits: self.views(0..self.inits),
            containers: self.views(self.inits..self.containers.len()),
            ip: self.ip.map(|ip| ip.to_string()),
            sandbox: self.sandbox,
            host_ip: context.node.ip.clone(),
            start: self.since,
            terminal: matches!(self.stage, Stage::Leaving | Stage::Finished | Stage::Gone),
        };
        let offset = context.node.clock_offset;
        view.shift_times(offset);
        let status = status::status(&self.pod, &view, now + offset);
        if status != self.pod["status"] {
            let mut pod = (*self.pod).clone();
            pod["status"] = status;
            match context.cluster.update_status(&PODS, pod) {
                Ok(pod) => self.pod = pod,
                Err(_) => self.sync_at = Some(context.after(context.timings.kubelet)),
            }
        }
        for container in &mut self.containers {
            container.hurry_readiness(now);
        }
    }

    /// The node has lost its memory: nothing runs any more, and a new sandbox is needed.
    pub(super) fn lose_everything(&mut self, context: &mut PodContext) {
        let now = context.now();
        for container in &mut self.containers {
            container.ended(255, Cause::Lost, String::new(), now);
            container.start_at = None;
        }
        self.look(now);
        self.sync_at = Some(now);
        if self.remove_sandbox(context) && !self.is_ending() && self.stage == Stage::Running {
            let message = "Pod sandbox changed, it will be killed and re-created.";
            context.cluster.event(&self.pod, "SandboxChanged", message);
            self.stage = Stage::Networking;
            self.stage_at = Some(context.after(context.timings.sandbox));
        }
        self.finish_stop(context);
    }

    /// Takes the sandbox down. Gives whether there was one.
    pub(super) fn remove_sandbox(&mut self, context: &mut PodContext) -> bool {
        let there = std::mem::take(&mut self.sandbox);
        if there {
            let runs = self.containers.iter().flat_map(|it| [it.latest(), it.previous()]);
            let ended = runs.flatten().map(|id| (id, context.runtime.logs(id)));
            self.logs.extend(ended.filter(|(_, lines)| !lines.is_empty()));
            context.runtime.remove_sandbox(self.pod.uid());
        }
        there
    }

    /// The worker of the container that has this run.
    pub(super) fn container(&mut self, id: ContainerId) -> Option<usize> {
        self.containers.iter().position(|container| container.running() == Some(id))
    }

    pub(super) fn place(&self, context: &PodContext) -> Place {
        Place {
            pod_ip: self.ip.map(|ip| ip.to_string()).unwrap_or_default(),
            host_ip: context.node.ip.clone(),
        }
    }
}

fn containers(pod: &Value, now: Timestamp) -> Vec<ContainerWorker> {
    let unusable = unusable(pod);
    let inits = pod.items("/spec/initContainers").iter();
    inits
        .chain(pod.items("/spec/containers"))
        .map(|spec| match &unusable {
            Some(why) => ContainerWorker::blocked(spec, why),
            None => ContainerWorker::new(spec, now)
                .unwrap_or_else(|why| ContainerWorker::blocked(spec, &why)),
        })
        .collect()
}

/// Parts of a pod that the simulation cannot run: the pod stays, and says so.
fn unusable(pod: &Value) -> Option<Unusable> {
    let spec = &pod["spec"];
    if !pod.items("/spec/ephemeralContainers").is_empty() {
        return Some(Unusable::NotModelled("ephemeralContainers"));
    }
    let mut inits = pod.items("/spec/initContainers").iter();
    if inits.any(|container| !container["restartPolicy"].is_null()) {
        return Some(Unusable::NotModelled("sidecar containers"));
    }
    if spec["hostNetwork"] == true {
        return Some(Unusable::NotModelled("hostNetwork"));
    }
    let hooks = pod.items("/spec/containers").iter();
    hooks
        .map(|container| &container["lifecycle"])
        .any(|lifecycle| lifecycle.as_object().is_some_and(|hooks| !hooks.is_empty()))
        .then_some(Unusable::NotModelled("lifecycle hooks"))
}

fn hostname(pod: &Value) -> &str {
    match pod.text("/spec/hostname") {
        "" => pod.name(),
        hostname => hostname,
    }
}

fn full_name(pod: &Value) -> Option<String> {
    let subdomain = Some(pod.text("/spec/subdomain")).filter(|name| !name.is_empty())?;
    let (hostname, namespace) = (hostname(pod), pod.namespace());
    Some(format!("{hostname}.{subdomain}.{namespace}.svc.cluster.local"))
}

/// Mounting is tried again after half a second, doubled each time up to two minutes.
fn mount_pause(failures: u32) -> SignedDuration {
    let millis = 500_i64.saturating_mul(1 << failures.min(20));
    SignedDuration::from_millis(millis.min(122_000))
}

/// Purposes whose failure kills the container.
pub(super) fn kills(purpose: Purpose) -> bool {
    purpose != Purpose::Readiness
}
