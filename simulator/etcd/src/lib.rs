//! A simulated, membership-aware etcd.
//!
//! Members are simulated processes. They read etcd's flags, environment or configuration file, store data on a
//! [`Disk`], replicate over the network and serve the v3 API. Timings, errors and exit messages follow the member's
//! etcd version.
//!
//! Invariants: the same seed and world give the same run. Unsupported features fail with "not modelled".
//!
//! The scripts in `tests/etcd` compare it with real etcd 3.5.21 and 3.6.16. Known differences:
//! - The database is derived from the log. In real etcd it is a separate file, so a killed member restarted with
//!   `--force-new-cluster` may have more data than its log, and members that join it then have different revisions.
//!   Real quota usage also depends on the page layout.
//! - Connections do not share bandwidth. Only copying a database between members takes time; a snapshot for a client is
//!   instant.
//! - A host has one interface, so every listener is also reachable on `localhost`.
//! - The v2 API, discovery and the gateway are not modelled.
//!
//! Reading order: [`member`] is a synchronous state machine over [`consensus`] (Raft), [`state`] (the replicated state)
//! and [`membership`]. [`server`] drives it with time and a network, on top of [`process`] and [`peers`]. [`peer_port`],
//! [`rpc`] and [`web`] serve its ports. [`startup`] starts it, and [`handle`] controls it from outside.

mod auth;
mod bootstrap;
mod command;
mod commit_log;
mod config;
mod consensus;
mod contents;
mod crash;
mod database_file;
mod disk;
mod failure;
mod first_start;
mod handle;
mod identity;
mod member;
mod membership;
mod peer_port;
mod peers;
mod process;
mod raft_log;
mod restore;
mod rpc;
mod server;
mod startup;
mod state;
mod status_snapshot;
mod store;
mod tls;
mod url_comparison;
mod urls;
mod version;
mod web;

use std::{collections::BTreeMap, sync::Arc};

pub use crate::status_snapshot::StatusSnapshot;
pub use commit_log::commit_all_entries;
pub use contents::{DataDirSummary, LogEntryId};
pub use disk::Disk;
pub use handle::ProcessHandle;
pub use process::ProcessExit;
pub use restore::{RestoreError, restore};
pub use version::{ParseVersionError, Version};

use config::Config;
use handle::ServerSlot;
use process::ProcessEnvironment;
use simulator_net::{HostId, Net, Resolve, clock::Clock, trace::Trace};

/// The arguments, environment, files and disks that a member is started with.
#[derive(Clone, Debug)]
pub struct LaunchOptions {
    /// The command line. The leading program name is optional.
    pub argv: Vec<String>,
    pub env: BTreeMap<String, String>,
    /// The files that the process can read, by absolute path.
    pub files: BTreeMap<String, Vec<u8>>,
    /// The disks, by mount path. Data outside them is lost when the process exits.
    pub disks: BTreeMap<String, Disk>,
    pub version: Version,
    pub seed: u64,
    /// The name of the process in the trace, such as the pod name.
    pub label: String,
}

impl LaunchOptions {
    /// Returns the host of the first `--listen-client-urls` entry. `localhost` is returned as `127.0.0.1`. Returns
    /// `None` if the configuration is invalid.
    #[must_use]
    pub fn client_listen_host(&self) -> Option<String> {
        let config = Config::read(&self.argv, &self.env, &self.files, self.version).ok()?;
        let host = config.listen_client.first()?.host();
        Some(if host == "localhost" { "127.0.0.1" } else { host }.to_owned())
    }
}

/// Starts a member on `host`. It runs until it exits or the host is killed.
pub fn launch(
    net: Arc<dyn Net>,
    resolver: Arc<dyn Resolve>,
    host: HostId,
    clock: Clock,
    trace: Trace,
    launch: LaunchOptions,
) -> ProcessHandle {
    let files = launch.files.clone();
    let process = ProcessEnvironment::new(net, resolver, host, clock, trace, &launch.label, files);
    let server = ServerSlot::default();
    let running = ProcessHandle::new(&process, Arc::clone(&server));
    process.spawn(startup::run_etcd_process(Arc::clone(&process), launch, server));
    running
}

#[cfg(test)]
mod tests;
