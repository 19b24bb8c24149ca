//! What pods that make and fetch backups have of what the user says of members.
//!
//! Owns: labels, annotations, affinity and resources, as far as they are handed on.
//! Always holds: no such pod is taken for a member. It has the labels that a policy or a mesh may ask for, and never
//! is ready, so that Services by which users find members send nobody to it.

use std::collections::BTreeMap;

use k8s_openapi::{
    api::core::v1::{Affinity, PodAffinityTerm, ResourceRequirements},
    apimachinery::pkg::{api::resource::Quantity, apis::meta::v1::LabelSelector},
};
use kube::core::{Expression, Selector, SelectorExt};
use serde_json::{Value, json};

use super::{agent_pod::INSTANCE, pod::CONTAINER};
use crate::{api::PodTemplate, quantity::larger};

type Labels = BTreeMap<String, String>;

/// A condition that nobody ever sets: a pod that waits for it is never ready.
const GATE: &str = "etcd.etcd.io/member";

/// Prefix of labels by which the operator finds its pods.
const OURS: &str = "etcd.etcd.io/";

const DISK: &str = "ephemeral-storage";

pub(super) fn never_ready() -> Value {
    json!([{"conditionType": GATE}])
}

/// The user's labels, for a pod that stands where the first member will.
pub(super) fn labels(template: &PodTemplate, own: Labels) -> Labels {
    let mut labels = template.metadata.labels.clone();
    labels.extend(own);
    labels
}

/// The same for one that runs beside members: only what a mesh or a policy may ask for. By a label such as `app`, a
/// disruption budget of the user's would count it as a member that is never ready, and allow no drain.
/// Nor has it any by which members keep apart, our own among them: it would find no node where each has a member, and a
/// member that comes back none where it is.
pub(super) fn labels_beside(template: &PodTemplate, own: Labels, member: &Labels) -> Labels {
    let mut beside = template.metadata.labels.clone();
    beside.retain(|key, _| is_asked_for(key));
    beside.extend(own.clone());
    let selected = scheduling_matches(template, member);
    let all = labels(template, own);
    for (key, value) in all.iter().filter(|(key, _)| !key.starts_with(OURS)) {
        let mut other = beside.clone();
        // A selector may also want a label not to be there.
        if other.remove(key).is_none() {
            other.insert(key.clone(), value.clone());
        }
        if selected(&other) < selected(&beside) {
            beside = other;
        }
    }
    beside
}

/// A function that counts the selectors in the members' affinity and spread constraints that match a set of labels.
fn scheduling_matches(
    template: &PodTemplate,
    member: &Labels,
) -> impl Fn(&Labels) -> usize + use<> {
    let (member, mut selectors) = (labels(template, member.clone()), Vec::new());
    selectors_in(&json!(template.affinity), &member, &mut selectors);
    selectors_in(&json!(template.topology_spread_constraints), &member, &mut selectors);
    move |labels| selectors.iter().filter(|it| it.matches(labels)).count()
}

/// The labels of a pod that becomes ready: none by which a Service of the user may select members. `None` if the members'
/// anti-affinity would then keep the pod off their nodes.
pub(super) fn labels_apart(template: &PodTemplate, own: Labels, member: &Labels) -> Option<Labels> {
    let beside = labels_beside(template, own.clone(), member);
    let mut apart = beside.clone();
    apart.retain(|key, _| key != INSTANCE && (own.contains_key(key) || is_mesh_label(key)));
    let selected = scheduling_matches(template, member);
    (selected(&apart) <= selected(&beside)).then_some(apart)
}

/// Whether a label tells a service mesh how to treat a pod.
pub(crate) fn is_mesh_label(key: &str) -> bool {
    key.split_once('/').is_some_and(|(domain, _)| domain.ends_with("istio.io"))
}

/// Tools that read labels have them begin with their domain. These two are of labels that all sorts of objects have, to
/// be selected by.
fn is_asked_for(key: &str) -> bool {
    let domain = key.split_once('/').map(|(domain, _)| domain);
    domain.is_some_and(|it| !["app.kubernetes.io", "helm.sh"].contains(&it))
}

/// All selectors of pods in a part of a member's pod, as they are for this member.
fn selectors_in(part: &Value, member: &Labels, found: &mut Vec<Selector>) {
    let selector = part.get("labelSelector").cloned();
    let selector = selector.and_then(|it| serde_json::from_value::<LabelSelector>(it).ok());
    if let Some(mut selector) = selector.and_then(|it| Selector::try_from(it).ok()) {
        let own = |keys: &str| {
            let keys = part[keys].as_array().into_iter().flatten();
            let own = keys.filter_map(|key| member.get_key_value(key.as_str()?));
            own.map(|(key, value)| (key.clone(), value.clone())).collect::<Vec<_>>()
        };
        let same = own("matchLabelKeys").into_iter();
        selector.extend(same.map(|(key, value)| Expression::Equal(key, value)));
        let others = own("mismatchLabelKeys").into_iter();
        selector.extend(others.map(|(key, value)| Expression::NotEqual(key, value)));
        found.push(selector);
    }
    match part {
        Value::Object(fields) => fields.values().for_each(|it| selectors_in(it, member, found)),
        Value::Array(items) => items.iter().for_each(|it| selectors_in(it, member, found)),
        _ => {}
    }
}

/// Domains of annotations that have members scraped, or commands run in them when volumes are copied.
const FOR_MEMBERS: [&str; 3] = ["prometheus.io", "velero.io", "k8up.io"];

