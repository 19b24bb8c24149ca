//! Amounts of compute resources, such as the CPU and memory that a pod requests.

use std::collections::BTreeMap;

use serde_json::Value;

use super::quantity::ParsedQuantity;

pub(crate) type ResourceAmounts = BTreeMap<String, ParsedQuantity>;

/// Parses a `ResourceList`, skipping invalid quantities.
pub(super) fn parse_resource_list(list: &Value) -> ResourceAmounts {
    let entries = list.as_object().into_iter().flatten();
    let parse = |amount: &Value| ParsedQuantity::parse(amount.as_str()?);
    entries.filter_map(|(name, amount)| Some((name.clone(), parse(amount)?))).collect()
}

/// Returns the containers of a pod spec, followed by its init containers.
pub(crate) fn all_containers(spec: &Value) -> impl Iterator<Item = &Value> {
    let lists = [&spec["containers"], &spec["initContainers"]];
    lists.into_iter().filter_map(Value::as_array).flatten()
}

/// Returns a pod's effective requests or limits. `requests_or_limits` is `"requests"` or `"limits"`. An amount for the whole
/// pod takes precedence over those of its containers.
pub(crate) fn effective_pod_resources(spec: &Value, requests_or_limits: &str) -> ResourceAmounts {
    let mut total = container_totals(spec, requests_or_limits);
    total.extend(parse_resource_list(&spec["resources"][requests_or_limits]));
    total
}

/// Returns the most that a pod's containers need at one time. Native sidecars run beside all later containers, and
/// other init containers run one by one.
pub(super) fn container_totals(spec: &Value, requests_or_limits: &str) -> ResourceAmounts {
    let (mut running, mut peak) = (ResourceAmounts::new(), ResourceAmounts::new());
    for list in ["initContainers", "containers"] {
        for container in spec[list].as_array().into_iter().flatten() {
            let keeps_running = list == "containers" || container["restartPolicy"] == "Always";
            for (name, amount) in parse_resource_list(&container["resources"][requests_or_limits]) {
                let needed = running.get(&name).copied().unwrap_or_default().plus(amount);
                if keeps_running {
                    running.insert(name.clone(), needed);
                }
                let most = peak.entry(name).or_default();
                *most = needed.max(*most);
            }
        }
    }
    peak
}

pub(super) fn quota_usage_of_one_object(quota_key: &str) -> ResourceAmounts {
    ResourceAmounts::from([(quota_key.to_owned(), ParsedQuantity::from_count(1))])
}
