//! Creates faulty EtcdClusters in another namespace (*neighbours*), to test that they cannot harm the main cluster.
//!
//! Invariants: a correct operator starts no pod for a neighbour. Neighbours need a simulated Kubernetes, and connect
//! only to simulated hosts. Creating the same neighbour twice changes nothing.

use std::{io, sync::Arc};

use chaos::world::{NEIGHBOUR_NAME_PREFIX, NEIGHBOUR_NAMESPACE, WorldOperationError, WorldResult};
use kube::{api::PostParams, core::Request};
use serde_json::{Value, json};
use simulator::world::World as Kubernetes;

use super::{Cluster, KubeErrorContext, User, UserResult, endpoint::CLIENT_PORT};

/// Returns the simulated DNS name of the endpoint that accepts connections and never answers. The operator dials it only
/// because it is in the neighbours' namespace.
fn unresponsive_host() -> String {
    format!("hanging.{NEIGHBOUR_NAMESPACE}.svc.cluster.local")
}

const LARGE_SPEC_BYTES: usize = 1_000_000;

/// The nesting depth of a spec that is meant to break JSON parsing. The EtcdCluster alone stays within serde_json's
/// limit of 128 levels, but a list response that contains it exceeds the limit.
const OVERLY_NESTED_SPEC_DEPTH: usize = 125;

impl User {
    pub(crate) async fn create_misconfigured_neighbour_clusters(
        &self,
        cluster: &Cluster,
    ) -> WorldResult {
        self.create_neighbour(cluster, "invalid", json!({"size": 12, "version": "latest"})).await?;
        let restore = json!({"bootstrap": {"restore": {"backupRef": {"name": "?watch=true"}}}});
        self.create_neighbour(cluster, "reference", restore).await?;
        let windows = json!([{"schedule": "0 2 31 6 *", "duration": "1h"}]);
        let never_opens = json!({"size": 0, "maintenance": {"windows": windows}});
        self.create_neighbour(cluster, "window", never_opens).await
    }

    pub(crate) async fn create_neighbour_with_large_spec(&self, cluster: &Cluster) -> WorldResult {
        let patch = json!({"size": 0, "padding": "x".repeat(LARGE_SPEC_BYTES)});
        self.create_neighbour(cluster, "large", patch).await
    }

    pub(crate) async fn create_neighbour_cluster_with_deep_spec(
        &self,
        cluster: &Cluster,
    ) -> WorldResult {
        // The spec itself is the first level.
        let nested = (1..OVERLY_NESTED_SPEC_DEPTH).fold(json!(1), |inner, _| json!({"a": inner}));
        self.create_neighbour(cluster, "deep", json!({"size": 0, "padding": nested})).await
    }

    pub(crate) async fn create_clusters_joining_hanging_endpoint(
        &self,
        cluster: &Cluster,
        count: u32,
    ) -> WorldResult {
        let kubernetes = self.simulated_kubernetes_or_error()?;
        let is_running = std::mem::replace(&mut *self.has_hanging_endpoint.lock(), true);
        if !is_running {
            start_unresponsive_etcd_endpoint(kubernetes).await.map_err(|error| {
                WorldOperationError::Host {
                    doing: "the test server that simulates an unresponsive etcd endpoint"
                        .to_owned(),
                    why: error.to_string(),
                }
            })?;
        }
        for number in 0..count {
            let suffix = format!("hanging-{number}");
            self.create_neighbour(
                cluster,
                &suffix,
                spec_patch_to_join_cluster(&unresponsive_host()),
            )
            .await?;
        }
        Ok(())
    }

    pub(crate) async fn attempt_join_from_other_namespace(&self, cluster: &Cluster) -> WorldResult {
        let service = format!("{}-client.{}.svc.cluster.local", cluster.name, self.namespace);
        self.create_neighbour(cluster, "joining", spec_patch_to_join_cluster(&service)).await
    }

    fn simulated_kubernetes_or_error(&self) -> UserResult<&Kubernetes> {
        let kubernetes = self.world.kubernetes().filter(|_| self.world.program().is_none());
        kubernetes.ok_or_else(|| self.unsupported_in_world_error("create a neighbour"))
    }

    /// Creates an EtcdCluster in another namespace: a one-member copy of `cluster` without TLS, with `patch` merged in.
    async fn create_neighbour(&self, cluster: &Cluster, suffix: &str, patch: Value) -> WorldResult {
        self.simulated_kubernetes_or_error()?;
        let has_namespace = std::mem::replace(&mut *self.has_neighbours.lock(), true);
        if !has_namespace {
            let metadata = json!({"name": NEIGHBOUR_NAMESPACE});
            let namespace = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata});
            self.create_if_absent("/api/v1/namespaces", &namespace).await?;
        }
        let mut spec = cluster.settings_for_second_cluster(1).to_etcd_cluster_spec();
        json_patch::merge(&mut spec, &patch);
        super::effective_spec::opt_out_of_default_tls(&mut spec);
        let manifest = json!({
            "apiVersion": "etcd.etcd.io/v1alpha1",
            "kind": "EtcdCluster",
            "metadata": {"name": format!("{NEIGHBOUR_NAME_PREFIX}-{suffix}")},
            "spec": spec,
        });
        let url =
            format!("/apis/etcd.etcd.io/v1alpha1/namespaces/{NEIGHBOUR_NAMESPACE}/etcdclusters");
        self.create_if_absent(&url, &manifest).await
    }

    /// Creates the object unless it exists. The response is not parsed, because the `managedFields` of a deeply nested
    /// spec exceed serde_json's recursion limit.
    async fn create_if_absent(&self, url: &str, manifest: &Value) -> WorldResult {
        let doing = "create a neighbour";
        let body = manifest.to_string().into_bytes();
        let request = Request::new(url).create(&PostParams::default(), body).context(doing)?;
        match self.world.kube().request_text(request).await {
            Err(kube::Error::Api(status)) if status.code == 409 => Ok(()),
            created => created.map(drop).context(doing),
        }
    }
}

fn spec_patch_to_join_cluster(host: &str) -> Value {
    json!({"bootstrap": {"join": {"endpoints": [format!("http://{host}:{CLIENT_PORT}")]}}})
}

async fn start_unresponsive_etcd_endpoint(kubernetes: &Kubernetes) -> io::Result<()> {
    let net = Arc::clone(kubernetes.net());
    let host = net.add_host("hanging")?;
    let mut listener = net.bind(host, CLIENT_PORT).await?;
    kubernetes.resolver().add_static_entry(&unresponsive_host(), net.ip(host));
    let accept_connections = async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            // Reading to the end releases the connection once the operator gives up.
            let discard = async move {
                let _ = tokio::io::copy(&mut stream, &mut tokio::io::sink()).await;
            };
            net.spawn(host, Box::pin(discard));
        }
    };
    kubernetes.net().spawn(host, Box::pin(accept_connections));
    Ok(())
}
