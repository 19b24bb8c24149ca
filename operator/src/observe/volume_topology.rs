//! Reads PersistentVolumes: whether they exist, are retained, and have a node affinity that an existing node matches.
//!
//! Invariants: a volume is `Gone` only if it was deleted or is tied to nodes that no longer exist. An empty zone does
//! not make its volumes `Gone`, as it may get a new node. The result is `Unknown` if volumes or nodes cannot be read.

use crate::k8s::lookup::find_by_name;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::{
    Node, NodeSelectorRequirement, NodeSelectorTerm, PersistentVolume, PersistentVolumeClaim,
};
use kube::{Api, Client, Resource, ResourceExt, api::ListParams, core::PartialObjectMeta};

use super::{
    AgentState, ClaimView, DroppedMemberDataRetention, Observed, PodView, VolumeReachability,
};

/// How long the scheduler waits for a volume to be provisioned (`bindTimeoutSeconds` of its `VolumeBinding` plugin).
const PROVISIONING_TIMEOUT: SignedDuration = SignedDuration::from_mins(10);

impl ClaimView {
    /// Whether a PersistentVolume was assigned to the PVC. Until then no pod can have mounted it.
    pub(crate) fn has_persistent_volume(&self) -> bool {
        self.bound || self.volume.is_some()
    }
}

/// Adds to `observed` all that the planner needs to know about PersistentVolumes.
pub(super) async fn observe_volumes(
    kube: &Client,
    namespace: &str,
    observed: &mut Observed,
    now: Timestamp,
) {
    observe_volume_reachability(kube, observed, now).await;
    observed.is_backup_volume_elsewhere =
        is_backup_volume_elsewhere(kube, namespace, observed).await == Some(true);
    if observed.stateful_set_replicas() > 0 {
        observe_volume_access(kube, observed).await;
    }
    verify_volume_retention(kube, observed).await;
    forget_deleted_volumes(kube, &mut observed.status.kept_volumes).await;
}

/// Finds the pods that cannot be scheduled because of their volume, and records in each PVC's view whether any node can
/// still mount the volume. Makes no API calls in a healthy cluster.
async fn observe_volume_reachability(kube: &Client, observed: &mut Observed, now: Timestamp) {
    for ordinal in ordinals_of_pvcs_that_block_scheduling(observed) {
        if let Some(claim) = observed.claims.get_mut(&ordinal)
            && claim.home == VolumeReachability::Unknown
            && let Some(volume) = &claim.volume
        {
            claim.home = lookup_volume_reachability(kube, volume).await;
        }
    }
    // Some provisioners, such as local-path, never give up a selected node, and the scheduler then accepts no other.
    // Such a PVC has no data, so a timeout will do if that node is unusable or may not be read.
    let nodes = Api::<Node>::all(kube.clone());
    for (ordinal, claim) in &mut observed.claims {
        let is_late =
            claim.created.is_some_and(|it| now.duration_since(it) >= PROVISIONING_TIMEOUT);
        if !claim.has_persistent_volume()
            && observed.pods.get(ordinal).is_some_and(PodView::is_unschedulable)
            && let Some(node) = &claim.selected_node
            && (is_late || matches!(find_by_name(&nodes, node).await, Ok(None)))
        {
            claim.home = VolumeReachability::Gone;
        }
    }
}

fn ordinals_of_pvcs_that_block_scheduling(observed: &Observed) -> Vec<u32> {
    let blocked = observed.pods.iter().filter(|(_, pod)| {
        is_unschedulable_due_to_volume(pod.node.as_deref(), pod.not_running_reason.as_deref())
    });
    let mut ordinals: Vec<u32> = blocked.map(|(ordinal, _)| *ordinal).collect();
    // The restore pod mounts the PVC of member 0.
    if let Some(pod) = observed.restore.as_ref().and_then(|it| it.pod.as_ref())
        && let AgentState::Running { trouble } = &pod.state
        && is_unschedulable_due_to_volume(pod.node.as_deref(), trouble.as_deref())
    {
        ordinals.push(0);
    }
    ordinals
}

