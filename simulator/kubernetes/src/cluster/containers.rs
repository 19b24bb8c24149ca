//! A container runtime that accepts any image and runs no program. The test decides how each container behaves.

use std::{
    collections::BTreeMap,
    net::{IpAddr, Ipv4Addr},
    sync::Arc,
};

use simulator_net::clock::Clock;
use tokio::sync::Notify;

use super::Cluster;
use crate::runtime::{
    Container, ContainerId, ContainerRuntime, HttpProbe, RuntimeEvent, Sandbox, Signal, StartFailed,
};

const POD_IP_BASE: Ipv4Addr = Ipv4Addr::new(10, 244, 0, 1);

/// The simulated behavior of a container, chosen by the test. The container's real program never runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Behavior {
    /// The container passes its probes and runs until it is stopped. An init container exits with code 0.
    #[default]
    Healthy,
    /// The container fails its probes and runs until it is stopped, even if it is an init container.
    Hang,
    /// The container exits with this code, now and after every restart. Code 0 completes the pod of a Job.
    Exit(i32),
    /// The container's image cannot be pulled. A container that is already running stays healthy.
    PullError,
}

impl Cluster {
    /// Sets the behavior of all running and future containers whose `image` is exactly this text.
    pub fn set_image_behavior(&self, image: &str, behavior: Behavior) {
        let mut runtime = self.containers.lock();
        runtime.by_image.insert(image.to_owned(), behavior);
        runtime.process_pending_exits();
    }

    /// Sets the behavior of all running and future containers of the pod with this name, whatever their images. To
    /// crash a pod once, set [`Behavior::Exit`] and then [`Behavior::Healthy`].
    pub fn set_pod_behavior(&self, namespace: &str, name: &str, behavior: Behavior) {
        let mut runtime = self.containers.lock();
        runtime.by_pod.insert((namespace.to_owned(), name.to_owned()), behavior);
        runtime.process_pending_exits();
    }
}

/// The namespace and name of a pod.
type NamespacedPodName = (String, String);

struct RunningContainer {
    pod: NamespacedPodName,
    image: String,
    is_init: bool,
}

pub(super) struct StubContainerRuntime {
    clock: Clock,
    /// Wakes the kubelets when the runtime has new container events.
    wake: Arc<Notify>,
    by_image: BTreeMap<String, Behavior>,
    by_pod: BTreeMap<NamespacedPodName, Behavior>,
    /// The pods that have a sandbox, by UID.
    sandboxes: BTreeMap<String, NamespacedPodName>,
    running: BTreeMap<ContainerId, RunningContainer>,
    events: Vec<RuntimeEvent>,
    sandbox_count: u32,
    container_count: u64,
}

impl StubContainerRuntime {
    pub(super) fn new(clock: Clock, wake: Arc<Notify>) -> Self {
        Self {
            clock,
            wake,
            by_image: BTreeMap::new(),
            by_pod: BTreeMap::new(),
            sandboxes: BTreeMap::new(),
            running: BTreeMap::new(),
            events: Vec::new(),
            sandbox_count: 0,
            container_count: 0,
        }
    }

    fn start_container(
        &mut self,
        pod_uid: &str,
        container: &Container,
        is_init: bool,
    ) -> Result<ContainerId, StartFailed> {
        let failed = |reason: &str, message| StartFailed { reason: reason.to_owned(), message };
        let Some(pod) = self.sandboxes.get(pod_uid).cloned() else {
            let message = "cannot create the container: its pod sandbox does not exist".to_owned();
            return Err(failed("CreateContainerError", message));
        };
        let container = RunningContainer { pod, image: container.image.clone(), is_init };
        if self.behavior_of_container(&container) == Behavior::PullError {
            let message = format!("failed to resolve reference {:?}: not found", container.image);
            return Err(failed("ErrImagePull", message));
        }
        self.container_count += 1;
        let id = ContainerId(self.container_count);
        self.running.insert(id, container);
        self.process_pending_exits();
        Ok(id)
    }

    fn behavior_of_container(&self, container: &RunningContainer) -> Behavior {
        let chosen = self.by_pod.get(&container.pod).or(self.by_image.get(&container.image));
        chosen.copied().unwrap_or_default()
    }

    fn process_pending_exits(&mut self) {
        let exit_code = |container: &RunningContainer| match self.behavior_of_container(container) {
            Behavior::Exit(code) => Some(code),
            Behavior::Hang => None,
            Behavior::Healthy | Behavior::PullError => container.is_init.then_some(0),
        };
        let running = self.running.iter();
        let ended: Vec<_> = running.filter_map(|(id, it)| Some((*id, exit_code(it)?))).collect();
        for (id, code) in ended {
            self.simulate_container_exit(id, code);
        }
    }

    fn simulate_container_exit(&mut self, container: ContainerId, code: i32) {
        if self.running.remove(&container).is_some() {
            let at = self.clock.now();
            self.queue_event(RuntimeEvent::Exited { container, code, out_of_memory: false, at });
        }
    }

    fn queue_event(&mut self, event: RuntimeEvent) {
        self.events.push(event);
        self.wake.notify_one();
    }
}

impl ContainerRuntime for StubContainerRuntime {
    fn create_sandbox(&mut self, sandbox: &Sandbox) -> Result<IpAddr, StartFailed> {
        let pod = (sandbox.namespace.clone(), sandbox.name.clone());
        self.sandboxes.insert(sandbox.uid.clone(), pod);
        self.sandbox_count += 1;
        Ok(Ipv4Addr::from_bits(POD_IP_BASE.to_bits() + self.sandbox_count).into())
    }

    fn remove_sandbox(&mut self, pod_uid: &str) {
        self.sandboxes.remove(pod_uid);
    }

    fn start(&mut self, pod_uid: &str, container: &Container) -> Result<ContainerId, StartFailed> {
        self.start_container(pod_uid, container, false)
    }

    fn start_init_container(
        &mut self,
        pod_uid: &str,
        container: &Container,
    ) -> Result<ContainerId, StartFailed> {
        self.start_container(pod_uid, container, true)
    }

    fn refresh_files(&mut self, _: ContainerId, _: &str, _: &BTreeMap<String, Vec<u8>>) {}

    fn signal(&mut self, container: ContainerId, signal: Signal) {
        let code = match signal {
            Signal::Terminate => 143,
            Signal::Kill => 137,
        };
        self.simulate_container_exit(container, code);
    }

    fn probe(&mut self, container: ContainerId, _: &HttpProbe, token: u64) {
        let result = match self.running.get(&container).map(|it| self.behavior_of_container(it)) {
            Some(Behavior::Healthy | Behavior::PullError) => Ok(200),
            Some(Behavior::Hang | Behavior::Exit(_)) | None => Err("connection refused".to_owned()),
        };
        self.queue_event(RuntimeEvent::Probed { container, token, result });
    }

    fn observe(&mut self) -> Vec<RuntimeEvent> {
        std::mem::take(&mut self.events)
    }

    fn logs(&self, _: ContainerId) -> Vec<String> {
        Vec::new()
    }

    fn delete_volume(&mut self, _: &str) {}

    fn runs_programs(&self) -> bool {
        false
    }
}
