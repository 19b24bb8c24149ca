//! Reads the labels of nodes. An operator that is installed for single namespaces may not, and then knows no zones.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::{Node, PodAffinityTerm};
use kube::{
    Api, Client, ResourceExt,
    api::ListParams,
    core::{Selector, SelectorExt},
};

use crate::{cluster::desired::Desired, resources::placement::ZONE_LABEL};

/// Returns the node's zone, or `None` if it has none, no longer exists or may not be read.
pub(crate) async fn read_zone_of_node(kube: &Client, name: &str) -> kube::Result<Option<String>> {
    match Api::<Node>::all(kube.clone()).get_metadata(name).await {
        Ok(node) => Ok(node.labels().get(ZONE_LABEL).cloned()),
        Err(kube::Error::Api(status)) if [403, 404].contains(&status.code) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Says why one more member cannot be scheduled, if required pod anti-affinity gives each member a node or zone of its
/// own and none is left. Other obstacles show only once the pod exists.
pub(crate) async fn why_anti_affinity_leaves_no_room(
    kube: &Client,
    desired: &Desired,
) -> Option<String> {
    let anti_affinity = desired.pod_template.affinity.as_ref()?.pod_anti_affinity.as_ref()?;
    let required = anti_affinity.required_during_scheduling_ignored_during_execution.as_ref()?;
    let terms: Vec<_> = required.iter().filter(|it| selects_members(it, desired)).collect();
    terms.first()?;
    let selector: Selector = desired.pod_template.node_selector.clone().into_iter().collect();
    let all = Api::<Node>::all(kube.clone());
    let from_cache = ListParams::default().labels_from(&selector).match_any();
    let nodes = all.list_metadata(&from_cache).await.ok()?;
    terms.into_iter().find_map(|term| {
        let key = &term.topology_key;
        // The term does not restrict a node that lacks the label.
        let domains: Option<BTreeSet<_>> = nodes.iter().map(|it| it.labels().get(key)).collect();
        let count = domains?.len();
        (count <= desired.size as usize).then(|| {
            format!(
                "required pod anti-affinity allows one member per {key}, and all {count} are taken"
            )
        })
    })
}

fn selects_members(term: &PodAffinityTerm, desired: &Desired) -> bool {
    let mut labels = desired.pod_template.metadata.labels.clone();
    labels.extend(desired.identity.labels());
    let selector = term.label_selector.clone().and_then(|it| Selector::try_from(it).ok());
    let namespaces = term.namespaces.as_deref().unwrap_or_default();
    selector.is_some_and(|it| it.matches(&labels))
        && (namespaces.is_empty() || namespaces.contains(&desired.identity.namespace))
}
