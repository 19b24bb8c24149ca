//! The EndpointSlice kind, which lists the backends of a Service.

use std::net::IpAddr;

use jiff::Timestamp;
use serde_json::Value;

use super::{
    KindDefinition, age, array_items, array_objects_mut, below_field, check_unchanged, discovered,
    ensure_object, non_empty_str_or, set_if_empty, type_rules,
};
use crate::{
    api::{Resource, StatusCause},
    object::Meta,
};

pub(crate) static ENDPOINT_SLICES: Resource = Resource::from_built_in_kind(&KindDefinition {
    generation: true,
    default: |slice| {
        for port in array_objects_mut(ensure_object(slice), "ports") {
            set_if_empty(port, "protocol", "TCP");
            port.entry("name").or_insert_with(|| "".into());
        }
    },
    validate,
    validate_update: |slice, live| check_unchanged(slice, live, &["addressType"]),
    columns: &[("Name", 0), ("AddressType", 0), ("Ports", 0), ("Endpoints", 0), ("Age", 0)],
    cells: table_cells,
    ..discovered::DISCOVERY_V1_ENDPOINTSLICES
});

fn validate(slice: &Value) -> Vec<StatusCause> {
    let family = slice.text("/addressType");
    let mut causes = super::check_required(slice, &["addressType"]);
    for (index, endpoint) in slice.items("/endpoints").iter().enumerate() {
        causes
            .extend(below_field(&format!("endpoints[{index}]"), check_addresses(endpoint, family)));
    }
    causes
}

fn check_addresses(endpoint: &Value, family: &str) -> Vec<StatusCause> {
    let addresses = endpoint.items("/addresses");
    if addresses.is_empty() {
        return vec![StatusCause::required("addresses", "must contain at least 1 address")];
    }
    if family == "FQDN" {
        return Vec::new();
    }
    let mut causes =
        type_rules::check_each_text(endpoint, "addresses", type_rules::find_ip_problem);
    for address in addresses {
        if address.text("").parse::<IpAddr>().is_ok_and(|it| it.is_ipv4() != (family == "IPv4")) {
            causes.push(StatusCause::invalid(
                "addresses",
                address,
                format!("must be an {family} address"),
            ));
        }
    }
    causes
}

fn table_cells(now: Timestamp, slice: &Value) -> Vec<Value> {
    let ports: Vec<String> =
        array_items(&slice["ports"]).map(|port| port["port"].to_string()).collect();
    let addresses = array_items(&slice["endpoints"]).flat_map(|it| array_items(&it["addresses"]));
    let addresses: Vec<String> = addresses.map(|it| non_empty_str_or(it, "").to_owned()).collect();
    vec![
        slice.name().into(),
        non_empty_str_or(&slice["addressType"], "").into(),
        join_first_three_and_count_rest(&ports, "<unset>").into(),
        join_first_three_and_count_rest(&addresses, "<unset>").into(),
        age::age_cell(now, slice),
    ]
}

/// Formats a list for a table cell, as in `a,b,c + 2 more...`. Returns `text_if_empty` if the list is empty.
pub(super) fn join_first_three_and_count_rest(items: &[String], text_if_empty: &str) -> String {
    match items.len() {
        0 => text_if_empty.to_owned(),
        1..=3 => items.join(","),
        more => format!("{} + {} more...", items[..3].join(","), more - 3),
    }
}
