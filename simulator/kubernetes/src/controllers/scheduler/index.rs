//! The scheduler's index of the unfinished pods, so that placing one pod does not read all the others.
//!
//! Invariants: after [`PodIndex::update`], the index depends only on the stored pods.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use serde_json::Value;

use super::{affinity, usage::NodeUsage};
use crate::{
    api::{ApiServer, resource::PODS},
    controllers::{
        object::{Meta, ObjectKey},
        pods,
    },
};

#[derive(Debug, Default)]
pub(super) struct PodIndex {
    /// The revision of the last update.
    revision: Option<u64>,
    /// The pods without a node.
    pub(super) waiting: BTreeMap<ObjectKey, Arc<Value>>,
    bound: BTreeMap<ObjectKey, (Arc<Value>, NodeUsage)>,
    pub(super) usage_by_node: BTreeMap<String, NodeUsage>,
    bound_with_affinity: BTreeMap<ObjectKey, Arc<Value>>,
    /// The other bound pods, by the UID of their controller.
    bound_by_controller: BTreeMap<String, BTreeMap<ObjectKey, Arc<Value>>>,
}

impl PodIndex {
    pub(super) fn update(&mut self, api: &ApiServer) {
        let changed = self.revision.and_then(|it| api.keys_changed_since(&PODS, it));
        let changed: BTreeSet<ObjectKey> = changed.unwrap_or_else(|| {
            *self = Self::default();
            api.list(&PODS, None).iter().map(|it| ObjectKey::from_object(it)).collect()
        });
        for key in changed {
            self.remove(&key);
            let pod = api.get(&PODS, &key.namespace, &key.name);
            if let Some(pod) = pod.filter(|it| !pods::is_finished(it)) {
                self.insert(key, pod);
            }
        }
        self.revision = Some(api.revision());
    }

    /// Returns at least those bound pods that count for the affinity or the topology spread of `pod`.
    pub(super) fn bound_pods_related_to(&self, pod: &Value) -> Vec<&Arc<Value>> {
        if affinity::has_pod_affinity(pod)
            || !pod.items("/spec/topologySpreadConstraints").is_empty()
        {
            return self.bound.values().map(|(pod, _)| pod).collect();
        }
        let siblings = pod.controller_uid().and_then(|it| self.bound_by_controller.get(it));
        siblings.into_iter().chain([&self.bound_with_affinity]).flat_map(BTreeMap::values).collect()
    }

    fn insert(&mut self, key: ObjectKey, pod: Arc<Value>) {
        let Some(node) = pods::node_name(&pod) else {
            self.waiting.insert(key, pod);
            return;
        };
        let usage = NodeUsage::of_pod(&pod);
        self.usage_by_node.entry(node.to_owned()).or_default().add(&usage);
        if affinity::has_pod_affinity(&pod) {
            self.bound_with_affinity.insert(key.clone(), Arc::clone(&pod));
        } else if let Some(controller) = pod.controller_uid() {
            let siblings = self.bound_by_controller.entry(controller.to_owned()).or_default();
            siblings.insert(key.clone(), Arc::clone(&pod));
        }
        self.bound.insert(key, (pod, usage));
    }

    fn remove(&mut self, key: &ObjectKey) {
        self.waiting.remove(key);
        let Some((pod, usage)) = self.bound.remove(key) else { return };
        if let Some(total) = self.usage_by_node.get_mut(pod.text("/spec/nodeName")) {
            total.subtract(&usage);
        }
        self.bound_with_affinity.remove(key);
        if let Some(controller) = pod.controller_uid()
            && let Some(siblings) = self.bound_by_controller.get_mut(controller)
        {
            siblings.remove(key);
            if siblings.is_empty() {
                self.bound_by_controller.remove(controller);
            }
        }
    }
}
