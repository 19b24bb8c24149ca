//! Fault injection for pods that are real processes. The kubelet is not notified, and detects faults as it would on a
//! real node.

use std::{fs, io, net::Ipv4Addr, sync::Arc};

use nix::sys::signal::Signal;
use parking_lot::Mutex;

use super::{
    container::Process,
    network,
    runtime::{Pod, PodRegistry, ProcessRuntime},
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
    pods: Arc<Mutex<PodRegistry>>,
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
        self.signal_pod(namespace, name, Signal::SIGKILL)
    }

    /// Sends `SIGSTOP` to every process of the pod. Connections are still accepted but get no response.
    pub fn pause(&self, namespace: &str, name: &str) -> Result<(), NoSuchPod> {
        self.with_pod(namespace, name, |pod| pod.running_processes().for_each(Process::freeze))
    }

    /// Sends `SIGCONT` to every process of the pod.
    pub fn resume(&self, namespace: &str, name: &str) -> Result<(), NoSuchPod> {
        self.signal_pod(namespace, name, Signal::SIGCONT)
    }

    /// Deletes the contents of a persistent volume, even if a process is using it.
    ///
    /// # Errors
    /// When the directory cannot be emptied.
    pub fn wipe_volume(&self, volume: &str) -> io::Result<()> {
        let folder = self.pods.lock().volume_dir(volume);
        for entry in fs::read_dir(folder)? {
            let entry = entry?;
            if entry.file_type()?.is_dir() {
                fs::remove_dir_all(entry.path())?;
            } else {
                fs::remove_file(entry.path())?;
            }
        }
        Ok(())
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
        network::add_blackhole_rule(from, to)?;
        Ok(OneWayPartition { from, to })
    }

    /// Removes a one-way network partition.
    ///
    /// # Errors
    /// When the netlink request fails.
    pub fn remove_one_way_partition(&self, partition: &OneWayPartition) -> io::Result<()> {
        network::remove_blackhole_rule(partition.from, partition.to)
    }

    /// Brings the pod's network link up or down.
    ///
    /// # Errors
    /// When there is no such pod or the netlink request fails.
    pub fn set_link_up(&self, namespace: &str, name: &str, is_up: bool) -> io::Result<()> {
        self.with_pod(namespace, name, |pod| pod.network.set_link_up(is_up))?
    }

    fn signal_pod(&self, namespace: &str, name: &str, signal: Signal) -> Result<(), NoSuchPod> {
        self.with_pod(namespace, name, |pod| {
            pod.running_processes().for_each(|process| process.signal(signal));
        })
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
