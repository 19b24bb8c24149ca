//! A pod's `/etc/hosts`, which resolves the pod's own FQDN even before cluster DNS has a record for it.

use std::{net::IpAddr, sync::Arc};

use crate::net::Resolve;

/// Resolves names for one pod. The pod's own FQDN resolves locally, as with `/etc/hosts`. Other names use cluster DNS.
pub(super) struct PodHostsResolver {
    /// The pod's FQDN and IP address.
    pub(super) own: Option<(String, IpAddr)>,
    pub(super) dns: Arc<dyn Resolve>,
}

impl Resolve for PodHostsResolver {
    fn resolve(&self, name: &str) -> Vec<IpAddr> {
        match &self.own {
            Some((own, ip)) if own == name => vec![*ip],
            _ => self.dns.resolve(name),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct EmptyDns;

    impl Resolve for EmptyDns {
        fn resolve(&self, _: &str) -> Vec<IpAddr> {
            Vec::new()
        }
    }

    #[test]
    fn a_pod_finds_itself_before_dns_knows_it() {
        let ip = IpAddr::from([10, 0, 0, 1]);
        let hosts =
            PodHostsResolver { own: Some(("demo-0.demo".to_owned(), ip)), dns: Arc::new(EmptyDns) };
        assert_eq!(hosts.resolve("demo-0.demo"), [ip]);
        assert!(hosts.resolve("demo-1.demo").is_empty());
    }
}
