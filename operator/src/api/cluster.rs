//! The `EtcdCluster` spec and its defaults.
//!
//! Invariants: invalid fields never fail deserialization. They are recorded in the spec as validation errors.

use std::{
    hash::{DefaultHasher, Hash, Hasher},
    sync::LazyLock,
};

use k8s_openapi::{
    api::core::v1::ResourceRequirements, apimachinery::pkg::api::resource::Quantity,
};
use kube::{CustomResource, CustomResourceExt, KubeSchema, ResourceExt};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

use super::{
    BackupOptions, Bootstrap, ClientService, Defragmentation, EtcdClusterStatus, EtcdOptions,
    Maintenance, NetworkPolicyOptions, PodMetadata, PodTemplate, Storage, TlsOptions,
    encryption::{mentions_encryption, redact_secret_keys},
    input::{ParsedSpec, spec_schema},
    omitted_fields::OmittedFields,
    pod_template::OPERATOR_METADATA_KEY_PREFIX,
    schema,
    version::DEFAULT_VERSION,
};
use crate::k8s::spec_filter::OversizedSpec;

/// The maximum number of members. Every write waits for a majority of the voters, so larger clusters are only slower.
pub(crate) const MAX_CLUSTER_SIZE: u32 = 9;

pub(crate) const DEFAULT_IMAGE: &str = "gcr.io/etcd-development/etcd";

/// The EtcdCluster annotation that stops the operator from changing the cluster's members.
pub const PAUSED_ANNOTATION: &str = "etcd.etcd.io/paused";

/// The EtcdCluster annotation that fences members: etcd is stopped, but their pods and volumes are kept. The value is a
/// comma-separated list of member names.
pub const FENCED_ANNOTATION: &str = "etcd.etcd.io/fenced";

/// Desired state of the etcd cluster.
#[derive(CustomResource, KubeSchema, Serialize, Clone, Debug, PartialEq)]
#[kube(
    group = "etcd.etcd.io",
    version = "v1alpha1",
    kind = "EtcdCluster",
    plural = "etcdclusters",
    singular = "etcdcluster",
    shortname = "etcd",
    namespaced,
    status = "EtcdClusterStatus",
    derive = "PartialEq",
    scale(
        spec_replicas_path = ".spec.size",
        status_replicas_path = ".status.replicas",
        label_selector_path = ".status.selector"
    ),
    printcolumn(name = "Phase", type_ = "string", json_path = ".status.phase"),
    printcolumn(name = "Size", type_ = "integer", json_path = ".spec.size"),
    printcolumn(name = "Ready", type_ = "integer", json_path = ".status.readyReplicas"),
    printcolumn(name = "Version", type_ = "string", json_path = ".status.version"),
    printcolumn(
        name = "Health",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Degraded\")].reason"
    ),
    printcolumn(
        name = "Message",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Degraded\")].message",
        priority = 1
    ),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    validation = Rule::new("size(self.metadata.name) <= 45").message(
        "metadata.name must have 45 characters or fewer, because members and Services are named \
         after the cluster"
    ),
    validation = Rule::new("self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')").message(
        "metadata.name must begin with a letter and have only lower-case letters, digits and `-`, \
         because Services are named after the cluster"
    ),
    // Only the name is validated here, because it cannot change on an existing object. Tools that force-apply a
    // manifest treat a rejection as an immutable field, delete the cluster and create an empty one. Spec errors are
    // therefore reported in a condition.
)]
#[serde(rename_all = "camelCase")]
pub struct EtcdClusterSpec {
    /// Number of members, 0 to 9. 0 stops the cluster and keeps its volumes. If unset, 3, or the last size if that is larger.
    #[serde(default = "default_size")]
    #[schemars(range(min = 0, max = 9))]
    pub size: u32,

    /// Version of etcd, for example 3.6.18. It may be changed to any supported patch release, and to the next or
    /// the previous minor release; members are then restarted one at a time. If unset, a running cluster keeps its version.
    #[serde(default = "default_version")]
    #[schemars(length(max = 32))]
    pub version: String,

    /// Container image of etcd. Without a tag or digest, the tag is `v` followed by the version. If unset, a running
    /// cluster keeps the last image that its members ran.
    #[serde(default = "default_image")]
    #[schemars(length(min = 1))]
    pub image: String,

    /// Persistent storage of the members.
    #[serde(default)]
    pub storage: Storage,

