//! The network, clock and trace of a simulated world, and the deterministic runtime that drives them.
//!
//! All traffic between hosts goes through the [`Net`] trait, implemented by [`SimNet`] (simulated) and [`LoopbackNet`]
//! (real TCP).
//!
//! Invariants: killing a host ends the streams that it opened and the tasks that it spawned.
//!
//! Without the default feature `determinism`, the crate has only the clock, the trace and the traits.

pub mod clock;
#[cfg(test)]
#[cfg(feature = "determinism")]
mod contract;
#[cfg(feature = "determinism")]
pub mod determinism;
#[cfg(not(feature = "determinism"))]
#[path = "determinism/disabled.rs"]
pub mod determinism;
pub mod go_duration;
#[cfg(feature = "determinism")]
mod hosts;
#[cfg(feature = "determinism")]
mod loopback;
#[cfg(feature = "determinism")]
mod real_listener;
#[cfg(feature = "determinism")]
mod real_time;
#[cfg(feature = "determinism")]
mod sim;
mod stream;
pub mod trace;

use std::{
    io,
    net::{IpAddr, SocketAddr},
    pin::Pin,
    sync::Arc,
};

#[cfg(feature = "determinism")]
pub use crate::real_listener::RealListener;
#[cfg(feature = "determinism")]
pub use loopback::LoopbackNet;
#[cfg(feature = "determinism")]
pub use real_time::{OpenSimulation, run_in_real_time};
#[cfg(feature = "determinism")]
pub use sim::{Latency, LeakedTasks, SimNet, SimNetOptions};
pub use stream::{Io, Stream};

pub(crate) const GIGABIT_BYTES_PER_SEC: u64 = 125_000_000;

pub type BoxFuture<T> = Pin<Box<dyn Future<Output = T> + Send>>;

pub type AcceptFuture<'a> =
    Pin<Box<dyn Future<Output = io::Result<(Stream, SocketAddr)>> + Send + 'a>>;

/// The ID of a host on the network. A host is a simulated machine that runs, for example, a pod or the API server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct HostId(pub u32);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HostKillMode {
    /// The process is killed: peers get a RST, and new connections are refused.
    Process,
    /// The machine is lost: peers get no response, and new connections time out.
    Node,
}

pub trait Listener: Send {
    fn accept(&mut self) -> AcceptFuture<'_>;
}

/// A network of hosts, with fault injection.
pub trait Net: Send + Sync {
    /// Adds a host and assigns it an address. `name` is used only in the trace.
    ///
    /// # Errors
    /// If no address is free.
    fn add_host(&self, name: &str) -> io::Result<HostId>;

    /// Kills the host if it is running, and releases its address.
    fn remove_host(&self, host: HostId);

    fn ip(&self, host: HostId) -> IpAddr;

    fn bind(&self, host: HostId, port: u16) -> BoxFuture<io::Result<Box<dyn Listener>>>;

    fn connect(&self, from: HostId, to: SocketAddr) -> BoxFuture<io::Result<Stream>>;

    /// Spawns a task on the host. The task is aborted when the host is killed.
    fn spawn(&self, host: HostId, task: BoxFuture<()>);

    /// Kills the host, which immediately ends all its tasks and connections. To restart the host, call [`Net::spawn`].
    fn kill(&self, host: HostId, mode: HostKillMode);

    /// Pauses a host like `SIGSTOP`: its kernel still accepts connections, but its tasks do not run.
    fn pause(&self, host: HostId);

    fn resume(&self, host: HostId);

    /// Starts a one-way partition: holds all packets from `from` to `to` until [`Net::heal`].
    fn cut(&self, from: HostId, to: HostId);

    /// Ends a one-way partition started by [`Net::cut`]. Packets sent during the partition arrive when TCP would next
    /// retransmit them.
    fn heal(&self, from: HostId, to: HostId);

    /// Installs a firewall that filters new connections. A blocked connection attempt gets no response. The default
    /// implementation does nothing.
    fn set_guard(&self, _filter: ConnectionFilter) {}

    /// Returns the bandwidth of a connection in bytes per second. Used only to compute how long the transfer of a large
    /// etcd snapshot takes.
    fn bandwidth(&self) -> u64 {
        GIGABIT_BYTES_PER_SEC
    }

    /// Tells the network that the test will inject no faults for now (`true`), or may inject them again (`false`).
    /// While no faults are expected, simulated etcd members may skip heartbeats to save CPU time.
    ///
    /// Pass `false` at least five seconds before the next fault. Otherwise the members may notice the fault up to five
    /// seconds late.
    fn rest(&self, _fault_free: bool) {}

    /// Whether the test has promised, by calling [`Net::rest`], to inject no faults for now. Simulated etcd members may
    /// then skip heartbeats to save CPU time.
    fn is_at_rest(&self) -> bool {
        false
    }

    /// Whether no network fault is active: no partition, added latency, paused host or lost node.
    fn is_whole(&self) -> bool;
}

/// A predicate that decides whether a source IP may connect to a destination address.
pub type ConnectionFilter = Arc<dyn Fn(IpAddr, SocketAddr) -> bool + Send + Sync>;

pub trait Resolve: Send + Sync {
    /// Returns the addresses for `name`, or an empty list if it does not resolve.
    fn resolve(&self, name: &str) -> Vec<IpAddr>;
}

/// Connects to `name:port`, where `name` is an IP address or a host name.
///
/// # Errors
/// `NotFound` if the name does not resolve; otherwise the error from connecting to its first address.
pub async fn connect_by_name(
    net: Arc<dyn Net>,
    resolver: Arc<dyn Resolve>,
    from: HostId,
    name: &str,
    port: u16,
) -> io::Result<Stream> {
    let ip = match name.trim_matches(['[', ']']).parse::<IpAddr>() {
        Ok(ip) => ip,
        Err(_) => *resolver.resolve(name).first().ok_or_else(|| {
            io::Error::new(io::ErrorKind::NotFound, format!("lookup {name}: no such host"))
        })?,
    };
    net.connect(from, SocketAddr::new(ip, port)).await
}
