//! Upgrades a node as EKS, GKE and AKS do: adds a new machine, drains the old one, and removes it.

use std::time::Duration;

use chaos::{
    inspect::ignore_not_found_or_conflict,
    world::{WorldOperationError, WorldResult},
};
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::{
    Api, Error,
    api::{EvictParams, Patch, PatchParams},
};
use serde_json::json;
use simulator::kubernetes::object::Meta;

use super::{KubeErrorContext, User, UserResult};

/// As in `kubectl drain`.
const EVICTION_RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// Long enough to move several members, one after another. Managed upgrades give up after 15 minutes to an hour.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(3 * 60);

impl User {
    /// Fails, and leaves the old node in service, if a member cannot be evicted.
    pub(crate) async fn upgrade_fullest_node(&self, cluster: &str) -> WorldResult {
        let unsupported = || self.unsupported_in_world_error("replace a node");
        let kubernetes = self.world.kubernetes().ok_or_else(unsupported)?;
        let node = self.find_fullest_node(cluster).await?;
        kubernetes.replace_node(&node);
        self.set_unschedulable(&node, true).await?;
        let deadline = self.elapsed() + DRAIN_TIMEOUT;
        while self.evict_members_on(cluster, &node).await? {
            if self.elapsed() >= deadline {
                self.set_unschedulable(&node, false).await?;
                return Err(WorldOperationError::Kubernetes {
                    doing: format!("drain node {node}"),
                    why: "Kubernetes keeps refusing to evict a member".to_owned(),
                });
            }
            self.sleep_for(EVICTION_RETRY_INTERVAL).await;
        }
        kubernetes.remove_node(&node);
        Ok(())
    }

    /// Returns the node with the most members, and among equals that of the leader.
    async fn find_fullest_node(&self, cluster: &str) -> UserResult<String> {
        let object = self.read_cluster_json(cluster).await?.unwrap_or_default();
        let leader = object.items("/status/members").iter().find(|it| it["role"] == "Leader");
        let (_, pods) = self.read_cluster_and_pods(cluster).await?;
        let pods = pods.iter().map(|(pod, _)| pod).filter(|it| !it.node.is_empty());
        let fullest = pods.clone().max_by_key(|pod| {
            let count = pods.clone().filter(|it| it.node == pod.node).count();
            (count, leader.is_some_and(|it| it["name"] == *pod.name))
        });
        fullest.map(|it| it.node.clone()).ok_or_else(|| WorldOperationError::Kubernetes {
            doing: "choose a node to upgrade".to_owned(),
            why: "no member has a node".to_owned(),
        })
    }

    async fn set_unschedulable(&self, node: &str, is_cordoned: bool) -> WorldResult {
        let patch = Patch::Merge(json!({"spec": {"unschedulable": is_cordoned}}));
        let nodes: Api<Node> = Api::all(self.world.kube());
        let patched = nodes.patch(node, &PatchParams::default(), &patch).await;
        patched.map(drop).context(&format!("set spec.unschedulable on node {node}"))
    }

    /// Requests the eviction of each member pod on `node`. Returns whether there was one.
    async fn evict_members_on(&self, cluster: &str, node: &str) -> UserResult<bool> {
        let (_, mut pods) = self.read_cluster_and_pods(cluster).await?;
        pods.retain(|(pod, _)| pod.node == node);
        let api: Api<Pod> = Api::namespaced(self.world.kube(), &self.namespace);
        for (pod, _) in &pods {
            let evicted = api.evict(&pod.name, &EvictParams::default()).await.map(drop);
            match ignore_not_found_or_conflict(evicted) {
                Err(Error::Api(status)) if status.code == 429 => {}
                other => other.context(&format!("evict pod {}", pod.name))?,
            }
        }
        Ok(!pods.is_empty())
    }
}
