//! The pod's network: only loopback, on which every address is local. It names the connections that fail there.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeSet,
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV4},
};

use hickory_proto::op::{Message, ResponseCode};
use rtnetlink::LinkUnspec;
use simulator_process::{LOOPBACK_INDEX, local_route};
use tokio::net::UdpSocket;

use super::packets::{Packet, PacketCapture, has_lost_datagrams};

/// Stands for the addresses in the packets that the check has missed.
const LOST_DATAGRAMS: &str = "udp:<unread burst>";
/// Stands for the address of the controller's pod, which differs between trials.
const POD_ADDRESS: &str = "pod-ip";

/// Sets up the network namespace of the calling thread.
pub(crate) fn set_up_loopback() -> io::Result<()> {
    tokio::runtime::Builder::new_current_thread().enable_io().build()?.block_on(async {
        let (connection, netlink, _) = rtnetlink::new_connection()?;
        tokio::spawn(connection);
        let loopback = LinkUnspec::new_with_ifindex(LOOPBACK_INDEX).up().build();
        netlink.link().set(loopback).execute().await.map_err(io::Error::other)?;
        // The routes for 127.0.0.0 replace the kernel's.
        let ranges = [([0; 4], 0), ([127, 0, 0, 0], 8), ([127, 0, 0, 1], 32)];
        let ranges = ranges.into_iter().map(|(first, length)| (IpAddr::from(first), length));
        for (first, length) in ranges.chain(has_ipv6().then_some((Ipv6Addr::UNSPECIFIED.into(), 0)))
        {
            let route = local_route(first, length);
            netlink.route().replace(route).execute().await.map_err(io::Error::other)?;
        }
        Ok(())
    })
}

/// Whether loopback has an IPv6 address. Without one, a program cannot even try an IPv6 connection.
fn has_ipv6() -> bool {
    std::net::UdpSocket::bind((Ipv6Addr::LOCALHOST, 0)).is_ok()
}

/// The addresses and DNS names that a program could not reach.
#[derive(Default)]
pub(crate) struct FailedConnections {
    pub(crate) before_steps: BTreeSet<String>,
    pub(crate) during_steps: BTreeSet<String>,
    /// The ports of its own pod that have answered. They fail while the program restarts, unlike those of a sidecar.
    pub(crate) own_ports: BTreeSet<String>,
}

pub(crate) struct ConnectionMonitor {
    packets: PacketCapture,
    dns: UdpSocket,
    api_server: SocketAddrV4,
    pod_ip: Ipv4Addr,
    have_steps_begun: Cell<bool>,
    /// The pod's own UDP sockets. A reply may reach one of them after it has closed.
    udp_senders: RefCell<BTreeSet<SocketAddr>>,
    failed: RefCell<FailedConnections>,
}

impl ConnectionMonitor {
    pub(crate) async fn start(api_server: SocketAddrV4, pod_ip: Ipv4Addr) -> io::Result<Self> {
        let packets = PacketCapture::open(has_ipv6())?;
        let dns = UdpSocket::bind((Ipv4Addr::LOCALHOST, 53)).await?;
        let (have_steps_begun, udp_senders, failed) = Default::default();
        Ok(Self { packets, dns, api_server, pod_ip, have_steps_begun, udp_senders, failed })
    }

    pub(crate) fn begin_steps(&self) {
        self.have_steps_begun.set(true);
    }

    /// Runs until a socket fails.
    pub(crate) async fn run(&self) -> io::Result<!> {
        loop {
            tokio::select! {
                biased;
                packet = self.packets.read() => packet?.into_iter().for_each(|it| self.record_packet(&it)),
                name = self.answer_query() => name?.into_iter().for_each(|it| self.record_failure(it)),
            }
        }
    }

    pub(crate) fn finish(&self) -> FailedConnections {
        if has_lost_datagrams() {
            self.record_failure(LOST_DATAGRAMS.to_owned());
        }
        self.failed.take()
    }

    pub(super) fn record_failure(&self, address: String) {
        let FailedConnections { before_steps, during_steps, .. } = &mut *self.failed.borrow_mut();
        if self.have_steps_begun.get() { during_steps } else { before_steps }.insert(address);
    }

    /// A program may try a socket until its own helper has opened it.
    pub(super) fn forget_failure(&self, address: &str) {
        let FailedConnections { before_steps, during_steps, .. } = &mut *self.failed.borrow_mut();
        before_steps.remove(address);
        during_steps.remove(address);
    }

    async fn answer_query(&self) -> io::Result<Option<String>> {
        let mut query = [0; 1500];
        let (length, client) = self.dns.recv_from(&mut query).await?;
        Ok(refuse_query(&query[..length]).map(|(name, reply)| {
            // The client may have exited.
            let _ = self.dns.try_send_to(&reply, client);
            name
        }))
    }

    /// A program that listens on all addresses also receives what it sends to other hosts, which counts as a failure.
    fn record_packet(&self, packet: &Packet) {
        let is_own = |it: SocketAddr| it.ip().is_loopback() || it.ip() == self.pod_ip;
        let name_udp = |it| format!("udp:{}", self.name_address(it));
        match *packet {
            Packet::Accepted(it) | Packet::Refused(it) if it == self.api_server.into() => {}
            Packet::Accepted(it) if it.ip() == self.pod_ip => {
                self.failed.borrow_mut().own_ports.insert(self.name_address(it));
            }
            Packet::Accepted(it) if is_own(it) => {}
            Packet::Accepted(it) | Packet::Refused(it) => {
                self.record_failure(self.name_address(it))
            }
            Packet::Datagram { from, to } => {
                if is_own(from) && self.udp_senders.borrow_mut().insert(from) {
                    self.forget_failure(&name_udp(from));
                }
                if let Some(to) = to.filter(|it| !is_own(*it)) {
                    self.record_failure(name_udp(to));
                }
            }
            Packet::RefusedDatagram(it) if self.udp_senders.borrow().contains(&it) => {}
            Packet::RefusedDatagram(it) => self.record_failure(name_udp(it)),
        }
    }

    fn name_address(&self, address: SocketAddr) -> String {
        if address.ip() == self.pod_ip {
            format!("{POD_ADDRESS}:{}", address.port())
        } else {
            address.to_string()
        }
    }
}

/// Returns the name that a DNS query asks for, and the reply that it does not exist.
fn refuse_query(packet: &[u8]) -> Option<(String, Vec<u8>)> {
    let request = Message::from_vec(packet).ok()?;
    let query = request.queries.first()?;
    let mut reply = Message::response(request.metadata.id, request.metadata.op_code);
    reply.metadata.response_code = ResponseCode::NXDomain;
    reply.metadata.recursion_available = true;
    reply.add_query(query.clone());
    Some((query.name.to_ascii().trim_end_matches('.').to_owned(), reply.to_vec().ok()?))
}
