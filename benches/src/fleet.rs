//! Creates many EtcdClusters and measures how quickly the operator responds to spec changes.
//!
//! The operator has responded once `status.observedGeneration` equals the generation of the changed spec. Times come
//! from tokio's clock, so in a simulation they are simulated time.

use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _, future, stream};
use k8s_openapi::api::core::v1::Namespace;
use kube::{
    Api, Client,
    api::{Patch, PatchParams, PostParams},
    runtime::wait::{self, await_condition},
};
use operator::api::{EtcdCluster, Phase};
use serde_json::json;
use tokio::time::Instant;

/// How many clusters share a namespace. Controllers scan a whole namespace at a time, so an unrealistically large
/// number would distort the results.
const CLUSTERS_PER_NAMESPACE: usize = 20;
/// How many clusters are created at the same time. The limit lets a control plane on one CPU core keep up.
const MAX_CONCURRENT_CLUSTER_CREATIONS: usize = 50;

/// An error while creating or updating the clusters.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FleetError {
    #[error("failed to call the API server: {0}")]
    Refused(#[from] kube::Error),
    #[error("failed to wait for the cluster's status: {0}")]
    Unheard(#[from] wait::Error),
}

/// A set of equally sized EtcdClusters in dedicated namespaces.
#[derive(Clone)]
pub(crate) struct Fleet {
    client: Client,
    count: usize,
    members: u32,
    backups: bool,
}

impl Fleet {
    /// Describes a fleet of `count` clusters with `members` members each, without creating them.
    #[must_use]
    pub(crate) fn new(client: Client, count: usize, members: u32) -> Self {
        Self { client, count, members, backups: false }
    }

    /// Sets whether each cluster has scheduled backups and scheduled restore tests (drills).
    #[must_use]
    pub(crate) fn with_backups(self, backups: bool) -> Self {
        Self { backups, ..self }
    }

    /// Creates all clusters with limited concurrency, and waits until they are running.
    ///
    /// # Errors
    ///
    /// Fails if an API request or a watch fails.
    pub(crate) async fn launch(&self) -> Result<(), FleetError> {
        let namespaces = Api::<Namespace>::all(self.client.clone());
        for number in (0..self.count).step_by(CLUSTERS_PER_NAMESPACE) {
            let mut namespace = Namespace::default();
            namespace.metadata.name = Some(namespace_name(number));
            namespaces.create(&PostParams::default(), &namespace).await?;
        }
        let launches = stream::iter(0..self.count).map(|number| self.launch_cluster(number));
        let launches = launches.buffer_unordered(MAX_CONCURRENT_CLUSTER_CREATIONS);
        launches.try_for_each(|()| future::ready(Ok(()))).await
    }

    async fn launch_cluster(&self, cluster_index: usize) -> Result<(), FleetError> {
        let (clusters, name) = (self.cluster_api(cluster_index), cluster_name(cluster_index));
        let mut cluster = json!({
            "apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdCluster",
            "metadata": {"name": name}, "spec": {"size": self.members, "tls": false},
        });
        if self.backups {
            cluster["spec"]["backup"] = json!({
                "store": {"volume": {"claimName": "backups"}},
                "schedule": "0 3 1 1 *", "drill": "0 4 1 1 *",
            });
        }
        let cluster = serde_json::from_value(cluster).map_err(kube::Error::SerdeError)?;
        clusters.create(&PostParams::default(), &cluster).await?;
        let is_running = |cluster: Option<&EtcdCluster>| {
            let status = cluster.and_then(|cluster| cluster.status.as_ref());
            status.is_some_and(|it| it.phase == Phase::Running && it.ready_replicas == self.members)
        };
        await_condition(clusters, &name, is_running).await?;
        Ok(())
    }

    /// Makes `edit_count` sequential spec edits across the clusters and returns the operator's response time for each.
    /// The edits toggle `retentionPolicy`, which restarts no member.
    ///
    /// # Errors
    ///
    /// Fails if an API request or a watch fails.
    pub(crate) async fn measure_edit_latencies(
        &self,
        edit_count: usize,
    ) -> Result<Vec<Duration>, FleetError> {
        let mut latencies = Vec::new();
        for edit in 0..edit_count {
            let (lap, number) = (edit / self.count, edit % self.count);
            let (clusters, name) = (self.cluster_api(number), cluster_name(number));
            let policy = if lap % 2 == 0 { "Delete" } else { "Retain" };
            let spec = json!({"spec": {"storage": {"retentionPolicy": policy}}});
            let (patch, params) = (Patch::Merge(spec), PatchParams::default());
            let changed = clusters.patch(&name, &params, &patch).await?;
            let start = Instant::now();
            let is_observed = |cluster: Option<&EtcdCluster>| {
                let status = cluster.and_then(|cluster| cluster.status.as_ref());
                status.is_some_and(|it| it.observed_generation >= changed.metadata.generation)
            };
            await_condition(clusters, &name, is_observed).await?;
            latencies.push(start.elapsed());
        }
        Ok(latencies)
    }

    fn cluster_api(&self, cluster_index: usize) -> Api<EtcdCluster> {
        Api::namespaced(self.client.clone(), &namespace_name(cluster_index))
    }
}

fn namespace_name(cluster_index: usize) -> String {
    format!("team-{}", cluster_index / CLUSTERS_PER_NAMESPACE)
}

fn cluster_name(cluster_index: usize) -> String {
    format!("c{cluster_index}")
}
