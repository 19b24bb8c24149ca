//! Reads the packets on the pod's loopback that show whether an address is reachable.

use std::{
    fs,
    future::poll_fn,
    io,
    net::{IpAddr, SocketAddr},
    task::Poll,
};

use socket2::{Domain, Protocol, SockFilter, Socket, Type};
use tokio::{io::ReadBuf, net::UdpSocket};

const TCP_SYN: u8 = 0x02;
const TCP_RST: u8 = 0x04;
const TCP_ACK: u8 = 0x10;
/// The kernel reduces this to its own limit.
const RECEIVE_BUFFER_BYTES: usize = 8 << 20;

pub(super) enum Packet {
    Accepted(SocketAddr),
    Refused(SocketAddr),
    /// Only IPv4 shows the destination.
    Datagram {
        from: SocketAddr,
        to: Option<SocketAddr>,
    },
    RefusedDatagram(SocketAddr),
}

/// Raw sockets, which deliver datagrams like UDP sockets.
pub(super) struct PacketCapture(Vec<(Protocol, UdpSocket)>);

impl PacketCapture {
    pub(super) fn open(has_ipv6: bool) -> io::Result<Self> {
        let ipv4 = [Protocol::TCP, Protocol::UDP, Protocol::ICMPV4].map(|it| (Domain::IPV4, it));
        let ipv6 = [Protocol::TCP, Protocol::UDP, Protocol::ICMPV6].map(|it| (Domain::IPV6, it));
        let kinds = ipv4.into_iter().chain(ipv6.into_iter().filter(|_| has_ipv6));
        let sockets = kinds.map(|(domain, it)| Ok((it, open_raw_socket(domain, it)?)));
        sockets.collect::<io::Result<_>>().map(Self)
    }

    /// Waits for a packet. Returns `None` for one that says nothing about an address.
    pub(super) async fn read(&self) -> io::Result<Option<Packet>> {
        poll_fn(|context| {
            for (protocol, socket) in &self.0 {
                let mut packet = [0; 160];
                let sender = socket.poll_recv_from(context, &mut ReadBuf::new(&mut packet))?;
                if let Poll::Ready(sender) = sender {
                    return Poll::Ready(Ok(parse(*protocol, sender.ip(), &packet)));
                }
            }
            Poll::Pending
        })
        .await
    }
}

/// Whether a burst of datagrams has overflowed a socket. TCP is left out: the seccomp filter, unless it is off, paces each `connect`.
pub(super) fn has_lost_datagrams() -> bool {
    let read = |name| fs::read_to_string(format!("/proc/thread-self/net/{name}"));
    ["raw", "raw6"].into_iter().flat_map(read).any(|table| {
        // A raw socket shows its protocol as its port, and its drops in the last column.
        let mut rows = table.lines().skip(1).filter(|it| !it.contains(":0006 "));
        rows.any(|it| it.split_whitespace().next_back() != Some("0"))
    })
}

fn open_raw_socket(domain: Domain, protocol: Protocol) -> io::Result<UdpSocket> {
    let socket = Socket::new(domain, Type::RAW.nonblocking(), Some(protocol))?;
    socket.set_recv_buffer_size(RECEIVE_BUFFER_BYTES)?;
    if protocol == Protocol::TCP {
        let load_header_length = if domain == Domain::IPV4 { 0xb1 } else { 0x01 };
        socket.attach_filter(&[
            SockFilter::new(load_header_length, 0, 0, 0), // X = offset of the TCP header
            SockFilter::new(0x50, 0, 0, 13),              // A = TCP flags
            SockFilter::new(0x45, 0, 1, (TCP_SYN | TCP_RST).into()),
            SockFilter::new(0x06, 0, 0, 80),
            SockFilter::new(0x06, 0, 0, 0),
        ])?;
    }
    UdpSocket::from_std(socket.into())
}

fn parse(protocol: Protocol, sender: IpAddr, packet: &[u8]) -> Option<Packet> {
    // Only an IPv4 packet is delivered with its IP header.
    let payload = if sender.is_ipv4() { ipv4_payload(packet) } else { packet };
    let from = SocketAddr::new(sender, u16::from_be_bytes([payload[0], payload[1]]));
    match (protocol, payload[0], payload[1]) {
        (Protocol::TCP, ..) if payload[13] == TCP_SYN | TCP_ACK => Some(Packet::Accepted(from)),
        // Only the refusal of a connection has the sequence number 0.
        (Protocol::TCP, ..) if payload[13] == TCP_RST | TCP_ACK && payload[4..8] == [0; 4] => {
            Some(Packet::Refused(from))
        }
        (Protocol::UDP, ..) => Some(Packet::Datagram {
            from,
            to: udp_destination(packet).filter(|_| sender.is_ipv4()),
        }),
        // "Port unreachable" quotes the datagram.
        (Protocol::ICMPV4, 3, 3) | (Protocol::ICMPV6, 1, 4) => {
            udp_destination(&payload[8..]).map(Packet::RefusedDatagram)
        }
        _ => None,
    }
}

fn ipv4_payload(packet: &[u8]) -> &[u8] {
    &packet[usize::from(packet[0] & 0x0f) * 4..]
}

/// `packet` starts with its IP header.
fn udp_destination(packet: &[u8]) -> Option<SocketAddr> {
    let (ip, udp) = if packet[0] >> 4 == 4 {
        (IpAddr::from(*packet[16..].first_chunk::<4>()?), ipv4_payload(packet))
    } else {
        (IpAddr::from(*packet[24..].first_chunk::<16>()?), &packet[40..])
    };
    Some(SocketAddr::new(ip, u16::from_be_bytes([udp[2], udp[3]])))
}
