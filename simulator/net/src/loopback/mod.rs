//! A [`Net`] that uses real TCP on loopback addresses, in real time. By default, each network takes a 127.X.0.0/16
//! range that no other network uses, even in another process. Works only on Linux, because other systems have no
//! loopback address besides 127.0.0.1.
//!
//! Faults are simulated on each TCP stream. Reads block during a partition, and a machine that is down never responds.
//! Killing a host ends its tasks and connections.

mod socket;

use std::{
    collections::BTreeSet,
    fmt, io,
    net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket},
    sync::Arc,
};

use tokio::{
    net::{TcpSocket, TcpStream},
    runtime::Handle,
    sync::watch,
};

use super::{BoxFuture, HostId, HostKillMode, Listener, Net, Stream, hosts::Hosts};
use crate::trace::Trace;
use socket::{LoopbackListener, SocketRegistry};

/// A network of hosts on this machine's loopback addresses. Clones share the same network.
#[derive(Clone)]
pub struct LoopbackNet {
    shared: Arc<LoopbackNetState>,
}

struct LoopbackNetState {
    hosts: Hosts,
    links: SocketRegistry,
    faults: watch::Sender<NetworkFaults>,
    runtime: Handle,
    trace: Trace,
    /// A socket that stays bound while this network exists, to keep other networks from using the same address range.
    _claim: Option<UdpSocket>,
}

#[derive(Clone, Default)]
struct NetworkFaults {
    cut: BTreeSet<(HostId, HostId)>,
    lost: BTreeSet<HostId>,
}

impl LoopbackNet {
    /// Creates a network on a 127.X.0.0/16 range that no other `LoopbackNet` on this machine uses.
    ///
    /// # Errors
    /// If all ranges are taken, or the loopback interface does not have these addresses.
    ///
    /// # Panics
    /// If called outside a tokio runtime.
    pub fn with_free_address_range(trace: Trace) -> io::Result<Self> {
        let claimed = (16..=250).find_map(|range| {
            let claim = UdpSocket::bind((Ipv4Addr::new(127, range, 255, 254), 20_379)).ok()?;
            Some((range, claim))
        });
        let Some((range, claim)) = claimed else {
            let text = "no loopback address range (127.X.0.0/16) is available. On Linux, stop \
                        other running simulators to free a range. Other systems provide only \
                        127.0.0.1 by default, which is not enough";
            return Err(io::Error::new(io::ErrorKind::AddrNotAvailable, text));
        };
        Ok(Self::new(host_address_pool(range), Some(claim), trace))
    }

    /// Creates a network whose hosts get their IPs from `addresses`. The caller must ensure that nothing else uses
    /// these addresses, for example by running in a private network namespace.
    ///
    /// # Panics
    /// If called outside a tokio runtime.
    #[must_use]
    pub fn with_addresses(addresses: impl IntoIterator<Item = Ipv4Addr>, trace: Trace) -> Self {
        Self::new(addresses, None, trace)
    }

    fn new(
        addresses: impl IntoIterator<Item = Ipv4Addr>,
        claim: Option<UdpSocket>,
        trace: Trace,
    ) -> Self {
        let shared = LoopbackNetState {
            hosts: Hosts::new(addresses),
            links: SocketRegistry::default(),
            faults: watch::Sender::default(),
            runtime: Handle::current(),
            trace,
            _claim: claim,
        };
        Self { shared: Arc::new(shared) }
    }

    fn record_trace(&self, message: fmt::Arguments<'_>) {
        self.shared.trace.record("net", message);
    }

    fn describe_link(&self, from: HostId, to: HostId) -> String {
        format!("{} -> {}", self.shared.hosts.name(from), self.shared.hosts.name(to))
    }
}

impl Net for LoopbackNet {
    fn add_host(&self, name: &str) -> io::Result<HostId> {
        let host = self.shared.hosts.add(name)?;
        self.record_trace(format_args!("added host {name} with address {}", self.ip(host)));
        Ok(host)
    }

    fn remove_host(&self, host: HostId) {
        if self.shared.hosts.is_removed(host) {
            return;
        }
        self.kill(host, HostKillMode::Process);
        self.shared.faults.send_modify(|faults| faults.clear_faults_of_host(host));
        self.shared.hosts.remove(host);
        let (name, ip) = (self.shared.hosts.name(host), self.ip(host));
        self.record_trace(format_args!("removed host {name} and released address {ip}"));
    }

    fn ip(&self, host: HostId) -> IpAddr {
        IpAddr::V4(self.shared.hosts.ip(host))
    }

    fn bind(&self, host: HostId, port: u16) -> BoxFuture<io::Result<Box<dyn Listener>>> {
        let (shared, boot) = (Arc::clone(&self.shared), self.shared.hosts.current_boot_id(host));
        let address = SocketAddr::new(self.ip(host), port);
        Box::pin(async move {
            let listen = || {
                let socket = TcpSocket::new_v4()?;
                // A restarted host must be able to bind its port while old connections linger.
                socket.set_reuseaddr(true)?;
                socket.bind(address)?;
                socket.listen(1024)
            };
            let listener = listen().map_err(|error: io::Error| {
                io::Error::new(error.kind(), format!("listen tcp {address}: bind: {error}"))
            })?;
            Ok(Box::new(LoopbackListener::new(shared, boot, listener)) as Box<dyn Listener>)
        })
    }

