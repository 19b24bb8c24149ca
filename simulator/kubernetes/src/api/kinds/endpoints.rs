//! The Endpoints kind, the deprecated predecessor of EndpointSlice.

use std::borrow::Cow::Borrowed;

use serde_json::Value;

use super::{Kind, each, endpoint_slice, fill, items};
use crate::{
    api::{
        Resource,
        metadata::fields,
        wire::table::{age, text_or},
    },
    object::Meta,
};

/// The core/v1 Endpoints resource.
pub static ENDPOINTS: Resource = Resource::built_in(&Kind {
    id: "endpoints",
    names: ["endpoints", "endpoints", "Endpoints"],
    short_names: &[Borrowed("ep")],
    created_by_update: true,
    deprecation: Some(
        "v1 Endpoints is deprecated in v1.33+; use discovery.k8s.io/v1 EndpointSlice",
    ),
    folder: "services/endpoints",
    default,
    columns: &[("Name", 0), ("Endpoints", 0), ("Age", 0)],
    cells: |now, endpoints| {
        let shown = addresses(endpoints);
        vec![endpoints.name().into(), shown.into(), age::of(now, endpoints)]
    },
    ..Kind::USUAL
});

fn default(endpoints: &mut Value) {
    for subset in each(fields(endpoints), "subsets") {
        for port in each(subset, "ports") {
            fill(port, "protocol", "TCP");
        }
    }
}

fn addresses(endpoints: &Value) -> String {
    let mut all = Vec::new();
    for subset in items(&endpoints["subsets"]) {
        let ports: Vec<&Value> = items(&subset["ports"]).collect();
        for address in items(&subset["addresses"]) {
            let ip = text_or(&address["ip"], "");
            if ports.is_empty() {
                all.push(ip.to_owned());
            }
            all.extend(ports.iter().map(|port| format!("{ip}:{}", port["port"])));
        }
    }
    endpoint_slice::few(&all, "<none>")
}
