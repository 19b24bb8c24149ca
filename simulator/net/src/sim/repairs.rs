//! Workarounds for TCP behavior that turmoil-net 0.1 lacks and that hosts could notice.
//!
//! Inspects every packet to track closed sockets and half-open connections. Stale entries are pruned periodically.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, SocketAddr},
};

use turmoil_net::{Packet, TcpFlags, TcpSegment, Transport};

/// One end of a TCP connection, as (local address, peer address).
pub(super) type Connection = (SocketAddr, SocketAddr);

/// The action to take for an arriving packet.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Arrival {
    Deliver,
    /// Reset both ends, as Linux does for data sent to a closed socket. turmoil-net would acknowledge and discard the
    /// data, so the sender would never notice.
    ResetBoth(Connection),
    /// Deliver this ACK first, because the packet is a RST for a half-open connection. turmoil-net would leak that
    /// connection, and its port could never be bound again. A completed connection is accepted and then fails.
    CompleteFirst(Packet),
}

#[derive(Default)]
pub(super) struct Repairs {
    closed: BTreeSet<Connection>,
    prune_at: usize,
    /// Connections that received a SYN and have not answered it yet.
    asked: BTreeSet<Connection>,
    /// Connections that sent a SYN-ACK, with the ACK number that completes the handshake.
    handshakes: BTreeMap<Connection, u32>,
}

impl Repairs {
    /// Records the handshake if the outgoing packet is a SYN-ACK.
    pub(super) fn sent(&mut self, packet: &Packet) {
        let Transport::Tcp(segment) = &packet.payload else {
            return;
        };
        if segment.flags.syn && segment.flags.ack {
            self.handshakes.insert(sender(packet, segment), segment.seq.wrapping_add(1));
        }
    }

    /// Records an arriving packet and decides how to deliver it.
    pub(super) fn arrived(&mut self, packet: &Packet) -> Arrival {
        let Transport::Tcp(segment) = &packet.payload else {
            return Arrival::Deliver;
        };
        let (peer, local) = sender(packet, segment);
        let connection = (local, peer);
        if segment.flags.syn {
            self.closed.remove(&connection);
            if !segment.flags.ack {
                self.asked.insert(connection);
            }
            return Arrival::Deliver;
        }
        let half_done = self.handshakes.remove(&connection);
        if segment.flags.rst {
            return match half_done {
                Some(ack) => Arrival::CompleteFirst(bare(
                    peer,
                    local,
                    ack,
                    TcpFlags { ack: true, ..TcpFlags::default() },
                )),
                None => Arrival::Deliver,
            };
        }
        if !segment.payload.is_empty() && self.closed.remove(&connection) {
            return Arrival::ResetBoth(connection);
        }
        Arrival::Deliver
    }

    /// Whether the packet is a RST for an unanswered SYN. The SYN-ACK must be sent first, so that
    /// [`TcpWorkarounds::on_arrival`] knows how to complete the handshake.
    pub(super) fn comes_too_soon(&self, packet: &Packet) -> bool {
        let Transport::Tcp(segment) = &packet.payload else {
            return false;
        };
        let (peer, local) = sender(packet, segment);
        segment.flags.rst && self.asked.contains(&(local, peer))
    }

    /// Records that all kernels have flushed their output, so every SYN has been answered.
    pub(super) fn all_sent(&mut self) {
        self.asked.clear();
    }

    /// Records that a process closed its socket. Returns whether [`TcpWorkarounds::prune`] is due.
    pub(super) fn closed(&mut self, connection: Connection) -> bool {
        self.closed.insert(connection);
        self.closed.len() > self.prune_at
    }

    /// Drops the state of connections that are not in `live`.
    pub(super) fn prune(&mut self, live: &BTreeSet<Connection>) {
        self.closed.retain(|connection| live.contains(connection));
        self.handshakes.retain(|connection, _| live.contains(connection));
        self.prune_at = 256 + 2 * self.closed.len();
    }

