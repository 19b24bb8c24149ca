//! Finds out, before a member restarts, whether the scheduler will find a node for its new pod.
//!
//! Invariant: a member has [`RestartRoom::Missing`] only on evidence. Whatever the operator may not read counts as room.

use k8s_openapi::api::{
    apps::v1::StatefulSet,
    core::v1::{Node, NodeSelectorTerm, PersistentVolume, Pod, PodSpec},
};
use kube::{Api, Client, ResourceExt};

use super::{
    Observed,
    admission::{admitted_pod_spec, pod_spec_in_template},
    nodes::list_suitable_nodes,
    scheduled_pods::list_scheduled_pods,
    scheduling::{SCHEDULED_RESOURCES, fits_beside, repelled_pods, selects_node, total_request},
    volume_topology::node_affinity_terms,
};
use crate::cluster::{desired::Desired, restart_room::RestartRoom};

/// Each node costs a list of its pods. Among more nodes than this, one probably has room.
const MAX_NODES_WITH_LISTED_PODS: usize = 16;

impl Observed {
    /// Returns the ordinals of the pods that have run, and that a rolling restart would replace.
    pub(crate) fn ordinals_awaiting_restart(&self) -> Vec<u32> {
        let Some(set) = &self.stateful_set else { return Vec::new() };
        let pods = self.pods.iter().filter(|(_, it)| {
            it.has_run() && !it.terminating && (it.template != set.template || it.restart_asked)
        });
        pods.map(|(ordinal, _)| *ordinal).collect()
    }

    pub(crate) fn room_to_restart(&self, ordinal: u32) -> RestartRoom {
        self.restart_room.get(&ordinal).copied().unwrap_or(RestartRoom::Available)
    }
}

/// A search for a node for the next pod of the member `ordinal`.
pub(crate) struct RestartRoomQuery<'a> {
    pub kube: &'a Client,
    pub desired: &'a Desired,
    pub observed: &'a Observed,
    pub set: &'a StatefulSet,
    pub ordinal: u32,
}

impl RestartRoomQuery<'_> {
    pub(crate) async fn run(&self) -> RestartRoom {
        match self.has_room().await {
            Ok(true) => RestartRoom::Available,
            Ok(false) => RestartRoom::Missing,
            Err(kube::Error::Api(it)) if [403, 404].contains(&it.code) => RestartRoom::Available,
            Err(_) => RestartRoom::Unread,
        }
    }

    async fn has_room(&self) -> kube::Result<bool> {
        let (kube, identity) = (self.kube, &self.desired.identity);
        let node = self.observed.pods.get(&self.ordinal).and_then(|it| it.node.as_ref());
        let Some((node, next)) = node.zip(pod_spec_in_template(self.set)) else { return Ok(true) };
        let (nodes, name) = (Api::<Node>::all(kube.clone()), identity.member_name(self.ordinal));
        let pods = Api::<Pod>::namespaced(kube.clone(), &identity.namespace);
        let (node, pod) = tokio::try_join!(nodes.get(node), pods.get(&name))?;
        let current = pod.spec.unwrap_or_default();
        // A sidecar that admission has injected would hide an increase.
        let (own, injected) =
            current.containers.iter().cloned().partition(|it| has_container(next, &it.name));
        let own = PodSpec { containers: own, init_containers: None, ..current.clone() };
        if selects_node(next, &node) && !needs_more_room(next, &own) {
            return Ok(true);
        }
        // Admission can add tolerations and sidecars, and it resolves the priority.
        let admitted = admitted_pod_spec(kube, identity, self.set, self.ordinal).await;
        let priority = current.priority;
        let containers = [next.containers.clone(), injected].concat();
        let next = admitted.unwrap_or_else(|| PodSpec { priority, containers, ..next.clone() });
        let stays = selects_node(&next, &node)
            && (!needs_more_room(&next, &current) || self.fits_on(&next, &node).await?);
        Ok(stays || self.fits_on_another_node(&next, &node).await?)
    }

    async fn fits_on_another_node(&self, next: &PodSpec, own: &Node) -> kube::Result<bool> {
        let volumes = [self.volume_affinity().await?];
        let nodes =
            list_suitable_nodes(self.kube, next, &volumes, MAX_NODES_WITH_LISTED_PODS).await?;
        let Some(nodes) = nodes else { return Ok(true) };
        for node in nodes.iter().filter(|it| it.metadata.name != own.metadata.name) {
            if self.fits_on(next, node).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    async fn volume_affinity(&self) -> kube::Result<Vec<NodeSelectorTerm>> {
        let claim = self.observed.claims.get(&self.ordinal);
        let Some(name) = claim.and_then(|it| it.volume.as_ref()) else { return Ok(Vec::new()) };
        Ok(node_affinity_terms(Api::<PersistentVolume>::all(self.kube.clone()).get(name).await?))
    }

    async fn fits_on(&self, next: &PodSpec, node: &Node) -> kube::Result<bool> {
        let mut others = list_scheduled_pods(self.kube, &node.name_any()).await?;
        others.retain(|it| !self.frees_its_room(it));
        Ok(fits_beside(next, &self.desired.identity.namespace, node, &others))
    }

    /// The member's own pod goes, and a spare gives way.
    fn frees_its_room(&self, pod: &Pod) -> bool {
        let Desired { identity, size, .. } = self.desired;
        let ordinal = identity.ordinal_of_name(&pod.name_any());
        pod.metadata.deletion_timestamp.is_some()
            || pod.metadata.namespace.as_ref() == Some(&identity.namespace)
                && ordinal.is_some_and(|it| it == self.ordinal || it >= *size)
    }
}

fn has_container(pod: &PodSpec, name: &str) -> bool {
    pod.containers.iter().any(|it| it.name == name)
}

fn needs_more_room(next: &PodSpec, current: &PodSpec) -> bool {
    SCHEDULED_RESOURCES.iter().any(|it| total_request(next, it) > total_request(current, it))
        || repelled_pods(next).len() > repelled_pods(current).len()
}
