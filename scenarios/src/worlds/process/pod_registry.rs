//! The pods and persistent volumes of a run.
//!
//! Invariants: a pod's IP and scratch volumes outlive its containers, and a persistent volume outlives its pods.

use std::{
    collections::{BTreeMap, btree_map::Entry},
    fs, io,
    net::IpAddr,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

use simulator::kubernetes::runtime::{Container, ContainerId, Sandbox};

use super::{
    address::PodIpAllocator,
    bind::path_under,
    container::Process,
    event_queue::ContainerEventQueue,
    image::Image,
    network,
    pod::{Pod, StartedContainer},
};

pub(super) struct PodRegistry {
    disk: PathBuf,
    by_uid: BTreeMap<String, Pod>,
    addresses: PodIpAllocator,
    next_pod: u64,
    next_container: u64,
    pub(super) is_registry_down: bool,
    pub(super) damage: HiddenVolumeDamage,
    /// Called without this registry's lock whenever a pod has joined the network, before its containers start.
    pub(super) on_pod_created: Option<Arc<dyn Fn() -> io::Result<()> + Send + Sync>>,
}

/// The effects of faults on the volumes of a run that their files do not show.
#[derive(Default)]
pub(super) struct HiddenVolumeDamage {
    /// The commit index of each data directory before its volume was rolled back.
    pub(super) commit_before_rollback: BTreeMap<PathBuf, u64>,
    /// Whether any bit was flipped. Until then, no database needs to be searched.
    pub(super) has_bit_flips: bool,
}

impl PodRegistry {
    /// Creates a registry with no pods, which keeps its files below `disk`.
    pub(super) fn new(disk: &Path) -> Self {
        Self {
            disk: disk.to_owned(),
            by_uid: BTreeMap::new(),
            addresses: PodIpAllocator::default(),
            next_pod: 0,
            next_container: 0,
            is_registry_down: false,
            damage: HiddenVolumeDamage::default(),
            on_pod_created: None,
        }
    }

    pub(super) fn next_container_id(&mut self) -> ContainerId {
        self.next_container += 1;
        ContainerId(self.next_container)
    }

    pub(super) fn create_pod(&mut self, sandbox: &Sandbox) -> io::Result<IpAddr> {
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

    pub(super) fn remove_pod(&mut self, uid: &str) {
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

    pub(super) fn remove_all(&mut self) {
        while let Some(uid) = self.by_uid.keys().next().cloned() {
            self.remove_pod(&uid);
        }
        remove_dir_or_log(&self.disk.join("volumes"));
    }

    pub(super) fn start_container(
        &mut self,
        uid: &str,
        id: ContainerId,
        container: &Container,
        image: &Image,
        queue: &ContainerEventQueue,
    ) -> io::Result<&StartedContainer> {
        let volumes = self.disk.join("volumes");
        let pod = self.by_uid.get_mut(uid).ok_or(io::ErrorKind::NotFound)?;
        let (spec, mounts) = pod.prepare_container(id, container, image, &volumes)?;
        let (trace, queue) = (queue.trace.clone(), queue.clone());
        let who = format!("{}/{}", pod.sandbox.name, container.name);
        let on_line = move |line: &str| trace.record(&who, line);
        // Memory limits are not enforced in this world, so only a fault sets this.
        let is_oom_killed = Arc::new(AtomicBool::new(false));
        let was_oom_killed = Arc::clone(&is_oom_killed);
        let on_exit = move |code| queue.push_exit(id, code, was_oom_killed.load(Relaxed));
        let process = spec.start(on_line, on_exit)?;
        Ok(pod.containers.entry(id).or_insert(StartedContainer { process, mounts, is_oom_killed }))
    }

    /// Runs `work` while no process can write below `folder`, or to the volume that contains it.
    pub(super) fn while_writers_are_paused<T>(&self, folder: &Path, work: impl FnOnce() -> T) -> T {
        let overlaps = |volume: &Path| volume.starts_with(folder) || folder.starts_with(volume);
        let users = self.all().filter(|pod| pod.volumes_in_use().any(overlaps));
        let writers = users.flat_map(Pod::running_processes).filter(|it| !it.is_frozen());
        let writers: Vec<&Process> = writers.collect();
        writers.iter().for_each(|it| it.freeze());
        let result = work();
        writers.iter().for_each(|it| it.resume());
        result
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Pod> {
        self.by_uid.values()
    }

    pub(super) fn find_by_uid(&self, uid: &str) -> Option<&Pod> {
        self.by_uid.get(uid)
    }

    pub(super) fn find_container(&self, container: ContainerId) -> Option<&StartedContainer> {
        self.pod_of_container(container)?.containers.get(&container)
    }

    pub(super) fn pod_of_container(&self, container: ContainerId) -> Option<&Pod> {
        self.by_uid.values().find(|pod| pod.containers.contains_key(&container))
    }

    pub(super) fn find_by_name(&self, namespace: &str, name: &str) -> Option<&Pod> {
        let mut pods = self.by_uid.values();
        pods.find(|pod| pod.sandbox.namespace == namespace && pod.sandbox.name == name)
    }

    pub(super) fn remove_volume(&self, volume: &str) {
        self.volume_dir(volume).iter().for_each(|folder| remove_dir_or_log(folder));
    }

    pub(super) fn volume_dir(&self, volume: &str) -> io::Result<PathBuf> {
        path_under(&self.disk.join("volumes"), volume)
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
