//! Finds the EtcdCluster among the user's objects, and decides which of the others a run applies.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use simulator::kubernetes::object::Meta;

use super::{
    ManifestError, ManifestInput, Notes,
    names::is_name,
    notes::list_names,
    spec::{API_VERSION, backup_claim_name},
};

/// The kinds that can change what happens to the members, each with its API version.
const APPLIED_KINDS: [(&str, &str); 4] = [
    ("EtcdUser", API_VERSION),
    ("LimitRange", "v1"),
    ("PodDisruptionBudget", "policy/v1"),
    ("ResourceQuota", "v1"),
];

/// The kinds that would change the result, but that no run applies. Each has the reason.
const UNMODELLED_KINDS: [(&str, &str); 5] = [
    ("NetworkPolicy", "the test's clients and operator lack the labels of yours"),
    ("PersistentVolume", "volumes are always provisioned dynamically"),
    ("ValidatingAdmissionPolicy", "it is not enforced"),
    ("ValidatingWebhookConfiguration", "no webhook is called"),
    ("MutatingWebhookConfiguration", "no webhook is called"),
];

/// Returns the EtcdCluster, and the objects that are in its namespace or in none.
pub(super) fn split_off_cluster(
    mut all: Vec<Value>,
    notes: &mut Notes,
) -> Result<(Value, Vec<Value>), ManifestError> {
    // `kubectl get` also prints what the operator has created, such as the cluster of a restore test.
    all.retain(|it| {
        let is_environment = matches!(it.text("/kind"), "Node" | "StorageClass");
        let is_cluster = it["kind"] == "EtcdCluster";
        let is_ours = it.label("app.kubernetes.io/managed-by") == Some("etcd-operator");
        let mut owners = it.items("/metadata/ownerReferences").iter();
        let is_owned = owners.any(|owner| owner["apiVersion"] == API_VERSION);
        is_environment || !is_owned && (is_cluster || !is_ours)
    });
    // As with `kubectl apply`, a later object replaces an earlier one.
    let key = |it: &Value| [it.text("/kind"), it.namespace(), it.name()].map(str::to_owned);
    let all: BTreeMap<_, Value> = all.into_iter().map(|it| (key(&it), it)).collect();
    let is_cluster = |it: &Value| it["kind"] == "EtcdCluster" && it["apiVersion"] == API_VERSION;
    let (mut clusters, others): (Vec<Value>, Vec<Value>) = all.into_values().partition(is_cluster);
    if clusters.len() > 1 {
        let name = |it: &Value| format!("{}/{}", it.namespace(), it.name());
        let names: Vec<String> = clusters.iter().map(name).collect();
        let names = list_names(names.iter().map(|it| it.trim_start_matches('/')));
        return Err(ManifestError::SeveralClusters(names));
    }
    let cluster =
        clusters.pop().ok_or_else(|| ManifestError::NoCluster { hint: describe_found(&others) })?;
    let is_beside = |it: &Value| {
        [it.namespace(), cluster.namespace()].contains(&"") || it.namespace() == cluster.namespace()
    };
    let (beside, elsewhere): (Vec<Value>, Vec<Value>) = others.into_iter().partition(is_beside);
    for group in group_by_kind(&elsewhere) {
        notes.add_ignored(format!("{group}, in another namespace"));
    }
    Ok((cluster, beside))
}

fn describe_found(objects: &[Value]) -> String {
    let near = objects.iter().find(|it| it.text("/kind").eq_ignore_ascii_case("EtcdCluster"));
    let groups = group_by_kind(objects);
    match near {
        Some(it) => {
            let found = format!(
                "`kind: {}` with `apiVersion: {}`",
                it.text("/kind"),
                it.text("/apiVersion")
            );
            format!(". They have {}", list_names([found.as_str()]))
        }
        None if groups.is_empty() => ". They have no Kubernetes object at all".to_owned(),
        None => format!(". They have {}", list_names(groups.iter().map(String::as_str))),
    }
}

/// Returns a text such as `Service a, b` for each kind.
fn group_by_kind<'a>(objects: impl IntoIterator<Item = &'a Value>) -> Vec<String> {
    let mut names: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for object in objects {
        names.entry(object.text("/kind")).or_default().push(object.name());
    }
    names.into_iter().map(|(kind, names)| format!("{kind} {}", list_names(names))).collect()
}

/// Returns the objects to apply, without the fields that a server has set.
pub(super) fn objects_to_apply(input: &ManifestInput, notes: &mut Notes) -> Vec<Value> {
    let (mut applied, mut ignored) = (Vec::new(), Vec::new());
    for object in &input.objects {
        let (kind, name) = (object.text("/kind"), object.name());
        let cluster = &object["spec"]["clusterRef"];
        let is_for_cluster = [cluster, &cluster["name"]].contains(&&json!(input.name));
        let is_backup_claim =
            kind == "PersistentVolumeClaim" && backup_claim_name(&input.spec) == Some(name);
        let is_applied = APPLIED_KINDS.contains(&(kind, object.text("/apiVersion")));
        if is_applied && (kind != "EtcdUser" || is_for_cluster) && is_name(name) {
            let mut copy = json!({"apiVersion": object["apiVersion"], "kind": kind, "metadata": {"name": name}});
            copy["spec"] = object["spec"].clone();
            applied.push(copy);
        } else if let Some((_, why)) = UNMODELLED_KINDS.iter().find(|(it, _)| *it == kind) {
            notes.add_not_modelled(format!("{kind} {name}: {why}"));
        } else if !is_backup_claim && !matches!(kind, "Node" | "StorageClass") {
            ignored.push(object);
        }
    }
    group_by_kind(ignored).into_iter().for_each(|group| notes.add_ignored(group));
    applied
}
