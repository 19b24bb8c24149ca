//! The pod's network: only loopback, on which every IPv4 address is local. It names the connections that fail there.

use std::{
    cell::RefCell,
    collections::BTreeSet,
    io,
    net::{Ipv4Addr, SocketAddrV4},
};

use hickory_proto::op::{Message, ResponseCode};
use rtnetlink::LinkUnspec;
use simulator_process::{LOOPBACK_INDEX, local_route};
use socket2::{Domain, Protocol, SockFilter, Socket, Type};
use tokio::net::UdpSocket;

const TCP_SYN: u8 = 0x02;
const TCP_RST: u8 = 0x04;
const TCP_ACK: u8 = 0x10;
/// A program may dial without end.
const MAX_FAILED_CONNECTIONS: usize = 100;

/// A classic BPF program that passes the start of each TCP packet with SYN or RST.
const HANDSHAKE_FILTER: [SockFilter; 5] = [
    SockFilter::new(0xb1, 0, 0, 0),  // X = length of the IP header
    SockFilter::new(0x50, 0, 0, 13), // A = TCP flags
    SockFilter::new(0x45, 0, 1, (TCP_SYN | TCP_RST) as u32),
    SockFilter::new(0x06, 0, 0, 80),
    SockFilter::new(0x06, 0, 0, 0),
];

/// Sets up the network namespace of the calling thread.
pub(crate) fn set_up_loopback() -> io::Result<()> {
    tokio::runtime::Builder::new_current_thread().enable_io().build()?.block_on(async {
        let (connection, netlink, _) = rtnetlink::new_connection()?;
        tokio::spawn(connection);
        let loopback = LinkUnspec::new_with_ifindex(LOOPBACK_INDEX).up().build();
        netlink.link().set(loopback).execute().await.map_err(io::Error::other)?;
        // The last two replace the kernel's routes.
        for (first, length) in [
            (Ipv4Addr::UNSPECIFIED, 0),
            (Ipv4Addr::new(127, 0, 0, 0), 8),
            (Ipv4Addr::LOCALHOST, 32),
        ] {
            netlink
                .route()
                .replace(local_route(first, length))
                .execute()
                .await
                .map_err(io::Error::other)?;
        }
        Ok(())
    })
}

pub(crate) struct ConnectionMonitor {
    /// A raw socket, which delivers datagrams like a UDP socket.
    handshakes: UdpSocket,
    dns: UdpSocket,
    /// The addresses at which something may listen, besides `127.0.0.0/8`.
    served: (SocketAddrV4, Ipv4Addr),
    pub(crate) failed: RefCell<BTreeSet<String>>,
}

impl ConnectionMonitor {
    pub(crate) async fn start(api_server: SocketAddrV4, pod_ip: Ipv4Addr) -> io::Result<Self> {
        let handshakes = Socket::new(Domain::IPV4, Type::RAW.nonblocking(), Some(Protocol::TCP))?;
        handshakes.attach_filter(&HANDSHAKE_FILTER)?;
        let dns = UdpSocket::bind((Ipv4Addr::LOCALHOST, 53)).await?;
        let handshakes = UdpSocket::from_std(handshakes.into())?;
        Ok(Self { handshakes, dns, served: (api_server, pod_ip), failed: RefCell::default() })
    }

    /// Runs until a socket fails.
    pub(crate) async fn run(&self) -> io::Error {
        let (mut packet, mut query) = ([0; 80], [0; 1500]);
        loop {
            let failed = tokio::select! {
                biased;
                read = self.handshakes.recv(&mut packet) => {
                    read.map(|length| self.failed_address(&packet[..length]).map(|it| it.to_string()))
                }
                received = self.dns.recv_from(&mut query) => received.map(|(length, client)| {
                    let (name, reply) = refuse_query(&query[..length])?;
                    // The client may have exited.
                    let _ = self.dns.try_send_to(&reply, client);
                    Some(name)
                }),
            };
            let mut known = self.failed.borrow_mut();
            match failed {
                Ok(failed) if known.len() < MAX_FAILED_CONNECTIONS => known.extend(failed),
                Ok(_) => {}
                Err(error) => return error,
            }
        }
    }

    /// Returns the address that an IP packet shows to be unreachable.
    fn failed_address(&self, packet: &[u8]) -> Option<SocketAddrV4> {
        let tcp = packet.get(usize::from(packet.first()? & 0x0f) * 4..)?;
        let address = |ip: usize, port: usize| {
            let (ip, port) =
                (packet.get(ip..)?.first_chunk::<4>()?, tcp.get(port..)?.first_chunk()?);
            Some(SocketAddrV4::new(Ipv4Addr::from(*ip), u16::from_be_bytes(*port)))
        };
        let (source, target, flags) = (address(12, 0)?, address(16, 2)?, *tcp.get(13)?);
        let (api_server, pod_ip) = self.served;
        if flags == TCP_RST | TCP_ACK && tcp[4..8] == [0; 4] {
            // Only the refusal of a connection has the sequence number 0.
            return source.ip().is_loopback().then_some(source);
        }
        let is_served = target == api_server || *target.ip() == pod_ip || target.ip().is_loopback();
        (flags & (TCP_SYN | TCP_ACK) == TCP_SYN && !is_served).then_some(target)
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
