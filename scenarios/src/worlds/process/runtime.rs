//! The container runtime that the simulated kubelet uses to run pods as real processes.
//!
//! Invariants: a pod's IP and scratch volumes outlive its containers, and a persistent volume outlives its pods. Each
//! container starts with a fresh root filesystem.

use std::{
    collections::{BTreeMap, btree_map::Entry},
    fs, io,
    net::{IpAddr, SocketAddr},
    path::{Path, PathBuf},
    sync::Arc,
};

use parking_lot::Mutex;
use simulator::{
    clock::Clock,
    kubernetes::runtime::{
        Container, ContainerId, ContainerRuntime, HttpProbe, RuntimeEvent, Sandbox, Signal,
        StartFailed, Volume,
    },
    runtime::probe::http_get,
    trace::Trace,
};
use tokio::{runtime::Handle, sync::Notify};

use super::{
    address::PodIpAllocator,
    bind::BindMount,
    container::{ContainerSpec, Process},
    etcd_binary::EtcdBinary,
    files,
    image::{self, ImageRegistry},
    network::{self, PodNetwork},
    probe,
    sandbox::{NamespaceSandbox, resolv_conf},
};

pub struct ProcessRuntime {
    pub(super) pods: Arc<Mutex<PodRegistry>>,
    images: ImageRegistry,
    queue: ContainerEventQueue,
    executor: Handle,
}

pub(super) struct PodRegistry {
    disk: PathBuf,
    by_uid: BTreeMap<String, Pod>,
    addresses: PodIpAllocator,
    next_pod: u64,
    next_container: u64,
}

pub(super) struct Pod {
    pub(super) sandbox: Sandbox,
    pub(super) network: PodNetwork,
    folder: PathBuf,
    containers: BTreeMap<ContainerId, StartedContainer>,
}

struct StartedContainer {
    process: Process,
    /// For each ConfigMap or Secret volume ([`Volume::Files`]): its mount path, mapped to its directory on the host.
    files: BTreeMap<String, PathBuf>,
}

/// Container exits and probe results that the kubelet has not yet collected.
#[derive(Clone)]
struct ContainerEventQueue {
    observations: Arc<Mutex<Vec<RuntimeEvent>>>,
    clock: Clock,
    trace: Trace,
    wake: Arc<Notify>,
}

impl ContainerEventQueue {
    fn push(&self, event: RuntimeEvent) {
        self.observations.lock().push(event);
        self.wake.notify_one();
    }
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
        let pods = PodRegistry {
            disk: sandbox.tmpfs_dir().to_owned(),
            by_uid: BTreeMap::new(),
            addresses: PodIpAllocator::default(),
            next_pod: 0,
            next_container: 0,
        };
        Self {
            pods: Arc::new(Mutex::new(pods)),
            images: ImageRegistry(programs),
            queue: ContainerEventQueue { observations: Arc::default(), clock, trace, wake },
            executor: Handle::current(),
        }
    }
}

/// Removes all pods and volumes, so that a later run in this process starts clean.
impl Drop for ProcessRuntime {
    fn drop(&mut self) {
        let mut pods = self.pods.lock();
        while let Some(uid) = pods.by_uid.keys().next().cloned() {
            pods.remove_pod(&uid);
        }
        remove_dir_or_log(&pods.disk.join("volumes"));
    }
}

impl ContainerRuntime for ProcessRuntime {
    fn create_sandbox(&mut self, sandbox: &Sandbox) -> Result<IpAddr, StartFailed> {
        let mut pods = self.pods.lock();
        pods.create_pod(sandbox).map_err(|error| StartFailed {
            reason: "FailedCreatePodSandBox".into(),
            message: format!("failed to set up the network of pod {}: {error}", sandbox.name),
        })
    }

    fn remove_sandbox(&mut self, pod_uid: &str) {
        self.pods.lock().remove_pod(pod_uid);
    }

    fn start(&mut self, pod_uid: &str, container: &Container) -> Result<ContainerId, StartFailed> {
        let program = self.images.pull(&container.image)?.path.clone();
        let started = self.pods.lock().start_container(pod_uid, container, &program, &self.queue);
        started.map_err(|error| StartFailed {
            reason: "RunContainerError".into(),
            message: format!("failed to start container {}: {error}", container.name),
        })
    }

    fn refresh_files(
        &mut self,
        container: ContainerId,
        mount: &str,
        content: &BTreeMap<String, Vec<u8>>,
    ) {
        let pods = self.pods.lock();
        if let Some(folder) = pods.find_container(container).and_then(|it| it.files.get(mount))
            && let Err(error) = files::replace_volume_files(folder, content)
        {
            tracing::error!(%error, mount, "failed to update a ConfigMap or Secret volume");
        }
    }

    fn signal(&mut self, container: ContainerId, signal: Signal) {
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
        std::mem::take(&mut *self.queue.observations.lock())
    }

    fn logs(&self, container: ContainerId) -> Vec<String> {
        let pods = self.pods.lock();
        pods.find_container(container).map(|it| it.process.log_lines()).unwrap_or_default()
    }

    fn delete_volume(&mut self, volume: &str) {
        let folder = self.pods.lock().volume_dir(volume);
        remove_dir_or_log(&folder);
    }
}

impl PodRegistry {
    fn create_pod(&mut self, sandbox: &Sandbox) -> io::Result<IpAddr> {
        let Entry::Vacant(place) = self.by_uid.entry(sandbox.uid.clone()) else {
            return Err(io::ErrorKind::AlreadyExists.into());
        };
        let ip = self.addresses.allocate(&sandbox.node).ok_or(io::ErrorKind::AddrNotAvailable)?;
        self.next_pod += 1;
        let created = network::create_pod_network(self.next_pod, ip)
            .and_then(|network| Pod::new(sandbox, network, &self.disk));
        let pod = created.inspect_err(|_| self.addresses.release(ip))?;
        place.insert(pod);
        Ok(ip.into())
    }

