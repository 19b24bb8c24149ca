//! Adds temporary scheduling preferences to the pod template, which steer the next new member. They are not part of
//! the template hash, so they restart no member.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::pod::HOSTNAME_LABEL;

pub(crate) const ZONE_LABEL: &str = "topology.kubernetes.io/zone";
/// The StatefulSet annotation with the numbers of terms that the operator has appended to the preferred node affinity
/// and pod anti-affinity and affinity, as `NODE/ANTI/POD`. Earlier releases wrote only the first.
pub(crate) const PREFERRED_PLACE_ANNOTATION: &str = "etcd.etcd.io/preferred-place";
const PREFERRED_TERMS: &str = "preferredDuringSchedulingIgnoredDuringExecution";
pub(crate) const REVISION_LABEL: &str = "controller-revision-hash";
const POD_NAME_LABEL: &str = "statefulset.kubernetes.io/pod-name";
/// The scheduler gives node affinity and pod anti-affinity the same weight, and the default anti-affinity points away
/// from a node that runs a member, with two terms: one of each pod. Three terms against the avoided zones outweigh them.
const TERMS_AGAINST_AVOIDED_ZONES: usize = 3;
/// The default zone spread pulls towards an empty zone as strongly as node affinity can pull away from it. One term
/// decides that tie, and does not outweigh the default anti-affinity.
const TERMS_FOR_PREFERRED_ZONES: usize = 1;
/// Two terms cancel those of the default anti-affinity, which pull as strongly towards an empty failed node as node
/// affinity can pull away from it.
const TERMS_FOR_WORKING_NODES: usize = 2;

/// Where the scheduler should put a new member, if it can.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct PreferredPlace {
    /// If not empty, the member should be in one of these zones.
    pub zones: Vec<String>,
    pub avoided_zones: Vec<String>,
    pub avoided_nodes: Vec<String>,
    /// The member pods in the preferred or the avoided zones.
    pub zone_pods: PodSelection,
    /// The nodes whose kubelet does not start pods.
    pub failed_nodes: Vec<String>,
    /// The member pods whose nodes are better than a failed one.
    pub working_pods: PodSelection,
}

/// Member pods, by which pod affinity terms select a node or a zone.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct PodSelection {
    pub names: Vec<String>,
    /// The StatefulSet revisions of those pods. A pod keeps its terms, which must not act on a steered pod with such a name.
    pub revisions: BTreeSet<String>,
}

impl PodSelection {
    fn affinity_terms(&self, topology_key: &str, count: usize) -> Vec<Value> {
        let pods = json!({"key": POD_NAME_LABEL, "operator": "In", "values": self.names});
        let revisions = json!({"key": REVISION_LABEL, "operator": "In", "values": self.revisions});
        let selector = json!({"matchExpressions": [pods, revisions]});
        let term = json!({"topologyKey": topology_key, "labelSelector": selector});
        let count = if self.revisions.is_empty() { 0 } else { count };
        vec![json!({"weight": 100, "podAffinityTerm": term}); count]
    }
}

impl PreferredPlace {
    /// The scheduler scales the best node's score to the maximum, so a term with a small weight decides only if no node
    /// matches the stricter terms before it.
    fn node_affinity_terms(&self) -> Vec<Value> {
        let zones = [("In", &self.zones), ("NotIn", &self.avoided_zones)].into_iter();
        let zones = zones.filter(|(_, zones)| !zones.is_empty());
        let zones = zones.map(|(is, it)| json!({"key": ZONE_LABEL, "operator": is, "values": it}));
        let nodes = [self.avoided_nodes.as_slice(), &self.failed_nodes].concat();
        let mut preferences = vec![
            node_selector_term(zones.collect(), &nodes),
            node_selector_term(Vec::new(), &nodes),
            node_selector_term(Vec::new(), &self.failed_nodes),
        ];
        preferences.retain(|it| *it != json!({}));
        preferences.dedup();
        let weighted = preferences.iter().zip([100, 2, 1]);
        weighted.map(|(it, weight)| json!({"weight": weight, "preference": it})).collect()
    }

    /// Returns `count` terms that select the `zones` by the pods in them.
    fn pod_affinity_terms(&self, zones: &[String], count: usize) -> Vec<Value> {
        self.zone_pods.affinity_terms(ZONE_LABEL, if zones.is_empty() { 0 } else { count })
    }
}

