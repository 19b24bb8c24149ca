//! Tracks the last image that the members have run, which stands in for an omitted `spec.image`.
//!
//! The last valid spec is not enough: removing a wrong image, as a revert in Git does, must bring back the one before it.

use k8s_openapi::api::apps::v1::StatefulSet;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::{image_for_version, image_repository};
use crate::resources::pod::ETCD_CONTAINER;

/// `spec.image`, and the `spec.version` that it was used with.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct WorkingImage {
    pub(super) image: String,
    version: String,
}

impl WorkingImage {
    pub(super) fn from_spec(spec: &Map<String, Value>) -> Option<Self> {
        let field = |name| Some(spec.get(name)?.as_str()?.to_owned());
        Some(Self { image: field("image")?, version: field("version")? })
    }

    /// Whether all pods of `set` have this image, and at least one is ready. `is_settled` says that the operator has
    /// finished its rollout. A pod that was steered to a node never counts as updated.
    pub(super) fn is_run_by(&self, set: &StatefulSet, is_settled: bool) -> bool {
        let is_rolled_out = set.status.as_ref().is_some_and(|it| {
            let is_updated = it.observed_generation == set.metadata.generation
                && it.updated_replicas == Some(it.replicas);
            (is_updated || is_settled) && it.ready_replicas > Some(0)
        });
        let pod = set.spec.as_ref().and_then(|it| it.template.spec.as_ref());
        let etcd = pod.and_then(|it| it.containers.iter().find(|it| it.name == ETCD_CONTAINER));
        let version = self.version.parse().ok();
        let image = version.and_then(|it| image_for_version(&self.image, it, it).ok());
        is_rolled_out && etcd.is_some_and(|it| it.image == image)
    }

    /// Returns the value of `spec.image` for `version`. A tag or digest belongs to one version.
    pub(super) fn for_version(&self, version: &Value) -> &str {
        if *version == self.version { &self.image } else { image_repository(&self.image) }
    }
}
