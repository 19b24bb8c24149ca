//! Models the delay until TCP retransmits the packets that a network partition or a lossy link dropped.
//!
//! The wait between retransmissions doubles each time, up to two minutes (RFC 6298, section 5.5). After a partition
//! heals, an existing connection stalls until its next retransmission. That can take as long as the partition lasted.
//! New connections work immediately.

use std::{collections::BTreeMap, net::IpAddr, time::Duration};

use tokio::time::Instant;
use turmoil_net::{Packet, Transport};

use super::{
    in_flight::is_pure_ack,
    tcp_workarounds::{ConnectionAddrs, source_and_destination},
};

/// The initial retransmission timeout of an established connection (Linux's `TCP_RTO_MIN`).
const MIN_RTO: Duration = Duration::from_millis(200);
/// The initial retransmission timeout of a SYN (RFC 6298, section 2.1).
const INITIAL_SYN_RTO: Duration = Duration::from_secs(1);
/// The maximum retransmission timeout (Linux's `TCP_RTO_MAX`).
const MAX_RTO: Duration = Duration::from_secs(120);

/// The time of the next TCP retransmission for each stalled connection, keyed by (sender, receiver) address.
#[derive(Default)]
pub(super) struct RetransmitTimers(BTreeMap<ConnectionAddrs, Instant>);

impl RetransmitTimers {
    /// Schedules the retransmission of `packet` after a partition heals, and returns the scheduled time. The packet's
    /// connection stalls until then. `blocked_at` is when the partition first blocked the packet.
    ///
    /// Returns `None` for packets that are never retransmitted: pure ACKs and non-TCP packets.
    pub(super) fn schedule_retransmit(
        &mut self,
        now: Instant,
        blocked_at: Instant,
        packet: &Packet,
    ) -> Option<Instant> {
        let Transport::Tcp(segment) = &packet.payload else { return None };
        if is_pure_ack(segment) {
            return None;
        }
        let first = if segment.flags.syn { INITIAL_SYN_RTO } else { MIN_RTO };
        let end = source_and_destination(packet, segment);
        Some(*self.0.entry(end).or_insert_with(|| next_retransmit_time(blocked_at, first, now)))
    }

    /// Returns when `packet` arrives on a lossy link, if it would otherwise arrive at `due`. `is_lost` decides the
    /// fate of each transmission. The packet's connection stalls until then.
    pub(super) fn retransmit_while_lost(
        &mut self,
        due: Instant,
        packet: &Packet,
        mut is_lost: impl FnMut() -> bool,
    ) -> Instant {
        let Transport::Tcp(segment) = &packet.payload else { return due };
        let (mut at, mut pause) = (due, if segment.flags.syn { INITIAL_SYN_RTO } else { MIN_RTO });
        while pause < MAX_RTO && is_lost() {
            at += pause;
            pause *= 2;
        }
        if at > due {
            self.0.insert(source_and_destination(packet, segment), at);
        }
        at
    }

    /// Returns the time until which `packet` must wait, because an earlier packet on its connection has yet to be
    /// retransmitted. Returns `None` if `packet` can be sent now.
    pub(super) fn stalled_until(&self, packet: &Packet) -> Option<Instant> {
        let Transport::Tcp(segment) = &packet.payload else { return None };
        if self.0.is_empty() || is_pure_ack(segment) {
            return None;
        }
        self.0.get(&source_and_destination(packet, segment)).copied()
    }

    pub(super) fn remove_expired(&mut self, now: Instant) {
        self.0.retain(|_, at| *at > now);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn remove_timers_for_host(&mut self, ip: IpAddr) {
        let concerns = |(local, peer): &ConnectionAddrs| local.ip() == ip || peer.ip() == ip;
        self.0.retain(|end, _| !concerns(end));
    }
}

fn next_retransmit_time(blocked_at: Instant, initial_rto: Duration, now: Instant) -> Instant {
    let (mut at, mut pause) = (blocked_at + initial_rto, initial_rto);
    while at < now {
        pause = (pause * 2).min(MAX_RTO);
        at += pause;
    }
    at
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backoff_grows_with_the_partition_length() {
        let lost = Instant::now();
        let after = |cut| {
            let healed = lost + Duration::from_secs(cut);
            (next_retransmit_time(lost, MIN_RTO, healed) - healed).as_secs()
        };
        // Real etcd reconnected 14 s after the end of a 40 s partition.
        assert_eq!([5, 12, 40, 60, 900].map(after), [1, 0, 11, 42, 24]);
    }
}
