//! The simulated OS process of an etcd member: its tasks, log output, SIGTERM handling and exit.
//!
//! Invariants: when a process exits, all its tasks stop and its sockets close.

use std::{
    collections::{BTreeMap, VecDeque},
    fmt::Write as _,
    sync::{Arc, OnceLock},
    time::Duration,
};

use parking_lot::Mutex;
use simulator_net::{
    HostId, Listener, Net, Resolve, Stream, clock::Clock, connect_by_name, trace::Trace,
};
use tokio::sync::{Notify, watch};

use super::{
    config::PeerTls,
    crash::{self, EtcdPanic},
    urls::Url,
    version::Version,
};

const MAX_LOG_LINES: usize = 200;
const MAX_EXIT_LOG_LINES: usize = 40;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProcessExit {
    pub code: i32,
    /// The last log lines printed before the exit.
    pub last_words: Vec<String>,
}

/// The state of a process that stays readable after its exit.
pub(super) struct SharedProcessState {
    pub(super) terminate: Notify,
    lines: Mutex<VecDeque<String>>,
    pub(super) calls: Mutex<BTreeMap<&'static str, u64>>,
    /// Current contents of mounted ConfigMap and Secret files, by absolute path.
    pub(super) files: Mutex<BTreeMap<String, Vec<u8>>>,
    first_files: BTreeMap<String, Vec<u8>>,
}

impl SharedProcessState {
    pub(super) fn log_lines(&self) -> Vec<String> {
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
    ) -> Arc<Self> {
        let shared = Arc::new(SharedProcessState {
            terminate: Notify::new(),
            lines: Mutex::default(),
            calls: Mutex::default(),
            files: Mutex::new(files.clone()),
            first_files: files,
        });
        let exit = watch::Sender::new(None);
        let (trace_name, peer_tls) = (format!("etcd/{label}"), OnceLock::new());
        Arc::new(Self { net, resolver, host, clock, trace, trace_name, shared, exit, peer_tls })
    }

    pub(super) fn shared_state(&self) -> Arc<SharedProcessState> {
        Arc::clone(&self.shared)
    }

    pub(super) fn subscribe_to_exit(&self) -> watch::Receiver<Option<ProcessExit>> {
        self.exit.subscribe()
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

    /// Opens a TCP connection to the host and port of `url`.
    pub(super) async fn connect(&self, url: &Url) -> std::io::Result<Stream> {
        let (net, resolver) = (Arc::clone(&self.net), Arc::clone(&self.resolver));
        let name = match url.host() {
            "localhost" => self.net.ip(self.host).to_string(),
            name => name.to_owned(),
        };
        connect_by_name(net, resolver, self.host, &name, url.port()).await
    }

    pub(super) fn resolve_to_first_ip(&self, name: &str) -> Option<String> {
        if let Ok(ip) = name.parse::<std::net::IpAddr>() {
            return Some(ip.to_string());
        }
        self.resolver.resolve(name).first().map(ToString::to_string)
    }
}
