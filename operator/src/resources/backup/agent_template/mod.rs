//! Derives the labels, annotations, affinity and resources of backup agent pods from the members' pod template.
//!
//! Invariant: an agent pod is never mistaken for a member. Agent pods inherit some member labels, because an admission
//! policy or service mesh may require them. If a Service could select those labels, the agent pod is kept unready, so
//! that it gets no client traffic.

use std::collections::BTreeMap;

use k8s_openapi::{
    api::core::v1::{Affinity, PodAffinityTerm, ResourceRequirements},
    apimachinery::pkg::{api::resource::Quantity, apis::meta::v1::LabelSelector},
};
use kube::core::{Expression, Selector, SelectorExt};
use serde_json::{Value, json};

use crate::{
    api::{EtcdClusterSpec, PodMetadata, PodTemplate},
    cluster::identity::ClusterIdentity,
    k8s::quantity::{effective_request, max_quantity, min_quantity},
    resources::pod::ETCD_CONTAINER,
};

type Labels = BTreeMap<String, String>;

/// The name of the agent container, whose termination message carries the result.
pub(crate) const AGENT_CONTAINER: &str = "agent";

pub(super) const INSTANCE_LABEL: &str = "app.kubernetes.io/instance";

/// The condition type of a readiness gate for helper pods, such as backup pods. Nothing ever sets this condition, so
/// these pods never become ready and Services do not send them client traffic.
const NEVER_PASSING_READINESS_GATE: &str = "etcd.etcd.io/member";

/// The prefix of the labels by which the operator finds its pods.
const OPERATOR_LABEL_PREFIX: &str = "etcd.etcd.io/";

const EPHEMERAL_STORAGE: &str = "ephemeral-storage";

const DEFAULT_AGENT_REQUESTS: [(&str, &str); 2] = [("cpu", "100m"), ("memory", "128Mi")];

pub(crate) fn never_passing_readiness_gates() -> Value {
    json!([{"conditionType": NEVER_PASSING_READINESS_GATE}])
}

/// Returns the user's labels from `template` plus `operator_labels`, which win if both have the same key.
pub(super) fn merged_labels(template: &PodTemplate, operator_labels: Labels) -> Labels {
    let mut labels = template.metadata.labels.clone();
    labels.extend(operator_labels);
    labels
}

/// Returns labels that keep a backup, restore or log archiver pod from being mistaken for an etcd member.
///
/// - Keeps the user's pod labels that a service mesh or admission policy may require.
/// - Drops labels such as `app`. The user's PodDisruptionBudget could count the pod as unready, and block drains.
/// - Drops labels that the members' anti-affinity selects, so that the pod can share a node with a member.
pub(super) fn agent_labels_distinct_from_members(
    template: &PodTemplate,
    agent_labels: Labels,
    member_labels: &Labels,
) -> Labels {
    let mut beside = template.metadata.labels.clone();
    beside.retain(|key, _| is_third_party_tool_label(key));
    beside.extend(agent_labels.clone());
    let selected = make_matching_selector_counter(template, member_labels);
    let all = merged_labels(template, agent_labels);
    for (key, value) in all.iter().filter(|(key, _)| !key.starts_with(OPERATOR_LABEL_PREFIX)) {
        let mut other = beside.clone();
        // A selector may also match the absence of a label.
        if other.remove(key).is_none() {
            other.insert(key.clone(), value.clone());
        }
        if selected(&other) < selected(&beside) {
            beside = other;
        }
    }
    beside
}

/// Returns `common` without the labels that the members' scheduling rules select. With those, the members'
/// anti-affinity would keep any other pod off their nodes.
pub(crate) fn common_metadata_for_other_pods(
    template: &PodTemplate,
    common: &PodMetadata,
    identity: &ClusterIdentity,
) -> PodMetadata {
    let mut of_member = common.labels.clone();
    of_member.extend(merged_labels(template, identity.labels()));
    let selected = make_matching_selector_counter(template, &of_member);
    let mut kept = common.clone();
    kept.labels.retain(|key, _| {
        let mut without = of_member.clone();
        without.remove(key);
        selected(&without) >= selected(&of_member)
    });
    kept
}

/// Returns a function that takes a pod's labels and counts the label selectors that match them. The selectors are those
/// of the members' affinity rules and topology spread constraints in `template`.
fn make_matching_selector_counter(
    template: &PodTemplate,
    member_labels: &Labels,
) -> impl Fn(&Labels) -> usize + use<> {
    let member_labels = merged_labels(template, member_labels.clone());
    let mut selectors = Vec::new();
    for rules in [json!(template.affinity), json!(template.topology_spread_constraints)] {
        collect_selectors(&rules, &member_labels, &mut selectors);
    }
    move |labels| selectors.iter().filter(|it| it.matches(labels)).count()
}

