//! Evaluates topology spread constraints, as kube-scheduler's PodTopologySpread plugin does.

use std::{collections::BTreeMap, sync::Arc};

use serde_json::Value;

use super::affinity::{self, PodWithNode};
use crate::{
    control_plane::topology::{HOSTNAME_LABEL, ZONE_LABEL},
    controllers::object::Meta,
};

/// The topology keys and maximum skews by which kube-scheduler spreads the pods of one controller by default.
const DEFAULT_CONSTRAINTS: [(&str, i64); 2] = [(HOSTNAME_LABEL, 3), (ZONE_LABEL, 5)];

/// One constraint of a pending pod, with the number of matching pods in each eligible topology domain.
pub(super) struct SpreadConstraint<'a> {
    key: &'a str,
    max_skew: i64,
    min_domains: usize,
    selects_own_pod: bool,
    is_required: bool,
    is_default: bool,
    counts: BTreeMap<&'a str, i64>,
}

pub(super) fn constraints_of_pod<'a>(
    pod: &'a Value,
    nodes: &'a [Arc<Value>],
    placed: &'a [PodWithNode],
) -> Vec<SpreadConstraint<'a>> {
    let constraint = |key: &'a str, declared: &Value, selects: &dyn Fn(&Value) -> bool| {
        let eligible = nodes.iter().filter(|node| is_eligible(declared, pod, node));
        let mut counts: BTreeMap<&str, i64> =
            eligible.filter_map(|node| Some((node.label(key)?, 0))).collect();
        let counted = placed.iter().filter(|it| {
            selects(&it.pod) && !it.pod.is_terminating() && is_eligible(declared, pod, &it.node)
        });
        for domain in counted.filter_map(|it| it.node.label(key)) {
            *counts.entry(domain).or_default() += 1;
        }
        SpreadConstraint {
            key,
            max_skew: declared["maxSkew"].as_i64().unwrap_or(1),
            min_domains: declared["minDomains"].as_u64().map_or(1, |it| it as usize),
            selects_own_pod: selects(pod),
            is_required: declared["whenUnsatisfiable"] == "DoNotSchedule",
            is_default: declared.is_null(),
            counts,
        }
    };
    match (pod.items("/spec/topologySpreadConstraints"), pod.controller_uid()) {
        ([], Some(owner)) => {
            let is_sibling = |other: &Value| other.controller_uid() == Some(owner);
            let defaults = DEFAULT_CONSTRAINTS.into_iter().map(|(key, max_skew)| {
                SpreadConstraint { max_skew, ..constraint(key, &Value::Null, &is_sibling) }
            });
            defaults.collect()
        }
        (declared, _) => {
            let declared = declared.iter().map(|it| {
                let selects = |other: &Value| affinity::term_selects_pod(it, pod, other);
                constraint(it.text("/topologyKey"), it, &selects)
            });
            declared.collect()
        }
    }
}

/// Whether the node counts for the constraint, by its `nodeAffinityPolicy` and `nodeTaintsPolicy`.
fn is_eligible(constraint: &Value, pod: &Value, node: &Value) -> bool {
    let is_tolerated = |taint| super::tolerations::taint_allows_scheduling(pod, taint);
    (constraint["nodeAffinityPolicy"] == "Ignore" || affinity::matches_node_affinity(pod, node))
        && (constraint["nodeTaintsPolicy"] != "Honor"
            || node.items("/spec/taints").iter().all(is_tolerated))
}

impl SpreadConstraint<'_> {
    fn count_on(&self, node: &Value) -> Option<i64> {
        node.label(self.key).map(|domain| self.counts.get(domain).copied().unwrap_or(0))
    }

    pub(super) fn allows(&self, node: &Value) -> bool {
        let least = self.counts.values().min().filter(|_| self.counts.len() >= self.min_domains);
        let skew = |count| count + i64::from(self.selects_own_pod) - least.unwrap_or(&0);
        !self.is_required || self.count_on(node).is_some_and(|it| skew(it) <= self.max_skew)
    }
}

/// Scores the `feasible` nodes from 0 to 100. A node that lacks the key of a declared constraint gets 0.
pub(super) fn scores(constraints: &[SpreadConstraint], feasible: &[&Value]) -> Vec<i64> {
    let preferred = || constraints.iter().filter(|it| !it.is_required);
    let weight = |constraint: &SpreadConstraint| {
        let domains = feasible.iter().filter_map(|node| node.label(constraint.key));
        (domains.collect::<std::collections::BTreeSet<_>>().len() as f64 + 2.0).ln()
    };
    let weights: Vec<f64> = preferred().map(weight).collect();
    let penalty = |node: &&Value| {
        let each = preferred().zip(&weights).map(|(it, weight)| match it.count_on(node) {
            Some(count) => Some(count as f64 * weight + (it.max_skew - 1) as f64),
            None => it.is_default.then_some(0.0),
        });
        each.sum::<Option<f64>>().map(|it| it.round() as i64)
    };
    let penalties: Vec<Option<i64>> = feasible.iter().map(penalty).collect();
    let least = penalties.iter().flatten().min().copied().unwrap_or(0);
    let most = penalties.iter().flatten().max().copied().unwrap_or(0);
    let normalized = |penalty: i64| (100 * (most + least - penalty)).checked_div(most);
    penalties.iter().map(|it| it.map_or(0, |it| normalized(it).unwrap_or(100))).collect()
}