fn is_unschedulable_due_to_volume(node: Option<&str>, problem: Option<&str>) -> bool {
    node.is_none() && problem.is_some_and(|it| it.to_lowercase().contains("volume"))
}

/// Removes the names of PersistentVolumes that no longer exist from `names`.
async fn forget_deleted_volumes(kube: &Client, names: &mut Vec<String>) {
    let volumes: Api<PersistentVolume> = Api::all(kube.clone());
    let mut existing = Vec::new();
    for name in names.drain(..) {
        if !matches!(find_by_name(&volumes, &name).await, Ok(None)) {
            existing.push(name);
        }
    }
    *names = existing;
}

/// Ignores a terminating PVC's record that its volume is retained, if the volume's reclaim policy says otherwise. The
/// user may have reset the policy after an abandoned quorum recovery.
async fn verify_volume_retention(kube: &Client, observed: &mut Observed) {
    let volumes: Api<PersistentVolume> = Api::all(kube.clone());
    for claim in observed.claims.values_mut().filter(|it| it.terminating) {
        if claim.kept == Some(DroppedMemberDataRetention::Volume)
            && let Some(name) = &claim.volume
            && let Ok(Some(PersistentVolume { spec: Some(spec), .. })) =
                find_by_name(&volumes, name).await
            && spec.persistent_volume_reclaim_policy.is_some_and(|it| it != "Retain")
        {
            claim.kept = None;
        }
    }
}

/// Finds out whether the operator can replace a member that is down. It must retain that member's volume, and its spare
/// pod would use up a volume that was made by hand.
async fn observe_volume_access(kube: &Client, observed: &mut Observed) {
    let is_down = |ordinal| observed.pods.get(ordinal).is_none_or(|it| !it.is_served);
    let mut claims = observed.claims.iter().filter(|(at, it)| it.data_of.is_some() && is_down(at));
    let Some(name) = claims.find_map(|(_, it)| it.volume.as_ref()) else { return };
    observed.are_volumes_managed_by_hand = is_volume_managed_by_hand(kube, name).await;
}

pub(crate) async fn is_volume_managed_by_hand(kube: &Client, name: &str) -> bool {
    match find_by_name(&Api::<PersistentVolume>::all(kube.clone()), name).await {
        Ok(volume) => volume
            .is_some_and(|it| !it.annotations().contains_key("pv.kubernetes.io/provisioned-by")),
        Err(error) => matches!(error, kube::Error::Api(it) if it.code == 403),
    }
}

/// Looks up whether the named PersistentVolume exists and can still be mounted on some node.
pub(crate) async fn lookup_volume_reachability(kube: &Client, volume: &str) -> VolumeReachability {
    let volumes: Api<PersistentVolume> = Api::all(kube.clone());
    let volume = match find_by_name(&volumes, volume).await {
        Ok(Some(volume)) => volume,
        Ok(None) => return VolumeReachability::Gone,
        Err(_) => return VolumeReachability::Unknown,
    };
    let terms = node_affinity_terms(volume);
    if terms.is_empty() {
        return VolumeReachability::There;
    }
    let nodes: Api<Node> = Api::all(kube.clone());
    // List only metadata: a Node lists all of its images, so a few thousand would exceed the operator's memory limit.
    match nodes.list_metadata(&ListParams::default()).await {
        Ok(nodes) => volume_reachability(&terms, &nodes.items),
        Err(_) => VolumeReachability::Unknown,
    }
}

pub(super) fn node_affinity_terms(volume: PersistentVolume) -> Vec<NodeSelectorTerm> {
    let required = volume.spec.and_then(|spec| spec.node_affinity?.required);
    required.map(|required| required.node_selector_terms).unwrap_or_default()
}

