//! The process that an etcd member is: its tasks, what it prints, and how it ends.
//!
//! Owns: log lines, the exit, SIGTERM, and ending every task at the exit.
//! Always holds: nothing of a process runs after its exit; the sockets it had are closed.

use std::{
    collections::{BTreeMap, VecDeque},
    fmt::Write as _,
    future::Future,
    pin::pin,
    sync::{Arc, OnceLock, Weak},
    time::Duration,
};

use parking_lot::Mutex;
use simulator_net::{
    BoxFuture, HostId, Net, Resolve, Stream, clock::Clock, connect_by_name, trace::Trace,
};
use tokio::sync::{Notify, watch};

use super::{
    command::Op,
    config::PeerTls,
    crash::{self, Crash},
    glance::Glance,
    member::Member,
    server::Server,
    tls,
    urls::Url,
    version::Version,
    web,
};

/// Log lines kept.
const LOG_LINES: usize = 200;
/// Last lines told with an exit.
const LAST_WORDS: usize = 40;

/// How a process ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Exit {
    /// The exit code.
    pub code: i32,
    /// The last lines that it printed.
    pub last_words: Vec<String>,
}

/// A member that was launched. Dropping it changes nothing.
pub struct Running {
    console: Arc<Console>,
    exit: watch::Receiver<Option<Exit>>,
}

impl Running {
    /// SIGTERM: hands leadership over if it has it, and exits.
    pub fn terminate(&self) {
        self.console.terminate.notify_one();
    }

    /// Waits for the exit. Never returns when the host was killed: then nobody is left to tell.
    #[must_use]
    pub fn exited(&self) -> BoxFuture<Exit> {
        let mut exit = self.exit.clone();
        Box::pin(async move {
            match exit.wait_for(Option::is_some).await.map(|exit| exit.clone()) {
                Ok(Some(exit)) => exit,
                _ => std::future::pending().await,
            }
        })
    }

    /// Changes files that it can read.
    pub fn refresh_files(&self, changed: BTreeMap<String, Vec<u8>>) {
        self.console.files.lock().extend(changed);
    }

    /// The last lines that it printed.
    #[must_use]
    pub fn logs(&self) -> Vec<String> {
        self.console.lines()
    }

    /// Makes the cluster's database this large, as if as much had been written: it takes room and
    /// time to copy, and no memory here. Members that join have to copy it, since the log begins
    /// after it. With 0, what was made up is deleted and compacted; the file keeps its size until it is
    /// defragmented. `false` when this member serves nobody or knows of no leader.
    #[must_use]
    pub fn grow_database(&self, bytes: u64) -> bool {
        let grow = Op::Grow(i64::try_from(bytes).unwrap_or(i64::MAX));
        self.server().is_some_and(|server| server.act(|member, _| member.propose(grow).is_some()))
    }

    /// Flips a bit in the member's database, in something that nobody reads. `false` when it serves nobody.
    #[must_use]
    pub fn damage_database(&self) -> bool {
        let server = self.server();
        server.is_some_and(|server| {
            server.act(|member, _| member.damage());
            true
        })
    }

    /// Whether this member knows of a CORRUPT alarm for any member.
    #[must_use]
    pub fn has_corrupt_alarm(&self) -> bool {
        let server = self.server();
        server.is_some_and(|it| it.look(|member| member.state().has_alarm(crate::state::CORRUPT)))
    }

    /// What it would tell clients now; `None` while it does not serve them.
    #[must_use]
    pub fn glance(&self) -> Option<Glance> {
        Some(self.server()?.look(Glance::at))
    }

    /// The status of what its metrics port would answer to a GET right now; `None` where only
    /// asking can tell, also of other ports.
    #[must_use]
    pub fn status_at_once(&self, port: u16, path: &str) -> Option<u16> {
        let server = self.server()?;
        let is_metrics = |member: &Member| {
            let urls = &member.config().listen_metrics;
            urls.iter().any(|url| url.port() == port)
        };
        let status = server.look(is_metrics).then(|| web::status_at_once(&server, path))?;
        Some(status?.as_u16())
    }

    /// What serves clients, while it does.
    fn server(&self) -> Option<Arc<Server>> {
        let runs = self.exit.borrow().is_none();
        self.console.server.get().filter(|_| runs)?.upgrade()
    }

