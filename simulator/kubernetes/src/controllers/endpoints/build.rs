//! Computes endpoint addresses, readiness, hostnames and ports from a Service and its pods.
//!
//! Invariants: the order is deterministic, so the same pods give the same lists.

use std::{collections::BTreeMap, sync::Arc};

use serde_json::{Value, json};

use crate::controllers::{object::Meta, pods};

/// Returns the `endpoints` of an EndpointSlice: every unfinished pod that has an IP, ready or not.
pub(super) fn build_slice_endpoints(service: &Value, pods: &[Arc<Value>]) -> Vec<Value> {
    let publish_all = service["spec"]["publishNotReadyAddresses"] == true;
    let endpoints = pods.iter().filter(|pod| !pods::is_finished(pod)).filter_map(|pod| {
        let (serving, terminating) = (pods::is_ready(pod), pod.is_terminating());
        let ready = publish_all || (serving && !terminating);
        let endpoint = json!({
            "addresses": [pods::ip(pod)?],
            "conditions": {"ready": ready, "serving": serving, "terminating": terminating},
        });
        Some(endpoint_with_pod_identity(endpoint, service, pod))
    });
    endpoints.collect()
}

/// Returns the `ports` of an EndpointSlice, with target ports resolved.
pub(super) fn slice_ports(service: &Value, pods: &[Arc<Value>]) -> Vec<Value> {
    let first = pods.first().map(|pod| &**pod);
    let ports = service.items("/spec/ports").iter().filter_map(|port| {
        let number = resolve_target_port(port, first)?;
        let protocol = port["protocol"].as_str().unwrap_or("TCP");
        Some(json!({"name": port.text("/name"), "port": number, "protocol": protocol}))
    });
    ports.collect()
}

/// Returns the `subsets` of a legacy Endpoints object: ready and unready addresses, and their ports.
pub(super) fn endpoint_subsets(service: &Value, pods: &[Arc<Value>]) -> Vec<Value> {
    let publish_all = service["spec"]["publishNotReadyAddresses"] == true;
    let (mut ready, mut unready) = (BTreeMap::new(), BTreeMap::new());
    for pod in pods {
        let Some(ip) = pods::ip(pod).filter(|_| !pods::is_finished(pod)) else { continue };
        if pod.is_terminating() && !publish_all {
            continue;
        }
        let address = endpoint_with_pod_identity(json!({"ip": ip}), service, pod);
        let list = if publish_all || pods::is_ready(pod) { &mut ready } else { &mut unready };
        list.insert(ip.to_owned(), address);
    }
    if ready.is_empty() && unready.is_empty() {
        return Vec::new();
    }
    let mut subset = json!({});
    for (field, addresses) in [("addresses", ready), ("notReadyAddresses", unready)] {
        if !addresses.is_empty() {
            subset[field] = addresses.into_values().collect();
        }
    }
    let mut ports = slice_ports(service, pods);
    for port in &mut ports {
        if port["name"] == ""
            && let Some(fields) = port.as_object_mut()
        {
            fields.remove("name");
        }
    }
    if !ports.is_empty() {
        subset["ports"] = ports.into();
    }
    vec![subset]
}

/// Returns `endpoint` with the fields that identify its pod: `targetRef`, `nodeName` and `hostname`. The `hostname` is
/// set only if the pod's `spec.subdomain` equals the Service's name.
fn endpoint_with_pod_identity(mut endpoint: Value, service: &Value, pod: &Value) -> Value {
    endpoint["targetRef"] =
        json!({"kind": "Pod", "namespace": pod.namespace(), "name": pod.name(), "uid": pod.uid()});
    if let Some(node) = pods::node_name(pod) {
        endpoint["nodeName"] = node.into();
    }
    let hostname = pod.text("/spec/hostname");
    if !hostname.is_empty() && pod.text("/spec/subdomain") == service.name() {
        endpoint["hostname"] = hostname.into();
    }
    endpoint
}

fn resolve_target_port(port: &Value, pod: Option<&Value>) -> Option<u64> {
    match &port["targetPort"] {
        Value::Number(number) if number.as_u64() != Some(0) => number.as_u64(),
        Value::String(name) => {
            name.parse::<u64>().ok().or_else(|| named_container_port(pod?, name))
        }
        _ => port["port"].as_u64(),
    }
}

fn named_container_port(pod: &Value, name: &str) -> Option<u64> {
    let containers = pod.items("/spec/containers").iter();
    let mut ports = containers.flat_map(|container| container.items("/ports"));
    ports.find(|port| port["name"] == name)?["containerPort"].as_u64()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pod(name: &str, ip: &str, ready: bool) -> Arc<Value> {
        let status = if ready { "True" } else { "False" };
        Arc::new(json!({
            "metadata": {"name": name, "namespace": "ns", "uid": format!("uid-{name}")},
            "spec": {
                "hostname": name, "subdomain": "peers", "nodeName": "node-1",
                "containers": [{"ports": [{"name": "client", "containerPort": 2379}]}],
            },
            "status": {
                "phase": "Running", "podIP": ip,
                "conditions": [{"type": "Ready", "status": status}],
            },
        }))
    }

    fn service(name: &str, publish_all: bool) -> Value {
        json!({
            "metadata": {"name": name, "namespace": "ns"},
            "spec": {
                "publishNotReadyAddresses": publish_all,
                "ports": [{"name": "client", "port": 80, "targetPort": "client"}],
            },
        })
    }

    fn terminating(pod: &Arc<Value>) -> Arc<Value> {
        let mut pod = (**pod).clone();
        pod["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z".into();
        Arc::new(pod)
    }

    #[test]
    fn slice_lists_all_addresses_with_their_readiness() {
        let pods = [pod("a", "10.0.0.1", true), pod("b", "10.0.0.2", false), pod("c", "", true)];
        let listed = build_slice_endpoints(&service("peers", false), &pods);
        assert_eq!(listed.len(), 2);
        assert_eq!(listed[0]["conditions"]["ready"], true);
        assert_eq!(listed[1]["conditions"]["ready"], false);
        assert_eq!(listed[0]["hostname"], "a");
        assert_eq!(slice_ports(&service("peers", false), &pods)[0]["port"], 2379);
    }

    #[test]
    fn pods_have_a_host_name_only_in_the_service_they_name() {
        let listed =
            build_slice_endpoints(&service("client", false), &[pod("a", "10.0.0.1", true)]);
        assert!(listed[0]["hostname"].is_null());
    }

    #[test]
    fn publish_not_ready_addresses_marks_all_pods_ready() {
        let pods = [pod("a", "10.0.0.1", false), terminating(&pod("b", "10.0.0.2", true))];
        let listed = build_slice_endpoints(&service("peers", true), &pods);
        assert!(listed.iter().all(|endpoint| endpoint["conditions"]["ready"] == true));
        let subsets = endpoint_subsets(&service("peers", true), &pods);
        assert_eq!(subsets[0]["addresses"][1]["ip"], "10.0.0.2");
        let listed = build_slice_endpoints(&service("peers", false), &pods);
        assert!(listed.iter().all(|endpoint| endpoint["conditions"]["ready"] == false));
        assert_eq!(listed[1]["conditions"]["serving"], true);
    }
}
