//! Decides which pods of a DaemonSet to create and delete, and counts them for its status.

use std::{collections::BTreeMap, sync::Arc};

use jiff::Timestamp;
use serde_json::Value;

use super::placement;
use crate::controllers::{
    disruption::resolve_int_or_percent,
    object::Meta,
    pods,
    revisions::DAEMON_SET_HASH_LABEL,
    workload::{self, integer_at},
};

/// A node and the set's pods on it.
#[derive(Default)]
pub(super) struct NodePods {
    should_start: bool,
    may_stay: bool,
    /// The active pods, oldest first.
    active: Vec<Arc<Value>>,
    /// Whether a pod is terminating or has finished. Without `maxSurge`, its replacement waits until it is gone.
    has_leftover: bool,
}

impl NodePods {
    /// Returns an entry for every node, and for every missing node that a pod names.
    pub(super) fn group_by_node(
        template: &Value,
        nodes: &[Arc<Value>],
        own: &[Arc<Value>],
    ) -> BTreeMap<String, Self> {
        let mut by_name: BTreeMap<String, Self> = BTreeMap::new();
        for node in nodes {
            let entry = by_name.entry(node.name().to_owned()).or_default();
            entry.should_start = placement::should_start_on(template, node);
            entry.may_stay = placement::may_stay_on(template, node);
        }
        for pod in own {
            let entry = by_name.entry(placement::target_node(pod).to_owned()).or_default();
            if workload::is_active(pod) {
                entry.active.push(Arc::clone(pod));
            } else {
                entry.has_leftover = true;
            }
        }
        by_name.values_mut().for_each(|it| it.active.sort_by_key(|pod| pod.created_at()));
        by_name
    }
}

#[derive(Default)]
pub(super) struct Plan<'a> {
    /// The names of the nodes that get a new pod.
    pub(super) create: Vec<&'a str>,
    pub(super) delete: Vec<&'a Arc<Value>>,
}

/// A DaemonSet on its way to the template with the hash `hash`.
pub(super) struct Rollout<'a> {
    pub(super) set: &'a Value,
    pub(super) hash: &'a str,
    pub(super) now: Timestamp,
}

impl Rollout<'_> {
    pub(super) fn plan<'a>(&self, nodes: &'a BTreeMap<String, NodePods>) -> Plan<'a> {
        let desired = nodes.values().map(|it| i64::from(it.should_start)).sum();
        let strategy = &self.set["spec"]["updateStrategy"];
        let is_rolling = strategy["type"] == "RollingUpdate";
        let [max_unavailable, max_surge] = ["maxUnavailable", "maxSurge"]
            .map(|it| resolve_int_or_percent(&strategy["rollingUpdate"][it], desired));
        let surges = is_rolling && max_surge > 0;
        // The nodes whose available pod is outdated, and the number of nodes that are in the middle of an update.
        let (mut plan, mut outdated, mut in_progress) = (Plan::default(), Vec::new(), 0);
        for (name, node) in nodes {
            let (new, old): (Vec<_>, Vec<_>) =
                node.active.iter().partition(|it| self.is_updated(it));
            if !node.may_stay {
                plan.delete.extend(&node.active);
                continue;
            }
            plan.delete.extend(new.iter().skip(1).chain(old.iter().skip(1)));
            match (new.first(), old.first()) {
                (None, None) if node.should_start => {
                    plan.create.extend((surges || !node.has_leftover).then_some(name.as_str()));
                    in_progress += i64::from(!surges);
                }
                (Some(new), Some(old)) if !surges || self.is_available(new) => {
                    plan.delete.push(old)
                }
                (Some(_), Some(_)) => in_progress += 1,
                (Some(new), None) => in_progress += i64::from(!surges && !self.is_available(new)),
                (None, Some(old)) if is_rolling && node.should_start && self.is_available(old) => {
                    outdated.push((name, *old))
                }
                (None, Some(old)) if is_rolling && node.should_start => {
                    plan.replace(name, old, surges);
                    in_progress += i64::from(!surges);
                }
                (None, _) => {}
            }
        }
        let budget = usize::try_from(max_surge.max(max_unavailable).saturating_sub(in_progress))
            .unwrap_or(0);
        outdated.into_iter().take(budget).for_each(|(name, old)| plan.replace(name, old, surges));
        plan
    }

    pub(super) fn status_counts(
        &self,
        nodes: &BTreeMap<String, NodePods>,
    ) -> [(&'static str, i64); 8] {
        let desired: Vec<&NodePods> = nodes.values().filter(|it| it.should_start).collect();
        let count = |matches: &dyn Fn(&Value) -> bool| -> i64 {
            desired
                .iter()
                .map(|it| i64::from(it.active.first().is_some_and(|pod| matches(pod))))
                .sum()
        };
        let total: i64 = desired.iter().map(|_| 1).sum();
        let misscheduled =
            nodes.values().map(|it| i64::from(!it.should_start && !it.active.is_empty()));
        let available = count(&|pod| self.is_available(pod));
        [
            ("observedGeneration", self.set.generation()),
            ("desiredNumberScheduled", total),
            ("currentNumberScheduled", count(&|_| true)),
            ("numberMisscheduled", misscheduled.sum()),
            ("numberReady", count(&pods::is_ready)),
            ("updatedNumberScheduled", count(&|pod| self.is_updated(pod))),
            ("numberAvailable", available),
            ("numberUnavailable", total - available),
        ]
    }

    fn is_updated(&self, pod: &Value) -> bool {
        pod.label(DAEMON_SET_HASH_LABEL) == Some(self.hash)
    }

    fn is_available(&self, pod: &Value) -> bool {
        pods::is_available(pod, integer_at(self.set, "/spec/minReadySeconds"), self.now)
    }
}

impl<'a> Plan<'a> {
    /// Takes the first step to replace the outdated pod `old`.
    fn replace(&mut self, node: &'a str, old: &'a Arc<Value>, surges: bool) {
        if surges { self.create.push(node) } else { self.delete.push(old) }
    }
}