    /// Resource requests and limits of each member's container. A memory limit also sets GOMEMLIMIT, to
    /// 90 % of it.
    #[serde(default = "default_resources")]
    #[schemars(schema_with = "schema::resources_schema")]
    pub resources: ResourceRequirements,

    /// Configuration options of etcd.
    #[serde(default)]
    pub options: EtcdOptions,

    /// Whether the operator defragments members to reclaim the space that compaction has freed. Defaults to Automatic.
    /// While a member is defragmented, it serves no requests, for about one second per 100 MiB of data. A leader
    /// transfers its leadership first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub defragmentation: Option<Defragmentation>,

    /// Restricts the times at which the operator may restart or defragment healthy members. If unset, any time is
    /// allowed. Repairs and scaling are never restricted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub maintenance: Option<Maintenance>,

    /// How long a voter may be down before the operator replaces it, such as 2h, or Never. Defaults to 30m. The operator
    /// replaces it only if the cluster has quorum and a successor has room, and retains its volume.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 32))]
    pub replace_member_after: Option<String>,
    /// Labels and annotations for every object that the operator creates. The same key in `podTemplate`, `storage` or
    /// `clientService` takes precedence. A change restarts the members, like one of `podTemplate.metadata`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub common_metadata: Option<PodMetadata>,

    /// Labels, annotations and scheduling of the member pods.
    #[serde(default)]
    pub pod_template: PodTemplate,

    /// The Service for clients. By default, it is of type ClusterIP.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_service: Option<ClientService>,

    /// TLS for client and peer connections. If unset, a new cluster requires TLS and client certificates, and a running
    /// cluster keeps its settings. With `mode: Disabled`, anyone who can reach the ports can read and write all data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<TlsOptions>,

    /// If set, the operator creates a NetworkPolicy. Only members may then reach the peer port. `clientsFrom` and
    /// `metricsFrom` list the sources that may reach the client and metrics ports. To remove the policy, set this
    /// field to false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub network_policy: Option<NetworkPolicyOptions>,

    /// Backup configuration of the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<BackupOptions>,

    /// Source of the cluster's initial data. If unset, the cluster starts empty.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bootstrap: Option<Bootstrap>,

    /// The validation errors found while deserializing the spec.
    #[serde(skip_serializing_if = "super::always_skip_serializing")]
    #[schemars(skip)]
    pub(crate) refused: Vec<super::SpecError>,

    /// Whether the spec is invalid but seems to request encryption. If so, backups pause rather than run unencrypted.
    #[serde(skip_serializing_if = "super::always_skip_serializing")]
    #[schemars(skip)]
    pub(crate) encryption_unclear: bool,

    #[serde(skip_serializing_if = "super::always_skip_serializing")]
    #[schemars(skip)]
    pub(crate) omitted: OmittedFields,
}

impl<'de> Deserialize<'de> for EtcdClusterSpec {
    /// Parses the spec leniently (see [`super::input`]). Invalid fields become errors in the `refused` field.
    fn deserialize<D: Deserializer<'de>>(written: D) -> Result<Self, D::Error> {
        static SCHEMA: LazyLock<Value> = LazyLock::new(|| spec_schema(&EtcdCluster::crd()));
        let mut written = Value::deserialize(written)?;
        redact_secret_keys(&mut written);
        let wants_encryption = OversizedSpec::from_spec(&written)
            .map_or_else(|| mentions_encryption(&written), |it| it.mentions_encryption);
        let mut input = ParsedSpec::parse(written, &SCHEMA);
        let omitted = OmittedFields::find(|path| input.mentions(path));
        let version: Option<String> = input.take_field("version");
        let mut spec = Self {
            size: input.take_field("size").unwrap_or_else(default_size),
            // Accept the `v` prefix that image tags have.
            version: version
                .map_or_else(default_version, |it| it.trim_start_matches(['v', 'V']).to_owned()),
            image: input.take_field("image").unwrap_or_else(default_image),
            storage: input.take_field("storage").unwrap_or_default(),
            resources: input.take_field("resources").unwrap_or_else(default_resources),
            options: input.take_field("options").unwrap_or_default(),
            defragmentation: input.take_field("defragmentation"),
            maintenance: input.take_field("maintenance"),
            replace_member_after: input.take_field("replaceMemberAfter"),
            pod_template: input.take_field("podTemplate").unwrap_or_default(),
            common_metadata: input.take_field("commonMetadata"),
            client_service: input.take_field("clientService"),
            tls: input.take_field("tls"),
            network_policy: input.take_field("networkPolicy"),
            backup: input.take_field("backup"),
            bootstrap: input.take_field("bootstrap"),
            refused: Vec::new(),
            encryption_unclear: false,
            omitted,
        };
        spec.refused = input.parse_errors_or_validate(|| spec.validation_errors());
        if spec.refused.is_empty() {
            // Members, backup pods and drills must all read the same scheduling fields.
            spec.pod_template = spec.pod_template.with_spec_fields_moved_to_top_level();
        }
        spec.encryption_unclear = wants_encryption && !spec.refused.is_empty();
        Ok(spec)
    }
}

