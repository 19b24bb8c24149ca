//! Creates, numbers and prunes a Deployment's ReplicaSets.
//!
//! Invariants: equal templates share one ReplicaSet, so a rollback reuses an old one and renumbers it as the newest.

use serde_json::{Value, json};

use super::{DeploymentSyncContext, status::ProgressingReason};
use crate::{
    api::resource::REPLICA_SETS,
    controllers::{
        client::ApiResult,
        object::{Meta, controller_reference, ensure_object_at},
        workload::{integer_at, is_namespace_terminating_error, template_hash},
    },
};

const POD_TEMPLATE_HASH_LABEL: &str = "pod-template-hash";
const REVISION_ANNOTATION: &str = "deployment.kubernetes.io/revision";
const HISTORY_ANNOTATION: &str = "deployment.kubernetes.io/revision-history";
pub(super) const DESIRED_REPLICAS_ANNOTATION: &str = "deployment.kubernetes.io/desired-replicas";
pub(super) const MAX_REPLICAS_ANNOTATION: &str = "deployment.kubernetes.io/max-replicas";

const NON_INHERITED_ANNOTATIONS: [&str; 5] = [
    "kubectl.kubernetes.io/last-applied-configuration",
    REVISION_ANNOTATION,
    HISTORY_ANNOTATION,
    DESIRED_REPLICAS_ANNOTATION,
    MAX_REPLICAS_ANNOTATION,
];

const MAX_NAME_LENGTH: usize = 253;

pub(super) fn integer_annotation(object: &Value, key: &str) -> Option<i64> {
    object.annotation(key)?.parse::<i32>().ok().map(i64::from)
}

pub(super) fn set_annotation(object: &mut Value, key: &str, value: impl ToString) {
    object["metadata"]["annotations"][key] = value.to_string().into();
}

pub(super) fn replica_set_revision(set: &Value) -> i64 {
    integer_annotation(set, REVISION_ANNOTATION).unwrap_or(0)
}

pub(super) fn has_same_template(set: &Value, deployment: &Value) -> bool {
    template_with_hash(set, "") == template_with_hash(deployment, "")
}

fn template_with_hash(owner: &Value, hash: &str) -> Value {
    let mut template = owner["spec"]["template"].clone();
    template["metadata"]["labels"][POD_TEMPLATE_HASH_LABEL] = hash.into();
    template
}

impl DeploymentSyncContext<'_, '_> {
    /// Brings the ReplicaSet of the current pod template up to date, if it exists. The ReplicaSet gets the highest
    /// revision number, and the Deployment's annotations and `minReadySeconds`.
    pub(super) fn sync_new_replica_set(&mut self) -> ApiResult {
        let Some(new) = self.new else { return Ok(()) };
        let mut set = (*self.sets[new]).clone();
        self.copy_settings_and_bump_revision(&mut set);
        if set != *self.sets[new] {
            self.sets[new] = self.cluster.update(&REPLICA_SETS, set)?;
        }
        let revision = replica_set_revision(&self.sets[new]);
        set_annotation(&mut self.deployment, REVISION_ANNOTATION, revision);
        if self.deployment.condition("Progressing").is_none() {
            let message = format!("Found new replica set {:?}", self.sets[new].name());
            self.set_progressing_condition(ProgressingReason::FoundNewReplicaSet, &message);
        }
        Ok(())
    }

    fn copy_settings_and_bump_revision(&self, set: &mut Value) {
        let annotations = self.deployment["metadata"]["annotations"].as_object();
        for (key, value) in annotations.into_iter().flatten() {
            if !NON_INHERITED_ANNOTATIONS.contains(&key.as_str()) {
                set["metadata"]["annotations"][key] = value.clone();
            }
        }
        let old_sets = self.old_replica_set_indexes().into_iter();
        let newest_old = old_sets.map(|old| replica_set_revision(&self.sets[old])).max();
        let (current, next) = (replica_set_revision(set), newest_old.unwrap_or(0) + 1);
        if current < next {
            if current > 0 {
                let earlier = set.annotation(HISTORY_ANNOTATION).map(|it| format!("{it},"));
                let history = format!("{}{current}", earlier.unwrap_or_default());
                set_annotation(set, HISTORY_ANNOTATION, history);
            }
            set_annotation(set, REVISION_ANNOTATION, next);
        }
        let spec = ensure_object_at(set, &["spec"]);
        match self.deployment["spec"].get("minReadySeconds") {
            Some(seconds) => spec.insert("minReadySeconds".to_owned(), seconds.clone()),
            None => spec.remove("minReadySeconds"),
        };
    }

