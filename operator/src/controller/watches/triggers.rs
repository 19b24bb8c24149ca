//! Turns watch events into reconcile requests.
//!
//! Invariants: a reconcile is requested only after the cache shows the change. During a relist, the cache is updated
//! only when the list is complete, so those reconciles are requested at the end of the relist.

use std::collections::BTreeSet;

use kube::{Resource, ResourceExt, runtime::watcher::Event};

use crate::{
    api::{DesiredStateFingerprint, EtcdBackup, EtcdCluster},
    cluster::identity::ClusterKey,
    controller::queue::{ReconcilePriority, WorkQueue},
    resources::backup::agent_pod::BACKUP_SOURCE_CLUSTER_LABEL,
};

const INSTANCE_LABEL: &str = "app.kubernetes.io/instance";

pub(super) struct ReconcileTriggers {
    queue: WorkQueue,
    /// The queue priority of a reconcile that follows a change to an object. Relists use background priority instead.
    priority: ReconcilePriority,
    listed: BTreeSet<ClusterKey>,
}

impl ReconcileTriggers {
    pub(super) fn new(queue: &WorkQueue) -> Self {
        Self { queue: queue.clone(), priority: ReconcilePriority::Urgent, listed: BTreeSet::new() }
    }

    /// Like [`Self::new`], but queues reconciles at [`ReconcilePriority::Edit`]. Used for the watch on EtcdClusters.
    pub(super) fn with_edit_priority(queue: &WorkQueue) -> Self {
        Self { priority: ReconcilePriority::Edit, ..Self::new(queue) }
    }

    /// Requests a reconcile of each cluster that the watch `event` affects, and returns these clusters. `affected` maps
    /// the event's object to its clusters. Call this only after the cache has been updated with `event`.
    pub(super) fn request_reconciles_for_event<K, I: IntoIterator<Item = ClusterKey>>(
        &mut self,
        event: &Event<K>,
        affected: impl FnOnce(&K) -> I,
    ) -> BTreeSet<ClusterKey> {
        let (clusters, priority) = match event {
            Event::Apply(object) | Event::Delete(object) => {
                (affected(object).into_iter().collect(), self.priority)
            }
            Event::InitApply(object) => {
                self.listed.extend(affected(object));
                return BTreeSet::new();
            }
            Event::Init => return BTreeSet::new(),
            Event::InitDone => (std::mem::take(&mut self.listed), ReconcilePriority::Background),
        };
        clusters.iter().for_each(|cluster| self.queue.request_reconcile(cluster, priority));
        clusters
    }
}

/// Returns the cluster that an object belongs to. Uses labels, because PVCs and pods are not directly owned by the
/// cluster.
pub(super) fn owning_cluster(object: &impl Resource) -> Option<ClusterKey> {
    // The log archiver pod has no instance label, so that no Service of the user selects it.
    let labels = object.labels();
    let cluster = labels.get(INSTANCE_LABEL).or_else(|| labels.get(BACKUP_SOURCE_CLUSTER_LABEL))?;
    Some((object.namespace()?, cluster.clone()))
}

/// Whether a change of an EtcdCluster needs a reconcile. A change of the status does not, because two operators that
/// write different statuses would otherwise trigger each other's reconciles forever.
pub(super) fn needs_reconcile(before: &EtcdCluster, after: &EtcdCluster) -> bool {
    let version = DesiredStateFingerprint::from_cluster;
    version(before) != version(after)
        || before.annotations() != after.annotations()
        || before.labels() != after.labels()
        || before.shard_lease_name() != after.shard_lease_name()
}

/// Whether a change of an EtcdBackup needs a reconcile. Ignores `status.message` and `status.reason`, because two
/// operators that disagree on why a backup waits would otherwise trigger each other forever. A waiting backup is still
/// reconciled, on a timer.
pub(super) fn does_backup_change_need_reconcile(before: &EtcdBackup, after: &EtcdBackup) -> bool {
    let without_wait_reason = |backup: &EtcdBackup| {
        let mut backup = backup.clone();
        backup.metadata.resource_version = None;
        if let Some(status) = &mut backup.status {
            status.message = None;
            status.reason = None;
        }
        backup
    };
    without_wait_reason(before) != without_wait_reason(after)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn backup(version: &str, status: &Value) -> EtcdBackup {
        serde_json::from_value(json!({
            "apiVersion": "etcd.etcd.io/v1alpha1",
            "kind": "EtcdBackup",
            "metadata": {"name": "nightly", "resourceVersion": version},
            "spec": {"clusterRef": {"name": "demo"}},
            "status": status,
        }))
        .unwrap()
    }

    #[test]
    fn a_backup_is_reconciled_unless_only_its_wait_reason_changed() {
        let before = backup("1", &json!({"reason": "NotStarted", "message": "a"}));
        let triggers =
            |status: Value| does_backup_change_need_reconcile(&before, &backup("2", &status));
        assert!(!triggers(json!({"reason": "NoHealthyMember", "message": "b"})));
        assert!(triggers(json!({"attempts": 1})));
        assert!(triggers(json!({"phase": "Completed"})));
        let mut edited = before.clone();
        edited.metadata.generation = Some(2);
        assert!(does_backup_change_need_reconcile(&before, &edited));
    }
}
