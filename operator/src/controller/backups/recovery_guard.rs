//! Marks a backup pod as failed if a quorum recovery happened while it was pending, so that the pod is replaced.
//!
//! A quorum recovery can lower etcd's revision, so revisions alone do not show which backup is the newest. Each backup
//! therefore also records the number of recoveries so far. That number is fixed when the backup pod is created. A pod
//! from before a recovery would record an outdated number, and a restore could then mistake an older backup for the
//! newest.

use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use serde_json::{Value, json};

use crate::{
    api::EtcdCluster,
    observe::{AgentPod, AgentState, agent_pod_view},
};

/// Annotation on a backup pod: the cluster's quorum recovery count when the pod was created. Absent for 0.
const RECOVERY_COUNT_ANNOTATION: &str = "etcd.etcd.io/recoveries";

pub(super) fn quorum_recovery_count(cluster: &EtcdCluster) -> u32 {
    cluster.status.as_ref().map_or(0, |it| it.recoveries)
}

pub(super) fn annotate_recovery_count(pod: &mut Value, cluster: &EtcdCluster) {
    if quorum_recovery_count(cluster) > 0 {
        pod["metadata"]["annotations"][RECOVERY_COUNT_ANNOTATION] =
            json!(quorum_recovery_count(cluster).to_string());
    }
}

/// Returns a backup pod's state. A pod is reported as failed if a quorum recovery happened while it was pending.
pub(super) fn backup_pod_state(pod: &Pod, cluster: Option<&EtcdCluster>) -> AgentPod {
    let mut view = agent_pod_view(pod);
    let recorded = pod.annotations().get(RECOVERY_COUNT_ANNOTATION);
    let recorded = recorded.and_then(|it| it.parse().ok()).unwrap_or(0);
    let is_pending = pod.status.as_ref().and_then(|it| it.phase.as_deref()) == Some("Pending");
    if is_pending && cluster.is_some_and(|it| quorum_recovery_count(it) > recorded) {
        let message =
            "the backup pod must be recreated, because a quorum recovery rebuilt the cluster while \
             the pod was pending"
                .to_owned();
        view.state = AgentState::Failed { message, finished: view.created };
    }
    view
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cluster(recoveries: u32) -> EtcdCluster {
        let cluster = json!({"metadata": {}, "spec": {}, "status": {"recoveries": recoveries}});
        serde_json::from_value(cluster).expect("a cluster")
    }

    #[test]
    fn only_a_pending_pod_from_before_a_recovery_counts_as_failed() {
        let has_failed = |phase: &str, then: u32, now: u32| {
            let mut pod = json!({"metadata": {"name": "b"}, "status": {"phase": phase}});
            annotate_recovery_count(&mut pod, &cluster(then));
            let pod = serde_json::from_value(pod).expect("a pod");
            matches!(backup_pod_state(&pod, Some(&cluster(now))).state, AgentState::Failed { .. })
        };
        assert!(has_failed("Pending", 0, 1) && has_failed("Pending", 1, 2));
        assert!(!has_failed("Pending", 1, 1) && !has_failed("Running", 0, 1));
    }
}
