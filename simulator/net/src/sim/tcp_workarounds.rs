//! Adds TCP behavior that programs rely on, but that is missing from the simulated TCP stack, turmoil-net 0.1.
//!
//! The workarounds must know which sockets are closed and which connections are half-open. This module tracks both by
//! inspecting every packet, and periodically forgets connections that no longer exist.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, SocketAddr},
};

use turmoil_net::{Packet, TcpFlags, TcpSegment, Transport};

/// The (local address, peer address) pair that identifies a TCP connection on one host.
pub(super) type ConnectionAddrs = (SocketAddr, SocketAddr);

#[derive(Debug, PartialEq, Eq)]
pub(super) enum PacketArrivalAction {
    Deliver,
    /// Reset both ends of the connection, because data arrived for a closed socket. Linux does the same. On its own,
    /// turmoil-net would acknowledge and discard the data, so the sender would never see an error.
    ResetBoth(ConnectionAddrs),
    /// Complete the TCP handshake with this fake ACK, then deliver the arriving packet, which is a RST.
    ///
    /// The simulated TCP stack (turmoil-net) leaks the port if a RST arrives in the middle of a handshake. With the
    /// ACK, the listener instead accepts a connection that is already reset.
    AckFirst(Packet),
}

#[derive(Default)]
pub(super) struct TcpWorkarounds {
    closed: BTreeSet<ConnectionAddrs>,
    prune_at: usize,
    /// The connections whose local end has received a SYN but has not yet sent a SYN-ACK.
    unanswered: BTreeSet<ConnectionAddrs>,
    /// The connections that wait for the final ACK of the TCP handshake, with the expected acknowledgment number.
    handshakes: BTreeMap<ConnectionAddrs, u32>,
}

impl TcpWorkarounds {
    pub(super) fn on_send(&mut self, packet: &Packet) {
        let Transport::Tcp(segment) = &packet.payload else { return };
        if segment.flags.syn && segment.flags.ack {
            self.handshakes
                .insert(source_and_destination(packet, segment), segment.seq.wrapping_add(1));
        }
    }

    pub(super) fn on_arrival(&mut self, packet: &Packet) -> PacketArrivalAction {
        let Transport::Tcp(segment) = &packet.payload else { return PacketArrivalAction::Deliver };
        let (peer, local) = source_and_destination(packet, segment);
        let connection = (local, peer);
        if segment.flags.syn {
            self.closed.remove(&connection);
            if !segment.flags.ack {
                self.unanswered.insert(connection);
            }
            return PacketArrivalAction::Deliver;
        }
        let handshake = self.handshakes.remove(&connection);
        if segment.flags.rst {
            let Some(ack) = handshake else { return PacketArrivalAction::Deliver };
            let flags = TcpFlags { ack: true, ..TcpFlags::default() };
            return PacketArrivalAction::AckFirst(empty_tcp_packet(peer, local, ack, flags));
        }
        if !segment.payload.is_empty() && self.closed.remove(&connection) {
            return PacketArrivalAction::ResetBoth(connection);
        }
        PacketArrivalAction::Deliver
    }

    /// Whether `packet` is a RST for a connection whose receiver has not sent its SYN-ACK yet.
    ///
    /// If so, let the receiver send the SYN-ACK before calling [`TcpWorkarounds::on_arrival`]. That method needs the
    /// SYN-ACK's sequence number, because it completes the handshake with a fake ACK before the RST is delivered.
    pub(super) fn is_reset_before_syn_ack(&self, packet: &Packet) -> bool {
        let Transport::Tcp(segment) = &packet.payload else { return false };
        let (peer, local) = source_and_destination(packet, segment);
        segment.flags.rst && self.unanswered.contains(&(local, peer))
    }

    /// Clears the set of connections that have yet to send a SYN-ACK. Call this once all hosts have sent their queued
    /// packets, which include every pending SYN-ACK.
    pub(super) fn on_all_packets_sent(&mut self) {
        self.unanswered.clear();
    }

    /// Records that a process closed its socket. Returns `true` if so many closed sockets have accumulated that the
    /// caller should prune them with [`TcpWorkarounds::forget_dead_connections`].
    pub(super) fn record_close_and_check_prune_due(&mut self, connection: ConnectionAddrs) -> bool {
        self.closed.insert(connection);
        self.closed.len() > self.prune_at
    }

    pub(super) fn forget_dead_connections(&mut self, live: &BTreeSet<ConnectionAddrs>) {
        self.closed.retain(|connection| live.contains(connection));
        self.handshakes.retain(|connection, _| live.contains(connection));
        self.prune_at = 256 + 2 * self.closed.len();
    }

    /// Whether the local end of `connection` has sent a SYN-ACK and still waits for the ACK that ends the handshake.
    pub(super) fn is_half_open(&self, connection: &ConnectionAddrs) -> bool {
        self.handshakes.contains_key(connection)
    }

