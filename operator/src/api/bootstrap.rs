//! The types of `spec.bootstrap`, which initializes a new cluster from a backup or by joining a running etcd cluster.

use kube::KubeSchema;
use serde::{Deserialize, Serialize};

use super::{SecretReference, Store, restore_target::RestoreTarget, schema};

/// Source of a new cluster's initial data.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Bootstrap {
    /// The backup to restore. Ignored once the cluster has been bootstrapped.
    #[serde(default, skip_serializing_if = "Restore::is_unset")]
    pub restore: Restore,
    /// A running etcd cluster to migrate from. It can be managed by any tool. The new members join that cluster, and
    /// take over once you approve the removal of its old members. Ignored after this cluster has been bootstrapped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub join: Option<Join>,
}

/// A running etcd cluster to join.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Join {
    /// Client URLs of the running cluster, for example http://etcd.shop.svc:2379. One is enough: the other members are
    /// discovered from it.
    #[schemars(length(min = 1, max = 32), inner(length(min = 1, max = 512)))]
    pub endpoints: Vec<String>,
    /// Secret with credentials for the running cluster, needed if that cluster uses TLS or authentication. Must be in
    /// the same namespace, and requires TLS. Provide a client certificate (`ca.crt`, `tls.crt`, `tls.key`), a
    /// login (`username`, `password`), or both. If peers use TLS, add `peer-ca.crt` and `peer-ca.key`. You can omit
    /// `peer-ca.key` if the old members trust this cluster's peer CA.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret_ref: Option<SecretReference>,
}

/// The source to restore from: an EtcdBackup in the same namespace, a cluster's backup in a store, or a snapshot file
/// or data directory written by etcd.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Restore {
    /// An EtcdBackup in the same namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup_ref: Option<BackupReference>,
    /// The store that holds the backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub store: Option<Store>,
    /// The cluster whose backup to restore, as NAMESPACE/NAME. It does not have to exist any more.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 200))]
    pub cluster: Option<String>,
    /// Path of an `etcdctl snapshot save` snapshot or of a member's `db` file, relative to the store's prefix or
    /// subPath.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024))]
    pub file: Option<String>,
    /// Data directory of a stopped member on a volume: the directory that contains `member`, relative to the subPath.
    /// Writes that are only in the member's WAL are restored too. Requires Kubernetes 1.29 or later.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024))]
    pub data_dir: Option<String>,
    /// Name of the backup, or `latest`.
    #[serde(default = "default_backup_name")]
    #[schemars(length(min = 1, max = 253))]
    pub from: String,
    /// The etcd revision or time to restore to. A time, such as 2026-12-20T10:03:00Z, requires continuous backup.
    /// Defaults to the revision of the named backup. With `from: latest`, defaults to the last write that was backed
    /// up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::restore_target_schema")]
    pub to: Option<serde_json::Value>,
    /// Secret with the `age-keygen` key files that decrypt the backup. Defaults to `spec.backup.identitySecretRef`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub identity_secret_ref: Option<SecretReference>,
}

impl Default for Restore {
    fn default() -> Self {
        Self {
            backup_ref: None,
            store: None,
            cluster: None,
            file: None,
            data_dir: None,
            from: default_backup_name(),
            to: None,
            identity_secret_ref: None,
        }
    }
}

impl Restore {
    #[must_use]
    pub(crate) fn is_unset(&self) -> bool {
        *self == Self::default()
    }

    /// Returns a restore from the EtcdBackup `name` in the same namespace.
    #[must_use]
    pub(crate) fn from_backup(name: &str) -> Self {
        Self { backup_ref: Some(BackupReference { name: name.to_owned() }), ..Self::default() }
    }

    /// Parses `to` as a restore target. Returns `None` if it is unset.
    ///
    /// # Errors
    /// Returns a user-facing message if `to` is neither a revision nor a time.
    pub(crate) fn parse_restore_target(&self) -> Result<Option<RestoreTarget>, String> {
        let Some(to) = &self.to else { return Ok(None) };
        let text = to.as_str().map_or_else(|| to.to_string(), str::to_owned);
        let target = text.parse::<RestoreTarget>().map(Some);
        target.map_err(|why| format!("spec.bootstrap.restore.to: {why}"))
    }
}

fn default_backup_name() -> String {
    "latest".to_owned()
}

/// An EtcdBackup in the same namespace.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct BackupReference {
    /// Name of the EtcdBackup.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn restore_target_is_a_revision_or_time_and_errors_quote_the_value() {
        let to = |to| {
            let restore = json!({"backupRef": {"name": "b"}, "to": to});
            let restore: Restore = serde_json::from_value(restore).expect("any value deserializes");
            restore.parse_restore_target()
        };
        for written in [json!(812_344), json!("812344"), json!(" 812344\n")] {
            assert_eq!(to(written), Ok(Some(RestoreTarget::Revision(812_344))));
        }
        let time = to(json!("2026-12-20T10:03:00Z")).expect("a time");
        assert!(matches!(time, Some(RestoreTarget::Time(_))));
        assert_eq!(to(json!(null)), Ok(None));
        for wrong in [json!(0), json!(-5), json!("yesterday"), json!("2026-12-20T10:03:00")] {
            let error = to(wrong.clone()).expect_err("an invalid target");
            let written = wrong.as_str().map_or_else(|| wrong.to_string(), str::to_owned);
            assert!(error.contains(&written), "{error}");
        }
    }
}
