//! Marks a backup pod as failed if it cannot start and its settings have changed, so that the pod is replaced.
//!
//! A cluster runs one backup at a time. Without this, a pod with a missing toleration or a mistyped Secret name would
//! block all backups for an hour, even after the user has corrected the spec.

use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use serde_json::{Value, json};
use sha1::{Digest, Sha1};

use crate::{
    api::{EtcdBackup, EtcdCluster},
    observe::{AgentPod, AgentState},
    tls::hex,
};

/// Annotation on a backup pod: the [`settings_hash`] when the pod was created. Pods of earlier releases lack it.
const SETTINGS_HASH_ANNOTATION: &str = "etcd.etcd.io/backup-settings";

/// Hashes the settings that can keep a backup pod from starting.
pub(super) fn settings_hash(
    backup: &EtcdBackup,
    cluster: &EtcdCluster,
    agent_image: Option<&str>,
) -> String {
    let spec = &cluster.spec;
    let settings = json!([
        backup.spec,
        spec.backup,
        spec.pod_template,
        spec.resources,
        spec.image,
        spec.version,
        agent_image
    ]);
    hex::encode(&Sha1::digest(settings.to_string())[..8])
}

pub(super) fn annotate_settings_hash(pod: &mut Value, hash: &str) {
    pod["metadata"]["annotations"][SETTINGS_HASH_ANNOTATION] = json!(hash);
}

pub(super) fn fail_if_stuck_and_outdated(view: &mut AgentPod, pod: &Pod, current_hash: &str) {
    let is_pending = pod.status.as_ref().and_then(|it| it.phase.as_deref()) == Some("Pending");
    let is_stuck = is_pending && matches!(view.state, AgentState::Running { trouble: Some(_) });
    if is_stuck
        && pod.annotations().get(SETTINGS_HASH_ANNOTATION).is_some_and(|it| it != current_hash)
    {
        let message =
            "the backup pod did not start, and its settings have changed since it was created"
                .to_owned();
        view.state = AgentState::Failed { message, finished: view.created };
    }
}