/// Whether the backup of an in-place restore is on a volume that some nodes can mount, but none together with
/// the volume of member 0. `None` if that does not apply or cannot be read.
async fn is_backup_volume_elsewhere(
    kube: &Client,
    namespace: &str,
    observed: &Observed,
) -> Option<bool> {
    let restore = observed.restore.as_ref();
    let restore = restore.filter(|it| it.pod.as_ref().is_none_or(|pod| pod.node.is_none()))?;
    let source = restore.source.as_ref().ok()?;
    let store = source.store.volume.as_ref()?;
    let own = observed.claims.get(&0).filter(|it| it.bound && !it.terminating);
    // With immediate binding, an empty volume would be replaced by one in the same place, again and again.
    let own = own.filter(|it| it.data_of.is_some() || it.selected_node.is_some())?;
    let claims = Api::<PersistentVolumeClaim>::namespaced(kube.clone(), namespace);
    let backup = find_by_name(&claims, &store.claim_name).await.ok()??.spec?.volume_name?;
    let volumes = Api::<PersistentVolume>::all(kube.clone());
    let terms = async |name: &str| {
        let terms = node_affinity_terms(find_by_name(&volumes, name).await.ok()??);
        (!terms.is_empty()).then_some(terms)
    };
    let (of_backup, of_member) = (terms(&backup).await?, terms(own.volume.as_ref()?).await?);
    let nodes = Api::<Node>::all(kube.clone()).list_metadata(&ListParams::default()).await.ok()?;
    let mounts = |terms: &[NodeSelectorTerm], node: &PartialObjectMeta<Node>| {
        terms.iter().any(|it| term_matches_node(it, node))
    };
    let near_backup = nodes.iter().filter(|it| mounts(&of_backup, it));
    near_backup.map(|it| !mounts(&of_member, it)).min()
}

fn volume_reachability(
    terms: &[NodeSelectorTerm],
    nodes: &[PartialObjectMeta<Node>],
) -> VolumeReachability {
    let found = nodes.iter().any(|node| terms.iter().any(|term| term_matches_node(term, node)));
    if found || !terms.iter().all(is_pinned_to_nodes) {
        VolumeReachability::There
    } else {
        VolumeReachability::Gone
    }
}

/// Whether the node meets all requirements of `term` (Kubernetes API reference, `NodeSelector`).
pub(super) fn term_matches_node(term: &NodeSelectorTerm, node: &impl Resource) -> bool {
    let mut labels = term.match_expressions.iter().flatten();
    let mut fields = term.match_fields.iter().flatten();
    labels.all(|it| requirement_matches(it, node.labels().get(&it.key).map(String::as_str)))
        && fields.all(|it| requirement_matches(it, node.meta().name.as_deref()))
}

fn requirement_matches(requirement: &NodeSelectorRequirement, value: Option<&str>) -> bool {
    let mut values = requirement.values.iter().flatten();
    let number = |text: Option<&str>| text?.parse::<i64>().ok();
    let limit = number(values.clone().next().map(String::as_str));
    match requirement.operator.as_str() {
        "In" => value.is_some_and(|value| values.any(|it| it == value)),
        "NotIn" => value.is_none_or(|value| values.all(|it| it != value)),
        "Exists" => value.is_some(),
        "DoesNotExist" => value.is_none(),
        "Gt" => number(value).zip(limit).is_some_and(|(it, limit)| it > limit),
        "Lt" => number(value).zip(limit).is_some_and(|(it, limit)| it < limit),
        _ => true,
    }
}

