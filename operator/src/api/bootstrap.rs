//! With what a new cluster begins: a backup, or an etcd cluster that runs.
//!
//! Owns: the types of `spec.bootstrap`.

use kube::KubeSchema;
use serde::{Deserialize, Serialize};

use super::{SecretReference, Store, schema};
use crate::moment::Moment;

/// With what a new cluster begins.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Bootstrap {
    /// The backup to begin with. It counts only before the cluster has begun.
    #[serde(default, skip_serializing_if = "Restore::is_nothing")]
    pub restore: Restore,
    /// An etcd cluster that runs, whoever runs it: the members of this one join it, and it goes on without the others once
    /// the user has them removed. It counts only before the cluster has begun.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub join: Option<Join>,
}

/// An etcd cluster that runs.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Join {
    /// URLs at which it serves clients, for example http://etcd.shop.svc:2379. One is enough: its members tell the rest.
    #[schemars(length(min = 1, max = 32), inner(length(min = 1, max = 512)))]
    pub endpoints: Vec<String>,
}

/// What to begin with: an EtcdBackup of the same namespace, or, out of a store, either the backup of a cluster or a file
/// that etcd's own tools have made.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Restore {
    /// An EtcdBackup in the same namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup_ref: Option<BackupReference>,
    /// The store that has the backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub store: Option<Store>,
    /// The cluster whose backup is taken, as NAMESPACE/NAME. It need not exist any more.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 200))]
    pub cluster: Option<String>,
    /// A snapshot that `etcdctl snapshot save` has made, or the file `db` of a member: its path in the store, below the
    /// prefix or subPath.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024))]
    pub file: Option<String>,
    /// The data dir of a member that does not run, on a volume: the folder that has `member` in it, below the subPath. What is
    /// only in the member's log comes back too. Kubernetes has to be 1.29 or later for it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024))]
    pub data_dir: Option<String>,
    /// Name of the backup, or `latest`.
    #[serde(default = "latest")]
    #[schemars(length(min = 1, max = 253))]
    pub from: String,
    /// Moment to go back to: a revision of etcd, or a time such as 2026-12-20T10:03:00Z where every write was stored. Left
    /// out, everything that is in the backup comes back; with `latest`, also what was written since, as far as it was stored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::number_or_text")]
    pub to: Option<serde_json::Value>,
    /// A Secret with files of `age-keygen`, where the backup is encrypted. Defaults to `spec.backup.identitySecretRef`.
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
            from: latest(),
            to: None,
            identity_secret_ref: None,
        }
    }
}

impl Restore {
    /// Whether it names no backup at all.
    #[must_use]
    pub fn is_nothing(&self) -> bool {
        *self == Self::default()
    }

    /// That of an EtcdBackup in the same namespace.
    #[must_use]
    pub fn of_backup(name: &str) -> Self {
        Self { backup_ref: Some(BackupReference { name: name.to_owned() }), ..Self::default() }
    }

    /// The moment to go back to, if there is one.
    ///
    /// # Errors
    /// In words for people, when what was written is none.
    pub fn moment(&self) -> Result<Option<Moment>, String> {
        let Some(to) = &self.to else {
            return Ok(None);
        };
        let text = to.as_str().map_or_else(|| to.to_string(), str::to_owned);
        let moment = text.parse::<Moment>().map(Some);
        moment.map_err(|why| format!("spec.bootstrap.restore.to: {why}"))
    }
}

fn latest() -> String {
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
    fn a_moment_is_a_number_or_text_and_all_else_is_named() {
        let to = |to| {
            let restore = json!({"backupRef": {"name": "b"}, "to": to});
            serde_json::from_value::<Restore>(restore).expect("it is taken").moment()
        };
        for written in [json!(812_344), json!("812344"), json!(" 812344\n")] {
            assert_eq!(to(written), Ok(Some(Moment::Revision(812_344))));
        }
        let time = to(json!("2026-12-20T10:03:00Z")).expect("a time");
        assert!(matches!(time, Some(Moment::Time(_))));
        assert_eq!(to(json!(null)), Ok(None));
        for wrong in [json!(0), json!(-5), json!("yesterday"), json!("2026-12-20T10:03:00")] {
            let told = to(wrong.clone()).expect_err("no moment");
            let written = wrong.as_str().map_or_else(|| wrong.to_string(), str::to_owned);
            assert!(told.contains(&written), "{told}");
        }
    }
}
