//! Holds the packets in flight between addresses, and simulates latency, partitions and unreachable hosts.
//!
//! Invariants: packets from one address to another arrive in the order sent. This is required because turmoil-net, the
//! simulated TCP stack, drops segments that arrive out of order.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    time::Duration,
};

use rand::{RngExt, rngs::SmallRng};
use tokio::time::Instant;
use turmoil_net::{Packet, Transport};

use super::{in_flight::is_pure_ack, retransmission::RetransmitTimers};

/// Whether `packet` is delivered instantly, which is the case for ACKs without data. Such ACKs are half of all packets,
/// so skipping their latency saves CPU time. Programs cannot observe ACKs, so their latency does not matter.
fn is_delivered_instantly(packet: &Packet) -> bool {
    matches!(&packet.payload, Transport::Tcp(segment) if is_pure_ack(segment))
}

type SourceAndDestination = (IpAddr, IpAddr);

/// The range of one-way packet latency, sampled uniformly.
#[derive(Clone, Copy, Debug)]
pub struct Latency {
    pub min: Duration,
    pub max: Duration,
}

impl Default for Latency {
    /// Returns typical pod-to-pod latency within a cluster, including kernel and proxy overhead.
    fn default() -> Self {
        Self { min: Duration::from_micros(200), max: Duration::from_millis(1) }
    }
}

pub(super) struct NetworkLinks {
    latency: Latency,
    random: SmallRng,
    in_flight: BTreeMap<(Instant, u64), Packet>,
    sent: u64,
    latest: BTreeMap<SourceAndDestination, Instant>,
    extra_latency: BTreeMap<SourceAndDestination, Duration>,
    loss_percent: BTreeMap<SourceAndDestination, u32>,
    cut: BTreeMap<SourceAndDestination, Vec<(Instant, Packet)>>,
    retransmission: RetransmitTimers,
    silent: BTreeSet<IpAddr>,
    /// The addresses of hosts whose machine is down. Each is also listed in `silent`, so its packets are dropped.
    lost: BTreeSet<IpAddr>,
}

impl NetworkLinks {
    pub(super) fn new(latency: Latency, random: SmallRng) -> Self {
        Self {
            latency,
            random,
            in_flight: BTreeMap::new(),
            sent: 0,
            latest: BTreeMap::new(),
            extra_latency: BTreeMap::new(),
            loss_percent: BTreeMap::new(),
            cut: BTreeMap::new(),
            retransmission: RetransmitTimers::default(),
            silent: BTreeSet::new(),
            lost: BTreeSet::new(),
        }
    }

    /// Schedules a packet for delivery, unless a fault drops or holds it.
    pub(super) fn send(&mut self, now: Instant, packet: Packet) {
        let direction = (packet.src, packet.dst);
        if self.silent.contains(&packet.src) || self.silent.contains(&packet.dst) {
            return;
        }
        if let Some(held) = self.cut.get_mut(&direction) {
            held.push((now, packet));
            return;
        }
        if let Some(at) = self.retransmission.stalled_until(&packet) {
            return self.schedule_arrival(at, packet);
        }
        if is_delivered_instantly(&packet) {
            return self.schedule_arrival(now, packet);
        }
        let extra_latency = self.extra_latency.get(&direction).copied().unwrap_or_default();
        let arrival = now + self.sample_latency() + extra_latency;
        let latest = self.latest.entry(direction).or_insert(arrival);
        *latest = arrival.max(*latest);
        let mut at = *latest;
        if let Some(&percent) = self.loss_percent.get(&direction) {
            let is_lost = || self.random.random_range(0..100) < percent;
            at = self.retransmission.retransmit_while_lost(at, &packet, is_lost);
        }
        self.schedule_arrival(at, packet);
    }

    fn schedule_arrival(&mut self, arrival: Instant, packet: Packet) {
        self.in_flight.insert((arrival, self.sent), packet);
        self.sent += 1;
    }

    /// Returns a random packet latency in whole milliseconds, the resolution of tokio's timers.
    ///
    /// Always rounding the same way would change the mean latency, so a fraction is rounded up or down at random. For
    /// example, 0.3 ms becomes 1 ms in 30% of calls, and 0 ms in the rest.
    fn sample_latency(&mut self) -> Duration {
        let drawn = self.random.random_range(self.latency.min..=self.latency.max);
        let whole = Duration::from_millis(u64::try_from(drawn.as_millis()).unwrap_or(u64::MAX));
        let rest = (drawn - whole).as_micros();
        let up = rest > 0 && self.random.random_range(0..1000) < rest;
        whole + if up { Duration::from_millis(1) } else { Duration::ZERO }
    }

