//! The container runtime that the simulated kubelet uses to run pods as real processes.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, SocketAddr},
    sync::{Arc, atomic::Ordering::Relaxed},
};

use chaos::world::BackupStoreFaults;
use parking_lot::Mutex;
use simulator::{
    clock::Clock,
    kubernetes::{
        api::MESH_IMAGE,
        runtime::{
            Container, ContainerId, ContainerRuntime, HttpProbe, RuntimeEvent, Sandbox, Signal,
            StartFailed,
        },
    },
    runtime::probe::http_get,
    trace::Trace,
};
use tokio::{runtime::Handle, sync::Notify};

use super::{
    etcd_binary::EtcdBinary, event_queue::ContainerEventQueue, files, image::ImageRegistry,
    pod::StartedContainer, pod_registry::PodRegistry, probe, sandbox::NamespaceSandbox,
    slow_store::delay_snapshot_transfer,
};

pub struct ProcessRuntime {
    pub(super) pods: Arc<Mutex<PodRegistry>>,
    images: ImageRegistry,
    /// The containers of a service mesh, which run no process.
    idle_sidecars: BTreeSet<ContainerId>,
    store: BackupStoreFaults,
    queue: ContainerEventQueue,
    executor: Handle,
}

impl ProcessRuntime {
    /// Creates a container runtime with no pods. Container output is logged to `trace`. `wake` is notified whenever a
    /// container exits or a probe finishes.
    ///
    /// Only one `ProcessRuntime` may exist at a time. Container probes run on the caller's Tokio runtime.
    #[must_use]
    pub fn new(
        sandbox: &NamespaceSandbox,
        programs: Vec<EtcdBinary>,
        clock: Clock,
        trace: Trace,
        wake: Arc<Notify>,
    ) -> Self {
        Self {
            pods: Arc::new(Mutex::new(PodRegistry::new(sandbox.tmpfs_dir()))),
            images: ImageRegistry(programs),
            idle_sidecars: BTreeSet::new(),
            store: BackupStoreFaults::default(),
            queue: ContainerEventQueue::new(clock, trace, wake),
            executor: Handle::current(),
        }
    }

    /// Returns the faults that apply to the backup store's volume.
    pub(super) fn store_faults(&self) -> BackupStoreFaults {
        self.store.clone()
    }

    /// Applies the backup store's current faults to a container that has just started.
    fn apply_store_faults(&self, container: &Container, started: &StartedContainer) {
        started.mounts.set_store_volume_down(self.store.away.load(Relaxed));
        let command = container.args.get(1).map_or("", String::as_str);
        let delay = self.store.snapshot_transfer_duration();
        if started.mounts.has_store_volume()
            && !delay.is_zero()
            && let Err(error) = delay_snapshot_transfer(command, started, delay, &self.executor)
        {
            tracing::error!(%error, "failed to slow down the backup store's volume");
        }
    }
}

/// Removes all pods and volumes, so that a later run in this process starts clean.
impl Drop for ProcessRuntime {
    fn drop(&mut self) {
        self.pods.lock().remove_all();
    }
}

impl ContainerRuntime for ProcessRuntime {
    fn create_sandbox(&mut self, sandbox: &Sandbox) -> Result<IpAddr, StartFailed> {
        let mut pods = self.pods.lock();
        let (created, observer) = (pods.create_pod(sandbox), pods.on_pod_created.clone());
        drop(pods);
        if let Some(Err(error)) = observer.map(|observer| observer()) {
            tracing::error!(%error, "failed to extend the network faults to a new pod");
        }
        created.map_err(|error| StartFailed {
            reason: "FailedCreatePodSandBox".into(),
            message: format!("failed to set up the network of pod {}: {error}", sandbox.name),
        })
    }

    fn remove_sandbox(&mut self, pod_uid: &str) {
        self.pods.lock().remove_pod(pod_uid);
    }

    fn start(&mut self, pod_uid: &str, container: &Container) -> Result<ContainerId, StartFailed> {
        let mut pods = self.pods.lock();
        if pods.is_registry_down {
            let message =
                format!("failed to pull image \"{}\": dial tcp: i/o timeout", container.image);
            return Err(StartFailed { reason: "ErrImagePull".into(), message });
        }
        let id = pods.next_container_id();
        if container.image == MESH_IMAGE {
            self.idle_sidecars.insert(id);
            return Ok(id);
        }
        let image = self.images.pull(&container.image)?;
        let started = pods.start_container(pod_uid, id, container, &image, &self.queue);
        let started = started.map_err(|error| StartFailed {
            reason: "RunContainerError".into(),
            message: format!("failed to start container {}: {error}", container.name),
        })?;
        self.apply_store_faults(container, started);
        Ok(id)
    }

    fn refresh_files(
        &mut self,
        container: ContainerId,
        mount: &str,
        content: &BTreeMap<String, Vec<u8>>,
    ) {
        let pods = self.pods.lock();
        if let Some(folder) =
            pods.find_container(container).and_then(|it| it.mounts.files.get(mount))
            && let Err(error) = files::replace_volume_files(folder, content)
        {
            tracing::error!(%error, mount, "failed to update a ConfigMap or Secret volume");
        }
    }

    fn signal(&mut self, container: ContainerId, signal: Signal) {
        if self.idle_sidecars.remove(&container) {
            return self.queue.push_exit(container, 0, false);
        }
        let pods = self.pods.lock();
        if let Some(started) = pods.find_container(container) {
            started.process.signal(match signal {
                Signal::Terminate => nix::sys::signal::Signal::SIGTERM,
                Signal::Kill => nix::sys::signal::Signal::SIGKILL,
            });
        }
    }

    fn probe(&mut self, container: ContainerId, probe: &HttpProbe, token: u64) {
        let ip = self.pods.lock().pod_of_container(container).map(|pod| pod.network.ip());
        let (queue, request) = (self.queue.clone(), probe.clone());
        self.executor.spawn(async move {
            let result = match ip {
                Some(ip) => {
                    let to = SocketAddr::from((ip, request.port));
                    http_get(probe::connect(to), to, &request).await
                }
                None => Err("the pod is gone".to_owned()),
            };
            queue.push(RuntimeEvent::Probed { container, token, result });
        });
    }

    fn observe(&mut self) -> Vec<RuntimeEvent> {
        self.queue.take_all()
    }

    fn logs(&self, container: ContainerId) -> Vec<String> {
        let pods = self.pods.lock();
        pods.find_container(container).map(|it| it.process.log_lines()).unwrap_or_default()
    }

    fn last_words(&self, container: ContainerId) -> String {
        let pods = self.pods.lock();
        pods.find_container(container).map(|it| it.mounts.termination_message()).unwrap_or_default()
    }

    fn delete_volume(&mut self, volume: &str) {
        self.pods.lock().remove_volume(volume);
    }
}
