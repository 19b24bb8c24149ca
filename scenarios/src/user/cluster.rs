//! The cluster that a user wants.

use serde_json::{Value, json};
use simulator::etcd::Version as EtcdVersion;

/// etcd's default quota.
const ETCD_QUOTA: i64 = 2 << 30;

/// The cluster as the user first writes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cluster {
    /// Name of the resource.
    pub name: String,
    pub size: u32,
    /// Version of etcd; the command line can ask for another one.
    pub version: EtcdVersion,
    /// What becomes of its volumes when it is deleted.
    pub volumes: Volumes,
    /// Whether clients connect over TLS from the beginning.
    pub tls: bool,
    /// Whether its databases may grow as its volumes allow. Else the user asks for the 2 GiB that etcd has by default.
    pub quota_follows: bool,
}

/// What becomes of volumes when their cluster is deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Volumes {
    Kept,
    /// They go with the cluster.
    Deleted,
}

impl Cluster {
    /// The spec of its manifest.
    pub(crate) fn spec(&self) -> Value {
        let retention = match self.volumes {
            Volumes::Kept => "Retain",
            Volumes::Deleted => "Delete",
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
            spec["options"] = json!({"quotaBackendBytes": ETCD_QUOTA});
        }
        spec
    }

    /// A second cluster beside this one, with so many members. Its name begins with that of the first, as names in
    /// one namespace do.
    #[must_use]
    pub fn beside(&self, size: u32) -> Self {
        Self {
            name: beside(&self.name),
            size,
            version: self.version,
            volumes: Volumes::Deleted,
            tls: false,
            quota_follows: self.quota_follows,
        }
    }
}

/// The name of the cluster beside the one of this name.
pub(crate) fn beside(name: &str) -> String {
    format!("{name}-beside")
}