    /// Whether this end sent a SYN-ACK and is waiting for the final ACK.
    pub(super) fn is_half_done(&self, connection: &Connection) -> bool {
        self.handshakes.contains_key(connection)
    }

    /// Drops the state of all sockets of the host at `ip`.
    pub(super) fn forget(&mut self, ip: IpAddr) {
        self.closed.retain(|(local, _)| local.ip() != ip);
        self.handshakes.retain(|(local, _), _| local.ip() != ip);
    }
}

/// Builds a RST packet.
pub(super) fn reset(from: SocketAddr, to: SocketAddr) -> Packet {
    bare(from, to, 0, TcpFlags { rst: true, ..TcpFlags::default() })
}

fn bare(from: SocketAddr, to: SocketAddr, ack: u32, flags: TcpFlags) -> Packet {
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

/// Returns the packet's (source, destination) socket addresses.
pub(super) fn sender(packet: &Packet, segment: &TcpSegment) -> Connection {
    (SocketAddr::new(packet.src, segment.src_port), SocketAddr::new(packet.dst, segment.dst_port))
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    fn ends() -> Connection {
        ("10.0.0.1:80".parse().unwrap(), "10.0.0.2:5000".parse().unwrap())
    }

    fn data(from: SocketAddr, to: SocketAddr) -> Packet {
        let mut packet = bare(from, to, 0, TcpFlags { ack: true, ..TcpFlags::default() });
        if let Transport::Tcp(segment) = &mut packet.payload {
            segment.payload = Bytes::from_static(b"data");
        }
        packet
    }

    fn syn(from: SocketAddr, to: SocketAddr, ack: bool) -> Packet {
        bare(from, to, 0, TcpFlags { syn: true, ack, ..TcpFlags::default() })
    }

    #[test]
    fn data_for_a_closed_socket_resets_both_ends_once() {
        let ((local, peer), mut repairs) = (ends(), Repairs::default());
        repairs.closed((local, peer));
        assert_eq!(repairs.arrived(&data(peer, local)), Arrival::ResetBoth((local, peer)));
        assert_eq!(repairs.arrived(&data(peer, local)), Arrival::Deliver);
    }

    #[test]
    fn a_new_connection_between_the_same_ports_is_not_taken_for_the_closed_one() {
        let ((local, peer), mut repairs) = (ends(), Repairs::default());
        repairs.closed((local, peer));
        repairs.arrived(&syn(peer, local, false));
        assert_eq!(repairs.arrived(&data(peer, local)), Arrival::Deliver);
    }

    #[test]
    fn a_reset_in_the_middle_of_a_handshake_completes_it_first() {
        let ((local, peer), mut repairs) = (ends(), Repairs::default());
        repairs.sent(&syn(local, peer, true));
        assert!(repairs.is_half_done(&(local, peer)));
        assert!(matches!(repairs.arrived(&reset(peer, local)), Arrival::CompleteFirst(_)));
        assert_eq!(repairs.arrived(&reset(peer, local)), Arrival::Deliver);
    }

    #[test]
    fn a_reset_that_comes_with_its_syn_waits_for_the_answer() {
        let ((local, peer), mut repairs) = (ends(), Repairs::default());
        let reset = reset(peer, local);
        assert!(!repairs.comes_too_soon(&reset));
        repairs.arrived(&syn(peer, local, false));
        assert!(repairs.comes_too_soon(&reset));
        repairs.sent(&syn(local, peer, true));
        repairs.all_sent();
        assert!(!repairs.comes_too_soon(&reset));
        assert!(matches!(repairs.arrived(&reset), Arrival::CompleteFirst(_)));
    }

    #[test]
    fn connections_that_no_kernel_knows_any_more_are_forgotten() {
        let ((local, _), mut repairs) = (ends(), Repairs::default());
        for port in 1..2_000 {
            if repairs.closed((local, SocketAddr::new(local.ip(), port))) {
                repairs.prune(&BTreeSet::new());
            }
        }
        assert!(repairs.closed.len() < 600, "{}", repairs.closed.len());
    }
}
