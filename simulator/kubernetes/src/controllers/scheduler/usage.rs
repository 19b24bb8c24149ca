//! The node resources that pods use: a slot each, their requests, and their host ports.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::{
    api::{all_containers, effective_pod_resources, quantity::parse_quantity_as_nanos},
    controllers::object::Meta,
};

/// The resources by which nodes are scored, and what kube-scheduler assumes for a pod without a request, in billionths.
const SCORED_RESOURCES: [(&str, i128); 2] =
    [("cpu", 100_000_000), ("memory", (200 << 20) * 1_000_000_000)];
/// kube-scheduler counts in 64 bits. The limit also keeps sums from overflowing.
const MAX_AMOUNT: i128 = i64::MAX as i128 * 1_000_000_000;
const DEFAULT_MAX_PODS: usize = 110;

/// The usage of one pod, or the sum over the pods of a node.
#[derive(Clone, Debug, Default)]
pub(super) struct NodeUsage {
    pods: usize,
    requests: BTreeMap<String, i128>,
    /// The requests of [`SCORED_RESOURCES`], with their defaults.
    scored: [i128; 2],
    ports: Vec<HostPort>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct HostPort {
    number: i64,
    protocol: String,
    /// `None` for all addresses of the node.
    ip: Option<String>,
}

impl NodeUsage {
    pub(super) fn of_pod(pod: &Value) -> Self {
        let requests = effective_pod_resources(&pod["spec"], "requests").into_iter();
        let requests: BTreeMap<String, i128> = requests
            .map(|(name, amount)| (name, amount.nanos().min(MAX_AMOUNT)))
            .filter(|(_, amount)| *amount > 0)
            .collect();
        let scored =
            SCORED_RESOURCES.map(|(name, default)| *requests.get(name).unwrap_or(&default));
        Self { pods: 1, requests, scored, ports: host_ports(&pod["spec"]) }
    }

    pub(super) fn add(&mut self, pod: &Self) {
        self.pods += pod.pods;
        self.add_amounts(pod, 1);
        self.ports.extend_from_slice(&pod.ports);
    }

    /// Undoes [`Self::add`].
    pub(super) fn subtract(&mut self, pod: &Self) {
        self.pods -= pod.pods;
        self.add_amounts(pod, -1);
        for port in &pod.ports {
            if let Some(index) = self.ports.iter().position(|it| it == port) {
                self.ports.swap_remove(index);
            }
        }
    }

    fn add_amounts(&mut self, pod: &Self, sign: i128) {
        for (name, amount) in &pod.requests {
            *self.requests.entry(name.clone()).or_default() += sign * amount;
        }
        for (total, amount) in self.scored.iter_mut().zip(pod.scored) {
            *total += sign * amount;
        }
    }

    pub(super) fn has_free_ports_for(&self, pod: &Self) -> bool {
        let conflicts = |a: &HostPort, b: &HostPort| {
            (a.number, &a.protocol) == (b.number, &b.protocol)
                && (a.ip == b.ip || a.ip.is_none() || b.ip.is_none())
        };
        !pod.ports.iter().any(|wanted| self.ports.iter().any(|used| conflicts(wanted, used)))
    }

    pub(super) fn has_free_slot(&self, node: &Value) -> bool {
        self.pods < node.text("/status/allocatable/pods").parse().unwrap_or(DEFAULT_MAX_PODS)
    }

    /// Returns a resource of which `node` has too little left for `pod`, preferring CPU and memory.
    pub(super) fn find_insufficient_resource<'a>(
        &self,
        pod: &'a Self,
        node: &Value,
    ) -> Option<&'a str> {
        let lacking = pod.requests.iter().filter(|(name, requested)| {
            self.requests.get(*name).unwrap_or(&0) + **requested > allocatable(node, name)
        });
        let names = lacking.map(|(name, _)| name.as_str());
        names.min_by_key(|name| !SCORED_RESOURCES.iter().any(|(scored, _)| scored == name))
    }

    /// The LeastAllocated strategy: the mean share of CPU and memory that stays free with `pod` on `node`.
    pub(super) fn free_percentage_with(&self, pod: &Self, node: &Value) -> i64 {
        let free = SCORED_RESOURCES.iter().enumerate().map(|(index, (name, _))| {
            let (capacity, used) =
                (allocatable(node, name), self.scored[index] + pod.scored[index]);
            (100 * (capacity - used).max(0)).checked_div(capacity).unwrap_or(0)
        });
        i64::try_from(free.sum::<i128>() / 2).unwrap_or(0)
    }
}

fn allocatable(node: &Value, resource: &str) -> i128 {
    let amount = node["status"]["allocatable"][resource].as_str();
    amount.and_then(parse_quantity_as_nanos).unwrap_or(0).clamp(0, MAX_AMOUNT)
}

/// Returns the host ports of the containers that keep running, which excludes ordinary init containers.
fn host_ports(spec: &Value) -> Vec<HostPort> {
    let regular = spec.items("/containers").len();
    let containers = all_containers(spec).enumerate();
    let running =
        containers.filter(|(index, it)| *index < regular || it["restartPolicy"] == "Always");
    let ports = running.flat_map(|(_, it)| it.items("/ports")).filter_map(|port| {
        Some(HostPort {
            number: port["hostPort"].as_i64().filter(|it| *it > 0)?,
            protocol: port["protocol"].as_str().unwrap_or("TCP").to_owned(),
            ip: port["hostIP"]
                .as_str()
                .filter(|it| !matches!(*it, "" | "0.0.0.0"))
                .map(str::to_owned),
        })
    });
    ports.collect()
}
