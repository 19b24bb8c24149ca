//! The simulated OS process of an etcd member: its tasks, log output, SIGTERM handling and exit.
//!
//! Invariants: when a process exits, all its tasks stop and its sockets close.

use std::{
    collections::{BTreeMap, VecDeque},
    fmt::Write as _,
    sync::{Arc, OnceLock, Weak},
    time::Duration,
};

use parking_lot::Mutex;
use simulator_net::{
    BoxFuture, HostId, Listener, Net, Resolve, Stream, clock::Clock, connect_by_name, trace::Trace,
};
use tokio::sync::{Notify, watch};

use super::{
    command::Op, config::PeerTls, crash, crash::EtcdPanic, member::Member, server::Server, tls,
    urls::Url, version::Version, web,
};
use crate::{state::ALARM_CORRUPT, status_snapshot::StatusSnapshot};

const MAX_LOG_LINES: usize = 200;
const MAX_EXIT_LOG_LINES: usize = 40;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProcessExit {
    pub code: i32,
    /// The last log lines printed before the exit.
    pub last_words: Vec<String>,
}

/// Handle to a launched etcd process. Dropping it does not stop the process.
pub struct ProcessHandle {
    shared: Arc<SharedProcessState>,
    exit: watch::Receiver<Option<ProcessExit>>,
}

impl ProcessHandle {
    /// Sends SIGTERM. The member transfers leadership if it is the leader, then exits.
    pub fn terminate(&self) {
        self.shared.terminate.notify_one();
    }

    /// Waits for the process to exit. Never completes if its host was killed.
    #[must_use]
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

    /// Whether the database that this member serves has a flipped bit.
    #[must_use]
    pub fn has_bit_flip(&self) -> bool {
        let is_corrupt = |member: &Member| member.state().store.is_corrupt();
        self.server().is_some_and(|server| server.with_member(is_corrupt))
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
        self.shared.server.get().filter(|_| runs)?.upgrade()
    }

    /// Returns the number of client calls per gRPC method.
    #[must_use]
    pub fn call_counts(&self) -> BTreeMap<&'static str, u64> {
        self.shared.calls.lock().clone()
    }
}

struct SharedProcessState {
    terminate: Notify,
    lines: Mutex<VecDeque<String>>,
    calls: Mutex<BTreeMap<&'static str, u64>>,
    /// Current contents of mounted ConfigMap and Secret files, by absolute path.
    files: Mutex<BTreeMap<String, Vec<u8>>>,
    first_files: BTreeMap<String, Vec<u8>>,
    /// The member's server, set once the member serves clients. The reference is weak so that a [`ProcessHandle`] does
    /// not keep the server alive after its host is killed.
    server: OnceLock<Weak<Server>>,
}

impl SharedProcessState {
    fn log_lines(&self) -> Vec<String> {
        self.lines.lock().iter().cloned().collect()
    }

    fn print(&self, line: String) {
        let mut lines = self.lines.lock();
        if lines.len() == MAX_LOG_LINES {
            lines.pop_front();
        }
        lines.push_back(line);
    }
}

/// The environment that a simulated etcd member runs in: network, clock, files, log and exit.
pub(super) struct ProcessEnvironment {
    net: Arc<dyn Net>,
    resolver: Arc<dyn Resolve>,
    host: HostId,
    clock: Clock,
    trace: Trace,
    trace_name: String,
    shared: Arc<SharedProcessState>,
    exit: watch::Sender<Option<ProcessExit>>,
    /// TLS settings for peer connections. Set once the configuration has been read.
    peer_tls: OnceLock<Option<PeerTls>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LogLevel {
    Info,
    Warn,
    Error,
    Fatal,
}

impl ProcessEnvironment {
    pub(super) fn new(
        net: Arc<dyn Net>,
        resolver: Arc<dyn Resolve>,
        host: HostId,
        clock: Clock,
        trace: Trace,
        label: &str,
        files: BTreeMap<String, Vec<u8>>,
    ) -> (Arc<Self>, ProcessHandle) {
        let shared = Arc::new(SharedProcessState {
            terminate: Notify::new(),
            lines: Mutex::default(),
            calls: Mutex::default(),
            files: Mutex::new(files.clone()),
            first_files: files,
            server: OnceLock::new(),
        });
        let (sender, exit) = watch::channel(None);
        let running = ProcessHandle { shared: Arc::clone(&shared), exit };
        let (trace_name, peer_tls) = (format!("etcd/{label}"), OnceLock::new());
        let process =
            Self { net, resolver, host, clock, trace, trace_name, shared, exit: sender, peer_tls };
        (Arc::new(process), running)
    }

    /// Returns the time since the simulation started.
    pub(super) fn now(&self) -> Duration {
        self.clock.elapsed()
    }

    pub(super) fn unix_seconds(&self) -> i64 {
        self.clock.now().as_second()
    }

    pub(super) fn unix_millis(&self) -> u64 {
        u64::try_from(self.clock.now().as_millisecond()).unwrap_or_default()
    }

    pub(super) fn trace(&self, event: impl std::fmt::Display) {
        self.trace.record(&self.trace_name, event);
    }

    pub(super) fn record_grpc_call(&self, method: &'static str) {
        *self.shared.calls.lock().entry(method).or_default() += 1;
    }

    /// Stores `server`, so that this process's [`ProcessHandle`] can query it.
    pub(super) fn register_server(&self, server: &Arc<Server>) {
        // A process starts one server.
        let _ = self.shared.server.set(Arc::downgrade(server));
    }

