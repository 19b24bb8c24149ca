//! Fault injection for pods that are real processes. The kubelet is not notified, and detects faults as it would on a
//! real node.

use std::{io, net::Ipv4Addr, sync::Arc};

use chaos::world::Volume;
use nix::sys::signal::Signal;
use parking_lot::Mutex;

use super::{
    container::Process, network, pod::Pod, pod_registry::PodRegistry, runtime::ProcessRuntime,
    volume::DirectoryVolume,
};

#[derive(Debug, thiserror::Error)]
#[error("cannot inject or undo the fault: pod {namespace}/{name} is not running on any node")]
pub struct NoSuchPod {
    namespace: String,
    name: String,
}

impl From<NoSuchPod> for io::Error {
    fn from(missing: NoSuchPod) -> Self {
        Self::new(io::ErrorKind::NotFound, missing)
    }
}

/// Injects faults into pods that run as real processes. Pods are identified by namespace and name.
#[derive(Clone)]
pub struct ProcessFaultInjector {
    pub(super) pods: Arc<Mutex<PodRegistry>>,
}

impl ProcessRuntime {
    /// Returns a handle for injecting faults into pods. It still works after this runtime is moved into the kubelet.
    #[must_use]
    pub fn fault_injector(&self) -> ProcessFaultInjector {
        ProcessFaultInjector { pods: Arc::clone(&self.pods) }
    }
}

impl ProcessFaultInjector {
    /// Sends `SIGKILL` to every process of the pod.
    pub fn kill(&self, namespace: &str, name: &str) -> Result<(), NoSuchPod> {
        self.with_pod(namespace, name, |pod| {
            pod.running_processes().for_each(|process| process.signal(Signal::SIGKILL))
        })
    }

    /// Sends `SIGSTOP` to every process of the pod. Connections are still accepted but get no response.
    pub fn pause(&self, namespace: &str, name: &str) -> Result<(), NoSuchPod> {
        self.with_pod(namespace, name, |pod| pod.running_processes().for_each(Process::freeze))
    }

    /// Sends `SIGCONT` to every process of the pod.
    pub fn resume(&self, namespace: &str, name: &str) -> Result<(), NoSuchPod> {
        self.with_pod(namespace, name, |pod| pod.running_processes().for_each(Process::resume))
    }

    /// Deletes the contents of a persistent volume, even if a process is using it.
    ///
    /// # Errors
    /// When the directory cannot be emptied.
    pub fn wipe_volume(&self, volume: &str) -> io::Result<()> {
        let folder = self.pods.lock().volume_dir(volume)?;
        DirectoryVolume::new(folder, &self.pods).wipe()
    }

    /// Drops all packets from `from` to `to`, in that direction only, until
    /// [`ProcessFaultInjector::remove_one_way_partition`]. Applies to the pods' current IPs.
    ///
    /// # Errors
    /// When a pod is missing or the netlink request fails.
    pub fn partition_one_way(
        &self,
        from: (&str, &str),
        to: (&str, &str),
    ) -> io::Result<OneWayPartition> {
        let (from, to) = (self.pod_ip(from)?, self.pod_ip(to)?);
        self.set_packets_dropped(from, to, true)?;
        Ok(OneWayPartition { from, to })
    }

    /// Removes a one-way network partition.
    ///
    /// # Errors
    /// When the netlink request fails.
    pub fn remove_one_way_partition(&self, partition: &OneWayPartition) -> io::Result<()> {
        self.set_packets_dropped(partition.from, partition.to, false)
    }

    /// Starts or stops dropping the packets from `from` to `to`. Each is a pod, or a host in this process.
    pub(crate) fn set_packets_dropped(
        &self,
        from: Ipv4Addr,
        to: Ipv4Addr,
        are_dropped: bool,
    ) -> io::Result<()> {
        let pods = self.pods.lock();
        let receiver = pods.all().map(|pod| &pod.network).find(|it| it.ip() == to);
        network::set_packets_dropped(receiver, from, to, are_dropped)
    }

    /// Returns the name, UID and address of each pod in `namespace`.
    pub(crate) fn pod_addresses(&self, namespace: &str) -> Vec<(String, String, Ipv4Addr)> {
        let pods = self.pods.lock();
        let found = pods.all().filter(|pod| pod.sandbox.namespace == namespace);
        found
            .map(|pod| (pod.sandbox.name.clone(), pod.sandbox.uid.clone(), pod.network.ip()))
            .collect()
    }

    /// Brings the pod's network link up or down.
    ///
    /// # Errors
    /// When there is no such pod or the netlink request fails.
    pub fn set_link_up(&self, namespace: &str, name: &str, is_up: bool) -> io::Result<()> {
        self.with_pod(namespace, name, |pod| pod.network.set_link_up(is_up))?
    }

    fn pod_ip(&self, (namespace, name): (&str, &str)) -> Result<Ipv4Addr, NoSuchPod> {
        self.with_pod(namespace, name, |pod| pod.network.ip())
    }

    fn with_pod<T>(
        &self,
        namespace: &str,
        name: &str,
        action: impl FnOnce(&Pod) -> T,
    ) -> Result<T, NoSuchPod> {
        let pods = self.pods.lock();
        let missing = || NoSuchPod { namespace: namespace.to_owned(), name: name.to_owned() };
        pods.find_by_name(namespace, name).map(action).ok_or_else(missing)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OneWayPartition {
    from: Ipv4Addr,
    to: Ipv4Addr,
}
