//! Observes the temporary EtcdCluster that a drill (restore test) creates. See [`drill`](crate::backup::drill).
//!
//! Invariants: an EtcdCluster with the same name but another owner is ignored, so it is never deleted.

use jiff::Timestamp;
use kube::ResourceExt;

use crate::{
    api::{DEGRADED, EtcdCluster},
    cluster::identity::{ClusterIdentity, DRILL_ANNOTATION},
    observe::is_owned_by,
};

/// The temporary EtcdCluster of a drill (restore test).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DrillCluster {
    pub uid: String,
    /// Name of the backup that the cluster is restored from.
    pub backup: String,
    pub created: Timestamp,
    pub terminating: bool,
    /// The result of the restore test, which compares the restored data with the backup:
    /// - `None`: not finished yet.
    /// - `Some(Ok(warning))`: passed, possibly with a warning that some data is missing.
    /// - `Some(Err(reason))`: failed.
    pub compared: Option<Result<Option<String>, String>>,
    /// Message of the cluster's `Degraded` condition, if that is `True`.
    pub trouble: Option<String>,
}

impl DrillCluster {
    /// Builds the view of the drill (restore test) cluster `cluster`. Returns `None` if `identity` does not own it.
    pub(crate) fn from_cluster(cluster: &EtcdCluster, identity: &ClusterIdentity) -> Option<Self> {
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
    fn drill_cluster_with_another_owner_is_ignored() {
        let identity = ClusterIdentity { uid: "ours".to_owned(), ..ClusterIdentity::example() };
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
            DrillCluster::from_cluster(&cluster, &identity).map(|it| it.backup)
        };
        assert_eq!(seen("ours").as_deref(), Some("b"));
        assert_eq!(seen("theirs"), None);
    }
}