    /// How often clients called each method.
    #[must_use]
    pub fn calls(&self) -> BTreeMap<&'static str, u64> {
        self.console.calls.lock().clone()
    }
}

/// What the world outside shares with the process.
struct Console {
    terminate: Notify,
    lines: Mutex<VecDeque<String>>,
    calls: Mutex<BTreeMap<&'static str, u64>>,
    /// Files of mounted ConfigMaps and Secrets, by absolute path, as they are now.
    files: Mutex<BTreeMap<String, Vec<u8>>>,
    /// As they were when it started.
    first_files: BTreeMap<String, Vec<u8>>,
    /// Set once clients are served. Whoever looks must not keep alive what has ended with its host.
    server: OnceLock<Weak<Server>>,
}

impl Console {
    fn lines(&self) -> Vec<String> {
        self.lines.lock().iter().cloned().collect()
    }

    fn print(&self, line: String) {
        let mut lines = self.lines.lock();
        if lines.len() == LOG_LINES {
            lines.pop_front();
        }
        lines.push_back(line);
    }
}

/// The process, as its own code sees it.
pub(super) struct Process {
    net: Arc<dyn Net>,
    resolver: Arc<dyn Resolve>,
    host: HostId,
    clock: Clock,
    trace: Trace,
    who: String,
    console: Arc<Console>,
    exit: watch::Sender<Option<Exit>>,
    /// With what other members are met, once that has been read.
    peer_tls: OnceLock<Option<PeerTls>>,
}

/// How grave a log line is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Level {
    Info,
    Warn,
    Error,
    Fatal,
}

impl Process {
    /// A process on a host, and the handle for whoever started it.
    pub(super) fn new(
        net: Arc<dyn Net>,
        resolver: Arc<dyn Resolve>,
        host: HostId,
        clock: Clock,
        trace: Trace,
        label: &str,
        files: BTreeMap<String, Vec<u8>>,
    ) -> (Arc<Self>, Running) {
        let console = Arc::new(Console {
            terminate: Notify::new(),
            lines: Mutex::default(),
            calls: Mutex::default(),
            files: Mutex::new(files.clone()),
            first_files: files,
            server: OnceLock::new(),
        });
        let (sender, exit) = watch::channel(None);
        let running = Running { console: Arc::clone(&console), exit };
        let who = format!("etcd/{label}");
        let process = Self {
            net,
            resolver,
            host,
            clock,
            trace,
            who,
            console,
            exit: sender,
            peer_tls: OnceLock::new(),
        };
        (Arc::new(process), running)
    }

    /// Time since the world began.
    pub(super) fn now(&self) -> Duration {
        self.clock.elapsed()
    }

    pub(super) fn unix_seconds(&self) -> i64 {
        self.clock.now().as_second()
    }

    pub(super) fn unix_millis(&self) -> u64 {
        u64::try_from(self.clock.now().as_millisecond()).unwrap_or_default()
    }

    pub(super) fn trace(&self, what: impl std::fmt::Display) {
        self.trace.record(&self.who, what);
    }

    pub(super) fn count_call(&self, method: &'static str) {
        let mut calls = self.console.calls.lock();
        *calls.entry(method).or_default() += 1;
    }

    /// Lets others look at what serves clients now.
    pub(super) fn shows(&self, server: &Arc<Server>) {
        // A process starts one server.
        let _ = self.console.server.set(Arc::downgrade(server));
    }

