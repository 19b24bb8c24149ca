//! The handle with which a test signals, inspects and damages a launched etcd process.

use std::{
    collections::BTreeMap,
    sync::{Arc, OnceLock, Weak},
};

use simulator_net::BoxFuture;
use tokio::sync::watch;

use super::{
    command::Op,
    member::Member,
    process::{ProcessEnvironment, ProcessExit, SharedProcessState},
    server::Server,
    state::ALARM_CORRUPT,
    status_snapshot::StatusSnapshot,
    web,
};

/// The member's server, set once the member serves clients. The reference is weak so that a [`ProcessHandle`] does not
/// keep the server alive after its host is killed.
pub(super) type ServerSlot = Arc<OnceLock<Weak<Server>>>;

/// Handle to a launched etcd process. Dropping it does not stop the process.
pub struct ProcessHandle {
    shared: Arc<SharedProcessState>,
    exit: watch::Receiver<Option<ProcessExit>>,
    server: ServerSlot,
}

impl ProcessHandle {
    pub(super) fn new(process: &ProcessEnvironment, server: ServerSlot) -> Self {
        Self { shared: process.shared_state(), exit: process.subscribe_to_exit(), server }
    }

    /// Sends SIGTERM. The member transfers leadership if it is the leader, then exits.
    pub fn terminate(&self) {
        self.shared.terminate.notify_one();
    }

    /// Waits for the process to exit. Never completes if its host was killed.
    pub fn exited(&self) -> BoxFuture<ProcessExit> {
        let mut exit = self.exit.clone();
        Box::pin(async move {
            match exit.wait_for(Option::is_some).await.map(|exit| exit.clone()) {
                Ok(Some(exit)) => exit,
                _ => std::future::pending().await,
            }
        })
    }

    /// Updates the contents of files mounted into the process.
    pub fn update_mounted_files(&self, changed: BTreeMap<String, Vec<u8>>) {
        self.shared.files.lock().extend(changed);
    }

    /// Returns the most recent log lines.
    #[must_use]
    pub fn logs(&self) -> Vec<String> {
        self.shared.log_lines()
    }

    /// Pads the cluster's database with synthetic data until its size is `target_bytes`. The padding takes simulated
    /// disk space and transfer time, but no real memory. Also compacts the Raft log, so that new members must fetch a
    /// snapshot. Returns `false` if this member is not serving or has no leader.
    ///
    /// Passing 0 removes the padding, but the database file keeps its size until it is defragmented.
    #[must_use]
    pub fn grow_database(&self, target_bytes: u64) -> bool {
        let grow = Op::Grow(i64::try_from(target_bytes).unwrap_or(i64::MAX));
        let Some(server) = self.server() else { return false };
        server.with_member_mut(|member, _| member.propose(grow).is_some())
    }

    /// Simulates silent corruption of the member's database: its hash changes, but clients still read the same data.
    /// Returns `false`, and changes nothing, if the member is not serving clients.
    #[must_use]
    pub fn flip_database_bit(&self) -> bool {
        let Some(server) = self.server() else { return false };
        server.with_member_mut(|member, _| member.simulate_database_bit_flip());
        true
    }

    /// Makes the leader mark `peer` as inactive, as etcd does when a request to the peer's old address times out after
    /// the peer has reconnected. Returns `false` if this member is not the leader, or the peer is not active.
    #[must_use]
    pub fn mark_peer_inactive(&self, peer: u64) -> bool {
        let Some(server) = self.server() else { return false };
        let is_marked =
            server.with_member_mut(|member, _| member.mark_peer_inactive_if_leader(peer));
        if is_marked {
            server.peers().set_connected(peer, false);
        }
        is_marked
    }

    /// Whether the database that this member serves has a flipped bit.
    #[must_use]
    pub fn has_bit_flip(&self) -> bool {
        let is_corrupt = |member: &Member| member.state().store.is_corrupt();
        self.server().is_some_and(|server| server.with_member(is_corrupt))
    }

    /// Returns the member's revision and its database as a snapshot file. Like `kubectl cp`, this needs no client port.
    #[must_use]
    pub fn copy_database(&self) -> Option<(i64, Vec<u8>)> {
        let copy = |member: &Member| {
            (member.state().store.revision(), crate::database_file::encode_snapshot_file(member).0)
        };
        Some(self.server()?.with_member(copy))
    }

    /// Whether this member knows of a CORRUPT alarm for any member.
    #[must_use]
    pub fn has_corrupt_alarm(&self) -> bool {
        let has_alarm = |member: &Member| member.state().has_alarm(ALARM_CORRUPT);
        self.server().is_some_and(|server| server.with_member(has_alarm))
    }

    /// Returns the member's current status, or `None` if it is not serving clients.
    #[must_use]
    pub fn status_snapshot(&self) -> Option<StatusSnapshot> {
        Some(self.server()?.with_member(StatusSnapshot::from_member))
    }

    /// Predicts the HTTP status of a GET for `path` on `port`, without sending a request. Returns `None` if `port` is
    /// not a metrics port. Also returns `None` if the request might have to wait, for example for a linearizable read.
    #[must_use]
    pub fn predict_http_status(&self, port: u16, path: &str) -> Option<u16> {
        let server = self.server()?;
        let is_metrics =
            |member: &Member| member.config().listen_metrics.iter().any(|url| url.port() == port);
        let status = server
            .with_member(is_metrics)
            .then(|| web::predict_http_status_on_metrics_port(&server, path))?;
        Some(status?.as_u16())
    }

    /// Returns the server, or `None` before it starts serving and after the process exits.
    fn server(&self) -> Option<Arc<Server>> {
        let runs = self.exit.borrow().is_none();
        self.server.get().filter(|_| runs)?.upgrade()
    }

    /// Returns the number of client calls per gRPC method.
    #[must_use]
    #[cfg(test)]
    pub(crate) fn call_counts(&self) -> BTreeMap<&'static str, u64> {
        self.shared.calls.lock().clone()
    }
}
