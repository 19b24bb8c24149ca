//! The type of `spec.podTemplate`: metadata and scheduling of member pods. See [`super::pod_spec`] for the other pod
//! fields.
//!
//! Invariants: the template cannot change etcd's configuration or command. Label and annotation keys that the operator
//! or Kubernetes use to identify pods are rejected.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{
    Affinity, LocalObjectReference, PodSecurityContext, Toleration, TopologySpreadConstraint,
};
use kube::KubeSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::schema;

pub(super) const OPERATOR_METADATA_KEY_PREFIX: &str = "etcd.etcd.io/";

/// Pod labels that users cannot set, because the pod selector uses them or the StatefulSet controller sets them.
const RESERVED_LABELS: [&str; 6] = [
    "app.kubernetes.io/name",
    "app.kubernetes.io/instance",
    "app.kubernetes.io/managed-by",
    "apps.kubernetes.io/pod-index",
    "controller-revision-hash",
    "statefulset.kubernetes.io/pod-name",
];

/// Metadata and scheduling of the member pods. Changing this template restarts the members one at a time.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct PodTemplate {
    /// Labels and annotations to add to the member pods.
    #[serde(default)]
    pub metadata: PodMetadata,

    /// Labels that a node must have to run a member.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::string_map_schema")]
    pub node_selector: BTreeMap<String, String>,

    /// Tolerations of the member pods.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::tolerations_schema")]
    pub tolerations: Vec<Toleration>,

    /// Affinity of the member pods. If podAntiAffinity is unset, members prefer to run on different nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::affinity_schema")]
    pub affinity: Option<Affinity>,

    /// Topology spread constraints of the member pods. By default, members are spread over zones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::topology_spread_constraints_schema")]
    pub topology_spread_constraints: Option<Vec<TopologySpreadConstraint>>,

    /// PriorityClass of the member pods.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub priority_class_name: Option<String>,

    /// Security context of the member pods. By default, etcd runs as user and group 65532. Setting this field removes
    /// that default. On OpenShift, set it to `{}` so that the platform can assign the IDs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::security_context_schema")]
    pub security_context: Option<PodSecurityContext>,

    /// Secrets for pulling the etcd image and, in a quorum recovery, the operator's image.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::image_pull_secrets_schema")]
    pub image_pull_secrets: Vec<LocalObjectReference>,

    /// Any other PodSpec field, such as sidecar containers, volumes or serviceAccountName. To add env, envFrom,
    /// lifecycle or volumeMounts to the etcd container, list a container named `etcd`. To mount the data volume, use
    /// the volume name `data`. etcd ignores ETCD_* variables, even from envFrom: use spec.options instead.
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    #[schemars(schema_with = "schema::free_form_object_schema")]
    pub spec: Map<String, Value>,
}

/// Labels and annotations.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct PodMetadata {
    /// Labels to add.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::string_map_schema")]
    pub labels: BTreeMap<String, String>,

    /// Annotations to add.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::string_map_schema")]
    pub annotations: BTreeMap<String, String>,
}

impl PodMetadata {
    #[must_use]
    pub(crate) fn is_empty(&self) -> bool {
        self.labels.is_empty() && self.annotations.is_empty()
    }

    #[must_use]
    pub(crate) fn first_reserved_key(&self) -> Option<&str> {
        let is_ours = |key: &str| key.starts_with(OPERATOR_METADATA_KEY_PREFIX);
        let mut labels = self.labels.keys();
        let label = labels.find(|key| is_ours(key) || RESERVED_LABELS.contains(&key.as_str()));
        let annotation = || self.annotations.keys().find(|key| is_ours(key));
        label.or_else(annotation).map(String::as_str)
    }
}
