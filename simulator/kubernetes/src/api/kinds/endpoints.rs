//! The Endpoints kind, the deprecated predecessor of EndpointSlice.

use serde_json::Value;

use super::{
    KindDefinition, age, array_items, array_objects_mut, discovered, endpoint_slice, ensure_object,
    non_empty_str_or, set_if_empty,
};
use crate::{api::Resource, object::Meta};

pub(crate) static ENDPOINTS: Resource = Resource::from_built_in_kind(&KindDefinition {
    created_by_update: true,
    deprecation: Some(
        "v1 Endpoints is deprecated in v1.33+; use discovery.k8s.io/v1 EndpointSlice",
    ),
    etcd_prefix: "services/endpoints",
    default: set_defaults,
    columns: &[("Name", 0), ("Endpoints", 0), ("Age", 0)],
    cells: |now, endpoints| {
        let shown = format_addresses(endpoints);
        vec![endpoints.name().into(), shown.into(), age::age_cell(now, endpoints)]
    },
    ..discovered::CORE_V1_ENDPOINTS
});

fn set_defaults(endpoints: &mut Value) {
    for subset in array_objects_mut(ensure_object(endpoints), "subsets") {
        for port in array_objects_mut(subset, "ports") {
            set_if_empty(port, "protocol", "TCP");
        }
    }
}

fn format_addresses(endpoints: &Value) -> String {
    let mut all = Vec::new();
    for subset in array_items(&endpoints["subsets"]) {
        let ports: Vec<&Value> = array_items(&subset["ports"]).collect();
        for address in array_items(&subset["addresses"]) {
            let ip = non_empty_str_or(&address["ip"], "");
            if ports.is_empty() {
                all.push(ip.to_owned());
            }
            all.extend(ports.iter().map(|port| format!("{ip}:{}", port["port"])));
        }
    }
    endpoint_slice::join_first_three_and_count_rest(&all, "<none>")
}
