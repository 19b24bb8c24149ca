//! The `EtcdUser` resource.
//!
//! Invariants: the API server rejects the names `root` and `client`, which are reserved in etcd.

use std::sync::LazyLock;

use k8s_openapi::{
    apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition,
    apimachinery::pkg::apis::meta::v1::Condition,
};
use kube::{CustomResource, CustomResourceExt, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

use super::{
    ClusterReference,
    input::{ParsedSpec, spec_schema},
    prepare_crd_for_installation, schema,
};

/// The maximum number of EtcdUsers of one cluster.
pub(crate) const MAX_USERS_PER_CLUSTER: usize = 1000;

/// Desired state of the user.
#[derive(CustomResource, KubeSchema, Serialize, Clone, Debug, PartialEq)]
#[kube(
    group = "etcd.etcd.io",
    version = "v1alpha1",
    kind = "EtcdUser",
    plural = "etcdusers",
    singular = "etcduser",
    namespaced,
    status = "EtcdUserStatus",
    derive = "PartialEq",
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.clusterRef.name"),
    printcolumn(
        name = "Ready",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Ready\")].status"
    ),
    printcolumn(name = "Secret", type_ = "string", json_path = ".status.secretName"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    validation = Rule::new("size(self.metadata.name) <= 63").message(
        "metadata.name must have 63 characters or fewer, because it becomes the common name (CN) \
         of the user's certificate"
    ),
    validation = Rule::new("!(self.metadata.name in ['root', 'client'])").message(
        "metadata.name must not be root or client. These names are reserved for the operator and \
         for the cluster's shared client certificate"
    ),
)]
#[serde(rename_all = "camelCase")]
pub struct EtcdUserSpec {
    /// The EtcdCluster, in the same namespace. It must require client certificates.
    pub cluster_ref: ClusterReference,
    /// Keys that the user can access. Defaults to none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    pub permissions: Vec<KeyPermission>,

    /// Errors found while parsing and validating the spec.
    #[serde(skip_serializing_if = "super::always_skip_serializing")]
    #[schemars(skip)]
    pub(crate) refused: Vec<super::SpecError>,
}

impl<'de> Deserialize<'de> for EtcdUserSpec {
    /// Parses the spec leniently (see [`super::input`]). Invalid fields become errors in the `refused` field.
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        static SCHEMA: LazyLock<Value> = LazyLock::new(|| spec_schema(&EtcdUser::crd()));
        let mut input = ParsedSpec::parse(Value::deserialize(deserializer)?, &SCHEMA);
        let mut spec = Self {
            cluster_ref: input.take_field("clusterRef").unwrap_or_default(),
            permissions: input.take_field("permissions").unwrap_or_default(),
            refused: Vec::new(),
        };
        spec.refused = input.parse_errors_or_validate(|| spec.validation_errors());
        Ok(spec)
    }
}

/// Access to a single key, or to all keys with a prefix.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct KeyPermission {
    /// A single key. Mutually exclusive with `prefix`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 1024))]
    pub key: Option<String>,
    /// A key prefix, for example `/billing/`. An empty prefix matches all keys.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024))]
    pub prefix: Option<String>,
    /// Operations that the user may perform on the keys.
    #[serde(default)]
    pub access: Access,
}

/// Operations that a user may perform on a key.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum Access {
    /// Read and watch.
    Read,
    /// Put and delete.
    Write,
    /// Read, watch, put and delete.
    #[default]
    ReadWrite,
}

impl Access {
    /// Returns the union of both access levels.
    #[must_use]
    pub(crate) fn union(self, other: Self) -> Self {
        if self == other { self } else { Self::ReadWrite }
    }
}

/// Observed state of the user.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Default)]
#[serde(rename_all = "camelCase")]
pub struct EtcdUserStatus {
    /// Name of the Secret that the user connects with. It contains `ca.crt`, `tls.crt` and `tls.key`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret_name: Option<String>,
    /// Name of the EtcdCluster in which the user exists.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
    /// Generation of the spec that this status reflects.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// Conditions of the user: Ready.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::conditions_schema")]
    pub conditions: Vec<Condition>,
}

/// The CustomResourceDefinition of [`EtcdUser`].
#[must_use]
pub(crate) fn user_crd() -> CustomResourceDefinition {
    prepare_crd_for_installation(EtcdUser::crd())
}
