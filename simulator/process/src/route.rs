//! The route through which a program on the virtual clock reaches servers in the simulation.

use std::net::IpAddr;

use rtnetlink::{
    RouteMessageBuilder,
    packet_route::route::{RouteAttribute, RouteMessage, RouteMetric, RouteScope, RouteType},
};

pub const LOOPBACK_INDEX: u32 = 1;
/// The routing table of a host's own addresses.
pub const LOCAL_TABLE: u32 = 255;

/// Returns a route that makes a range of addresses local. It acknowledges packets at once, because a delayed ACK would
/// hold back a client's next packet in real time, while virtual time runs on.
#[must_use]
pub fn local_route(first: IpAddr, prefix_length: u8) -> RouteMessage {
    let route =
        RouteMessageBuilder::<IpAddr>::new_static().destination_prefix(first, prefix_length);
    let route = route.table_id(LOCAL_TABLE).kind(RouteType::Local).scope(RouteScope::Host);
    let mut route = route.output_interface(LOOPBACK_INDEX).build();
    route.attributes.push(RouteAttribute::Metrics(vec![RouteMetric::QuickAck(1)]));
    route
}
