//! What users write: the spec of an `EtcdCluster`.
//!
//! Owns: its fields, and what stands for those that are left out.
//! Always holds: a spec can be read whatever is in it; what cannot be is named in it.

use std::sync::LazyLock;

use k8s_openapi::{
    api::core::v1::ResourceRequirements, apimachinery::pkg::api::resource::Quantity,
};
use kube::{CustomResource, CustomResourceExt, KubeSchema};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

use super::{
    BackupOptions, Bootstrap, ClientService, Defragmentation, EtcdClusterStatus, EtcdOptions,
    Maintenance, NetworkPolicyOptions, PodTemplate, Storage, TlsOptions,
    encryption::{hide_secret_keys, mentions_encryption},
    input::{Input, schema_of_spec},
    schema,
};
use crate::version::DEFAULT_VERSION;

/// Most members that a cluster may have. Every write waits for a majority of the voters, so more
/// members than this only make it slower.
pub const MAX_SIZE: u32 = 9;

/// Annotation of an EtcdCluster: its members are left as they are.
pub const PAUSED: &str = "etcd.etcd.io/paused";

/// Annotation that has the members stopped that it names, with commas between them. Their pods and volumes stay.
pub const FENCED: &str = "etcd.etcd.io/fenced";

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
    printcolumn(name = "Version", type_ = "string", json_path = ".spec.version"),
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
        "metadata.name must have 45 characters or fewer: members and services are named after it"
    ),
    validation = Rule::new("self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')").message(
        "metadata.name must begin with a letter and have only lower-case letters, digits and `-`: Services are named after it"
    ),
    // Only of the name, which nobody can type wrongly into an object that is there. Tools that apply a manifest by
    // force take a refusal for a field that cannot be changed, delete the cluster and make an empty one. So what is
    // wrong with a spec is told in a condition.
)]
#[serde(rename_all = "camelCase")]
pub struct EtcdClusterSpec {
    /// Number of members, 0 to 9. 0 stops the cluster and keeps its volumes.
    #[serde(default = "default_size")]
    #[schemars(range(min = 0, max = 9))]
    pub size: u32,

    /// Version of etcd, for example 3.6.17. It may be changed to any patch release, and to the next or the
    /// previous minor release; members are then restarted one at a time.
    #[serde(default = "default_version")]
    #[schemars(length(max = 32))]
    pub version: String,

    /// Container image of etcd. Without a tag or digest, the tag is `v` followed by the version.
    #[serde(default = "default_image")]
    #[schemars(length(min = 1))]
    pub image: String,

    /// Persistent storage of the members.
    #[serde(default)]
    pub storage: Storage,

    /// Resource requests and limits of each member's container. A memory limit also sets GOMEMLIMIT, to
    /// 90 % of it.
    #[serde(default = "default_resources")]
    #[schemars(schema_with = "schema::resources")]
    pub resources: ResourceRequirements,

    /// Configuration options of etcd.
    #[serde(default)]
    pub options: EtcdOptions,

    /// Whether the operator defragments members, which gives the space back that compaction has freed. A member
    /// answers nobody while that lasts, about a second for 100 MiB; the leader hands over before. Left out, it is
    /// Automatic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub defragmentation: Option<Defragmentation>,

    /// When healthy members may be restarted or defragmented. By default, at any time. What is broken is repaired, and
    /// members are added and removed, whatever this says.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub maintenance: Option<Maintenance>,

    /// Labels, annotations and scheduling of the member pods.
    #[serde(default)]
    pub pod_template: PodTemplate,

    /// The Service for clients. By default, it is of type ClusterIP.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_service: Option<ClientService>,

    /// TLS between clients and members, and among members. Left out, everybody connects without it, and whoever
    /// reaches the ports can read and write everything.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<TlsOptions>,

    /// A NetworkPolicy by which only members reach the port on which members talk to each other, and only those who
    /// are named here the others. Left out, there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub network_policy: Option<NetworkPolicyOptions>,

    /// Backups of the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<BackupOptions>,

    /// With what the cluster begins. Left out, it begins empty.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bootstrap: Option<Bootstrap>,

    /// What was written and cannot be, in words for people.
    #[serde(skip_serializing_if = "super::is_not_written")]
    #[schemars(skip)]
    pub(crate) refused: Vec<super::SpecError>,

    /// Whether encryption was asked for in a spec that cannot be followed. Nothing is stored then.
    #[serde(skip_serializing_if = "super::is_not_written")]
    #[schemars(skip)]
    pub(crate) encryption_unclear: bool,
}

