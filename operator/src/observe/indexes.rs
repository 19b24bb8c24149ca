//! Finds a cluster's PVCs and EtcdUsers without scanning the objects of other clusters.

use std::sync::Arc;

use futures::FutureExt;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::{ResourceExt, runtime::reflector::Lookup};

use super::CompressedObject;
use crate::{
    api::{EtcdUser, MAX_USERS_PER_CLUSTER},
    cluster::identity::ClusterIdentity,
    k8s::indexed_store::IndexedStore,
};

pub(crate) type PvcIndex = IndexedStore<CompressedObject<PersistentVolumeClaim>>;

#[derive(Clone)]
pub(crate) struct ClusterIndexes {
    pub(crate) claims: PvcIndex,
    pub(crate) users: IndexedStore<EtcdUser>,
}

/// The EtcdUsers that refer to one cluster, split into those accepted and those over the limit. Both lists are sorted
/// by name.
pub(crate) struct EtcdUsersOfCluster {
    pub(crate) accepted: Vec<Arc<EtcdUser>>,
    /// The users beyond [`MAX_USERS_PER_CLUSTER`]. They get neither a certificate nor access.
    pub(crate) over_limit: Vec<Arc<EtcdUser>>,
}

impl ClusterIndexes {
    /// Returns the cluster's EtcdUsers, except those rejected for exceeding [`MAX_USERS_PER_CLUSTER`]. `None` until the
    /// cache has synced.
    pub(crate) fn etcd_users_within_cluster_limit(
        &self,
        identity: &ClusterIdentity,
    ) -> Option<Vec<Arc<EtcdUser>>> {
        self.cluster_users(&identity.namespace, &identity.name).map(|users| users.accepted)
    }

    /// Returns the EtcdUsers that refer to the cluster `name`. `None` until the cache has synced.
    pub(crate) fn cluster_users(&self, namespace: &str, name: &str) -> Option<EtcdUsersOfCluster> {
        self.users.store.wait_until_ready().now_or_never()?.ok()?;
        let mut users = self.users.objects_by_index_key(namespace, name);
        users.retain(|user| user.metadata.deletion_timestamp.is_none());
        Some(partition_users_by_limit(users, name))
    }
}

/// Splits a cluster's EtcdUsers into the oldest ones, up to the limit, and the rest. A user that already has access
/// keeps it even beyond the limit, because earlier operator releases had no limit.
fn partition_users_by_limit(mut users: Vec<Arc<EtcdUser>>, cluster: &str) -> EtcdUsersOfCluster {
    if users.len() <= MAX_USERS_PER_CLUSTER {
        return EtcdUsersOfCluster { accepted: users, over_limit: Vec::new() };
    }
    let has_access = |user: &EtcdUser| {
        user.status.as_ref().is_some_and(|it| it.cluster.as_deref() == Some(cluster))
    };
    users.sort_by_key(|user| (!has_access(user), user.creation_timestamp()));
    let with_access = users.partition_point(|user| has_access(user));
    let mut over_limit = users.split_off(with_access.max(MAX_USERS_PER_CLUSTER));
    for list in [&mut users, &mut over_limit] {
        list.sort_by(|one, other| one.metadata.name.cmp(&other.metadata.name));
    }
    EtcdUsersOfCluster { accepted: users, over_limit }
}

/// Returns the cluster name in a PVC name of the form `data-UID-CLUSTER-ORDINAL`, or an empty string.
pub(crate) fn cluster_name_of_pvc(claim: &CompressedObject<PersistentVolumeClaim>) -> String {
    let name = Lookup::name(claim).unwrap_or_default();
    let member = name.strip_prefix("data-").and_then(|it| it.split_once('-'));
    let cluster = member.and_then(|(_, member)| member.rsplit_once('-'));
    cluster.map(|(cluster, _)| cluster.to_owned()).unwrap_or_default()
}

pub(crate) fn cluster_name_of_user(user: &EtcdUser) -> String {
    user.spec.cluster_ref.name.clone()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn user(name: &str, created: &str, cluster_in_status: Option<&str>) -> Arc<EtcdUser> {
        let user = json!({
            "metadata": {"name": name, "creationTimestamp": created},
            "spec": {"clusterRef": "demo"}, "status": {"cluster": cluster_in_status},
        });
        Arc::new(serde_json::from_value(user).unwrap())
    }

    #[test]
    fn only_the_newest_users_without_access_are_over_the_limit() {
        let (old, new) = ("2026-01-01T00:00:00Z", "2026-02-01T00:00:00Z");
        let over_limit = |users| -> Vec<String> {
            let split = partition_users_by_limit(users, "demo");
            split.over_limit.iter().map(|it| it.name_any()).collect()
        };
        let full = |status| vec![user("z", old, status); MAX_USERS_PER_CLUSTER];
        assert_eq!(over_limit(full(None)), [""; 0]);
        assert_eq!(over_limit([vec![user("a", new, None)], full(None)].concat()), ["a"]);
        let extra = vec![user("a", new, Some("demo")), user("b", old, Some("other"))];
        assert_eq!(over_limit([extra, full(Some("demo"))].concat()), ["b"]);
    }
}