    /// Prints a line in the format of etcd's logger.
    pub(super) fn log(&self, level: Level, message: &str, fields: &[(&str, &str)]) {
        let level = match level {
            Level::Info => "info",
            Level::Warn => "warn",
            Level::Error => "error",
            Level::Fatal => "fatal",
        };
        let mut line = format!(r#"{{"level":"{level}","ts":"{}","msg":"#, self.clock.now());
        // Writing to a string cannot fail.
        let _ = write!(line, "{}", serde_json::Value::from(message));
        for (name, value) in fields {
            let _ = write!(line, r#","{name}":{}"#, serde_json::Value::from(*value));
        }
        line.push('}');
        self.console.print(line);
    }

    /// Prints a line as it is.
    pub(super) fn print(&self, line: impl Into<String>) {
        self.console.print(line.into());
    }

    /// Ends: the cluster has gone on to a later minor release than this one.
    pub(super) fn leave_behind(&self, version: Version, determined: Version) {
        let (own, determined) = (version.to_string(), determined.to_string());
        let (determined, _) = determined.rsplit_once('.').unwrap_or_default();
        let versions =
            [("current-server-version", own.as_str()), ("determined-cluster-version", determined)];
        let message = "invalid downgrade; server version is lower than determined cluster version";
        self.trace(message);
        self.log(Level::Fatal, message, &versions);
        self.exit(1);
    }

    /// Prints what a panic prints, and ends the process.
    pub(super) fn crash(&self, crash: &Crash, version: Version) {
        self.trace(crash);
        for line in crash.lines(version, self.clock.now()) {
            self.print(line);
        }
        self.exit(crash::EXIT_CODE);
    }

    /// Ends the process. Only the first exit counts.
    pub(super) fn exit(&self, code: i32) {
        self.exit.send_if_modified(|exit| {
            if exit.is_some() {
                return false;
            }
            let lines = self.console.lines();
            let last_words = lines[lines.len().saturating_sub(LAST_WORDS)..].to_vec();
            self.trace(format_args!("exits with code {code}"));
            *exit = Some(Exit { code, last_words });
            true
        });
    }

    /// A file as it is now, or why there is none, as etcd says it.
    pub(super) fn file(&self, path: &str) -> Result<Vec<u8>, String> {
        let found = self.console.files.lock().get(path).cloned();
        found.ok_or_else(|| format!("open {path}: no such file or directory"))
    }

    /// The same as it was when the process started.
    pub(super) fn file_at_start(&self, path: &str) -> Result<Vec<u8>, String> {
        let found = self.console.first_files.get(path).cloned();
        found.ok_or_else(|| format!("open {path}: no such file or directory"))
    }

    /// Runs a task of this process on its host; it ends with the process.
    pub(super) fn spawn(self: &Arc<Self>, task: impl Future<Output = ()> + Send + 'static) {
        let process = Arc::clone(self);
        self.net.spawn(self.host, Box::pin(async move { process.while_it_lives(task).await }));
    }

    /// Runs a future for as long as the process lives.
    pub(super) async fn while_it_lives(&self, task: impl Future<Output = ()>) {
        let mut exit = self.exit.subscribe();
        let task = pin!(task);
        tokio::select! {
            biased;
            _ = exit.wait_for(Option::is_some) => {}
            () = task => {}
        }
    }

    /// Waits for SIGTERM.
    pub(super) async fn terminated(&self) {
        self.console.terminate.notified().await;
    }

    pub(super) async fn bind(
        &self,
        port: u16,
    ) -> std::io::Result<Box<dyn simulator_net::Listener>> {
        self.net.bind(self.host, port).await
    }

    /// Whether others are sure to be there for as long as their connections are.
    pub(super) fn is_at_rest(&self) -> bool {
        self.net.is_at_rest()
    }

    /// Bytes that a connection carries in a second.
    pub(super) fn bandwidth(&self) -> u64 {
        self.net.bandwidth()
    }

    /// Opens a connection to `name:port`.
    pub(super) async fn connect(&self, name: &str, port: u16) -> std::io::Result<Stream> {
        let (net, resolver) = (Arc::clone(&self.net), Arc::clone(&self.resolver));
        if name == "localhost" {
            let own = self.net.ip(self.host).to_string();
            return connect_by_name(net, resolver, self.host, &own, port).await;
        }
        connect_by_name(net, resolver, self.host, name, port).await
    }

    /// Has other members met like this.
    pub(super) fn talks_to_peers_over(&self, tls: Option<PeerTls>) {
        // A process reads its configuration once.
        let _ = self.peer_tls.set(tls);
    }

    pub(super) fn peer_tls(&self) -> Option<&PeerTls> {
        self.peer_tls.get()?.as_ref()
    }

    /// Opens a connection to another member.
    pub(super) async fn connect_to_peer(&self, url: &Url) -> std::io::Result<Stream> {
        let stream = self.connect(url.host(), url.port()).await?;
        if url.is_secure() {
            return tls::connect(self, self.peer_tls(), url.host(), stream).await;
        }
        Ok(stream)
    }

    /// The first address behind a name, as text.
    pub(super) fn resolve(&self, name: &str) -> Option<String> {
        if let Ok(ip) = name.parse::<std::net::IpAddr>() {
            return Some(ip.to_string());
        }
        self.resolver.resolve(name).first().map(ToString::to_string)
    }
}
