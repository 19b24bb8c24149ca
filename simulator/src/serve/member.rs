//! Implements `simulator etcd VERSION FLAGS...`, which runs one simulated etcd member as a process.
//!
//! It takes etcd's flags and environment variables, logs to stderr and exits with etcd's exit codes. Its data is kept
//! only in memory.

use std::{collections::BTreeMap, io, net::Ipv4Addr, sync::Arc, time::Duration};

use jiff::Timestamp;
use tokio::{
    signal::unix::{SignalKind, signal},
    time::sleep,
};

use crate::{
    clock::Clock,
    determinism::Seed,
    etcd::{LaunchOptions, Version, launch},
    net::{LoopbackNet, Net, Resolve},
    trace::Trace,
};

const LOG_POLL_INTERVAL: Duration = Duration::from_millis(20);

#[derive(Debug, thiserror::Error)]
pub enum MemberStartError {
    /// The host in `--listen-client-urls` is not an IPv4 address.
    #[error(
        "determine the etcd member's address: --listen-client-urls must have one IPv4 address, \
         for example http://127.0.0.9:2379"
    )]
    Address,
    /// The member could not be added to the loopback network.
    #[error("start the simulated etcd member: {0}")]
    Start(#[source] io::Error),
    #[error("install the SIGINT and SIGTERM handlers: {0}")]
    Signals(#[source] io::Error),
}

/// Runs one simulated etcd member until it exits, and returns its exit code. Call this function inside a current-thread
/// tokio runtime with I/O enabled.
///
/// # Errors
/// If the member cannot be launched. If etcd itself fails, for example on a bad flag, the result is `Ok(exit code)`.
pub async fn run_member(
    version: Version,
    flags: Vec<String>,
    env: BTreeMap<String, String>,
    stderr: &mut (dyn io::Write + Send),
) -> Result<i32, MemberStartError> {
    let mut terminate = signal(SignalKind::terminate()).map_err(MemberStartError::Signals)?;
    let mut interrupt = signal(SignalKind::interrupt()).map_err(MemberStartError::Signals)?;
    #[expect(clippy::disallowed_methods, reason = "a real-time world starts at the current time")]
    let clock = Clock::starting_at(Timestamp::now());
    let trace = Trace::new(clock, 1);
    let start = LaunchOptions {
        argv: flags,
        env,
        files: BTreeMap::new(),
        disks: BTreeMap::new(),
        version,
        // The seed must differ between members, and between restarts of one member.
        seed: Seed(u64::from(std::process::id())).derive(&clock.now().to_string()).0,
        label: "member".to_owned(),
    };
    let address = match start.client_listen_host() {
        Some(host) => host.parse().map_err(|_| MemberStartError::Address)?,
        // The flags are invalid; let the member start and report etcd's own error.
        None => Ipv4Addr::LOCALHOST,
    };
    let net = Arc::new(LoopbackNet::with_addresses([address], trace.clone()));
    let host = net.add_host("member").map_err(MemberStartError::Start)?;
    let running = launch(net, Arc::new(SystemResolver), host, clock, trace, start);
    let mut exited = running.exited();
    let mut printer = LogPrinter::default();
    loop {
        tokio::select! {
            biased;
            exit = &mut exited => {
                printer.print_new_lines(stderr, running.logs());
                return Ok(exit.code);
            }
            _ = terminate.recv() => running.terminate(),
            _ = interrupt.recv() => running.terminate(),
            () = sleep(LOG_POLL_INTERVAL) => printer.print_new_lines(stderr, running.logs()),
        }
    }
}

struct SystemResolver;

impl Resolve for SystemResolver {
    fn resolve(&self, name: &str) -> Vec<std::net::IpAddr> {
        use std::net::ToSocketAddrs as _;
        let found = (name, 0).to_socket_addrs();
        found.map_or(Vec::new(), |found| found.map(|it| it.ip()).collect())
    }
}

/// Prints each line of an etcd member's log once. Successive reads of the log overlap, so the printer remembers the
/// lines of the previous read and skips them.
#[derive(Default)]
struct LogPrinter(Vec<String>);

impl LogPrinter {
    fn print_new_lines(&mut self, stderr: &mut dyn io::Write, lines: Vec<String>) {
        let known = (0..=self.0.len()).find(|from| lines.starts_with(&self.0[*from..]));
        let known = known.map_or(0, |from| self.0.len() - from);
        for line in &lines[known..] {
            // Keep running even if stderr is closed.
            let _ = writeln!(stderr, "{line}");
        }
        self.0 = lines;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_line_is_printed_once_as_the_window_slides() {
        let (mut printer, mut out) = (LogPrinter::default(), Vec::new());
        for window in [&["a"][..], &["a", "b"], &["b", "c"], &["b", "c"], &["d", "e"]] {
            printer.print_new_lines(&mut out, window.iter().map(|it| (*it).to_owned()).collect());
        }
        assert_eq!(String::from_utf8(out).unwrap(), "a\nb\nc\nd\ne\n");
    }
}
