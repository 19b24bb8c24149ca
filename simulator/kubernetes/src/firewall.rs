//! Enforces the ingress rules of NetworkPolicies on new connections.
//!
//! A pod that no policy selects accepts all connections, and established connections are never closed. Egress policies
//! are not modelled.

use std::{
    collections::BTreeMap,
    net::{IpAddr, SocketAddr},
    sync::Arc,
};

use serde_json::{Value, json};

use super::{
    api::{
        ObjectChange,
        resource::{NAMESPACES, NETWORK_POLICIES, PODS},
    },
    controllers::{
        object::{Meta, ObjectKey},
        selector::selects,
    },
};

/// Evaluates NetworkPolicies against a cache of pods, namespaces and nodes.
#[derive(Debug, Default)]
pub struct Firewall {
    pods: BTreeMap<ObjectKey, Arc<Value>>,
    namespaces: BTreeMap<ObjectKey, Arc<Value>>,
    policies: BTreeMap<ObjectKey, Arc<Value>>,
    nodes: BTreeMap<IpAddr, String>,
    /// Placeholder pod objects for simulated hosts that are not pods, by IP address. They give each host a namespace
    /// and labels that a NetworkPolicy can select. See [`Self::register_host_as_pod`].
    workloads: BTreeMap<IpAddr, Arc<Value>>,
}

impl Firewall {
    /// Registers a node's address. Policies never block connections from a pod's own node, such as the kubelet's
    /// probes (Kubernetes documentation, "Network Policies").
    pub fn add_node(&mut self, ip: IpAddr, name: &str) {
        self.nodes.insert(ip, name.to_owned());
    }

    /// Lets NetworkPolicy rules select a simulated host that is not a pod. The firewall treats `ip` as the address of a
    /// pod with the given namespace and labels.
    pub fn register_host_as_pod(&mut self, ip: IpAddr, namespace: &str, labels: &Value) {
        let pod = json!({"metadata": {"namespace": namespace, "labels": labels}});
        self.workloads.insert(ip, Arc::new(pod));
    }

    /// Updates the cache with a change to a pod, namespace or NetworkPolicy.
    pub(crate) fn apply_object_change(&mut self, change: &ObjectChange) {
        let known = if change.is_for_resource(&PODS) {
            &mut self.pods
        } else if change.is_for_resource(&NAMESPACES) {
            &mut self.namespaces
        } else if change.is_for_resource(&NETWORK_POLICIES) {
            &mut self.policies
        } else {
            return;
        };
        let key = ObjectKey::from_object(&change.object);
        if change.deleted {
            known.remove(&key);
        } else {
            known.insert(key, Arc::clone(&change.object));
        }
    }

    #[must_use]
    pub fn allows_connection(&self, from: IpAddr, to: SocketAddr) -> bool {
        if self.policies.is_empty() || from == to.ip() {
            return true;
        }
        let Some(pod) = self.pod_by_ip(to.ip()) else { return true };
        if self.nodes.get(&from).is_some_and(|node| node == pod.text("/spec/nodeName")) {
            return true;
        }
        let labels = &pod["metadata"]["labels"];
        let selecting = self.policies.values().filter(|policy| {
            let spec = &policy["spec"];
            let is_for_ingress = spec.items("/policyTypes").iter().any(|it| it == "Ingress");
            let in_namespace = policy.namespace() == pod.namespace();
            in_namespace && is_for_ingress && selects(&spec["podSelector"], labels)
        });
        let mut selecting = selecting.peekable();
        if selecting.peek().is_none() {
            return true;
        }
        selecting.any(|policy| {
            let mut rules = policy.items("/spec/ingress").iter();
            rules.any(|rule| {
                rule_matches_port(rule, to.port()) && self.rule_matches_source(rule, policy, from)
            })
        })
    }

    fn pod_by_ip(&self, ip: IpAddr) -> Option<&Arc<Value>> {
        let ip = ip.to_string();
        self.pods.values().find(|pod| pod.text("/status/podIP") == ip)
    }

    fn rule_matches_source(&self, rule: &Value, policy: &Value, from: IpAddr) -> bool {
        let peers = rule.items("/from");
        peers.is_empty() || peers.iter().any(|peer| self.peer_matches_source(peer, policy, from))
    }

    fn peer_matches_source(&self, peer: &Value, policy: &Value, from: IpAddr) -> bool {
        if peer["ipBlock"].is_object() {
            let mut except = peer.items("/ipBlock/except").iter().filter_map(Value::as_str);
            return is_in_cidr(from, peer.text("/ipBlock/cidr"))
                && !except.any(|it| is_in_cidr(from, it));
        }
        let Some(pod) = self.pod_by_ip(from).or_else(|| self.workloads.get(&from)) else {
            return false;
        };
        let in_namespace = match &peer["namespaceSelector"] {
            Value::Null => pod.namespace() == policy.namespace(),
            selector => {
                let namespace = self.namespaces.get(&ObjectKey::new("", pod.namespace()));
                namespace.is_some_and(|it| selects(selector, &it["metadata"]["labels"]))
            }
        };
        let selector = &peer["podSelector"];
        in_namespace && (selector.is_null() || selects(selector, &pod["metadata"]["labels"]))
    }
}