    /// Keeps the handshakes, because a RST may still arrive before the killed process has closed its listener.
    pub(super) fn forget_connections_of_host(&mut self, ip: IpAddr) {
        self.closed.retain(|(local, _)| local.ip() != ip);
    }
}

pub(super) fn tcp_rst_packet(from: SocketAddr, to: SocketAddr) -> Packet {
    empty_tcp_packet(from, to, 0, TcpFlags { rst: true, ..TcpFlags::default() })
}

fn empty_tcp_packet(from: SocketAddr, to: SocketAddr, ack: u32, flags: TcpFlags) -> Packet {
    let segment = TcpSegment {
        src_port: from.port(),
        dst_port: to.port(),
        seq: 0,
        ack,
        flags,
        window: u16::MAX,
        payload: bytes::Bytes::new(),
    };
    Packet { src: from.ip(), dst: to.ip(), ttl: 64, payload: Transport::Tcp(segment) }
}

pub(super) fn source_and_destination(packet: &Packet, segment: &TcpSegment) -> ConnectionAddrs {
    (SocketAddr::new(packet.src, segment.src_port), SocketAddr::new(packet.dst, segment.dst_port))
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    fn test_connection() -> ConnectionAddrs {
        ("10.0.0.1:80".parse().unwrap(), "10.0.0.2:5000".parse().unwrap())
    }

    fn data_packet(from: SocketAddr, to: SocketAddr) -> Packet {
        let mut packet =
            empty_tcp_packet(from, to, 0, TcpFlags { ack: true, ..TcpFlags::default() });
        if let Transport::Tcp(segment) = &mut packet.payload {
            segment.payload = Bytes::from_static(b"data");
        }
        packet
    }

    fn syn_packet(from: SocketAddr, to: SocketAddr, ack: bool) -> Packet {
        empty_tcp_packet(from, to, 0, TcpFlags { syn: true, ack, ..TcpFlags::default() })
    }

    #[test]
    fn data_for_a_closed_socket_resets_both_ends_once() {
        let ((local, peer), mut workarounds) = (test_connection(), TcpWorkarounds::default());
        workarounds.record_close_and_check_prune_due((local, peer));
        let action = workarounds.on_arrival(&data_packet(peer, local));
        assert_eq!(action, PacketArrivalAction::ResetBoth((local, peer)));
        assert_eq!(workarounds.on_arrival(&data_packet(peer, local)), PacketArrivalAction::Deliver);
    }

    #[test]
    fn a_new_connection_between_the_same_ports_is_not_taken_for_the_closed_one() {
        let ((local, peer), mut workarounds) = (test_connection(), TcpWorkarounds::default());
        workarounds.record_close_and_check_prune_due((local, peer));
        workarounds.on_arrival(&syn_packet(peer, local, false));
        assert_eq!(workarounds.on_arrival(&data_packet(peer, local)), PacketArrivalAction::Deliver);
    }

    #[test]
    fn a_reset_in_the_middle_of_a_handshake_completes_it_first() {
        let ((local, peer), mut workarounds) = (test_connection(), TcpWorkarounds::default());
        workarounds.on_send(&syn_packet(local, peer, true));
        assert!(workarounds.is_half_open(&(local, peer)));
        let action = workarounds.on_arrival(&tcp_rst_packet(peer, local));
        assert!(matches!(action, PacketArrivalAction::AckFirst(_)));
        let action = workarounds.on_arrival(&tcp_rst_packet(peer, local));
        assert_eq!(action, PacketArrivalAction::Deliver);
    }

    #[test]
    fn a_reset_that_comes_with_its_syn_waits_for_the_answer() {
        let ((local, peer), mut workarounds) = (test_connection(), TcpWorkarounds::default());
        let reset = tcp_rst_packet(peer, local);
        assert!(!workarounds.is_reset_before_syn_ack(&reset));
        workarounds.on_arrival(&syn_packet(peer, local, false));
        assert!(workarounds.is_reset_before_syn_ack(&reset));
        workarounds.on_send(&syn_packet(local, peer, true));
        workarounds.on_all_packets_sent();
        assert!(!workarounds.is_reset_before_syn_ack(&reset));
        assert!(matches!(workarounds.on_arrival(&reset), PacketArrivalAction::AckFirst(_)));
    }

    #[test]
    fn stale_connections_are_pruned() {
        let ((local, _), mut workarounds) = (test_connection(), TcpWorkarounds::default());
        for port in 1..2_000 {
            let peer = SocketAddr::new(local.ip(), port);
            if workarounds.record_close_and_check_prune_due((local, peer)) {
                workarounds.forget_dead_connections(&BTreeSet::new());
            }
        }
        assert!(workarounds.closed.len() < 600, "{}", workarounds.closed.len());
    }
}