    /// Returns the index of the ReplicaSet of the current template. If there is none, creates it with `size` replicas.
    pub(super) fn ensure_new_replica_set(&mut self, size: i64) -> ApiResult<usize> {
        if let Some(new) = self.new {
            return Ok(new);
        }
        let mut set = self.build_replica_set(size);
        while self.cluster.get(&REPLICA_SETS, set.namespace(), set.name()).is_some() {
            let collisions = integer_at(&self.deployment, "/status/collisionCount");
            self.deployment["status"]["collisionCount"] = (collisions + 1).into();
            set = self.build_replica_set(size);
        }
        let name = set.name().to_owned();
        let set = self.cluster.create(&REPLICA_SETS, set).inspect_err(|error| {
            if !is_namespace_terminating_error(error) {
                let message = format!("Failed to create new replica set {name:?}: {error}");
                self.set_progressing_condition(ProgressingReason::ReplicaSetCreateError, &message);
                self.cluster.record_warning(&self.deployment, "ReplicaSetCreateError", &message);
            }
        })?;
        self.record_scaling_event(&name, 0, size);
        set_annotation(&mut self.deployment, REVISION_ANNOTATION, replica_set_revision(&set));
        let message = format!("Created new replica set {name:?}");
        self.set_progressing_condition(ProgressingReason::NewReplicaSetCreated, &message);
        self.sets.push(set);
        Ok(*self.new.insert(self.sets.len() - 1))
    }

    fn build_replica_set(&self, size: i64) -> Value {
        let deployment = &self.deployment;
        let collisions = integer_at(deployment, "/status/collisionCount");
        let hash = template_hash(&deployment["spec"]["template"], collisions);
        let template = template_with_hash(deployment, &hash);
        let mut selector = deployment["spec"]["selector"].clone();
        selector["matchLabels"][POD_TEMPLATE_HASH_LABEL] = hash.as_str().into();
        let prefix: String =
            deployment.name().chars().take(MAX_NAME_LENGTH - 1 - hash.len()).collect();
        let mut set = json!({
            "metadata": {
                "name": format!("{prefix}-{hash}"), "namespace": deployment.namespace(),
                "labels": template["metadata"]["labels"],
                "ownerReferences": [controller_reference("apps/v1", "Deployment", deployment)],
            },
            "spec": {"selector": selector, "template": template},
        });
        self.copy_settings_and_bump_revision(&mut set);
        self.set_replicas_and_annotations(&mut set, size);
        set
    }

    /// Deletes the oldest ReplicaSets in excess of `revisionHistoryLimit`, unless they still have pods.
    pub(super) fn truncate_history(&mut self) -> ApiResult {
        let limit = integer_at(&self.deployment, "/spec/revisionHistoryLimit");
        let mut old = self.old_replica_set_indexes();
        old.retain(|index| !self.sets[*index].is_terminating());
        old.sort_by_key(|index| replica_set_revision(&self.sets[*index]));
        old.truncate(old.len().saturating_sub(usize::try_from(limit).unwrap_or(usize::MAX)));
        for index in old {
            let set = &self.sets[index];
            let is_observed = integer_at(set, "/status/observedGeneration") >= set.generation();
            let has_pods = integer_at(set, "/status/replicas") != 0;
            if is_observed && self.replica_set_size(index) == 0 && !has_pods {
                self.cluster.delete(&REPLICA_SETS, set)?;
            }
        }
        Ok(())
    }
}
