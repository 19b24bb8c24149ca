//! The type of `spec.storage`, which configures the members' volumes.

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{PodMetadata, schema};

/// One PersistentVolumeClaim for each member.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Storage {
    /// Size of each volume. Increasing the size requires a StorageClass that allows volume expansion. Members then
    /// restart one at a time to get a larger database quota, unless spec.options.quotaBackendBytes is set. Decreasing
    /// the size requires that the database still fits. Members are then replaced one at a time.
    #[serde(default = "default_storage_size")]
    #[schemars(schema_with = "schema::quantity_schema")]
    pub size: Quantity,

    /// StorageClass of the volumes. Defaults to the last value, or else to the default StorageClass. After a change, the operator replaces the
    /// members one at a time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub storage_class_name: Option<String>,

    /// Whether the volumes are kept or deleted when the EtcdCluster is deleted.
    #[serde(default)]
    pub retention_policy: RetentionPolicy,

    /// Labels and annotations to add to the PersistentVolumeClaims, for example for backup or cost tools.
    #[serde(default, skip_serializing_if = "PodMetadata::is_empty")]
    pub metadata: PodMetadata,
}

/// Whether volumes are kept or deleted when their cluster is deleted. Regardless of this policy, removing a single
/// member deletes its volume, because the other members hold all committed data. Members that are removed by a quorum
/// recovery keep their volumes.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum RetentionPolicy {
    /// Volumes are kept after the cluster is deleted. A new cluster does not reuse them automatically.
    #[default]
    Retain,
    /// Volumes are deleted with the cluster.
    Delete,
}

impl Default for Storage {
    fn default() -> Self {
        Self {
            size: default_storage_size(),
            storage_class_name: None,
            retention_policy: RetentionPolicy::default(),
            metadata: PodMetadata::default(),
        }
    }
}

fn default_storage_size() -> Quantity {
    Quantity("1Gi".to_owned())
}