impl EtcdCluster {
    /// Whether the cluster has been bootstrapped, that is, its status has an etcd cluster ID.
    pub(crate) fn is_bootstrapped(&self) -> bool {
        self.status.as_ref().is_some_and(|status| status.cluster_id.is_some())
    }

    /// Returns `spec.size`, or the current number of members if a running cluster omits that field.
    #[must_use]
    pub fn desired_or_current_size(&self) -> u32 {
        let is_kept = self.is_bootstrapped() && !self.spec.omitted.is_written("size");
        self.status.as_ref().filter(|_| is_kept).map_or(self.spec.size, |it| it.replicas)
    }

    /// Whether the `paused` annotation is set to anything other than `false`, `no`, `off` or `0`.
    #[must_use]
    pub fn is_paused(&self) -> bool {
        let is_off = |value: &str| ["false", "no", "off", "0"].contains(&value);
        let value = self.annotations().get(PAUSED_ANNOTATION);
        value.is_some_and(|it| !is_off(&it.trim().to_lowercase()))
    }

    /// Returns the names of the members that the user has asked to stop with the `fenced` annotation. The names are not
    /// validated.
    #[must_use]
    pub fn fenced_member_names(&self) -> Vec<String> {
        let list = self.annotations().get(FENCED_ANNOTATION);
        let names = list.into_iter().flat_map(|names| names.split([',', ' ']));
        names.map(str::trim).filter(|name| !name.is_empty()).map(str::to_owned).collect()
    }

    /// Hashes the `etcd.etcd.io/` annotations, which hold the user's requests and approvals. Editing them does not
    /// change the generation.
    pub(crate) fn hash_request_annotations(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        let annotations = self.annotations().iter();
        annotations
            .filter(|(key, _)| key.starts_with(OPERATOR_METADATA_KEY_PREFIX))
            .for_each(|annotation| annotation.hash(&mut hasher));
        hasher.finish()
    }

    pub(crate) fn shard_lease_name(&self) -> Option<&str> {
        self.status.as_ref()?.shard_lease.as_deref()
    }

    /// Returns the name in `spec.bootstrap.join.secretRef`.
    pub(crate) fn join_secret_name(&self) -> Option<&str> {
        Some(&self.spec.bootstrap.as_ref()?.join.as_ref()?.secret_ref.as_ref()?.name)
    }
}

/// A fingerprint of an EtcdCluster's desired state. It changes when the spec is edited, or when the cluster is paused,
/// resumed, deleted or recreated.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct DesiredStateFingerprint {
    pub uid: Option<String>,
    pub generation: Option<i64>,
    /// Whether the cluster has a deletion timestamp.
    pub deleting: bool,
    pub paused: bool,
}

impl DesiredStateFingerprint {
    #[must_use]
    pub(crate) fn from_cluster(cluster: &EtcdCluster) -> Self {
        let metadata = &cluster.metadata;
        Self {
            uid: metadata.uid.clone(),
            generation: metadata.generation,
            deleting: metadata.deletion_timestamp.is_some(),
            paused: cluster.is_paused(),
        }
    }
}

pub(crate) fn default_size() -> u32 {
    3
}

fn default_version() -> String {
    DEFAULT_VERSION.to_owned()
}

fn default_image() -> String {
    DEFAULT_IMAGE.to_owned()
}

/// Returns the default CPU and memory requests of a member. For comparison, a small idle member uses 50 millicores and
/// 35 MiB.
fn default_resources() -> ResourceRequirements {
    let requests = [("cpu", "100m"), ("memory", "128Mi")];
    let requests = requests.map(|(name, amount)| (name.to_owned(), Quantity(amount.to_owned())));
    ResourceRequirements { requests: Some(requests.into()), ..ResourceRequirements::default() }
}