    pub(super) fn pop_arrived_packet(&mut self, now: Instant) -> Option<Packet> {
        self.retransmission.remove_expired(now);
        loop {
            let next = self.in_flight.first_entry()?;
            if next.key().0 > now {
                return None;
            }
            let packet = next.remove();
            if !self.silent.contains(&packet.dst) {
                return Some(packet);
            }
        }
    }

    pub(super) fn next_arrival(&self) -> Option<Instant> {
        self.in_flight.first_key_value().map(|((at, _), _)| *at)
    }

    /// Starts a one-way partition: packets from `from` to `to` are queued until [`NetworkLinks::heal`]. Packets that are
    /// already in flight are queued too, so that all packets stay in order.
    pub(super) fn partition(&mut self, from: IpAddr, to: IpAddr) {
        let held = self.cut.entry((from, to)).or_default();
        let is_hit = |packet: &Packet| (packet.src, packet.dst) == (from, to);
        let hit = self.in_flight.iter().filter(|(_, packet)| is_hit(packet));
        held.extend(hit.map(|((arrival, _), packet)| (*arrival, packet.clone())));
        self.in_flight.retain(|_, packet| !is_hit(packet));
    }

    /// Ends the partition from `from` to `to`. The packets that it blocked are sent when TCP would retransmit them.
    pub(super) fn heal(&mut self, now: Instant, from: IpAddr, to: IpAddr) {
        for (lost, packet) in self.cut.remove(&(from, to)).unwrap_or_default() {
            match self.retransmission.schedule_retransmit(now, lost, &packet) {
                Some(at) => self.schedule_arrival(at, packet),
                None => self.send(now, packet),
            }
        }
    }

    /// Adds `delay` to the latency from `from` to `to`. Zero removes the extra latency.
    pub(super) fn set_extra_latency(&mut self, from: IpAddr, to: IpAddr, delay: Duration) {
        if delay.is_zero() {
            self.extra_latency.remove(&(from, to));
        } else {
            self.extra_latency.insert((from, to), delay);
        }
    }

    /// Loses `percent` of the packets from `from` to `to`, at most 99. Zero ends the loss.
    pub(super) fn set_packet_loss(&mut self, from: IpAddr, to: IpAddr, percent: u32) {
        if percent == 0 {
            self.loss_percent.remove(&(from, to));
        } else {
            self.loss_percent.insert((from, to), percent.min(99));
        }
    }

    /// Drops all packets to and from `ip` until [`NetworkLinks::mark_host_up`].
    pub(super) fn mark_host_down(&mut self, ip: IpAddr) {
        self.silent.insert(ip);
        self.lost.insert(ip);
    }

    pub(super) fn mark_host_up(&mut self, ip: IpAddr) {
        self.silent.remove(&ip);
        self.lost.remove(&ip);
    }

    pub(super) fn can_reach(&self, from: IpAddr, to: IpAddr) -> bool {
        !self.cut.contains_key(&(from, to))
            && !self.silent.contains(&from)
            && !self.silent.contains(&to)
    }

    /// Whether there is no partition, extra latency, packet loss, lost node or pending retransmission.
    pub(super) fn is_fault_free(&self) -> bool {
        self.cut.is_empty()
            && self.extra_latency.is_empty()
            && self.loss_percent.is_empty()
            && self.lost.is_empty()
            && self.retransmission.is_empty()
    }

    /// Makes a removed host's `ip` unreachable and clears its faults. Packets that the host already sent still arrive.
    pub(super) fn release_address(&mut self, ip: IpAddr) {
        let concerns = |(from, to): &SourceAndDestination| *from == ip || *to == ip;
        self.cut.retain(|direction, _| !concerns(direction));
        self.extra_latency.retain(|direction, _| !concerns(direction));
        self.loss_percent.retain(|direction, _| !concerns(direction));
        self.retransmission.remove_timers_for_host(ip);
        self.silent.insert(ip);
        self.lost.remove(&ip);
    }