/// Returns a reduced set of labels for a backup pod, so that the members' Services do not select it. The pod can then
/// be ready without receiving client traffic.
///
/// Returns `None` if more of the members' scheduling rules would match the pod with the reduced labels, as happens when
/// an anti-affinity rule selects pods that lack a label. Such a rule could keep the pod off the members' nodes.
pub(super) fn labels_not_selected_by_member_services(
    template: &PodTemplate,
    agent_labels: Labels,
    member_labels: &Labels,
) -> Option<Labels> {
    let beside = agent_labels_distinct_from_members(template, agent_labels.clone(), member_labels);
    let mut apart = beside.clone();
    apart.retain(|key, _| {
        key != INSTANCE_LABEL && (agent_labels.contains_key(key) || is_istio_label(key))
    });
    let selected = make_matching_selector_counter(template, member_labels);
    (selected(&apart) <= selected(&beside)).then_some(apart)
}

pub(crate) fn is_istio_label(key: &str) -> bool {
    key.split_once('/').is_some_and(|(domain, _)| domain.ends_with("istio.io"))
}

/// Whether a label key seems to configure a third-party tool, like `sidecar.istio.io/inject`. True for any key with a
/// domain prefix other than `app.kubernetes.io` and `helm.sh`. Those two are commonly used to select pods.
fn is_third_party_tool_label(key: &str) -> bool {
    let domain = key.split_once('/').map(|(domain, _)| domain);
    domain.is_some_and(|it| !["app.kubernetes.io", "helm.sh"].contains(&it))
}

/// Recursively collects the label selectors in `spec_fragment` into `found`. Expands `matchLabelKeys` and
/// `mismatchLabelKeys` as Kubernetes would for a pod that has `member_labels`.
fn collect_selectors(spec_fragment: &Value, member_labels: &Labels, found: &mut Vec<Selector>) {
    let selector = spec_fragment.get("labelSelector").cloned();
    let selector = selector.and_then(|it| serde_json::from_value::<LabelSelector>(it).ok());
    if let Some(mut selector) = selector.and_then(|it| Selector::try_from(it).ok()) {
        let own = |keys: &str| {
            let keys = spec_fragment[keys].as_array().into_iter().flatten();
            let own = keys.filter_map(|key| member_labels.get_key_value(key.as_str()?));
            own.map(|(key, value)| (key.clone(), value.clone())).collect::<Vec<_>>()
        };
        let same = own("matchLabelKeys").into_iter();
        selector.extend(same.map(|(key, value)| Expression::Equal(key, value)));
        let different = own("mismatchLabelKeys").into_iter();
        selector.extend(different.map(|(key, value)| Expression::NotEqual(key, value)));
        found.push(selector);
    }
    match spec_fragment {
        Value::Object(fields) => {
            fields.values().for_each(|it| collect_selectors(it, member_labels, found))
        }
        Value::Array(items) => {
            items.iter().for_each(|it| collect_selectors(it, member_labels, found))
        }
        _ => {}
    }
}

/// The domains of annotations that apply only to members: metrics scraping and volume backup hooks.
const ANNOTATION_DOMAINS_ONLY_FOR_MEMBERS: [&str; 3] = ["prometheus.io", "velero.io", "k8up.io"];

/// Returns the annotations from the user's pod template that agent pods inherit. Leaves out those that apply only to
/// members, such as metrics scraping, volume backup hooks and settings for the etcd container.
pub(super) fn inherited_annotations(
    template: &PodTemplate,
) -> impl Iterator<Item = (&String, &String)> {
    let of_members = |key: &str| {
        let (domain, name) = key.split_once('/').unwrap_or_default();
        let is_of = |tool: &str| {
            let before = domain.strip_suffix(tool);
            before.is_some_and(|it| it.is_empty() || it.ends_with('.'))
        };
        ANNOTATION_DOMAINS_ONLY_FOR_MEMBERS.iter().any(|it| is_of(it))
            || domain.starts_with("container.") && name == ETCD_CONTAINER
    };
    template.metadata.annotations.iter().filter(move |(key, _)| !of_members(key))
}

/// Returns the restore pod's affinity, which is a copy of the members' affinity. The two must agree, because the
/// member's volume is provisioned where the restore pod runs. Terms that require running near other members are
/// dropped, because no member exists yet.
pub(super) fn affinity_for_restore_pod(
    template: &PodTemplate,
    agent_labels: &Labels,
    member_labels: &Labels,
) -> Option<Affinity> {
    let member_labels = merged_labels(template, member_labels.clone());
    let mut affinity = template.affinity.clone()?;
    let wants_members = |term: &PodAffinityTerm| {
        let selector = term.label_selector.clone().unwrap_or_default();
        Selector::try_from(selector)
            .is_ok_and(|it| it.matches(&member_labels) && !it.matches(agent_labels))
    };
    if let Some(near) = &mut affinity.pod_affinity
        && let Some(terms) = &mut near.required_during_scheduling_ignored_during_execution
    {
        terms.retain(|term| !wants_members(term));
    }
    Some(affinity)
}

