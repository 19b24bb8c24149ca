//! The cluster that is made for a drill of another one's backups.
//!
//! Owns: what matters of it.
//! Always holds: one of the same name that belongs to somebody else is not seen, and so never deleted.
//! Deliberately does not know: what a drill is waiting for; see [`drill`](crate::backup::drill).

use jiff::Timestamp;
use kube::ResourceExt;

use super::is_owned_by;
use crate::{
    api::{DEGRADED, EtcdCluster},
    identity::{DRILL_ANNOTATION, Identity},
};

/// A cluster that was made for a drill.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DrillCluster {
    /// Its UID.
    pub uid: String,
    /// The backup that it begins with.
    pub backup: String,
    /// When it was created.
    pub created: Timestamp,
    /// Whether it is being deleted.
    pub terminating: bool,
    /// What the comparison has shown, once there was one: what it lacks, or why nothing could be compared, if anything.
    pub compared: Option<Result<Option<String>, String>>,
    /// What keeps it from being compared.
    pub trouble: Option<String>,
}

impl DrillCluster {
    /// What matters of the cluster, if it was made for a drill of this one.
    pub(crate) fn of(cluster: &EtcdCluster, identity: &Identity) -> Option<Self> {
        let backup = cluster.annotations().get(DRILL_ANNOTATION)?;
        if !is_owned_by(cluster, &identity.uid) {
            return None;
        }
        let status = cluster.status.clone().unwrap_or_default();
        let compared = status.backup.and_then(|it| it.drill);
        let mut conditions = status.conditions.into_iter();
        let fault = conditions.find(|it| it.type_ == DEGRADED && it.status == "True");
        Some(Self {
            uid: cluster.uid()?,
            backup: backup.clone(),
            created: cluster.creation_timestamp()?.0,
            terminating: cluster.metadata.deletion_timestamp.is_some(),
            compared: compared.and_then(|it| {
                let passed = it.passed?;
                Some(if passed { Ok(it.message) } else { Err(it.message.unwrap_or_default()) })
            }),
            trouble: fault.map(|it| it.message),
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_cluster_that_belongs_to_this_one_is_a_drill_of_its_backups() {
        let identity = Identity { uid: "ours".to_owned(), ..Identity::example() };
        let seen = |owner: &str| {
            let cluster = json!({
                "apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdCluster", "spec": {},
                "metadata": {
                    "name": "demo-drill", "uid": "u", "creationTimestamp": "2026-12-20T03:00:10Z",
                    "annotations": {DRILL_ANNOTATION: "b"},
                    "ownerReferences": [{
                        "apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdCluster",
                        "name": "demo", "uid": owner,
                    }],
                },
            });
            let cluster: EtcdCluster = serde_json::from_value(cluster).expect("a cluster");
            DrillCluster::of(&cluster, &identity).map(|it| it.backup)
        };
        assert_eq!(seen("ours").as_deref(), Some("b"));
        assert_eq!(seen("theirs"), None);
    }
}
