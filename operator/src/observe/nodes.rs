//! Reads nodes. An operator that is installed for single namespaces may not, and then knows no zones.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::{Node, NodeSelectorTerm, PodSpec, ResourceRequirements};
use kube::{
    Api, Client, ResourceExt,
    api::ListParams,
    core::{Expression, Selector},
};

use super::scheduling::{SCHEDULED_RESOURCES, allocatable, allows_node, is_node_open, suits_pod};
use crate::{
    api::PodTemplate,
    k8s::quantity::{effective_request, to_thousandths},
    resources::{placement::ZONE_LABEL, pod::OS_LABEL},
};

/// A Node lists all of its images, so thousands would exceed the operator's memory limit.
const NODES_PER_PAGE: u32 = 50;
const MAX_PAGES: usize = 10;

/// Returns the node's zone, or `None` if it has none, no longer exists or may not be read.
pub(crate) async fn read_zone_of_node(kube: &Client, name: &str) -> kube::Result<Option<String>> {
    match Api::<Node>::all(kube.clone()).get_metadata(name).await {
        Ok(node) => Ok(node.labels().get(ZONE_LABEL).cloned()),
        Err(kube::Error::Api(status)) if [403, 404].contains(&status.code) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Returns the nodes that [suit](suits_pod) the pod and its volumes, or `None` if there may be more than `limit`.
pub(super) async fn list_suitable_nodes(
    kube: &Client,
    pod: &PodSpec,
    volumes: &[Vec<NodeSelectorTerm>],
    limit: usize,
) -> kube::Result<Option<Vec<Node>>> {
    let mut found = Vec::new();
    let is_complete = visit_nodes(kube, pod.node_selector.clone().unwrap_or_default(), |nodes| {
        found.extend(nodes.into_iter().filter(|it| suits_pod(it, pod, volumes)));
        found.len() <= limit
    });
    Ok(is_complete.await?.then_some(found))
}

/// Passes the nodes with these `labels` to `visit` page by page, while it returns true. Returns whether it took them all.
pub(crate) async fn visit_nodes(
    kube: &Client,
    labels: BTreeMap<String, String>,
    visit: impl FnMut(Vec<Node>) -> bool,
) -> kube::Result<bool> {
    visit_selected_nodes(kube, &labels.into_iter().collect(), visit).await
}

async fn visit_selected_nodes(
    kube: &Client,
    selector: &Selector,
    mut visit: impl FnMut(Vec<Node>) -> bool,
) -> kube::Result<bool> {
    let mut page = ListParams::default().labels_from(selector).limit(NODES_PER_PAGE);
    for _ in 0..MAX_PAGES {
        let nodes = Api::<Node>::all(kube.clone()).list(&page).await?;
        page.continue_token = nodes.metadata.continue_.filter(|it| !it.is_empty());
        let wants_more = visit(nodes.items);
        if !wants_more || page.continue_token.is_none() {
            return Ok(wants_more);
        }
    }
    Ok(false)
}

/// A search for nodes that could run a member, outside the `occupied` zones or nodes.
pub(crate) struct FreePlaceQuery<'a> {
    pub template: &'a PodTemplate,
    pub resources: &'a ResourceRequirements,
    /// Whether a place is a zone, rather than a node.
    pub is_by_zone: bool,
    pub occupied: BTreeSet<String>,
}

impl FreePlaceQuery<'_> {
    /// Returns the number of places with such nodes. Whether other pods leave room there is unknown.
    pub(crate) async fn count(&self, kube: &Client) -> kube::Result<usize> {
        let mut wanted = self.template.node_selector.clone();
        wanted.entry(OS_LABEL.to_owned()).or_insert_with(|| "linux".to_owned());
        let mut selector: Selector = wanted.into_iter().collect();
        if self.is_by_zone {
            selector.extend(Expression::NotIn(ZONE_LABEL.to_owned(), self.occupied.clone()));
        }
        let mut room = BTreeMap::new();
        let visit = |nodes: Vec<Node>| {
            self.add_room(&nodes, &mut room);
            room.len() < self.occupied.len().max(3)
        };
        visit_selected_nodes(kube, &selector, visit).await?;
        Ok(count_places(&room))
    }

    /// Adds to `room` how many members fit in each free place.
    fn add_room(&self, nodes: &[Node], room: &mut BTreeMap<String, i128>) {
        for node in nodes.iter().filter(|it| self.accepts_members(it)) {
            let place = match self.is_by_zone {
                true => node.labels().get(ZONE_LABEL),
                false => node.metadata.name.as_ref(),
            };
            let members = self.members_that_fit(node);
            if let Some(place) = place.filter(|it| members > 0 && !self.occupied.contains(*it)) {
                *room.entry(place.clone()).or_default() += members;
            }
        }
    }

    /// Returns at most two.
    fn members_that_fit(&self, node: &Node) -> i128 {
        let rules = self.template.affinity.as_ref().and_then(|it| it.pod_anti_affinity.as_ref());
        let rules =
            rules.and_then(|it| it.required_during_scheduling_ignored_during_execution.as_ref());
        let most = if rules.is_some_and(|it| !it.is_empty()) { 1 } else { 2 };
        let by_resource = SCHEDULED_RESOURCES.into_iter().filter_map(|name| {
            let request = effective_request(self.resources, name)?;
            allocatable(node, name)?.checked_div(to_thousandths(request)?)
        });
        by_resource.fold(most, i128::min)
    }

    fn accepts_members(&self, node: &Node) -> bool {
        let PodTemplate { affinity, tolerations, .. } = self.template;
        is_node_open(node) && allows_node(affinity.as_ref(), tolerations, node)
    }
}

