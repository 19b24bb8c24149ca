//! The pod's network: only loopback, on which every address is local. It names the connections that fail there.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeSet,
    future::pending,
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV4},
};

use hickory_proto::op::{Message, ResponseCode};
use rtnetlink::LinkUnspec;
use simulator_process::{LOOPBACK_INDEX, local_route};
use socket2::{Domain, Protocol, SockFilter, Socket, Type};
use tokio::net::UdpSocket;

const DNS_PORT: u16 = 53;
const TCP_SYN: u8 = 0x02;
const TCP_RST: u8 = 0x04;
const TCP_ACK: u8 = 0x10;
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
    /// The ports and Unix sockets of its own pod that have answered. They fail while the program restarts, unlike those of a sidecar.
    pub(crate) answered: BTreeSet<String>,
}

pub(crate) struct ConnectionMonitor {
    /// Raw sockets, which deliver datagrams like UDP sockets.
    ipv4_handshakes: UdpSocket,
    ipv6_handshakes: Option<UdpSocket>,
    ipv4_errors: UdpSocket,
    ipv6_errors: Option<UdpSocket>,
    dns: UdpSocket,
    /// The addresses at which something may listen, besides those of loopback.
    served: (SocketAddrV4, Ipv4Addr),
    have_steps_begun: Cell<bool>,
    pub(crate) failed: RefCell<FailedConnections>,
}

impl ConnectionMonitor {
    pub(crate) async fn start(api_server: SocketAddrV4, pod_ip: Ipv4Addr) -> io::Result<Self> {
        Ok(Self {
            ipv4_handshakes: capture_handshakes(Domain::IPV4)?,
            ipv6_handshakes: has_ipv6().then(|| capture_handshakes(Domain::IPV6)).transpose()?,
            ipv4_errors: capture(Domain::IPV4, Protocol::ICMPV4, &[])?,
            ipv6_errors: has_ipv6()
                .then(|| capture(Domain::IPV6, Protocol::ICMPV6, &[]))
                .transpose()?,
            dns: UdpSocket::bind((Ipv4Addr::LOCALHOST, DNS_PORT)).await?,
            served: (api_server, pod_ip),
            have_steps_begun: Cell::new(false),
            failed: RefCell::default(),
        })
    }

    pub(crate) fn begin_steps(&self) {
        self.have_steps_begun.set(true);
    }

    pub(super) fn record_failure(&self, address: String) {
        let FailedConnections { before_steps, during_steps, .. } = &mut *self.failed.borrow_mut();
        if self.have_steps_begun.get() { during_steps } else { before_steps }.insert(address);
    }

    pub(super) fn record_answer(&self, address: String) {
        self.failed.borrow_mut().answered.insert(address);
    }

    /// Runs until a socket fails.
    pub(crate) async fn run(&self) -> io::Error {
        let handshake = |sender, tcp: &[u8]| self.failed_address(sender, tcp);
        let error = |sender, icmp: &[u8]| {
            refused_datagram(sender, icmp).map(|it| format!("udp:{}", self.name_address(it)))
        };
        loop {
            let failed = tokio::select! {
                biased;
                address = read_packet(Some(&self.ipv4_handshakes), handshake) => address,
                address = read_packet(self.ipv6_handshakes.as_ref(), handshake) => address,
                address = read_packet(Some(&self.ipv4_errors), error) => address,
                address = read_packet(self.ipv6_errors.as_ref(), error) => address,
                name = self.answer_query() => name,
            };
            match failed {
                Ok(Some(address)) => self.record_failure(address),
                Ok(None) => {}
                Err(error) => return error,
            }
        }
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

    fn name_address(&self, address: SocketAddr) -> String {
        if address.ip() == self.served.1 {
            format!("{POD_ADDRESS}:{}", address.port())
        } else {
            address.to_string()
        }
    }

    /// Returns the sender of a TCP segment, if the segment answers a connection to an unreachable address.
    fn failed_address(&self, ip: IpAddr, tcp: &[u8]) -> Option<String> {
        let sender = SocketAddr::new(ip, u16::from_be_bytes([tcp[0], tcp[1]]));
        let (api_server, pod_ip) = self.served;
        // Only the refusal of a connection has the sequence number 0.
        let is_refused = tcp[13] == TCP_RST | TCP_ACK && tcp[4..8] == [0; 4];
        let is_accepted = tcp[13] == TCP_SYN | TCP_ACK;
        if is_accepted && ip == pod_ip {
            self.record_answer(self.name_address(sender));
        }
        // A program that listens on all addresses accepts its own connections to other hosts.
        let is_misdirected = is_accepted && ip != pod_ip && !ip.is_loopback();
        ((is_refused || is_misdirected) && sender != api_server.into())
            .then(|| self.name_address(sender))
    }
}

/// Waits for a packet, and passes its sender and what follows its IP header to `parse`.
async fn read_packet(
    socket: Option<&UdpSocket>,
    parse: impl Fn(IpAddr, &[u8]) -> Option<String>,
) -> io::Result<Option<String>> {
    let (Some(socket), mut packet) = (socket, [0; 160]) else { return pending().await };
    let (_, source) = socket.recv_from(&mut packet).await?;
    // Only an IPv4 packet is delivered with its IP header.
    let start = if source.is_ipv4() { ipv4_header_length(&packet) } else { 0 };
    Ok(parse(source.ip(), &packet[start..]))
}

fn ipv4_header_length(packet: &[u8]) -> usize {
    usize::from(packet[0] & 0x0f) * 4
}

/// Returns the destination of the UDP datagram that an ICMP "port unreachable" message quotes.
fn refused_datagram(sender: IpAddr, icmp: &[u8]) -> Option<SocketAddr> {
    let quoted = &icmp[8..];
    let (ip, udp) = match (sender, icmp[0], icmp[1]) {
        (IpAddr::V4(_), 3, 3) => {
            (IpAddr::from(*quoted[16..].first_chunk::<4>()?), &quoted[ipv4_header_length(quoted)..])
        }
        (IpAddr::V6(_), 1, 4) => (IpAddr::from(*quoted[24..].first_chunk::<16>()?), &quoted[40..]),
        _ => return None,
    };
    let [source, destination] = [0, 2].map(|it| u16::from_be_bytes([udp[it], udp[it + 1]]));
    // A reply of the DNS server may come after its client has exited.
    (source != DNS_PORT).then_some(SocketAddr::new(ip, destination))
}

/// Opens a socket that gets the start of each TCP packet with SYN or RST.
fn capture_handshakes(domain: Domain) -> io::Result<UdpSocket> {
    let load_header_length = if domain == Domain::IPV4 { 0xb1 } else { 0x01 };
    let filter = [
        SockFilter::new(load_header_length, 0, 0, 0), // X = offset of the TCP header
        SockFilter::new(0x50, 0, 0, 13),              // A = TCP flags
        SockFilter::new(0x45, 0, 1, (TCP_SYN | TCP_RST).into()),
        SockFilter::new(0x06, 0, 0, 80),
        SockFilter::new(0x06, 0, 0, 0),
    ];
    capture(domain, Protocol::TCP, &filter)
}

fn capture(domain: Domain, protocol: Protocol, filter: &[SockFilter]) -> io::Result<UdpSocket> {
    let socket = Socket::new(domain, Type::RAW.nonblocking(), Some(protocol))?;
    if !filter.is_empty() {
        socket.attach_filter(filter)?;
    }
    UdpSocket::from_std(socket.into())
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
