//! The network switch that carries packets between simulated hosts. Each IP address has its own turmoil-net kernel.
//!
//! Invariants: a kernel receives packets only from the switch, which delivers them in order of arrival time.

use std::{
    collections::BTreeMap,
    net::{IpAddr, Ipv4Addr},
};

use tokio::time::Instant;
use turmoil_net::{EnterGuard, KernelConfig, NetstatEntry, NetstatState, Packet, Proto};

use super::{
    in_flight::UnacknowledgedBytesTracker,
    links::NetworkLinks,
    tcp_workarounds::{ConnectionAddrs, PacketArrivalAction, TcpWorkarounds, tcp_rst_packet},
};
use crate::HostKillMode;

/// Identifies a kernel, which is turmoil-net's term for the simulated TCP stack of one host.
pub(super) type HostTcpStackId = turmoil_net::HostId;

pub(super) struct NetworkSwitch {
    guard: EnterGuard,
    kernels: BTreeMap<Ipv4Addr, HostTcpStackId>,
    pub(super) links: NetworkLinks,
    workarounds: TcpWorkarounds,
    flow: UnacknowledgedBytesTracker,
    outgoing: Vec<Packet>,
}

/// Returns the TCP settings for each simulated host. The settings work around limitations of turmoil-net 0.1.
fn kernel_config() -> KernelConfig {
    KernelConfig::default()
        // Disable retransmission, because its timer counts polls of the network instead of time. This is safe, because
        // the simulated network never loses a packet.
        .retx_threshold(u32::MAX)
        // Use a large buffer, because a receive window that has filled up never reopens.
        .recv_buf_cap(16 << 20)
        .send_buf_cap(256 << 10)
        // Match the TCP window, so that large transfers need few packets.
        .mtu(65_535)
}

impl NetworkSwitch {
    /// Creates the network switch, with one simulated TCP stack per IP address, and activates it on this thread. A
    /// thread can have only one active switch.
    pub(super) fn install_on_current_thread(
        addresses: impl IntoIterator<Item = Ipv4Addr>,
        links: NetworkLinks,
    ) -> Self {
        let mut net = turmoil_net::Net::with_config(kernel_config());
        let kernels = addresses.into_iter().map(|ip| (ip, net.add_host(IpAddr::V4(ip)))).collect();
        Self {
            guard: net.enter(),
            kernels,
            links,
            workarounds: TcpWorkarounds::default(),
            flow: UnacknowledgedBytesTracker::default(),
            outgoing: Vec::new(),
        }
    }

    pub(super) fn kernel_id_for_ip(&self, ip: Ipv4Addr) -> HostTcpStackId {
        *self.kernels.get(&ip).expect("every host address has a kernel")
    }

    /// Delivers the packets whose arrival time has come. Returns `true` if a receiving host may now have packets to
    /// send, such as ACKs.
    pub(super) fn deliver_due_packets(&mut self, now: Instant) -> bool {
        let mut may_respond = false;
        while let Some(packet) = self.links.pop_arrived_packet(now) {
            may_respond |= self.flow.on_arrival(&packet);
            self.deliver(now, packet);
        }
        may_respond
    }

    pub(super) fn forward_outgoing_packets(&mut self, now: Instant) {
        self.guard.egress_all(&mut self.outgoing);
        for packet in self.outgoing.drain(..) {
            self.workarounds.on_send(&packet);
            self.flow.on_send(&packet);
            self.links.send(now, packet);
        }
        self.workarounds.on_all_packets_sent();
    }

    /// Exchanges packets between the hosts until no packet in flight is due at `now`.
    fn flush_packets(&mut self, now: Instant) {
        loop {
            self.deliver_due_packets(now);
            self.forward_outgoing_packets(now);
            if self.links.next_arrival().is_none_or(|at| at > now) {
                return;
            }
        }
    }

    fn deliver(&mut self, now: Instant, packet: Packet) {
        if self.workarounds.is_reset_before_syn_ack(&packet) {
            self.forward_outgoing_packets(now);
        }
        match self.workarounds.on_arrival(&packet) {
            PacketArrivalAction::Deliver => {}
            PacketArrivalAction::AckFirst(acknowledgement) => self.guard.deliver(acknowledgement),
            PacketArrivalAction::ResetBoth((local, peer)) => {
                self.links.send(now, tcp_rst_packet(local, peer));
                return self.guard.deliver(tcp_rst_packet(peer, local));
            }
        }
        self.guard.deliver(packet);
    }

    pub(super) fn on_socket_closed(&mut self, connection: ConnectionAddrs) {
        if self.workarounds.record_close_and_check_prune_due(connection) {
            let live = self.kernels.keys().flat_map(|ip| tcp_connections_of_host(*ip)).collect();
            self.workarounds.forget_dead_connections(&live);
            self.flow.forget_dead_connections(&live);
        }
    }

    /// Resets all connections of the killed host at `ip`. If only the process died ([`HostKillMode::Process`]), each
    /// peer receives a RST after the usual latency. If the machine died ([`HostKillMode::Node`]), peers get nothing.
    pub(super) fn reset_connections(
        &mut self,
        now: Instant,
        ip: Ipv4Addr,
        kill_mode: HostKillMode,
    ) {
        self.flush_packets(now);
        if kill_mode == HostKillMode::Node {
            self.links.mark_host_down(IpAddr::V4(ip));
        }
        for entry in tcp_sockets(ip) {
            let Some(peer) = entry.peer else { continue };
            // Half-open connections are closed with the listener, which notifies their peers.
            if self.workarounds.is_half_open(&(entry.local, peer)) {
                continue;
            }
            self.guard.deliver(tcp_rst_packet(peer, entry.local));
            // Do not reset a connection that the process already closed: a RST would discard data that the peer has not
            // read yet.
            if !has_sent_fin(&entry) {
                self.links.send(now, tcp_rst_packet(entry.local, peer));
            }
        }
        self.workarounds.forget_connections_of_host(IpAddr::V4(ip));
        self.flow.forget_host_connections(IpAddr::V4(ip));
        // Let the kernel release the connections that were already closed.
        self.flush_packets(now);
    }
}

/// Returns the TCP connections of the simulated host at `ip`, oldest first.
pub(super) fn tcp_connections_of_host(ip: Ipv4Addr) -> Vec<ConnectionAddrs> {
    tcp_sockets(ip).filter_map(|entry| Some((entry.local, entry.peer?))).collect()
}

fn tcp_sockets(ip: Ipv4Addr) -> impl Iterator<Item = NetstatEntry> {
    let entries = turmoil_net::netstat(IpAddr::V4(ip)).entries;
    entries.into_iter().filter(|entry| entry.proto == Proto::Tcp)
}

fn has_sent_fin(entry: &NetstatEntry) -> bool {
    use NetstatState::{Closing, FinWait1, FinWait2, LastAck};
    matches!(entry.state, Some(FinWait1 | FinWait2 | Closing | LastAck))
}