/// The spare member joins first, and may take up the room that the moved member needs.
fn count_places(room: &BTreeMap<String, i128>) -> usize {
    if room.values().sum::<i128>() >= 2 { room.len() } else { 0 }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn count(template: Value, memory: &str, specs: &[Value]) -> usize {
        let ready = json!([{"type": "Ready", "status": "True"}]);
        let status = json!({"allocatable": {"memory": "16Gi"}, "conditions": ready});
        let node = |spec| json!({"metadata": {"labels": {ZONE_LABEL: "c"}}, "spec": spec, "status": status});
        let nodes = specs.iter().map(|it| serde_json::from_value(node(it)).expect("a node"));
        let query = FreePlaceQuery {
            template: &serde_json::from_value(template).expect("a template"),
            resources: &serde_json::from_value(json!({"limits": {"memory": memory}}))
                .expect("valid"),
            is_by_zone: true,
            occupied: BTreeSet::new(),
        };
        let mut room = BTreeMap::new();
        query.add_room(&nodes.collect::<Vec<_>>(), &mut room);
        count_places(&room)
    }

    #[test]
    fn only_nodes_that_accept_a_member_count() {
        let tainted = [json!({"taints": [{"key": "pool", "value": "db", "effect": "NoSchedule"}]})];
        let tolerating = |it| count(json!({"tolerations": [it]}), "1Gi", &tainted);
        assert_eq!(count(json!({}), "1Gi", &[json!({"unschedulable": true})]), 0);
        assert_eq!(tolerating(json!({"key": "pool", "value": "web"})), 0);
        assert_eq!(tolerating(json!({"key": "pool", "value": "db"})), 1);
        assert_eq!(tolerating(json!({"operator": "Exists"})), 1);
    }

    #[test]
    fn the_free_places_must_fit_the_member_and_a_spare() {
        let (one, two) = ([json!({})], [json!({}), json!({})]);
        assert_eq!(count(json!({}), "8Gi", &one), 1);
        assert_eq!([count(json!({}), "9Gi", &one), count(json!({}), "9Gi", &two)], [0, 1]);
        assert_eq!(count(json!({}), "17Gi", &two), 0);
        let rule =
            json!({"requiredDuringSchedulingIgnoredDuringExecution": [{"topologyKey": "n"}]});
        let exclusive = json!({"affinity": {"podAntiAffinity": rule}});
        assert_eq!([count(exclusive.clone(), "1Gi", &one), count(exclusive, "1Gi", &two)], [0, 1]);
    }
}