fn rule_matches_port(rule: &Value, port: u16) -> bool {
    let ports = rule.items("/ports");
    let number = |value: &Value| u16::try_from(value.as_u64()?).ok();
    let covers = |entry: &Value| {
        let is_tcp = ["", "TCP"].contains(&entry.text("/protocol"));
        let first = number(&entry["port"]);
        let last = number(&entry["endPort"]).or(first);
        let is_within = |(first, last)| (first..=last).contains(&port);
        is_tcp && (entry["port"].is_null() || first.zip(last).is_some_and(is_within))
    };
    ports.is_empty() || ports.iter().any(covers)
}

fn is_in_cidr(ip: IpAddr, cidr: &str) -> bool {
    let Some((network, length)) = cidr.split_once('/') else { return false };
    let (Ok(network), Ok(length)) = (network.parse::<IpAddr>(), length.parse::<u32>()) else {
        return false;
    };
    let bits = |ip| match ip {
        IpAddr::V4(ip) => (u128::from(ip.to_bits()) << 96, 32),
        IpAddr::V6(ip) => (ip.to_bits(), 128),
    };
    let ((one, width), (other, other_width)) = (bits(ip), bits(network));
    let differ = one ^ other;
    width == other_width && length <= width && (length == 0 || differ >> (128 - length) == 0)
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::*;
    use crate::api::ApiServer;

    const MEMBER: &str = "10.0.0.1";
    const OTHER_MEMBER: &str = "10.0.0.2";
    const UNRELATED_POD: &str = "10.0.0.3";

    fn firewall(rules: &Value) -> Firewall {
        let mut api = ApiServer::new(1);
        let now = Timestamp::UNIX_EPOCH;
        let pods = [("a", MEMBER, "etcd"), ("b", OTHER_MEMBER, "etcd"), ("c", UNRELATED_POD, "x")];
        for (name, ip, app) in pods {
            let pod = json!({
                "metadata": {"name": name, "namespace": "default", "labels": {"app": app}},
                "spec": {"nodeName": format!("node-{name}"), "containers": [{"name": "c", "image": "i"}]},
            });
            let mut pod = (*api.create(now, "test", &PODS, pod).expect("a valid pod")).clone();
            pod["status"]["podIP"] = ip.into();
            api.update(now, "test", &PODS, "status", pod).expect("a valid status");
        }
        let policy = json!({
            "metadata": {"name": "p", "namespace": "default"},
            "spec": {
                "podSelector": {"matchLabels": {"app": "etcd"}},
                "policyTypes": ["Ingress"],
                "ingress": rules,
            },
        });
        api.create(now, "test", &NETWORK_POLICIES, policy).expect("a valid policy");
        let mut firewall = Firewall::default();
        for change in api.changes_since(0) {
            firewall.apply_object_change(&change);
        }
        firewall
    }

    #[test]
    fn a_pod_is_open_to_its_own_node_and_to_workloads_that_a_rule_selects() {
        let mut firewall =
            firewall(&json!([{"from": [{"podSelector": {"matchLabels": {"app": "op"}}}]}]));
        let ip = |last| IpAddr::from([10, 1, 0, last]);
        firewall.add_node(ip(1), "node-a");
        firewall.add_node(ip(2), "node-b");
        firewall.register_host_as_pod(ip(3), "default", &json!({"app": "op"}));
        firewall.register_host_as_pod(ip(4), "default", &json!({"app": "x"}));
        let member = SocketAddr::new(MEMBER.parse().expect("an IP"), 2381);
        let admitted = [1, 2, 3, 4].map(|last| firewall.allows_connection(ip(last), member));
        assert_eq!(admitted, [true, false, true, false]);
    }

    #[test]
    fn only_selected_pods_are_restricted_by_ingress_rules() {
        let members = json!({"podSelector": {"matchLabels": {"app": "etcd"}}});
        let firewall = firewall(&json!([
            {"ports": [{"port": 1, "endPort": 2379}]},
            {"from": [members], "ports": [{"port": 2380, "protocol": "TCP"}]},
            {"from": [{"ipBlock": {"cidr": "10.0.0.0/8", "except": ["10.0.0.3/32"]}}], "ports": [{"port": 9}]},
        ]));
        let admits = |from: &str, to: &str, port| {
            let (from, to) = (from.parse().expect("an IP"), to.parse().expect("an IP"));
            firewall.allows_connection(from, SocketAddr::new(to, port))
        };
        assert!(admits(UNRELATED_POD, MEMBER, 2379));
        assert!(!admits(UNRELATED_POD, MEMBER, 2380));
        assert!(admits(OTHER_MEMBER, MEMBER, 2380));
        assert!(!admits(OTHER_MEMBER, MEMBER, 2381));
        assert!(admits(MEMBER, MEMBER, 2381), "itself");
        assert!(admits(MEMBER, UNRELATED_POD, 2380), "no policy selects this pod");
    }

    #[test]
    fn addresses_are_matched_against_cidr_blocks() {
        for (ip, block, is_in) in [
            ("10.1.2.3", "10.0.0.0/8", true),
            ("11.1.2.3", "10.0.0.0/8", false),
            ("10.1.2.3", "0.0.0.0/0", true),
            ("fd00::1", "fd00::/64", true),
            ("fd01::1", "fd00::/64", false),
            ("fd00::1", "0.0.0.0/0", false),
        ] {
            let ip = ip.parse().expect("an IP");
            assert_eq!(is_in_cidr(ip, block), is_in, "{ip} in {block}");
        }
    }
}
