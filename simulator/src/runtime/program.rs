//! A program that a container runs.
//!
//! Owns: what a program is started with, and what can be asked of it while it runs.

use std::collections::BTreeMap;

use crate::{
    etcd::{Disk, Glance},
    kubernetes::runtime::HttpProbe,
    net::{BoxFuture, HostId},
};

/// What a program is started with.
#[derive(Clone, Debug)]
pub struct Program {
    /// Image reference.
    pub image: String,
    /// Command and arguments of the container; what the image runs by itself when there are none.
    pub argv: Vec<String>,
    /// Environment.
    pub env: BTreeMap<String, String>,
    /// Files of mounted ConfigMaps and Secrets, by absolute path.
    pub files: BTreeMap<String, Vec<u8>>,
    /// Disks of mounted volumes, by mount path.
    pub disks: BTreeMap<String, Disk>,
}

/// A program, and where to start it.
#[derive(Clone, Debug)]
pub struct Start {
    /// The host of the pod.
    pub host: HostId,
    /// Name of the pod, for the trace.
    pub label: String,
    /// The name that the pod's hosts file has.
    pub own_name: Option<String>,
    /// What to start.
    pub program: Program,
}

/// A program that was started.
pub trait Process: Send {
    /// SIGTERM.
    fn terminate(&self);

    /// Its exit code, once it has ended by itself.
    fn exited(&self) -> BoxFuture<i32>;

    /// What it would tell its clients now, if it is an etcd member that serves some.
    fn glance(&self) -> Option<Glance> {
        None
    }

    /// Makes the database that it serves this large, or with 0 as it was before; `false` when it serves none.
    fn grow_database(&self, _bytes: u64) -> bool {
        false
    }

    /// Flips a bit in the database that it serves, in something that nobody reads; `false` when it serves none.
    fn damage_database(&self) -> bool {
        false
    }

    /// Whether it is an etcd member that knows of a CORRUPT alarm.
    fn has_corrupt_alarm(&self) -> bool {
        false
    }

    /// Changes files of mounted ConfigMaps and Secrets, by absolute path. Most programs read them once.
    fn refresh_files(&self, _changed: BTreeMap<String, Vec<u8>>) {}

    /// The status of what it would answer right now; `None` where only asking can tell.
    fn status_at_once(&self, _probe: &HttpProbe) -> Option<u16> {
        None
    }

    /// Files that it has left in the pod's scratch folders, by absolute path.
    fn left_files(&self) -> BTreeMap<String, Vec<u8>> {
        BTreeMap::new()
    }

    /// What it printed last.
    fn logs(&self) -> Vec<String>;

    /// What it wrote to `/dev/termination-log`.
    fn last_words(&self) -> String {
        String::new()
    }
}
