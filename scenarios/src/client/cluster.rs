//! The EtcdCluster that a scenario file declares before its first step.

use chaos::world::BACKUP_PVC_NAME;
use serde_json::{Value, json};
use simulator::etcd::Version as EtcdVersion;

use crate::inputs::YamlFlowMapping;

/// The etcd backend quota that scenarios use by default. It is no larger than the default volume size, because the
/// operator reports `Degraded` for a quota that does not fit the volume.
const DEFAULT_QUOTA_BYTES: i64 = 1 << 30;

/// etcd's own default backend quota. Clusters that the operator does not manage use it.
const ETCD_DEFAULT_QUOTA_BYTES: i64 = 2 << 30;

/// The initial settings of a scenario's EtcdCluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cluster {
    pub name: String,
    pub size: u32,
    /// The etcd version. The command line can override it.
    pub version: EtcdVersion,
    pub volumes: VolumeRetention,
    /// Whether clients use TLS from the start.
    pub tls: bool,
    /// Whether the spec leaves etcd's backend quota unset, so that the operator derives it from the volume size.
    ///
    /// If false, the spec sets the quota to 1 GiB (2 GiB if the scenario writes over 512 MiB or joins another cluster).
    pub quota_follows: bool,
    /// Further fields of the spec, which override the scenario defaults. `--manifest` always sets this.
    pub spec: Option<YamlFlowMapping>,
}

/// Whether a cluster's volumes are kept or deleted when the cluster is deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VolumeRetention {
    Kept,
    Deleted,
}

impl Cluster {
    pub(crate) fn to_etcd_cluster_spec(&self) -> Value {
        let retention = match self.volumes {
            VolumeRetention::Kept => "Retain",
            VolumeRetention::Deleted => "Delete",
        };
        let mut spec = json!({
            "size": self.size,
            "version": self.version.to_string(),
            "storage": {"size": "1Gi", "retentionPolicy": retention},
        });
        if self.tls {
            spec["tls"] = json!({});
        }
        if !self.quota_follows {
            spec["options"] = json!({"quotaBackendBytes": DEFAULT_QUOTA_BYTES});
        }
        self.spec.iter().for_each(|given| json_patch::merge(&mut spec, given.value()));
        spec
    }

    /// Returns the store that the scenario's backups use: the one in the spec, or else the harness's PVC.
    pub(crate) fn backup_store(&self) -> Value {
        let given = self.spec.as_ref().and_then(|it| it.value().pointer("/backup/store"));
        given.cloned().unwrap_or_else(|| json!({"volume": {"claimName": BACKUP_PVC_NAME}}))
    }

    /// Returns the settings of a second cluster with `size` members. Its name deliberately starts with this cluster's
    /// name. Such names are common in a shared namespace, and the operator must not confuse the two clusters.
    #[must_use]
    pub(crate) fn settings_for_second_cluster(&self, size: u32) -> Self {
        Self {
            name: second_cluster_name(&self.name),
            size,
            version: self.version,
            volumes: VolumeRetention::Deleted,
            tls: false,
            quota_follows: self.quota_follows,
            spec: None,
        }
    }
}

pub(crate) fn second_cluster_name(first_cluster_name: &str) -> String {
    format!("{first_cluster_name}-beside")
}

/// Raises the backend quota to 2 GiB if `spec` has `bootstrap.join`. This matches the cluster being joined, which uses
/// etcd's default quota.
pub(super) fn raise_backend_quota_if_joining(spec: &mut Value) {
    if spec.pointer("/bootstrap/join").is_some() {
        raise_backend_quota(spec);
    }
}

/// Raises the backend quota in `spec` from the scenario default of 1 GiB to etcd's default of 2 GiB.
pub(super) fn raise_backend_quota(spec: &mut Value) {
    let quota = spec.pointer_mut("/options/quotaBackendBytes");
    if let Some(quota) = quota.filter(|it| **it == DEFAULT_QUOTA_BYTES) {
        *quota = json!(ETCD_DEFAULT_QUOTA_BYTES);
    }
}
