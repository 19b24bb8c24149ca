//! A simulated kube-proxy, which routes connections for a Service's cluster IP to its ready endpoints in round-robin
//! order.
//!
//! Node ports, load balancers and session affinity are not modelled.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, SocketAddr},
};

use jiff::Timestamp;
use serde_json::Value;

use super::{
    api::ObjectChange,
    controllers::endpoints::ServiceTableWithDelayedUpdates,
    object::{Meta, ObjectKey},
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Route {
    /// The address is not a Service's cluster IP; connect to it directly.
    Direct,
    /// Refuse the connection: the Service has no such port or no ready endpoints.
    Refused,
    To(SocketAddr),
}

#[derive(Clone, Debug)]
struct ServiceRoutes {
    ip: IpAddr,
    ports: BTreeMap<u16, String>,
}

#[derive(Clone, Debug)]
struct EndpointSliceRoutes {
    service: ObjectKey,
    ips: Vec<IpAddr>,
    ports: BTreeMap<String, u16>,
}

/// The Service routing table that all nodes share.
#[derive(Debug, Default)]
pub struct Proxy {
    table: ServiceTableWithDelayedUpdates<ServiceRoutes, EndpointSliceRoutes>,
    turns: BTreeMap<SocketAddr, usize>,
}

impl Proxy {
    /// Queues a change to a Service or EndpointSlice. Routing reflects the change from `effective_at` onwards.
    pub(crate) fn queue_change(
        &mut self,
        change: &ObjectChange,
        now: Timestamp,
        effective_at: Timestamp,
    ) {
        self.table.apply_due_updates(now);
        self.table.enqueue_change(change, effective_at, parse_service, parse_endpoint_slice);
    }

    pub fn route(&mut self, ip: IpAddr, port: u16, now: Timestamp) -> Route {
        self.table.apply_due_updates(now);
        let found = self.table.services.iter().find(|(_, service)| service.ip == ip);
        let Some((key, service)) = found else { return Route::Direct };
        let Some(name) = service.ports.get(&port) else { return Route::Refused };
        let slices = self.table.slices.values().filter(|slice| slice.service == *key);
        let endpoints: BTreeSet<SocketAddr> = slices
            .filter_map(|slice| Some((slice, *slice.ports.get(name)?)))
            .flat_map(|(slice, port)| slice.ips.iter().map(move |ip| SocketAddr::new(*ip, port)))
            .collect();
        if endpoints.is_empty() {
            return Route::Refused;
        }
        let turn = self.turns.entry(SocketAddr::new(ip, port)).or_insert(0);
        let index = *turn % endpoints.len();
        *turn += 1;
        endpoints.into_iter().nth(index).map_or(Route::Refused, Route::To)
    }
}

fn port_number(value: &Value) -> Option<u16> {
    u16::try_from(value.as_u64()?).ok()
}

fn parse_service(object: &Value) -> Option<ServiceRoutes> {
    let ip = object.text("/spec/clusterIP").parse().ok()?;
    let entry = |port: &Value| Some((port_number(&port["port"])?, port.text("/name").to_owned()));
    let ports = object.items("/spec/ports").iter().filter_map(entry).collect();
    Some(ServiceRoutes { ip, ports })
}

fn parse_endpoint_slice(object: &Value) -> Option<EndpointSliceRoutes> {
    let service = object.label("kubernetes.io/service-name")?;
    let endpoints = object.items("/endpoints").iter();
    let ready = endpoints.filter(|endpoint| endpoint["conditions"]["ready"] != false);
    let addresses = ready.flat_map(|endpoint| endpoint.items("/addresses"));
    let ips = addresses.filter_map(|address| address.as_str()?.parse().ok()).collect();
    let entry = |port: &Value| Some((port.text("/name").to_owned(), port_number(&port["port"])?));
    let ports = object.items("/ports").iter().filter_map(entry).collect();
    Some(EndpointSliceRoutes { service: ObjectKey::new(object.namespace(), service), ips, ports })
}