    fn remove_pod(&mut self, uid: &str) {
        let Some(pod) = self.by_uid.remove(uid) else { return };
        for started in pod.containers.values() {
            started.process.signal(nix::sys::signal::Signal::SIGKILL);
        }
        self.addresses.release(pod.network.ip());
        if let Err(error) = pod.network.remove() {
            tracing::error!(%error, uid, "failed to remove a pod's network");
        }
        remove_dir_or_log(&pod.folder);
    }

    fn start_container(
        &mut self,
        uid: &str,
        container: &Container,
        program: &Path,
        queue: &ContainerEventQueue,
    ) -> io::Result<ContainerId> {
        let volumes = self.disk.join("volumes");
        let pod = self.by_uid.get_mut(uid).ok_or(io::ErrorKind::NotFound)?;
        self.next_container += 1;
        let id = ContainerId(self.next_container);
        let (spec, files) = pod.prepare_container(id, container, program, &volumes)?;
        let (trace, queue) = (queue.trace.clone(), queue.clone());
        let who = format!("{}/{}", pod.sandbox.name, container.name);
        let on_line = move |line: &str| trace.record(&who, line);
        let process = spec.start(on_line, move |code| {
            let at = queue.clock.now();
            // Memory limits are not enforced in this world.
            queue.push(RuntimeEvent::Exited { container: id, code, out_of_memory: false, at });
        })?;
        pod.containers.insert(id, StartedContainer { process, files });
        Ok(id)
    }

    fn find_container(&self, container: ContainerId) -> Option<&StartedContainer> {
        self.pod_of_container(container)?.containers.get(&container)
    }

    fn pod_of_container(&self, container: ContainerId) -> Option<&Pod> {
        self.by_uid.values().find(|pod| pod.containers.contains_key(&container))
    }

    pub(super) fn find_by_name(&self, namespace: &str, name: &str) -> Option<&Pod> {
        let mut pods = self.by_uid.values();
        pods.find(|pod| pod.sandbox.namespace == namespace && pod.sandbox.name == name)
    }

    pub(super) fn volume_dir(&self, volume: &str) -> PathBuf {
        self.disk.join("volumes").join(volume)
    }
}

impl Pod {
    fn new(sandbox: &Sandbox, network: PodNetwork, disk: &Path) -> io::Result<Self> {
        let folder = disk.join("pods").join(&sandbox.uid);
        fs::create_dir_all(&folder)?;
        let search = format!("{}.svc.cluster.local", sandbox.namespace);
        let resolv_conf = resolv_conf(&[&search, "svc.cluster.local", "cluster.local"]);
        fs::write(folder.join("resolv.conf"), resolv_conf)?;
        let names = sandbox.full_name.iter().chain([&sandbox.hostname]);
        let names: Vec<&str> = names.map(String::as_str).collect();
        let hosts = format!("127.0.0.1\tlocalhost\n{}\t{}\n", network.ip(), names.join("\t"));
        fs::write(folder.join("hosts"), hosts)?;
        fs::write(folder.join("hostname"), format!("{}\n", sandbox.hostname))?;
        Ok(Self { sandbox: sandbox.clone(), network, folder, containers: BTreeMap::new() })
    }

    pub(super) fn running_processes(&self) -> impl Iterator<Item = &Process> {
        self.containers.values().map(|it| &it.process).filter(|process| process.is_running())
    }

    /// Creates a container's root filesystem and volume directories.
    ///
    /// Returns the spec for starting the container. Also returns the host directories of its ConfigMap and Secret
    /// volumes, keyed by mount path.
    fn prepare_container(
        &self,
        id: ContainerId,
        container: &Container,
        executable: &Path,
        volumes_dir: &Path,
    ) -> io::Result<(ContainerSpec, BTreeMap<String, PathBuf>)> {
        let folder = self.folder.join(format!("{}-{}", container.name, id.0));
        let root = folder.join("root");
        image::write_image_files(&root)?;
        for file in ["resolv.conf", "hosts", "hostname"] {
            fs::copy(self.folder.join(file), root.join("etc").join(file))?;
        }
        let mut binds = image::required_bind_mounts(executable)?;
        let mut files = BTreeMap::new();
        for (target, volume) in &container.mounts {
            let name = target.trim_matches('/').replace('/', "~");
            let source = match volume {
                Volume::Files(_) => folder.join("files").join(name),
                Volume::Persistent { volume } => volumes_dir.join(volume),
                Volume::Scratch => self.folder.join("scratch").join(name),
            };
            fs::create_dir_all(&source)?;
            let read_only = matches!(volume, Volume::Files(_));
            if let Volume::Files(content) = volume {
                files::replace_volume_files(&source, content)?;
                files.insert(target.clone(), source.clone());
            }
            binds.push(BindMount { source, target: target.clone(), read_only });
        }
        let spec = ContainerSpec {
            network: self.network.clone_namespace_fd()?,
            hostname: self.sandbox.hostname.clone(),
            root,
            binds,
            argv: image::container_command_line(container),
            env: self.container_env_vars(container),
        };
        Ok((spec, files))
    }

    fn container_env_vars(&self, container: &Container) -> BTreeMap<String, String> {
        let image = image::DEFAULT_ENV.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let mut env = BTreeMap::from(image);
        env.insert("HOSTNAME".into(), self.sandbox.hostname.clone());
        env.extend(container.env.clone());
        env
    }
}

fn remove_dir_or_log(folder: &Path) {
    match fs::remove_dir_all(folder) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            tracing::error!(%error, folder = %folder.display(), "failed to remove a folder");
        }
        _ => {}
    }
}
