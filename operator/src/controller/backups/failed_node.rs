//! Keeps backup pods on a failed node from blocking later backups.
//!
//! Invariants: two backup pods can run at once without harm, so a pod is given up without proof that it has stopped.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::Api;
use tracing::warn;

use super::{BackupContext, cluster_namespace_and_name};
use crate::{
    api::EtcdBackup,
    error::error_chain_to_string,
    execute::force_delete,
    k8s::lookup::find_by_name,
    observe::{AgentPod, AgentState, agent_pod_view},
    resources::backup::agent_pod::ACTIVE_DEADLINE_SECONDS,
};

/// How long Kubernetes has to remove a pod from a failed node, before the operator does.
const FAILED_NODE_TIMEOUT: SignedDuration = SignedDuration::from_mins(2);

fn is_overdue(since: Timestamp, now: Timestamp) -> bool {
    now.duration_since(since) >= FAILED_NODE_TIMEOUT
}

impl BackupContext {
    /// Marks a running pod as failed if its node has. Kubernetes never evicts a pod that tolerates the failure without
    /// a time limit, as the pods of earlier releases can.
    pub(super) async fn mark_failed_if_node_failed(&self, pod: &mut AgentPod) {
        let now = self.backend.clock.now();
        let is_running = !pod.terminating && matches!(pod.state, AgentState::Running { .. });
        let created = pod.created.filter(|it| is_running && is_overdue(*it, now));
        let Some((name, created)) = pod.node.as_ref().zip(created) else { return };
        let has_failed = match find_by_name::<Node>(&Api::all(self.backend.kube.clone()), name)
            .await
        {
            Ok(node) => node.and_then(not_ready_since).is_some_and(|it| is_overdue(it, now)),
            // A namespace-scoped operator cannot read nodes. A live kubelet would have enforced the pod's deadline.
            Err(_) => now.duration_since(created).as_secs() > i64::from(ACTIVE_DEADLINE_SECONDS),
        };
        if has_failed {
            let message = format!("node {name} of the backup pod has failed");
            pod.state = AgentState::Failed { message, finished: Some(created) };
        }
    }

    /// Force-deletes the cluster's backup pods that are stuck terminating. Until they are gone, a `ReadWriteOnce` store
    /// stays attached to their node.
    pub(super) async fn force_delete_stuck_pods(&self, backup: &EtcdBackup) {
        let ([namespace, cluster], now) =
            (cluster_namespace_and_name(backup), self.backend.clock.now());
        for pod in self.pods.objects_by_index_key(&namespace, &cluster) {
            let AgentPod { name, uid, gone_by, .. } = agent_pod_view(&pod);
            if gone_by.is_some_and(|it| is_overdue(it, now))
                && let Err(error) =
                    force_delete::<Pod>(&self.namespaced_api(&namespace), &name, uid).await
            {
                let error = error_chain_to_string(&error);
                warn!(namespace, pod = name, error, "failed to force-delete a backup pod");
            }
        }
    }
}

fn not_ready_since(node: Node) -> Option<Timestamp> {
    let mut conditions = node.status?.conditions?.into_iter();
    Some(conditions.find(|it| it.type_ == "Ready" && it.status != "True")?.last_transition_time?.0)
}