/// Whether `term` selects individual nodes, by hostname or by a CSI driver's label such as `topology.topolvm.io/node`.
/// A zone or rack label does not count, because a future node can have the same value.
fn is_pinned_to_nodes(term: &NodeSelectorTerm) -> bool {
    let names_one = |it: &NodeSelectorRequirement| {
        let label = it.key.rsplit('/').next().unwrap_or_default();
        it.operator == "In" && (label.contains("host") || label.contains("node"))
    };
    let fields = term.match_fields.iter().flatten();
    let mut fields = fields.filter(|it| it.key == "metadata.name" && it.operator == "In");
    term.match_expressions.iter().flatten().any(names_one) || fields.next().is_some()
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use http::{Request, Response, header::ACCEPT};
    use kube::client::Body;
    use serde_json::json;

    use super::*;

    fn node(name: &str, zone: &str) -> PartialObjectMeta<Node> {
        serde_json::from_value(json!({"metadata": {"name": name, "labels": {
            "kubernetes.io/hostname": name, "topology.kubernetes.io/zone": zone,
        }}}))
        .expect("a node")
    }

    fn affinity_terms(key: &str, value: &str) -> Vec<NodeSelectorTerm> {
        let term =
            json!([{"matchExpressions": [{"key": key, "operator": "In", "values": [value]}]}]);
        serde_json::from_value(term).expect("terms")
    }

    #[test]
    fn local_volume_is_lost_with_its_node_but_zonal_volume_is_not() {
        let nodes = [node("a", "1"), node("b", "2")];
        for (key, value, home) in [
            ("kubernetes.io/hostname", "a", VolumeReachability::There),
            ("kubernetes.io/hostname", "c", VolumeReachability::Gone),
            ("topology.topolvm.io/node", "c", VolumeReachability::Gone),
            ("topology.kubernetes.io/zone", "1", VolumeReachability::There),
            ("topology.kubernetes.io/zone", "3", VolumeReachability::There),
            ("topology.ebs.csi.aws.com/zone", "3", VolumeReachability::There),
        ] {
            let found = volume_reachability(&affinity_terms(key, value), &nodes);
            assert_eq!(found, home, "{key}={value}");
        }
    }

    #[tokio::test]
    async fn only_node_metadata_is_listed() {
        let server = tower::service_fn(|request: Request<Body>| async move {
            let accepts = request.headers().get(ACCEPT).cloned();
            let accepts = accepts.map(|it| it.to_str().unwrap_or_default().to_owned());
            let is_cut = accepts.is_some_and(|it| it.contains("as=PartialObjectMetadataList"));
            let object = match request.uri().path() {
                "/api/v1/persistentvolumes/v" => json!({
                    "metadata": {"name": "v"},
                    "spec": {"nodeAffinity": {"required": {
                        "nodeSelectorTerms": affinity_terms("kubernetes.io/hostname", "a"),
                    }}},
                }),
                "/api/v1/nodes" if is_cut => json!({"metadata": {}, "items": [node("a", "1")]}),
                _ => json!({}),
            };
            Ok::<_, Infallible>(Response::new(Body::from(object.to_string().into_bytes())))
        });
        let kube = Client::new(server, "n");
        assert_eq!(lookup_volume_reachability(&kube, "v").await, VolumeReachability::There);
    }

    #[test]
    fn one_matching_term_is_enough() {
        let mut terms = affinity_terms("kubernetes.io/hostname", "c");
        terms.extend(affinity_terms("kubernetes.io/hostname", "b"));
        assert_eq!(volume_reachability(&terms, &[node("b", "2")]), VolumeReachability::There);
        assert_eq!(volume_reachability(&terms, &[node("a", "1")]), VolumeReachability::Gone);
    }

    #[tokio::test]
    async fn a_volume_counts_as_retained_only_while_its_reclaim_policy_is_retain() {
        let server = tower::service_fn(|request: Request<Body>| async move {
            let policy = if request.uri().path().ends_with("/reset") { "Delete" } else { "Retain" };
            let volume = json!({"metadata": {}, "spec": {"persistentVolumeReclaimPolicy": policy}});
            Ok::<_, Infallible>(Response::new(Body::from(volume.to_string().into_bytes())))
        });
        let kept = Some(DroppedMemberDataRetention::Volume);
        let claim = |volume: &str| ClaimView {
            kept,
            terminating: true,
            volume: Some(volume.into()),
            ..ClaimView::default()
        };
        let claims = [(0, claim("retained")), (1, claim("reset"))].into();
        let mut observed = Observed { claims, ..Observed::default() };
        verify_volume_retention(&Client::new(server, "n"), &mut observed).await;
        assert_eq!((observed.claims[&0].kept, observed.claims[&1].kept), (kept, None));
    }
}
