//! What a user says by annotations, such as the word by which he approves that a cluster starts anew from a survivor.
//!
//! Owns: reading that word from the advice in the status, and giving it.
//! Always holds: it is given exactly as it was asked for, whenever that was.
//! Deliberately does not know: what it says, and whether it is still needed.

use k8s_openapi::api::core::v1::Pod;
use kube::{
    Api,
    api::{Patch, PatchParams},
};
use operator::identity::RESTART_ANNOTATION;
use serde_json::{Value, json};

use super::{User, failed};
use crate::{
    kubectl::pods,
    world::{Done, WorldFailed},
};

/// An annotation: its key and its value.
pub(super) type Word = (String, String);

impl User {
    /// Gives the word that the status asks for.
    pub(crate) async fn approve(&self, cluster: &str) -> Done {
        self.give(cluster, &self.asked_for(cluster).await?).await
    }

    /// Keeps it for later.
    pub(crate) async fn note_approval(&self, cluster: &str) -> Done {
        *self.noted.lock() = Some(self.asked_for(cluster).await?);
        Ok(())
    }

    /// Gives the one that was kept, whatever has become of the cluster since.
    pub(crate) async fn approve_as_noted(&self, cluster: &str) -> Done {
        // A file in which none was noted is refused.
        let Some(word) = self.noted.lock().clone() else { return Ok(()) };
        self.give(cluster, &word).await
    }

    async fn asked_for(&self, cluster: &str) -> Result<Word, WorldFailed> {
        let found = self.clusters().get(cluster).await;
        let found = found.map_err(|error| failed("read the EtcdCluster", error))?;
        read(&found.data["status"]).ok_or_else(|| WorldFailed::Kubernetes {
            doing: "find the word that the status asks for".to_owned(),
            why: "no condition names a command with an annotation".to_owned(),
        })
    }

    /// Sets an annotation, or takes it away.
    pub(crate) async fn annotate(&self, cluster: &str, key: &str, value: Option<String>) -> Done {
        let patch = Patch::Merge(json!({"metadata": {"annotations": {key: value}}}));
        let patched = self.clusters().patch(cluster, &PatchParams::default(), &patch).await;
        patched.map(drop).map_err(|error| failed("annotate the EtcdCluster", error))
    }

    /// Annotates all pods of members, as `kubectl annotate pod -l` does.
    pub(crate) async fn have_restarted(&self, cluster: &str) -> Done {
        let (kube, doing) = (self.world.kube(), "annotate the members' pods");
        let found = pods::read(kube.clone(), &self.namespace, cluster, None).await?;
        let api: Api<Pod> = Api::namespaced(kube, &self.namespace);
        let patch = Patch::Merge(json!({"metadata": {"annotations": {RESTART_ANNOTATION: ""}}}));
        for (pod, _) in found {
            let patched = api.patch(&pod.name, &PatchParams::default(), &patch).await;
            patched.map_err(|error| failed(doing, error))?;
        }
        Ok(())
    }

    async fn give(&self, cluster: &str, (key, value): &Word) -> Done {
        self.annotate(cluster, key, Some(value.clone())).await
    }
}

/// `KEY` and `VALUE` of a command `kubectl annotate ... KEY=VALUE` in back-quotes. The approval of a quorum recovery comes
/// before other commands, such as a restore that the advice lists first.
fn read(status: &Value) -> Option<Word> {
    let conditions = status["conditions"].as_array()?.iter();
    conditions
        .filter_map(|condition| condition["message"].as_str())
        .flat_map(|message| message.split('`').skip(1).step_by(2))
        .filter(|command| command.starts_with("kubectl annotate "))
        .filter_map(|command| command.split(' ').next_back()?.split_once('='))
        .min_by_key(|(key, _)| *key != operator::identity::RECOVERY_ANNOTATION)
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_word_is_the_one_in_the_advice() {
        let advice = "2 of 3 are lost; `x`; `kubectl annotate a=b`; or: `kubectl annotate etcdcluster demo -n a --overwrite \
                      etcd.etcd.io/recover-quorum=1f/1`";
        let status = json!({"conditions": [{"message": "fine"}, {"message": advice}]});
        let expected = ("etcd.etcd.io/recover-quorum".to_owned(), "1f/1".to_owned());
        assert_eq!(read(&status), Some(expected));
        assert_eq!(read(&json!({})), None);
    }
}
