//! Sets the annotations with which a user approves or requests an action, such as a quorum recovery.
//!
//! The operator asks for approval by putting a `kubectl annotate` command in a status condition. The simulated user
//! sets exactly that annotation, without checking whether the operator still asks for it.

use chaos::{
    inspect::pods,
    world::{WorldOperationError, WorldResult},
};
use operator::cluster::identity::RESTART_ANNOTATION;
use serde_json::{Value, json};

use super::{
    KubeErrorContext, User, UserResult,
    manual_edits::{PODS, merge_patch},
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
        find_requested_approval_annotation(&found.data["status"]).ok_or_else(|| {
            WorldOperationError::Kubernetes {
                doing: "find the operator's approval request in the EtcdCluster's status"
                    .to_owned(),
                why: "no condition message contains a `kubectl annotate` command".to_owned(),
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

/// Finds a `kubectl annotate` command, quoted in backticks, in the status's condition messages, and returns its
/// `KEY=VALUE`. If the status offers both a restore and a quorum recovery, picks the quorum recovery.
fn find_requested_approval_annotation(status: &Value) -> Option<ApprovalAnnotation> {
    let conditions = status["conditions"].as_array()?.iter();
    conditions
        .filter_map(|condition| condition["message"].as_str())
        .flat_map(|message| message.split('`').skip(1).step_by(2))
        .filter(|command| command.starts_with("kubectl annotate "))
        .filter_map(|command| command.split(' ').next_back()?.split_once('='))
        .min_by_key(|(key, _)| *key != operator::cluster::identity::RECOVER_QUORUM_ANNOTATION)
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_approval_from_condition_message() {
        let advice = "2 of 3 are lost; `x`; `kubectl annotate a=b`; or: `kubectl annotate etcdcluster demo -n a --overwrite \
                      etcd.etcd.io/recover-quorum=1f/1`";
        let status = json!({"conditions": [{"message": "fine"}, {"message": advice}]});
        let expected = ("etcd.etcd.io/recover-quorum".to_owned(), "1f/1".to_owned());
        assert_eq!(find_requested_approval_annotation(&status), Some(expected));
        assert_eq!(find_requested_approval_annotation(&json!({})), None);
    }
}
