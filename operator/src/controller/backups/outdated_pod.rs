//! Marks a pending backup pod as failed if it is outdated, so that the operator replaces it. There are two causes:
//!
//! - The pod cannot start, and its settings have changed. A cluster runs one backup at a time, so a pod with a mistyped
//!   Secret name would otherwise block all backups for an hour, even after the user has corrected the spec.
//! - A quorum recovery has happened. It can lower etcd's revision, so each backup also records the number of recoveries,
//!   which is fixed when the pod is created. With an outdated number, a restore could mistake an older backup for the
//!   newest.

use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use serde_json::{Value, json};
use sha1::{Digest, Sha1};

use crate::{
    api::{EtcdBackup, EtcdCluster},
    observe::{AgentPod, AgentState},
    tls::hex,
};

/// Annotation on a backup pod: the hash of its settings when the pod was created. Pods of earlier releases lack it.
const SETTINGS_HASH_ANNOTATION: &str = "etcd.etcd.io/backup-settings";
/// Annotation on a backup pod: the cluster's quorum recovery count when the pod was created. Absent for 0.
const QUORUM_RECOVERY_COUNT_ANNOTATION: &str = "etcd.etcd.io/recoveries";

pub(super) fn quorum_recovery_count(cluster: &EtcdCluster) -> u32 {
    cluster.status.as_ref().map_or(0, |it| it.recoveries)
}

/// The current inputs from which the operator builds a backup pod.
pub(super) struct BackupPodSettings<'a> {
    pub(super) backup: &'a EtcdBackup,
    pub(super) cluster: &'a EtcdCluster,
    pub(super) agent_image: Option<&'a str>,
}

impl BackupPodSettings<'_> {
    /// Records on the pod the settings and the number of quorum recoveries that it starts with, so that a later
    /// reconcile can detect that the pod is outdated.
    pub(super) fn annotate_pod_with_settings(&self, pod: &mut Value) {
        let annotations = &mut pod["metadata"]["annotations"];
        let recoveries = quorum_recovery_count(self.cluster);
        if recoveries > 0 {
            annotations[QUORUM_RECOVERY_COUNT_ANNOTATION] = json!(recoveries.to_string());
        }
        annotations[SETTINGS_HASH_ANNOTATION] = json!(self.hash());
    }

    pub(super) fn mark_failed_if_pod_outdated(&self, view: &mut AgentPod, pod: &Pod) {
        if pod.status.as_ref().and_then(|it| it.phase.as_deref()) != Some("Pending") {
            return;
        }
        let annotation = |key| pod.annotations().get(key);
        let recoveries =
            annotation(QUORUM_RECOVERY_COUNT_ANNOTATION).and_then(|it| it.parse().ok());
        let is_stuck = matches!(view.state, AgentState::Running { trouble: Some(_) });
        let message = if quorum_recovery_count(self.cluster) > recoveries.unwrap_or(0) {
            "the backup pod must be recreated, because a quorum recovery rebuilt the cluster while \
             the pod was pending"
        } else if is_stuck
            && annotation(SETTINGS_HASH_ANNOTATION).is_some_and(|it| *it != self.hash())
        {
            "the backup pod could not start. The EtcdCluster, EtcdBackup or operator image has \
             changed since the pod was created, so the operator discarded the pod. Any further \
             attempt uses the new settings"
        } else {
            return;
        };
        view.state = AgentState::Failed { message: message.to_owned(), finished: view.created };
    }

    /// Hashes the settings that can keep a backup pod from starting.
    fn hash(&self) -> String {
        let spec = &self.cluster.spec;
        let settings = json!([
            self.backup.spec,
            spec.backup,
            spec.pod_template,
            spec.resources,
            spec.image,
            spec.version,
            self.agent_image
        ]);
        let common = spec.common_metadata.as_ref().map(|it| json!(it).to_string());
        hex::encode(&Sha1::digest(settings.to_string() + &common.unwrap_or_default())[..8])
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observe::agent_pod_view;

    fn cluster(version: &str, recoveries: u32) -> EtcdCluster {
        let (spec, status) = (json!({"version": version}), json!({"recoveries": recoveries}));
        let cluster = json!({"metadata": {}, "spec": spec, "status": status});
        serde_json::from_value(cluster).expect("a cluster")
    }

    /// Whether a pod that was created for the cluster `old` is outdated for the cluster `new`.
    fn is_outdated(phase: &str, problem: Option<&str>, [old, new]: [EtcdCluster; 2]) -> bool {
        let backup = json!({"metadata": {}, "spec": {"clusterRef": {"name": "demo"}}});
        let backup = &serde_json::from_value(backup).expect("a backup");
        let settings = |cluster| BackupPodSettings { backup, cluster, agent_image: None };
        let mut pod = json!({"metadata": {"name": "b"}, "status": {"phase": phase}});
        settings(&old).annotate_pod_with_settings(&mut pod);
        let pod = serde_json::from_value(pod).expect("a pod");
        let state = AgentState::Running { trouble: problem.map(str::to_owned) };
        let mut view = AgentPod { state, ..agent_pod_view(&pod) };
        settings(&new).mark_failed_if_pod_outdated(&mut view, &pod);
        matches!(view.state, AgentState::Failed { .. })
    }

    #[test]
    fn a_quorum_recovery_replaces_only_pending_pods() {
        let recoveries = |old, new| [cluster("3.6.16", old), cluster("3.6.16", new)];
        assert!(is_outdated("Pending", None, recoveries(0, 1)));
        assert!(is_outdated("Pending", None, recoveries(1, 2)));
        assert!(!is_outdated("Pending", None, recoveries(1, 1)));
        assert!(!is_outdated("Running", None, recoveries(0, 1)));
    }

    #[test]
    fn a_spec_change_replaces_only_stuck_pods() {
        let versions = |new| [cluster("3.6.16", 0), cluster(new, 0)];
        assert!(is_outdated("Pending", Some("Unschedulable"), versions("3.6.17")));
        assert!(!is_outdated("Pending", Some("Unschedulable"), versions("3.6.16")));
        assert!(!is_outdated("Pending", None, versions("3.6.17")));
    }
}
