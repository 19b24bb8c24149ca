//! Reads nodes. An operator that is installed for single namespaces may not, and then knows no zones.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::{Node, Taint, Toleration};
use kube::{
    Api, Client, ResourceExt,
    api::ListParams,
    core::{Expression, Selector},
};

use super::volume_topology::term_matches_node;
use crate::{api::PodTemplate, resources::placement::ZONE_LABEL};

/// A Node lists all of its images, so thousands would exceed the operator's memory limit.
const MAX_LISTED_NODES: u32 = 50;

/// Returns the node's zone, or `None` if it has none, no longer exists or may not be read.
pub(crate) async fn read_zone_of_node(kube: &Client, name: &str) -> kube::Result<Option<String>> {
    match Api::<Node>::all(kube.clone()).get_metadata(name).await {
        Ok(node) => Ok(node.labels().get(ZONE_LABEL).cloned()),
        Err(kube::Error::Api(status)) if [403, 404].contains(&status.code) => Ok(None),
        Err(error) => Err(error),
    }
}

/// A search for nodes that could run a member, and whose `label` has none of the `occupied` values.
#[derive(Debug)]
pub(crate) struct FreePlaceQuery<'a> {
    pub template: &'a PodTemplate,
    pub label: &'static str,
    pub occupied: BTreeSet<String>,
}

impl FreePlaceQuery<'_> {
    /// Returns how many values of the label such nodes have. Whether they have room is unknown.
    pub(crate) async fn count(&self, kube: &Client) -> kube::Result<usize> {
        let (label, wanted) = (self.label.to_owned(), self.template.node_selector.clone());
        let mut selector: Selector = wanted.into_iter().collect();
        selector.extend(Expression::Exists(label.clone()));
        selector.extend(Expression::NotIn(label, self.occupied.clone()));
        let page = ListParams::default().labels_from(&selector).limit(MAX_LISTED_NODES);
        let nodes = Api::<Node>::all(kube.clone()).list(&page).await?;
        Ok(self.count_among(&nodes.items))
    }

    fn count_among(&self, nodes: &[Node]) -> usize {
        let usable: Vec<&Node> = nodes.iter().filter(|it| self.can_run_member(it)).collect();
        let rules = self.template.affinity.as_ref().and_then(|it| it.pod_anti_affinity.as_ref());
        let rules =
            rules.and_then(|it| it.required_during_scheduling_ignored_during_execution.as_ref());
        // The spare member then needs a node of its own.
        if rules.is_some_and(|it| !it.is_empty()) && usable.len() < 2 {
            return 0;
        }
        usable.iter().filter_map(|it| it.labels().get(self.label)).collect::<BTreeSet<_>>().len()
    }

    /// Kubernetes also taints a node that is cordoned or not ready.
    fn can_run_member(&self, node: &Node) -> bool {
        let Some(spec) = node.spec.as_ref().filter(|it| it.unschedulable != Some(true)) else {
            return false;
        };
        let mut taints = spec.taints.iter().flatten().filter(|it| it.effect != "PreferNoSchedule");
        let affinity = self.template.affinity.as_ref().and_then(|it| it.node_affinity.as_ref());
        let required =
            affinity.and_then(|it| it.required_during_scheduling_ignored_during_execution.as_ref());
        taints.all(|taint| self.template.tolerations.iter().any(|it| tolerates(it, taint)))
            && required.is_none_or(|it| {
                it.node_selector_terms.iter().any(|term| term_matches_node(term, node))
            })
    }
}

fn tolerates(toleration: &Toleration, taint: &Taint) -> bool {
    let is_empty_or =
        |field: &Option<String>, of| field.as_ref().is_none_or(|it| it.is_empty() || it == of);
    let value = |it: &Option<String>| it.clone().unwrap_or_default();
    is_empty_or(&toleration.key, &taint.key)
        && is_empty_or(&toleration.effect, &taint.effect)
        && (toleration.operator.as_deref() == Some("Exists")
            || value(&toleration.value) == value(&taint.value))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn count(template: Value, specs: &[Value]) -> usize {
        let node = |spec| json!({"metadata": {"labels": {ZONE_LABEL: "c"}}, "spec": spec});
        let nodes = specs.iter().map(|it| serde_json::from_value(node(it)).expect("a node"));
        let template = &serde_json::from_value(template).expect("a template");
        let query = FreePlaceQuery { template, label: ZONE_LABEL, occupied: BTreeSet::new() };
        query.count_among(&nodes.collect::<Vec<_>>())
    }

    #[test]
    fn only_nodes_that_accept_a_member_count() {
        let (open, cordoned) = (json!({}), json!({"unschedulable": true}));
        let tainted = [json!({"taints": [{"key": "pool", "value": "db", "effect": "NoSchedule"}]})];
        assert_eq!(count(json!({}), &[open.clone(), open.clone()]), 1);
        assert_eq!(count(json!({}), &[cordoned]), 0);
        assert_eq!(count(json!({"tolerations": [{"key": "pool", "value": "web"}]}), &tainted), 0);
        assert_eq!(count(json!({"tolerations": [{"key": "pool", "value": "db"}]}), &tainted), 1);
        assert_eq!(count(json!({"tolerations": [{"operator": "Exists"}]}), &tainted), 1);
        let rule =
            json!({"requiredDuringSchedulingIgnoredDuringExecution": [{"topologyKey": "n"}]});
        let exclusive = json!({"affinity": {"podAntiAffinity": rule}});
        assert_eq!(count(exclusive.clone(), &[open.clone(), open.clone()]), 1);
        assert_eq!(count(exclusive, &[open]), 0);
    }
}
