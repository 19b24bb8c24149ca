//! UDP DNS server that answers queries for cluster names from a [`Resolve`].
//!
//! Only fully qualified names in the cluster domain and in `.test` resolve, so clients walk their search list as on a real cluster.
//! Nothing is cached.

use std::{
    fmt, io,
    net::{IpAddr, Ipv4Addr, UdpSocket},
    sync::{Arc, Weak},
    thread,
};

use hickory_proto::{
    op::{Message, MessageType, Query, ResponseCode},
    rr::{RData, Record, RecordType, rdata::A},
};
use operator::cluster::identity::CLIENT_PORT;
use parking_lot::Mutex;
use simulator::{net::Resolve, world::SimulatedNameResolver};

pub(super) const PORT: u16 = 53;

/// Default TTL of CoreDNS's `kubernetes` plugin.
const TTL_SECONDS: u32 = 5;

/// The cluster domain, and the domain of simulated servers outside the cluster, such as S3.
const DOMAINS: [&str; 2] = [".cluster.local", ".test"];

/// Resolves a Service of etcd members to one of its endpoints, because no kube-proxy routes cluster IPs in the sandbox.
pub(super) struct EndpointResolver(pub(super) SimulatedNameResolver);

impl Resolve for EndpointResolver {
    fn resolve(&self, name: &str) -> Vec<IpAddr> {
        let route = |ip: IpAddr| self.0.resolve_endpoint(&ip.to_string(), CLIENT_PORT);
        self.0.resolve(name).into_iter().map(|ip| route(ip).map_or(ip, |to| to.ip())).collect()
    }
}

/// Handle to the DNS server threads, which end when it is dropped.
pub(super) struct DnsServer {
    /// Resolves names for the scenario that is currently running. `None` until the first run starts.
    names: Arc<Mutex<Option<Arc<dyn Resolve>>>>,
    sockets: Vec<UdpSocket>,
}

impl Drop for DnsServer {
    fn drop(&mut self) {
        // Each thread notices at its next datagram that `names` is gone.
        self.names = Arc::default();
        for socket in &self.sockets {
            let _ = socket.local_addr().and_then(|own| socket.send_to(&[], own));
        }
    }
}

impl fmt::Debug for DnsServer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Dns")
    }
}

impl DnsServer {
    pub(super) fn serve(addresses: &[Ipv4Addr]) -> io::Result<Self> {
        let (names, mut sockets) = (Arc::default(), Vec::new());
        for address in addresses {
            let socket = UdpSocket::bind((*address, PORT))?;
            sockets.push(socket.try_clone()?);
            let names = Arc::downgrade(&names);
            let server = thread::Builder::new().name("dns".into());
            server.spawn(move || serve_queries(&socket, &names))?;
        }
        Ok(Self { names, sockets })
    }

    pub(super) fn set_resolver(&self, resolver: Arc<dyn Resolve>) {
        *self.names.lock() = Some(resolver);
    }
}

fn serve_queries(socket: &UdpSocket, resolver: &Weak<Mutex<Option<Arc<dyn Resolve>>>>) {
    let mut packet = [0; 4096];
    loop {
        // Ignore per-datagram errors, such as ECONNREFUSED from a client that has exited.
        let Ok((length, client)) = socket.recv_from(&mut packet) else { continue };
        let Some(current) = resolver.upgrade().map(|it| it.lock().clone()) else { return };
        if let Some(reply) =
            current.and_then(|resolver| build_response(&packet[..length], &*resolver))
        {
            let _ = socket.send_to(&reply, client);
        }
    }
}

/// Builds the response to one datagram. Returns `None` if it is not a DNS query.
pub(super) fn build_response(packet: &[u8], resolver: &dyn Resolve) -> Option<Vec<u8>> {
    let request = Message::from_vec(packet).ok()?;
    if request.metadata.message_type != MessageType::Query {
        return None;
    }
    let mut reply = Message::response(request.metadata.id, request.metadata.op_code);
    reply.metadata.authoritative = true;
    reply.metadata.recursion_desired = request.metadata.recursion_desired;
    for query in &request.queries {
        add_answers(&mut reply, query, resolver);
        reply.add_query(query.clone());
    }
    reply.to_vec().ok()
}

fn add_answers(reply: &mut Message, query: &Query, resolver: &dyn Resolve) {
    let name = query.name().to_ascii().trim_end_matches('.').to_ascii_lowercase();
    let found = if DOMAINS.iter().any(|it| name.ends_with(it)) {
        resolver.resolve(&name)
    } else {
        Vec::new()
    };
    if found.is_empty() {
        reply.metadata.response_code = ResponseCode::NXDomain;
    } else if query.query_type() == RecordType::A {
        reply.add_answers(found.into_iter().filter_map(|ip| match ip {
            IpAddr::V4(ip) => {
                let data = RData::A(A(ip));
                Some(Record::from_rdata(query.name().clone(), TTL_SECONDS, data))
            }
            IpAddr::V6(_) => None,
        }));
    }
}

#[cfg(test)]
mod tests {
    use std::str::FromStr;

    use hickory_proto::{op::OpCode, rr::Name};

    use super::*;

    struct SinglePodResolver;

    impl Resolve for SinglePodResolver {
        fn resolve(&self, name: &str) -> Vec<IpAddr> {
            // The resolver also accepts the short form, for simulated clients.
            match name {
                "demo-0.demo.default.svc.cluster.local" | "demo-0.demo.default.svc" => {
                    vec![[10, 244, 0, 2].into()]
                }
                _ => Vec::new(),
            }
        }
    }

    fn resolve_query(name: &str, kind: RecordType) -> Message {
        let mut request = Message::new(7, MessageType::Query, OpCode::Query);
        request.add_query(Query::query(Name::from_str(name).unwrap(), kind));
        let reply = build_response(&request.to_vec().unwrap(), &SinglePodResolver).unwrap();
        Message::from_vec(&reply).unwrap()
    }

    #[test]
    fn pod_name_resolves_case_insensitively() {
        let reply = resolve_query("Demo-0.demo.default.svc.cluster.local.", RecordType::A);
        assert_eq!(reply.metadata.id, 7);
        assert_eq!(reply.metadata.response_code, ResponseCode::NoError);
        assert_eq!(reply.answers.len(), 1);
        assert_eq!(reply.answers[0].data, RData::A(A::new(10, 244, 0, 2)));
    }

    #[test]
    fn aaaa_query_returns_empty_answer() {
        let reply = resolve_query("demo-0.demo.default.svc.cluster.local.", RecordType::AAAA);
        assert_eq!(reply.metadata.response_code, ResponseCode::NoError);
        assert!(reply.answers.is_empty());
    }

    #[test]
    fn a_name_that_is_not_absolute_does_not_exist() {
        let reply = resolve_query("demo-0.demo.default.svc.", RecordType::A);
        assert_eq!(reply.metadata.response_code, ResponseCode::NXDomain);
    }

    #[test]
    fn non_query_gets_no_response() {
        assert_eq!(build_response(b"hello", &SinglePodResolver), None);
        let answer = Message::response(1, OpCode::Query).to_vec().unwrap();
        assert_eq!(build_response(&answer, &SinglePodResolver), None);
    }
}