/// Returns the members' required node affinity as a mere preference, for a backup pod. A hard requirement could make
/// the pod unschedulable, because the backup volume may be on a node that the members cannot use.
pub(super) fn preferred_node_affinity(template: &PodTemplate) -> Option<Value> {
    let nodes = template.affinity.as_ref()?.node_affinity.as_ref()?;
    let required = nodes.required_during_scheduling_ignored_during_execution.as_ref()?;
    let terms = required.node_selector_terms.iter();
    let preferred: Vec<_> = terms.map(|term| json!({"weight": 100, "preference": term})).collect();
    Some(json!({"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": preferred}}))
}

/// Returns the resources of an agent container.
pub(super) fn agent_resources(resources: &ResourceRequirements) -> Value {
    let requested = DEFAULT_AGENT_REQUESTS.map(|(name, default)| {
        (name, effective_request(resources, name).cloned().unwrap_or(Quantity(default.to_owned())))
    });
    let disk = resources.requests.as_ref().and_then(|it| it.get(EPHEMERAL_STORAGE));
    let requested = requested.into_iter().chain(disk.map(|it| (EPHEMERAL_STORAGE, it.clone())));
    let limits = resources.limits.clone().unwrap_or_default();
    json!({"requests": requested.collect::<BTreeMap<_, _>>(), "limits": limits})
}

/// Returns `spec.backup.resources`, or else the members' resources with small requests. A backup pod must fit beside a
/// member that fills its node.
pub(crate) fn backup_pod_resources(spec: &EtcdClusterSpec) -> ResourceRequirements {
    let own = spec.backup.as_ref().and_then(|it| it.resources.clone());
    own.unwrap_or_else(|| with_small_requests(&spec.resources))
}

pub(super) fn with_small_requests(of_members: &ResourceRequirements) -> ResourceRequirements {
    let mut resources = of_members.clone();
    for (name, default) in DEFAULT_AGENT_REQUESTS {
        if let Some(request) = effective_request(of_members, name) {
            let request = min_quantity(request, &Quantity(default.to_owned())).clone();
            resources.requests.get_or_insert_default().insert(name.to_owned(), request);
        }
    }
    resources
}

/// Returns `pod` with exactly the CPU and memory requests in `given`, so that the namespace's defaults apply to the
/// others. Returns `None` if that changes nothing.
pub(crate) fn pod_with_given_requests(pod: &Value, given: &ResourceRequirements) -> Option<Value> {
    let mut changed = pod.clone();
    let spec = changed["spec"].as_object_mut()?.iter_mut();
    let lists =
        spec.filter(|(field, _)| ["initContainers", "containers"].contains(&field.as_str()));
    let containers = lists.filter_map(|(_, it)| it.as_array_mut()).flatten();
    for requests in containers.filter_map(|it| it["resources"]["requests"].as_object_mut()) {
        for (name, _) in DEFAULT_AGENT_REQUESTS {
            match effective_request(given, name) {
                Some(request) => requests.insert(name.to_owned(), json!(request)),
                None => requests.remove(name),
            };
        }
    }
    (changed != *pod).then_some(changed)
}

/// Returns `member_resources` with enough ephemeral storage for a backup pod to hold `snapshot_size` bytes. Otherwise
/// the kubelet could evict the pod for exceeding the members' ephemeral storage limit.
///
/// Adds nothing if `member_resources` does not mention ephemeral storage, because a new request could exceed a
/// namespace limit, or be rejected by a node that does not track ephemeral storage.
#[must_use]
pub(crate) fn resources_with_room_for_snapshot(
    member_resources: &ResourceRequirements,
    snapshot_size: Option<i64>,
) -> ResourceRequirements {
    let mut resources = member_resources.clone();
    let limits = resources.limits.get_or_insert_default();
    let requests = resources.requests.get_or_insert_default();
    let (limit, request) =
        (limits.remove(EPHEMERAL_STORAGE), requests.get(EPHEMERAL_STORAGE).cloned());
    let Some(snapshot_size) = snapshot_size.filter(|_| limit.is_some() || request.is_some()) else {
        return resources;
    };
    let amount = |bytes: i64| Quantity(bytes.to_string());
    let min_bytes = amount(snapshot_size + snapshot_size / 10);
    let request = request.map_or(min_bytes.clone(), |it| max_quantity(&it, &min_bytes).clone());
    // The database may grow in the meantime.
    let max_bytes = amount(snapshot_size * 3 + (64 << 20));
    let max_bytes = limit.map_or(max_bytes.clone(), |it| max_quantity(&it, &max_bytes).clone());
    limits.insert(EPHEMERAL_STORAGE.to_owned(), max_quantity(&max_bytes, &request).clone());
    requests.insert(EPHEMERAL_STORAGE.to_owned(), request);
    resources
}

#[cfg(test)]
mod tests;