    fn connect(&self, from: HostId, to: SocketAddr) -> BoxFuture<io::Result<Stream>> {
        let (shared, boot) = (Arc::clone(&self.shared), self.shared.hosts.current_boot_id(from));
        let own = self.ip(from);
        // Map 127.0.0.1 to the host's own address; the real 127.0.0.1 would be a different host.
        let ip = if to.ip() == Ipv4Addr::LOCALHOST { own } else { to.ip() };
        Box::pin(async move {
            let peer = shared.host_by_ip(ip);
            shared.wait_until_reachable(from, peer).await;
            let stream = connect_from(own, SocketAddr::new(ip, to.port())).await?;
            Ok(Stream::new(socket::wrap_stream(shared, boot, peer, stream)))
        })
    }

    fn spawn(&self, host: HostId, task: BoxFuture<()>) {
        if self.shared.hosts.is_removed(host) {
            return;
        }
        self.shared.faults.send_if_modified(|faults| faults.lost.remove(&host));
        let root = self.shared.hosts.wrap_task(self.shared.hosts.current_boot_id(host), task);
        self.shared.hosts.register_task(host, self.shared.runtime.spawn(root).abort_handle());
    }

    fn kill(&self, host: HostId, mode: HostKillMode) {
        if self.shared.hosts.is_removed(host) {
            return;
        }
        if mode == HostKillMode::Node {
            self.shared.faults.send_if_modified(|faults| faults.lost.insert(host));
            self.shared.links.stall_reads_from_peer(host);
        }
        self.shared.hosts.abort_tasks_of_killed_host(host);
        self.shared.links.close_host_sockets(host);
        self.record_trace(format_args!("{mode:?} of {} died", self.shared.hosts.name(host)));
    }

    fn pause(&self, host: HostId) {
        self.shared.hosts.pause(host);
        self.record_trace(format_args!("{} frozen", self.shared.hosts.name(host)));
    }

    fn resume(&self, host: HostId) {
        self.shared.hosts.resume(host);
        self.record_trace(format_args!("{} thawed", self.shared.hosts.name(host)));
    }

    fn cut(&self, from: HostId, to: HostId) {
        self.shared.faults.send_if_modified(|faults| faults.cut.insert((from, to)));
        self.record_trace(format_args!("partitioned: {}", self.describe_link(from, to)));
    }

    fn heal(&self, from: HostId, to: HostId) {
        self.shared.faults.send_if_modified(|faults| faults.cut.remove(&(from, to)));
        self.shared.links.wake_all();
        self.record_trace(format_args!("partition healed: {}", self.describe_link(from, to)));
    }

    fn is_whole(&self) -> bool {
        let faults = self.shared.faults.borrow();
        faults.cut.is_empty() && faults.lost.is_empty() && !self.shared.hosts.is_any_host_paused()
    }
}

/// Connects from `source_ip`, so that the peer can identify the calling host.
async fn connect_from(source_ip: IpAddr, to: SocketAddr) -> io::Result<TcpStream> {
    let socket = TcpSocket::new_v4()?;
    socket.bind(SocketAddr::new(source_ip, 0))?;
    let stream = socket.connect(to).await?;
    stream.set_nodelay(true)?;
    Ok(stream)
}

impl LoopbackNetState {
    fn host_by_ip(&self, ip: IpAddr) -> Option<HostId> {
        match ip {
            IpAddr::V4(ip) => self.hosts.host_by_ip(ip),
            IpAddr::V6(_) => None,
        }
    }

    /// Waits until no fault blocks traffic between `from` and `peer` in either direction, as a TCP handshake requires.
    /// Returns immediately if `peer` is `None`.
    async fn wait_until_reachable(&self, from: HostId, peer: Option<HostId>) {
        let Some(peer) = peer else { return };
        let mut faults = self.faults.subscribe();
        // Fails only when the sender is gone, and `self` holds it.
        let _ =
            faults.wait_for(|it| !it.is_blocked(from, peer) && !it.is_blocked(peer, from)).await;
    }

    /// Whether traffic from `from` to `to` is blocked, either by a partition or because a machine is down.
    fn is_blocked(&self, from: HostId, to: HostId) -> bool {
        self.faults.borrow().is_blocked(from, to)
    }

    fn is_node_lost(&self, host: HostId) -> bool {
        self.faults.borrow().lost.contains(&host)
    }
}

impl NetworkFaults {
    fn is_blocked(&self, from: HostId, to: HostId) -> bool {
        self.cut.contains(&(from, to)) || self.lost.contains(&from) || self.lost.contains(&to)
    }

    fn clear_faults_of_host(&mut self, host: HostId) {
        self.cut.retain(|(from, to)| *from != host && *to != host);
        self.lost.remove(&host);
    }
}

/// Returns the pool of host IPs: 10,000 consecutive addresses from `127.<second_octet>.0.10`. That is more than any
/// simulation on one machine needs.
fn host_address_pool(second_octet: u8) -> impl Iterator<Item = Ipv4Addr> {
    let first = u32::from(Ipv4Addr::new(127, second_octet, 0, 10));
    (0..10_000).map(move |index| Ipv4Addr::from(first + index))
}
