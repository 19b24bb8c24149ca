//! The NetworkPolicy kind and its defaults. The simulated firewall enforces the policies.

use serde_json::{Value, json};

use super::{KindDefinition, age, discovered, format_labels, set_if_empty};
use crate::{api::Resource, object::Meta};

pub(crate) static NETWORK_POLICIES: Resource = Resource::from_built_in_kind(&KindDefinition {
    generation: true,
    default: set_defaults,
    columns: &[("Name", 0), ("Pod-Selector", 0), ("Age", 0)],
    cells: |now, policy| {
        let selector = format_labels(&policy["spec"]["podSelector"]["matchLabels"]);
        vec![policy.name().into(), selector.into(), age::age_cell(now, policy)]
    },
    ..discovered::NETWORKING_V1_NETWORKPOLICIES
});

fn set_defaults(policy: &mut Value) {
    let spec = &mut policy["spec"];
    if spec["policyTypes"].as_array().is_none_or(Vec::is_empty) {
        let sends = spec["egress"].as_array().is_some_and(|it| !it.is_empty());
        let both = ["Ingress", "Egress"];
        spec["policyTypes"] = json!(both[..=usize::from(sends)]);
    }
    for direction in ["ingress", "egress"] {
        let rules = spec.get_mut(direction).and_then(Value::as_array_mut).into_iter().flatten();
        let ports = rules.filter_map(|rule| rule.get_mut("ports")?.as_array_mut());
        for port in ports.flatten().filter_map(Value::as_object_mut) {
            set_if_empty(port, "protocol", "TCP");
        }
    }
}