fn node_selector_term(expressions: Vec<Value>, avoided_nodes: &[String]) -> Value {
    // A requirement on a field takes only one value.
    let avoid = |node| json!({"key": "metadata.name", "operator": "NotIn", "values": [node]});
    let fields = avoided_nodes.iter().map(avoid).collect();
    let lists = [("matchExpressions", expressions), ("matchFields", fields)];
    lists.into_iter().filter(|(_, it)| !it.is_empty()).collect()
}

/// Makes the StatefulSet `set` prefer `place`, instead of the place that it preferred before.
pub(crate) fn set_preferred_place(set: &mut Value, place: &PreferredPlace) {
    let annotations = set["metadata"]["annotations"].as_object_mut();
    let old = annotations.and_then(|it| it.remove(PREFERRED_PLACE_ANNOTATION)).unwrap_or_default();
    let mut old = old.as_str().unwrap_or_default().split('/').map(|it| it.parse().unwrap_or(0));
    let of_nodes = place.node_affinity_terms();
    let against = place.pod_affinity_terms(&place.avoided_zones, TERMS_AGAINST_AVOIDED_ZONES);
    let mut towards = place.pod_affinity_terms(&place.zones, TERMS_FOR_PREFERRED_ZONES);
    towards.extend(place.working_pods.affinity_terms(HOSTNAME_LABEL, TERMS_FOR_WORKING_NODES));
    if !of_nodes.is_empty() {
        let counts = format!("{}/{}/{}", of_nodes.len(), against.len(), towards.len());
        set["metadata"]["annotations"][PREFERRED_PLACE_ANNOTATION] = json!(counts);
    }
    let lists =
        [("nodeAffinity", of_nodes), ("podAntiAffinity", against), ("podAffinity", towards)];
    for (kind, new) in lists {
        let old = old.next().unwrap_or(0);
        if old > 0 || !new.is_empty() {
            replace_last_terms(&mut set["spec"]["template"]["spec"]["affinity"], kind, old, new);
        }
    }
}

fn replace_last_terms(affinity: &mut Value, kind: &str, old: usize, new: Vec<Value>) {
    let mut terms = affinity[kind][PREFERRED_TERMS].as_array().cloned().unwrap_or_default();
    terms.truncate(terms.len().saturating_sub(old));
    terms.extend(new);
    affinity[kind][PREFERRED_TERMS] = json!(terms);
    if terms.is_empty() {
        remove_key(&mut affinity[kind], PREFERRED_TERMS);
    }
    // An empty `podAntiAffinity` stays, because it turns the default off.
    if kind != "podAntiAffinity" && affinity[kind] == json!({}) {
        remove_key(affinity, kind);
    }
}

pub(super) fn remove_key(object: &mut Value, key: &str) {
    if let Some(fields) = object.as_object_mut() {
        fields.remove(key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_preference_is_replaced_and_removed_without_touching_the_users_terms() {
        let terms = json!({PREFERRED_TERMS: [{"weight": 1}]});
        let own = json!({"nodeAffinity": terms, "podAntiAffinity": terms});
        for affinity in [own, json!({"podAntiAffinity": {}})] {
            let template = json!({"spec": {"affinity": affinity}});
            let original = json!({"metadata": {"annotations": {}}, "spec": {"template": template}});
            let mut set = original.clone();
            let node =
                PreferredPlace { avoided_nodes: vec!["node-4".into()], ..Default::default() };
            let (zones, names) = (vec!["zone-a".to_owned()], vec!["demo-0".into()]);
            let revisions = ["demo-84785b7797".into()].into();
            let base =
                PreferredPlace { zone_pods: PodSelection { names, revisions }, ..node.clone() };
            let against = PreferredPlace { avoided_zones: zones.clone(), ..base.clone() };
            let towards = PreferredPlace { zones, ..base };
            for (place, kind) in [(against, "podAntiAffinity"), (towards, "podAffinity")] {
                set_preferred_place(&mut set, &place);
                let terms = &set["spec"]["template"]["spec"]["affinity"][kind];
                assert!(terms.to_string().contains("demo-0"), "{set}");
            }
            set_preferred_place(&mut set, &node);
            assert!(set.to_string().contains("node-4") && !set.to_string().contains("zone"));
            set_preferred_place(&mut set, &PreferredPlace::default());
            assert_eq!(set, original);
        }
    }
}