/// The user's annotations, without those that speak of a member's container, its ports or its data.
pub(super) fn annotations(template: &PodTemplate) -> impl Iterator<Item = (&String, &String)> {
    let of_members = |key: &str| {
        let (domain, name) = key.split_once('/').unwrap_or_default();
        let is_of = |tool: &str| {
            let before = domain.strip_suffix(tool);
            before.is_some_and(|it| it.is_empty() || it.ends_with('.'))
        };
        FOR_MEMBERS.iter().any(|it| is_of(it))
            || domain.starts_with("container.") && name == CONTAINER
    };
    let all = template.metadata.annotations.iter();
    all.filter(move |(key, _)| !of_members(key))
}

/// The affinity of the pod that is the first to use a member's volume: where it runs, the volume is made, and the
/// member has to run there too. What members want of each other says nothing of where the first one goes, and this
/// pod could not meet it.
pub(super) fn affinity_of_first(
    template: &PodTemplate,
    own: &Labels,
    member: &Labels,
) -> Option<Affinity> {
    let member = labels(template, member.clone());
    let mut affinity = template.affinity.clone()?;
    let wants_members = |term: &PodAffinityTerm| {
        let selector = term.label_selector.clone().unwrap_or_default();
        let selector = Selector::try_from(selector);
        selector.is_ok_and(|it| it.matches(&member) && !it.matches(own))
    };
    if let Some(near) = &mut affinity.pod_affinity
        && let Some(terms) = &mut near.required_during_scheduling_ignored_during_execution
    {
        terms.retain(|term| !wants_members(term));
    }
    Some(affinity)
}

/// Prefers the nodes that members may run on. It must not ask for more: the volume that a backup goes to may be
/// elsewhere.
pub(super) fn affinity_beside(template: &PodTemplate) -> Option<Value> {
    let nodes = template.affinity.as_ref()?.node_affinity.as_ref()?;
    let required = nodes.required_during_scheduling_ignored_during_execution.as_ref()?;
    let preferred = required.node_selector_terms.iter();
    let preferred: Vec<_> =
        preferred.map(|term| json!({"weight": 100, "preference": term})).collect();
    Some(json!({"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": preferred}}))
}

/// What a container gets that has a snapshot on its way: as much as a member. A LimitRange that lets members in
/// compares requests with its least amounts and with limits, container by container. Where only a limit is given,
/// Kubernetes requests as much for members.
pub(super) fn resources(members: &ResourceRequirements) -> Value {
    let limits = members.limits.clone().unwrap_or_default();
    let requests = members.requests.clone().unwrap_or_default();
    let of_members = |name: &str| requests.get(name).or_else(|| limits.get(name)).cloned();
    let usual = [("cpu", "100m"), ("memory", "128Mi")];
    let wanted = usual.map(|(name, usual)| {
        let usual = || Quantity(usual.to_owned());
        (name, of_members(name).unwrap_or_else(usual))
    });
    let disk = requests.get(DISK).map(|it| (DISK, it.clone()));
    let wanted = wanted.into_iter().chain(disk);
    json!({"requests": wanted.collect::<BTreeMap<_, _>>(), "limits": limits})
}

/// The same pod without requests that members do not have: of the usual ones, a namespace may have its own idea.
pub(crate) fn asking_like_members(pod: &Value, members: &ResourceRequirements) -> Option<Value> {
    let own = [&members.requests, &members.limits].map(|it| it.iter().flatten());
    let own: Vec<_> = own.into_iter().flatten().map(|(name, _)| name).collect();
    let usual = ["cpu", "memory"].into_iter();
    let usual: Vec<_> = usual.filter(|name| !own.iter().any(|it| it == name)).collect();
    let mut pod = pod.clone();
    for place in ["initContainers", "containers"] {
        let containers = pod["spec"][place].as_array_mut().into_iter().flatten();
        for requests in containers.filter_map(|it| it["resources"]["requests"].as_object_mut()) {
            requests.retain(|name, _| !usual.contains(&name.as_str()));
        }
    }
    (!usual.is_empty()).then_some(pod)
}

/// The resources of members, with room on the node's disk for a snapshot of this size. Their own limit there is made
/// for less, and a pod that exceeds it is evicted each time. Where members say nothing of it, neither does this: there
/// are nodes that do not count it, on which no pod may request any, and namespaces with a limit of their own, which no
/// request may exceed.
#[must_use]
pub fn with_room(members: &ResourceRequirements, snapshot: Option<i64>) -> ResourceRequirements {
    let mut resources = members.clone();
    let limits = resources.limits.get_or_insert_default();
    let requests = resources.requests.get_or_insert_default();
    let (limit, request) = (limits.remove(DISK), requests.get(DISK).cloned());
    let Some(snapshot) = snapshot.filter(|_| limit.is_some() || request.is_some()) else {
        return resources;
    };
    let amount = |bytes: i64| Quantity(bytes.to_string());
    let least = amount(snapshot + snapshot / 10);
    let request = request.map_or(least.clone(), |it| larger(&it, &least).clone());
    // The database may grow meanwhile.
    let most = amount(snapshot * 3 + (64 << 20));
    let most = limit.map_or(most.clone(), |it| larger(&it, &most).clone());
    limits.insert(DISK.to_owned(), larger(&most, &request).clone());
    requests.insert(DISK.to_owned(), request);
    resources
}

#[cfg(test)]
mod tests;