    pub(super) fn packets_sent(&self) -> u64 {
        self.sent
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use turmoil_net::UdpDatagram;

    use super::*;

    const A: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(10, 0, 0, 1));
    const B: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(10, 0, 0, 2));

    fn links(latency: Latency) -> NetworkLinks {
        NetworkLinks::new(latency, SmallRng::seed_from_u64(1))
    }

    fn latency_millis(least: u64, most: u64) -> Latency {
        Latency { min: Duration::from_millis(least), max: Duration::from_millis(most) }
    }

    fn packet(src: IpAddr, dst: IpAddr, number: u16) -> Packet {
        let datagram = UdpDatagram { src_port: number, dst_port: 1, payload: bytes::Bytes::new() };
        Packet { src, dst, ttl: 64, payload: Transport::Udp(datagram) }
    }

    /// Returns the numbers of the packets that arrive by `at`, in order.
    fn arrivals(links: &mut NetworkLinks, at: Instant) -> Vec<u16> {
        let number = |packet: Packet| match packet.payload {
            Transport::Udp(datagram) => datagram.src_port,
            Transport::Tcp(_) => unreachable!("these tests send datagrams"),
        };
        std::iter::from_fn(|| links.pop_arrived_packet(at)).map(number).collect()
    }

    #[test]
    fn packets_of_one_direction_stay_in_order() {
        let (mut links, start) = (links(latency_millis(0, 20)), Instant::now());
        for number in 0..200 {
            links.send(start + Duration::from_millis(u64::from(number)), packet(A, B, number));
        }
        let order = arrivals(&mut links, start + Duration::from_secs(1));
        assert_eq!(order, (0..200).collect::<Vec<_>>());
    }

    #[test]
    fn latency_below_the_timer_s_resolution_is_kept_on_average() {
        let latency = Latency { min: Duration::from_micros(200), max: Duration::from_micros(400) };
        let mut links = links(latency);
        let total: Duration = (0..10_000).map(|_| links.sample_latency()).sum();
        let mean = total / 10_000;
        assert!((280..320).contains(&mean.as_micros()), "{mean:?}");
    }

    #[test]
    fn a_partition_is_one_way_and_holds_packets_in_flight() {
        let (mut links, start) = (links(latency_millis(5, 5)), Instant::now());
        links.send(start, packet(A, B, 1));
        links.partition(A, B);
        links.send(start, packet(A, B, 2));
        links.send(start, packet(B, A, 3));
        let later = start + Duration::from_secs(1);
        assert_eq!(arrivals(&mut links, later), [3]);
        links.heal(later, A, B);
        assert_eq!(arrivals(&mut links, later + Duration::from_secs(1)).len(), 2);
    }

    #[test]
    fn a_partition_preserves_the_order_of_delayed_packets() {
        let (mut links, start) = (links(latency_millis(1, 1)), Instant::now());
        links.set_extra_latency(A, B, Duration::from_millis(300));
        links.send(start, packet(A, B, 1));
        links.partition(A, B);
        links.send(start + Duration::from_millis(10), packet(A, B, 2));
        assert!(arrivals(&mut links, start + Duration::from_millis(400)).is_empty());
        links.heal(start + Duration::from_millis(400), A, B);
        assert_eq!(arrivals(&mut links, start + Duration::from_secs(1)), [1, 2]);
    }

    #[test]
    fn a_silent_address_neither_sends_nor_receives() {
        let (mut links, start) = (links(latency_millis(1, 1)), Instant::now());
        links.send(start, packet(A, B, 1));
        links.send(start, packet(B, A, 2));
        links.mark_host_down(B);
        links.send(start, packet(B, A, 3));
        let arrived = arrivals(&mut links, start + Duration::from_secs(1));
        assert_eq!(arrived, [2], "a packet sent before the host went down still arrives");
    }

    #[test]
    fn a_slow_direction_is_slow_and_the_other_is_not() {
        let (mut links, start) = (links(latency_millis(1, 1)), Instant::now());
        links.set_extra_latency(A, B, Duration::from_millis(200));
        links.send(start, packet(A, B, 1));
        links.send(start, packet(B, A, 2));
        assert_eq!(arrivals(&mut links, start + Duration::from_millis(200)), [2]);
        assert_eq!(arrivals(&mut links, start + Duration::from_millis(201)), [1]);
    }

    #[test]
    fn faults_do_not_outlive_the_host_that_had_the_address() {
        let (mut links, start) = (links(latency_millis(1, 1)), Instant::now());
        links.partition(A, B);
        links.send(start, packet(A, B, 1));
        links.release_address(B);
        links.mark_host_up(B);
        links.send(start, packet(A, B, 2));
        assert_eq!(arrivals(&mut links, start + Duration::from_secs(1)), [2]);
    }
}
