//! Simulates cluster DNS, with propagation delay and caching. Records are derived from Services and EndpointSlices.
//!
//! Invariants: changes to those objects reach DNS in their original order. A name resolves only if its Service exists.
//!
//! Three forms of name resolve: fully qualified names, `<service>.<namespace>.svc` and `<service>.<namespace>`. A bare
//! `<service>` does not, because DNS search lists are not modelled.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    sync::Arc,
};

use jiff::{SignedDuration, Timestamp};
use parking_lot::Mutex;
use serde_json::Value;
use simulator_net::{Resolve, clock::Clock};

use super::{
    api::{
        ObjectChange,
        resource::{ENDPOINT_SLICES, SERVICES},
    },
    controllers::{
        endpoints::ServiceTableWithDelayedUpdates,
        object::{Meta, ObjectKey},
        timings::Timings,
    },
};

#[derive(Clone, Debug)]
enum ServiceRecord {
    Cluster(IpAddr),
    /// A headless Service, which resolves to the addresses of its pods.
    Headless,
}

#[derive(Clone, Debug)]
struct EndpointSliceRecord {
    service: ObjectKey,
    endpoints: Vec<(IpAddr, Option<String>)>,
}

#[derive(Clone, Debug)]
struct CachedAnswer {
    until: Timestamp,
    answer: Vec<IpAddr>,
}

/// The cluster's DNS zone, including its cache and the changes that have not propagated yet.
#[derive(Debug)]
pub struct DnsZone {
    ttl: SignedDuration,
    negative_ttl: SignedDuration,
    table: ServiceTableWithDelayedUpdates<ServiceRecord, EndpointSliceRecord>,
    cache: BTreeMap<String, CachedAnswer>,
    rotation: usize,
}

impl DnsZone {
    #[must_use]
    pub(crate) fn new(timings: &Timings) -> Self {
        Self {
            ttl: timings.dns_cache,
            negative_ttl: timings.dns_negative_cache,
            table: ServiceTableWithDelayedUpdates::default(),
            cache: BTreeMap::new(),
            rotation: 0,
        }
    }

    /// Whether a change affects DNS, that is, concerns a Service or an EndpointSlice.
    #[must_use]
    pub(crate) fn is_affected_by(change: &ObjectChange) -> bool {
        change.is_for_resource(&SERVICES) || change.is_for_resource(&ENDPOINT_SLICES)
    }

    /// Records a Service or EndpointSlice change that happened at `now`. DNS lookups see the change from `visible_at`
    /// onwards.
    pub(crate) fn queue_change(
        &mut self,
        change: &ObjectChange,
        now: Timestamp,
        visible_at: Timestamp,
    ) {
        self.table.apply_due_updates(now);
        self.table.enqueue_change(change, visible_at, parse_service, parse_endpoint_slice);
    }

    /// Resolves a name at time `now`. Returns no addresses if the name does not exist.
    pub(crate) fn lookup(&mut self, name: &str, now: Timestamp) -> Vec<IpAddr> {
        self.table.apply_due_updates(now);
        let name = name.trim_end_matches('.').to_ascii_lowercase();
        if let Some(cached) = self.cache.get(&name).filter(|cached| cached.until > now) {
            return cached.answer.clone();
        }
        let mut answer = self.lookup_uncached(&name);
        if !answer.is_empty() {
            // DNS servers rotate the addresses round-robin.
            let first = self.rotation % answer.len();
            answer.rotate_left(first);
            self.rotation += 1;
        }
        let ttl = if answer.is_empty() { self.negative_ttl } else { self.ttl };
        if ttl > SignedDuration::ZERO {
            let until = now + ttl;
            self.cache.insert(name, CachedAnswer { until, answer: answer.clone() });
        }
        answer
    }

    /// Returns the endpoint IPs of each DNS name. Names have the form `[<host>.]<service>.<namespace>`.
    pub fn addresses_by_name(&mut self, now: Timestamp) -> BTreeMap<String, BTreeSet<IpAddr>> {
        self.table.apply_due_updates(now);
        let mut names: BTreeMap<String, BTreeSet<IpAddr>> = BTreeMap::new();
        for slice in self.table.slices.values() {
            let service = format!("{}.{}", slice.service.name, slice.service.namespace);
            for (ip, host) in &slice.endpoints {
                let host = host.iter().map(|host| format!("{host}.{service}"));
                for name in host.chain([service.clone()]) {
                    names.entry(name).or_default().insert(*ip);
                }
            }
        }
        names
    }

    fn lookup_uncached(&self, name: &str) -> Vec<IpAddr> {
        let short = name.strip_suffix(".cluster.local").unwrap_or(name);
        let short = short.strip_suffix(".svc").unwrap_or(short);
        let labels: Vec<&str> = short.split('.').collect();
        let (host, key) = match labels.as_slice() {
            [service, namespace] => (None, ObjectKey::new(namespace, service)),
            [host, service, namespace] => (Some(*host), ObjectKey::new(namespace, service)),
            _ => return Vec::new(),
        };
        match (self.table.services.get(&key), host) {
            (None, _) => Vec::new(),
            (Some(ServiceRecord::Cluster(ip)), None) => vec![*ip],
            (Some(_), host) => self.endpoint_addresses(&key, host),
        }
    }

    fn endpoint_addresses(&self, service: &ObjectKey, host: Option<&str>) -> Vec<IpAddr> {
        let slices = self.table.slices.values().filter(|slice| slice.service == *service);
        let found: BTreeSet<IpAddr> = slices
            .flat_map(|slice| &slice.endpoints)
            .filter(|(_, hostname)| host.is_none() || hostname.as_deref() == host)
            .map(|(ip, _)| *ip)
            .collect();
        found.into_iter().collect()
    }
}

fn parse_service(object: &Value) -> Option<ServiceRecord> {
    match object.text("/spec/clusterIP") {
        "None" => Some(ServiceRecord::Headless),
        ip => ip.parse().ok().map(ServiceRecord::Cluster),
    }
}

fn parse_endpoint_slice(object: &Value) -> Option<EndpointSliceRecord> {
    let service = object.label("kubernetes.io/service-name")?;
    let mut endpoints = Vec::new();
    let listed = object.items("/endpoints").iter();
    for endpoint in listed.filter(|endpoint| endpoint["conditions"]["ready"] != false) {
        let hostname = endpoint["hostname"].as_str().map(str::to_owned);
        let ips = endpoint.items("/addresses").iter().filter_map(|it| it.as_str()?.parse().ok());
        endpoints.extend(ips.map(|ip| (ip, hostname.clone())));
    }
    Some(EndpointSliceRecord { service: ObjectKey::new(object.namespace(), service), endpoints })
}

/// A resolver that queries a shared [`DnsZone`] at the clock's current time.
#[derive(Clone, Debug)]
pub struct ClusterDns {
    zone: Arc<Mutex<DnsZone>>,
    clock: Clock,
}

impl ClusterDns {
    #[must_use]
    pub fn new(zone: Arc<Mutex<DnsZone>>, clock: Clock) -> Self {
        Self { zone, clock }
    }
}

impl Resolve for ClusterDns {
    fn resolve(&self, name: &str) -> Vec<IpAddr> {
        self.zone.lock().lookup(name, self.clock.now())
    }
}