impl<'de> Deserialize<'de> for EtcdClusterSpec {
    /// Never fails for what is in a field; see [`super::input`].
    fn deserialize<D: Deserializer<'de>>(written: D) -> Result<Self, D::Error> {
        static SCHEMA: LazyLock<Value> = LazyLock::new(|| schema_of_spec(&EtcdCluster::crd()));
        let mut written = Value::deserialize(written)?;
        hide_secret_keys(&mut written);
        let wants_encryption = mentions_encryption(&written);
        let mut input = Input::read(written, &SCHEMA);
        let version: Option<String> = input.take("version");
        let mut spec = Self {
            size: input.take("size").unwrap_or_else(default_size),
            // As the tags of images have it.
            version: version
                .map_or_else(default_version, |it| it.trim_start_matches(['v', 'V']).to_owned()),
            image: input.take("image").unwrap_or_else(default_image),
            storage: input.take("storage").unwrap_or_default(),
            resources: input.take("resources").unwrap_or_else(default_resources),
            options: input.take("options").unwrap_or_default(),
            defragmentation: input.take("defragmentation"),
            maintenance: input.take("maintenance"),
            pod_template: input.take("podTemplate").unwrap_or_default(),
            client_service: input.take("clientService"),
            tls: input.take("tls"),
            network_policy: input.take("networkPolicy"),
            backup: input.take("backup"),
            bootstrap: input.take("bootstrap"),
            refused: Vec::new(),
            encryption_unclear: false,
        };
        spec.refused = input.refused();
        if spec.refused.is_empty() {
            spec.refused = spec.broken();
        }
        if spec.refused.is_empty() {
            // Members, backup pods and drills must all read the same scheduling fields.
            spec.pod_template = spec.pod_template.unfolded();
        }
        spec.encryption_unclear = wants_encryption && !spec.refused.is_empty();
        Ok(spec)
    }
}

impl EtcdCluster {
    /// Whether the status has recorded a cluster ID.
    pub(crate) fn has_begun(&self) -> bool {
        let status = self.status.as_ref();
        status.is_some_and(|status| status.cluster_id.is_some())
    }

    /// Whether its members are to be left as they are. Whoever writes anything but a no means it.
    #[must_use]
    pub fn is_paused(&self) -> bool {
        let word = self.metadata.annotations.iter().flatten().find(|(key, _)| *key == PAUSED);
        let is_no = |word: &str| ["false", "no", "off", "0"].contains(&word);
        word.is_some_and(|(_, word)| !is_no(word.trim().to_lowercase().as_str()))
    }
}

impl EtcdCluster {
    /// Members that are to be stopped, as their user calls them.
    #[must_use]
    pub fn fenced(&self) -> Vec<String> {
        let written = self.metadata.annotations.iter().flatten().find(|(key, _)| *key == FENCED);
        let names = written.into_iter().flat_map(|(_, names)| names.split([',', ' ']));
        names.map(str::trim).filter(|name| !name.is_empty()).map(str::to_owned).collect()
    }
}

/// What changes whenever somebody changes what is wanted.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct SpecVersion {
    /// UID of the cluster.
    pub uid: Option<String>,
    /// Generation of its spec.
    pub generation: Option<i64>,
    /// Whether it is being deleted.
    pub deleting: bool,
    /// Whether its members are to be left as they are.
    pub paused: bool,
}

impl SpecVersion {
    /// That of this cluster.
    #[must_use]
    pub fn of(cluster: &EtcdCluster) -> Self {
        let metadata = &cluster.metadata;
        Self {
            uid: metadata.uid.clone(),
            generation: metadata.generation,
            deleting: metadata.deletion_timestamp.is_some(),
            paused: cluster.is_paused(),
        }
    }
}

fn default_size() -> u32 {
    3
}

fn default_version() -> String {
    DEFAULT_VERSION.to_owned()
}

fn default_image() -> String {
    "gcr.io/etcd-development/etcd".to_owned()
}

/// What a small member needs: it idles at 35 MiB, and a twentieth of a core.
fn default_resources() -> ResourceRequirements {
    let requests = [("cpu", "100m"), ("memory", "128Mi")];
    ResourceRequirements {
        requests: Some(
            requests.map(|(name, amount)| (name.to_owned(), Quantity(amount.to_owned()))).into(),
        ),
        ..ResourceRequirements::default()
    }
}
