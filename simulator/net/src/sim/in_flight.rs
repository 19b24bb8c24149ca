//! Counts the unacknowledged bytes of each TCP connection, so that the network can skip work for most ACKs.
//!
//! After each delivery, the network polls all hosts for outgoing packets, which is its most expensive operation. After
//! an ACK, that poll is needed only if the sender's window was full. Half of all packets are ACKs.

#![expect(clippy::disallowed_types, reason = "looked up and never iterated, with a fixed hasher")]

use std::{
    collections::{BTreeSet, HashMap},
    net::IpAddr,
};

use turmoil_net::{Packet, TcpSegment, Transport};

use super::tcp_workarounds::{ConnectionAddrs, source_and_destination};

/// The maximum number of unacknowledged bytes per connection. TCP's window field has 16 bits, and the simulated TCP
/// stack (turmoil-net) does not support window scaling.
const MAX_WINDOW_BYTES: u32 = u16::MAX as u32;

/// The TCP sender's state: the sequence number that the peer has acknowledged, and the next one to be sent.
#[derive(Clone, Copy)]
struct TcpSendProgress {
    acknowledged: u32,
    next: u32,
}

#[derive(Default)]
pub(super) struct UnacknowledgedBytesTracker(
    HashMap<ConnectionAddrs, TcpSendProgress, ahash::RandomState>,
);

impl UnacknowledgedBytesTracker {
    pub(super) fn on_send(&mut self, packet: &Packet) {
        let Transport::Tcp(segment) = &packet.payload else { return };
        if segment.payload.is_empty() {
            return;
        }
        let length = u32::try_from(segment.payload.len()).unwrap_or(MAX_WINDOW_BYTES);
        let next = segment.seq.wrapping_add(length);
        let fresh = TcpSendProgress { acknowledged: segment.seq, next };
        self.0.entry(source_and_destination(packet, segment)).or_insert(fresh).next = next;
    }

    /// Records the arrival of `packet`. Returns whether the receiving host may now have packets to send.
    ///
    /// This is true for every packet except an ACK without data. For such an ACK, it is true only if the host's send
    /// window was full, because the host may then have data waiting.
    pub(super) fn on_arrival(&mut self, packet: &Packet) -> bool {
        let Transport::Tcp(segment) = &packet.payload else { return true };
        let (peer, local) = source_and_destination(packet, segment);
        let waited = segment.flags.ack
            && self.0.get_mut(&(local, peer)).is_some_and(|sent| {
                let waited = sent.next.wrapping_sub(sent.acknowledged) >= MAX_WINDOW_BYTES;
                sent.acknowledged = segment.ack;
                waited
            });
        waited || !is_pure_ack(segment)
    }

    pub(super) fn forget_host_connections(&mut self, ip: IpAddr) {
        self.0.retain(|(local, peer), _| local.ip() != ip && peer.ip() != ip);
    }

    pub(super) fn forget_dead_connections(&mut self, live: &BTreeSet<ConnectionAddrs>) {
        self.0.retain(|connection, _| live.contains(connection));
    }
}

pub(super) fn is_pure_ack(segment: &TcpSegment) -> bool {
    let flags = segment.flags;
    segment.payload.is_empty() && flags.ack && !flags.syn && !flags.fin && !flags.rst
}