    /// Prints a line in the format of etcd's logger.
    pub(super) fn log(&self, level: LogLevel, message: &str, fields: &[(&str, &str)]) {
        let level = match level {
            LogLevel::Info => "info",
            LogLevel::Warn => "warn",
            LogLevel::Error => "error",
            LogLevel::Fatal => "fatal",
        };
        let mut line = format!(r#"{{"level":"{level}","ts":"{}","msg":"#, self.clock.now());
        // Writing to a string cannot fail.
        let _ = write!(line, "{}", serde_json::Value::from(message));
        for (name, value) in fields {
            let _ = write!(line, r#","{name}":{}"#, serde_json::Value::from(*value));
        }
        line.push('}');
        self.shared.print(line);
    }

    /// Prints a line without log formatting.
    pub(super) fn print(&self, line: impl Into<String>) {
        self.shared.print(line.into());
    }

    /// Exits with etcd's "invalid downgrade" error, which means that `member_version` is older than `cluster_version`.
    pub(super) fn exit_with_downgrade_error(
        &self,
        member_version: Version,
        cluster_version: Version,
    ) {
        let (own, cluster_version) = (member_version.to_string(), cluster_version.to_string());
        let (cluster_version, _) = cluster_version.rsplit_once('.').unwrap_or_default();
        let versions = [
            ("current-server-version", own.as_str()),
            ("determined-cluster-version", cluster_version),
        ];
        let message = "invalid downgrade; server version is lower than determined cluster version";
        self.trace(message);
        self.log(LogLevel::Fatal, message, &versions);
        self.exit(1);
    }

    /// Prints Go panic output and exits.
    pub(super) fn crash(&self, crash: &EtcdPanic, version: Version) {
        self.trace(crash);
        for line in crash.output_lines(version, self.clock.now()) {
            self.print(line);
        }
        self.exit(crash::PANIC_EXIT_CODE);
    }

    /// Exits the process with `code`. Later calls have no effect.
    pub(super) fn exit(&self, code: i32) {
        self.exit.send_if_modified(|exit| {
            if exit.is_some() {
                return false;
            }
            let lines = self.shared.log_lines();
            let last_words = lines[lines.len().saturating_sub(MAX_EXIT_LOG_LINES)..].to_vec();
            self.trace(format_args!("exits with code {code}"));
            *exit = Some(ProcessExit { code, last_words });
            true
        });
    }

    /// Reads a mounted file's current contents. The error text matches etcd's.
    pub(super) fn read_file(&self, path: &str) -> Result<Vec<u8>, String> {
        let found = self.shared.files.lock().get(path).cloned();
        found.ok_or_else(|| format!("open {path}: no such file or directory"))
    }

    pub(super) fn read_file_as_of_launch(&self, path: &str) -> Result<Vec<u8>, String> {
        let found = self.shared.first_files.get(path).cloned();
        found.ok_or_else(|| format!("open {path}: no such file or directory"))
    }

    /// Spawns a task on the process's host. The task is cancelled when the process exits.
    pub(super) fn spawn(self: &Arc<Self>, task: impl Future<Output = ()> + Send + 'static) {
        let process = Arc::clone(self);
        self.net.spawn(self.host, Box::pin(async move { process.run_until_exit(task).await }));
    }

    pub(super) async fn run_until_exit(&self, task: impl Future<Output = ()>) {
        let mut exit = self.exit.subscribe();
        tokio::select! {
            biased;
            _ = exit.wait_for(Option::is_some) => {}
            () = task => {}
        }
    }

    pub(super) async fn wait_for_sigterm(&self) {
        self.shared.terminate.notified().await;
    }

    pub(super) async fn bind(&self, port: u16) -> std::io::Result<Box<dyn Listener>> {
        self.net.bind(self.host, port).await
    }

    /// Whether the test has promised to inject no faults for now. Members can then skip heartbeats, because without
    /// faults an open connection proves that a peer is alive.
    pub(super) fn is_network_fault_free(&self) -> bool {
        self.net.is_at_rest()
    }

    pub(super) fn bandwidth_bytes_per_second(&self) -> u64 {
        self.net.bandwidth()
    }

    pub(super) fn set_peer_tls(&self, tls: Option<PeerTls>) {
        // A process reads its configuration once.
        let _ = self.peer_tls.set(tls);
    }

    pub(super) fn peer_tls(&self) -> Option<&PeerTls> {
        self.peer_tls.get()?.as_ref()
    }

    pub(super) async fn connect_to_peer(&self, url: &Url) -> std::io::Result<Stream> {
        let (net, resolver) = (Arc::clone(&self.net), Arc::clone(&self.resolver));
        let name = match url.host() {
            "localhost" => self.net.ip(self.host).to_string(),
            name => name.to_owned(),
        };
        let stream = connect_by_name(net, resolver, self.host, &name, url.port()).await?;
        if url.is_secure() {
            return tls::connect_to_peer_with_tls(self, self.peer_tls(), url.host(), stream).await;
        }
        Ok(stream)
    }

    pub(super) fn resolve_to_first_ip(&self, name: &str) -> Option<String> {
        if let Ok(ip) = name.parse::<std::net::IpAddr>() {
            return Some(ip.to_string());
        }
        self.resolver.resolve(name).first().map(ToString::to_string)
    }
}
