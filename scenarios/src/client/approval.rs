//! Sets the annotations with which a user approves or requests an action, such as a quorum recovery.
//!
//! The operator asks for approval in `status.nextSteps`. The simulated user sets exactly that annotation, without checking
//! whether the operator still asks for it.

use chaos::{
    inspect::pods,
    world::{WorldOperationError, WorldResult},
};
use jiff::Timestamp;
use operator::{
    api::StepAction,
    cluster::identity::{RECOVER_QUORUM_ANNOTATION, RESTART_ANNOTATION},
};
use serde_json::{Value, json};

use super::{
    KubeErrorContext, User, UserResult,
    manual_edits::{PODS, merge_patch},
    next_steps::read_next_steps,
};

/// An approval annotation as `(key, value)`.
pub(super) type ApprovalAnnotation = (String, String);

impl User {
    pub(crate) async fn grant_approval_requested_in_status(&self, cluster: &str) -> WorldResult {
        let (key, value) = self.read_requested_approval(cluster).await?;
        self.annotate_cluster(cluster, &key, Some(value)).await
    }

    pub(crate) async fn remember_requested_approval_for_later(&self, cluster: &str) -> WorldResult {
        *self.saved_approval.lock() = Some(self.read_requested_approval(cluster).await?);
        Ok(())
    }

    /// Sets the approval annotation that `remember_requested_approval_for_later` saved, even if it is now outdated.
    pub(crate) async fn apply_saved_approval_annotation(&self, cluster: &str) -> WorldResult {
        // The parser rejects a scenario that has not saved an approval first.
        let Some((key, value)) = self.saved_approval.lock().clone() else { return Ok(()) };
        self.annotate_cluster(cluster, &key, Some(value)).await
    }

    async fn read_requested_approval(&self, cluster: &str) -> UserResult<ApprovalAnnotation> {
        let found = self.clusters_api().get(cluster).await.context("read the EtcdCluster")?;
        find_requested_approval_annotation(&found.data, self.now()).ok_or_else(|| {
            WorldOperationError::Kubernetes {
                doing: "find the operator's approval request in the EtcdCluster's status"
                    .to_owned(),
                why: "no step in status.nextSteps sets an annotation".to_owned(),
            }
        })
    }

    /// Sets an annotation on the EtcdCluster, or removes it if `value` is `None`.
    pub(crate) async fn annotate_cluster(
        &self,
        cluster: &str,
        key: &str,
        value: Option<String>,
    ) -> WorldResult {
        let patch = json!({"metadata": {"annotations": {key: value}}});
        merge_patch(&self.clusters_api(), cluster, &patch).await.context("annotate the EtcdCluster")
    }

    /// Sets the restart annotation on all member pods, like `kubectl annotate pod -l`.
    pub(crate) async fn request_member_restarts(&self, cluster: &str) -> WorldResult {
        let found =
            pods::list_member_pods(self.world.kube(), &self.namespace, cluster, None).await?;
        let patch = json!({"metadata": {"annotations": {RESTART_ANNOTATION: ""}}});
        for (pod, _) in found {
            let patched = merge_patch(&self.api_for(PODS), &pod.name, &patch).await;
            patched.context("annotate the members' pods")?;
        }
        Ok(())
    }
}

/// Returns the first annotation that a step sets. If the status offers both a restore and a quorum recovery, picks the
/// quorum recovery.
fn find_requested_approval_annotation(
    cluster: &Value,
    now: Timestamp,
) -> Option<ApprovalAnnotation> {
    let actions = read_next_steps(cluster).into_iter().flat_map(|it| it.actions);
    let annotations = actions.filter_map(|action| match action {
        StepAction::Annotate { key, value } => Some((key, value.unwrap_or(now.to_string()))),
        _ => None,
    });
    annotations.min_by_key(|(key, _)| key != RECOVER_QUORUM_ANNOTATION)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quorum_recovery_is_preferred() {
        let step = |key| json!({"actions": [{"annotate": {"key": key, "value": "1f/1"}}]});
        let cluster =
            json!({"status": {"nextSteps": [step("a"), step(RECOVER_QUORUM_ANNOTATION)]}});
        let find = |it| find_requested_approval_annotation(it, Timestamp::UNIX_EPOCH);
        assert_eq!(find(&cluster), Some((RECOVER_QUORUM_ANNOTATION.to_owned(), "1f/1".to_owned())));
        assert_eq!(find(&Value::Null), None);
    }
}
