//! Scales a Deployment's ReplicaSets. If the Deployment's `spec.replicas` changes during a rolling update, each
//! ReplicaSet grows or shrinks in proportion to its size.

use std::{cmp::Reverse, iter::zip};

use serde_json::Value;

use super::{
    DeploymentSyncContext,
    revisions::{
        DESIRED_REPLICAS_ANNOTATION, MAX_REPLICAS_ANNOTATION, integer_annotation, set_annotation,
    },
};
use crate::{
    api::resource::REPLICA_SETS,
    controllers::{client::ApiResult, object::Meta, workload::integer_at},
};

impl DeploymentSyncContext<'_, '_> {
    /// Whether the Deployment was scaled: `spec.replicas` differs from the value recorded on a non-empty ReplicaSet.
    pub(super) fn has_replica_count_changed(&self) -> bool {
        let active = self.non_empty_replica_set_indexes().into_iter();
        let mut desired = active.filter_map(|it| self.deployment_replicas_at_last_resize(it));
        desired.any(|desired| desired != self.spec.replicas)
    }

    fn non_empty_replica_set_indexes(&self) -> Vec<usize> {
        (0..self.sets.len()).filter(|index| self.replica_set_size(*index) > 0).collect()
    }

    /// Returns the `desired-replicas` annotation of the ReplicaSet at `index`. It records what the Deployment's
    /// `spec.replicas` was when the ReplicaSet was last resized.
    fn deployment_replicas_at_last_resize(&self, index: usize) -> Option<i64> {
        integer_annotation(&self.sets[index], DESIRED_REPLICAS_ANNOTATION)
    }

    /// Resizes the existing ReplicaSets to match the Deployment's `spec.replicas`. Used instead of a rollout step when
    /// the Deployment is paused or its `spec.replicas` has changed.
    pub(super) fn scale_replica_sets(&mut self) -> ApiResult {
        let (active, replicas) = (self.non_empty_replica_set_indexes(), self.spec.replicas);
        if active.len() <= 1 {
            let only = active.first().copied().or(self.new).or(self.sets.len().checked_sub(1));
            return only.map_or(Ok(()), |only| self.resize_replica_set(only, replicas));
        }
        let is_saturated = self.new.is_some_and(|new| {
            self.deployment_replicas_at_last_resize(new) == Some(replicas)
                && (self.replica_set_size(new), self.available_pod_count(new))
                    == (replicas, replicas)
        });
        if is_saturated {
            let new = self.new;
            let mut old = active.into_iter().filter(|index| Some(*index) != new);
            old.try_for_each(|old| self.resize_replica_set(old, 0))
        } else if self.spec.rolling {
            self.scale_proportionally(active)
        } else {
            Ok(())
        }
    }

    fn scale_proportionally(&mut self, mut active: Vec<usize>) -> ApiResult {
        let allowed = if self.spec.replicas > 0 { self.spec.max_replicas } else { 0 };
        let change = allowed - self.sum_over_replica_sets("/spec/replicas");
        // Among ReplicaSets of equal size, the newer one grows first and the older one shrinks first.
        if change > 0 {
            active.reverse();
        }
        active.sort_by_key(|index| Reverse(self.replica_set_size(*index)));
        let (mut sizes, mut left) = (Vec::new(), change);
        for &index in &active {
            let share =
                self.proportional_replica_set_size(index, allowed) - self.replica_set_size(index);
            let share = match left {
                0 => 0,
                _ if change > 0 => share.min(left),
                _ => share.max(left),
            };
            sizes.push(self.replica_set_size(index) + share);
            left -= share;
        }
        sizes[0] = (sizes[0] + left).max(0);
        zip(active, sizes).try_for_each(|(index, size)| self.resize_replica_set(index, size))
    }

    /// Returns the size that the ReplicaSet at `index` should have when its Deployment is scaled to `new_total` pods.
    /// The ReplicaSet keeps its share, rounded: 3 of 10 pods become 6 of 20.
    fn proportional_replica_set_size(&self, index: usize, new_total: i64) -> i64 {
        let before = integer_annotation(&self.sets[index], MAX_REPLICAS_ANNOTATION);
        let before = before.filter(|before| *before > 0);
        let size = self.replica_set_size(index);
        match before.unwrap_or_else(|| integer_at(&self.deployment, "/status/replicas")) {
            0 => size,
            before => size.saturating_mul(new_total).saturating_add(before / 2) / before,
        }
    }

    pub(super) fn resize_replica_set(&mut self, index: usize, size: i64) -> ApiResult {
        let (before, mut set) = (self.replica_set_size(index), (*self.sets[index]).clone());
        self.set_replicas_and_annotations(&mut set, size);
        if set != *self.sets[index] {
            let set = self.cluster.update(&REPLICA_SETS, set)?;
            self.record_scaling_event(set.name(), before, size);
            self.sets[index] = set;
        }
        Ok(())
    }

    pub(super) fn set_replicas_and_annotations(&self, set: &mut Value, size: i64) {
        set["spec"]["replicas"] = size.into();
        set_annotation(set, DESIRED_REPLICAS_ANNOTATION, self.spec.replicas);
        set_annotation(set, MAX_REPLICAS_ANNOTATION, self.spec.max_replicas);
    }

    pub(super) fn record_scaling_event(&mut self, set: &str, from: i64, to: i64) {
        if from != to {
            let direction = if to > from { "up" } else { "down" };
            let message = format!("Scaled {direction} replica set {set} from {from} to {to}");
            self.cluster.record_event(&self.deployment, "ScalingReplicaSet", &message);
        }
    }
}
