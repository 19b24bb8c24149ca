//! Warnings that the API server returns for objects that are valid but suspicious.
//!
//! The text matches kube-apiserver (`pkg/api/pod/warnings.go` and related files). A warning never prevents a write.
//! Warnings about deprecated fields are not modelled.

use std::collections::BTreeMap;

use serde_json::Value;

use super::array_items;
use crate::{
    api::{
        names,
        quantity::{NANOS_PER_MILLI, ParsedQuantity, parse_quantity_as_nanos},
    },
    object::Meta,
};

pub(super) fn pod_warnings(pod: &Value) -> Vec<String> {
    let bad_name = names::check_dns_label(pod.name()).map(|why| {
        format!(
            "metadata.name: this is used in the Pod's hostname, which can result in surprising behavior; a DNS \
             label is recommended: [{why}]"
        )
    });
    bad_name.into_iter().chain(pod_spec_warnings(&pod["spec"], "spec")).collect()
}

pub(super) fn template_warnings(workload: &Value) -> Vec<String> {
    pod_spec_warnings(&workload["spec"]["template"]["spec"], "spec.template.spec")
}

pub(super) fn stateful_set_warnings(set: &Value) -> Vec<String> {
    let spec = &set["spec"];
    let mut warnings = template_warnings(set);
    for (index, claim) in array_items(&spec["volumeClaimTemplates"]).enumerate() {
        let at = format!("spec.volumeClaimTemplates[{index}]");
        warnings.extend(claim_warnings(&claim["spec"], &at));
    }
    if spec["revisionHistoryLimit"].as_i64().is_some_and(|it| it < 0) {
        let why = "a negative value retains all historical revisions; a value >= 0 is recommended";
        warnings.push(format!("spec.revisionHistoryLimit: {why}"));
    }
    warnings
}

pub(super) fn claim_warnings(spec: &Value, field_path: &str) -> Vec<String> {
    let warning = |part: &str| {
        let field_path = format!("{field_path}.resources.{part}[storage]");
        fractional_bytes_warning(&spec["resources"][part]["storage"], &field_path)
    };
    ["requests", "limits"].into_iter().filter_map(warning).collect()
}

fn fractional_bytes_warning(amount: &Value, field_path: &str) -> Option<String> {
    let text = amount.as_str()?;
    let is_fractional = parse_quantity_as_nanos(text)? % (NANOS_PER_MILLI * 1000) != 0;
    let shown = ParsedQuantity::parse(text)?;
    is_fractional.then(|| {
        format!("{field_path}: fractional byte value \"{shown}\" is invalid, must be an integer")
    })
}

/// Returns the items of the array `parent[list]`, each with its field path.
fn items_with_paths<'a>(parent: &'a Value, list: &str, path: &str) -> Vec<(String, &'a Value)> {
    let items = array_items(&parent[list]).enumerate();
    items.map(|(index, item)| (format!("{path}.{list}[{index}]"), item)).collect()
}

fn pod_spec_warnings(spec: &Value, field_path: &str) -> Vec<String> {
    let lists = ["initContainers", "containers"];
    let containers = lists.map(|list| items_with_paths(spec, list, field_path));
    let mut warnings = Vec::new();
    let mut ports = Vec::new();
    for (field_path, container) in containers.iter().flatten() {
        ports.extend(items_with_paths(container, "ports", field_path));
        for resource in ["memory", "ephemeral-storage"] {
            for part in ["limits", "requests"] {
                let field_path = format!("{field_path}.resources.{part}[{resource}]");
                let amount = &container["resources"][part][resource];
                warnings.extend(fractional_bytes_warning(amount, &field_path));
            }
        }
        warnings.extend(duplicate_env_warnings(container, field_path));
    }
    warnings.extend(duplicate_port_warnings(&ports));
    warnings.extend(duplicate_port_name_warnings(&ports));
    warnings
}

/// Returns a warning for each environment variable that is defined twice. A second definition that builds on the first,
/// such as `PATH=$(PATH):/bin`, gets no warning.
fn duplicate_env_warnings(container: &Value, field_path: &str) -> Vec<String> {
    let mut known = Vec::new();
    let mut warnings = Vec::new();
    for (index, variable) in array_items(&container["env"]).enumerate() {
        let name = variable["name"].as_str().unwrap_or_default();
        if !known.contains(&name) {
            known.push(name);
            continue;
        }
        let (value, before) = (variable.text("/value"), format!("$({name})"));
        let builds_on = value != before && value.contains(&before);
        if !builds_on || variable.get("valueFrom").is_some() {
            warnings.push(format!(
                "{field_path}.env[{index}]: hides previous definition of {name:?}, \
                 which may be dropped when using apply"
            ));
        }
    }
    warnings
}

fn duplicate_port_warnings(ports: &[(String, &Value)]) -> Vec<String> {
    let mut known: BTreeMap<String, Vec<(&String, &Value)>> = BTreeMap::new();
    let mut warnings = Vec::new();
    for (at, port) in ports {
        let protocol = port["protocol"].as_str().unwrap_or("TCP");
        let same = known.entry(format!("{}/{protocol}", port["containerPort"])).or_default();
        for (other, before) in same.iter() {
            let host = |port: &Value| port["hostPort"].as_i64().unwrap_or(0);
            let (here, there) = (port.text("/hostIP"), before.text("/hostIP"));
            let what = if here == there && host(port) == host(before) {
                "duplicate"
            } else if host(port) == 0 || host(before) == 0 {
                "overlapping"
            } else if host(port) == host(before) && here.is_empty() != there.is_empty() {
                "dangerously ambiguous"
            } else {
                continue;
            };
            warnings.push(format!("{at}: {what} port definition with {other}"));
        }
        same.push((at, *port));
    }
    warnings
}

fn duplicate_port_name_warnings(ports: &[(String, &Value)]) -> Vec<String> {
    let mut known: BTreeMap<&str, &String> = BTreeMap::new();
    let mut warnings = Vec::new();
    for (at, port) in ports {
        let name = port["name"].as_str().unwrap_or_default();
        match known.get(name) {
            _ if name.is_empty() => {}
            Some(other) => warnings.push(format!(
                "{at}: duplicate port name {name:?} with {other}, services and probes that select ports by name \
                 will use {other}"
            )),
            None => _ = known.insert(name, at),
        }
    }
    warnings
}
