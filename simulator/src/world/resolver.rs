//! Resolves names for all simulated hosts. A name is looked up in the static entries first, and then in cluster DNS.
//! Also routes each connection for a Service's cluster IP to one of the Service's endpoints.

use std::{
    collections::BTreeMap,
    io,
    net::{IpAddr, SocketAddr},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use parking_lot::Mutex;

use crate::net::Resolve;

/// Routes Service cluster IPs to endpoints, like kube-proxy.
pub(crate) trait ServiceRouter: Send + Sync {
    /// Returns the address to which a connection for `to` should go. For a Service address, this is one of the
    /// Service's endpoints. Any other address is returned unchanged.
    ///
    /// # Errors
    /// `ConnectionRefused` if the Service has no endpoints.
    fn route(&self, to: SocketAddr) -> io::Result<SocketAddr>;
}

/// Resolves host names and Service addresses for the simulated hosts. Clones share the same state.
#[derive(Clone)]
pub struct SimulatedNameResolver {
    own: Arc<Mutex<BTreeMap<String, IpAddr>>>,
    dns: Arc<dyn Resolve>,
    services: Arc<dyn ServiceRouter>,
    dns_fails: Arc<AtomicBool>,
}

impl SimulatedNameResolver {
    pub(crate) fn new(dns: Arc<dyn Resolve>, services: Arc<dyn ServiceRouter>) -> Self {
        Self { own: Arc::default(), dns, services, dns_fails: Arc::default() }
    }

    /// Starts or ends a cluster DNS outage. Static host entries and IP literals still resolve.
    pub fn set_dns_outage(&self, is_down: bool) {
        self.dns_fails.store(is_down, Ordering::Relaxed);
    }

    pub fn add_static_entry(&self, name: &str, ip: IpAddr) {
        self.own.lock().insert(name.to_owned(), ip);
    }

    /// Resolves `host:port` to the socket address for one connection attempt.
    ///
    /// # Errors
    /// `NotFound` if the name does not resolve, or `ConnectionRefused` if it is a Service without endpoints.
    pub fn resolve_endpoint(&self, host: &str, port: u16) -> io::Result<SocketAddr> {
        let literal = host.trim_matches(['[', ']']).parse::<IpAddr>().ok();
        let ip = literal.or_else(|| self.resolve(host).first().copied()).ok_or_else(|| {
            io::Error::new(io::ErrorKind::NotFound, format!("lookup {host}: no such host"))
        })?;
        self.services.route(SocketAddr::new(ip, port))
    }
}

impl Resolve for SimulatedNameResolver {
    fn resolve(&self, name: &str) -> Vec<IpAddr> {
        let own = self.own.lock().get(name).copied();
        match own {
            Some(ip) => vec![ip],
            None if self.dns_fails.load(Ordering::Relaxed) => Vec::new(),
            None => self.dns.resolve(name),
        }
    }
}
