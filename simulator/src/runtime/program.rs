//! The interface between the container runtime and the simulated programs in containers.

use std::collections::BTreeMap;

use crate::{
    etcd::{Disk, StatusSnapshot},
    kubernetes::runtime::HttpProbe,
    net::{BoxFuture, HostId},
};

#[derive(Clone, Debug)]
pub struct ContainerLaunchSpec {
    pub image: String,
    /// The container's command and arguments. If empty, the image's default command runs.
    pub argv: Vec<String>,
    pub env: BTreeMap<String, String>,
    /// Files of mounted ConfigMaps and Secrets, by absolute path.
    pub files: BTreeMap<String, Vec<u8>>,
    /// Disks of mounted volumes, by mount path.
    pub disks: BTreeMap<String, Disk>,
}

#[derive(Clone, Debug)]
pub struct ContainerStartRequest {
    pub host: HostId,
    /// The pod's name, used to label the process's entries in the event trace.
    pub label: String,
    /// The pod's FQDN, as listed in its `/etc/hosts`.
    pub own_name: Option<String>,
    pub program: ContainerLaunchSpec,
}

pub trait Process: Send {
    fn terminate(&self);

    /// Resolves to the exit code when the process exits on its own.
    fn exited(&self) -> BoxFuture<i32>;

    /// Returns the member's current status, if the process is an etcd member that is serving clients.
    fn glance(&self) -> Option<StatusSnapshot> {
        None
    }

    /// Pads the etcd database to a simulated size of `bytes`. A size of 0 removes the padding. Returns `false` if the
    /// process is not serving an etcd database.
    fn grow_database(&self, _bytes: u64) -> bool {
        false
    }

    /// Flips a bit in the etcd database, in data that no client reads. Returns `false` if the process serves no
    /// database.
    fn damage_database(&self) -> bool {
        false
    }

    fn mark_peer_inactive(&self, _peer: u64) -> bool {
        false
    }

    fn has_bit_flip(&self) -> bool {
        false
    }

    fn copy_database(&self) -> Option<(i64, Vec<u8>)> {
        None
    }

    fn has_corrupt_alarm(&self) -> bool {
        false
    }

    /// Gives the running process the new contents of its mounted ConfigMap and Secret files, keyed by absolute path.
    /// Does nothing by default, because most programs read these files only at startup.
    fn refresh_files(&self, _changed: BTreeMap<String, Vec<u8>>) {}

    /// Predicts the HTTP status of a kubelet probe without using the network. `None` means that the caller must send a
    /// real probe.
    fn status_at_once(&self, _probe: &HttpProbe) -> Option<u16> {
        None
    }

    /// Returns the files that the process wrote to the pod's `emptyDir` volumes, keyed by absolute path.
    fn left_files(&self) -> BTreeMap<String, Vec<u8>> {
        BTreeMap::new()
    }

    /// Returns the most recent log lines.
    fn logs(&self) -> Vec<String>;

    /// Returns the termination message (`/dev/termination-log`).
    fn last_words(&self) -> String {
        String::new()
    }
}
