//! Removes the settings that a run cannot apply, or that could reach outside it, and notes each one.

use chaos::json_path;
use serde_json::{Value, json};

use super::{Notes, notes::list_names};

/// The fields of `podTemplate.spec` that a run keeps. The others need objects or programs that it does not have.
const SIMULATED_POD_SPEC_FIELDS: [&str; 2] = ["nodeSelector", "terminationGracePeriodSeconds"];

/// The settings that no run keeps, each with the consequence.
const NEVER_APPLIED: [(&str, &str); 7] = [
    ("bootstrap", "the cluster starts empty"),
    ("clientService.spec", "the clients connect to a ClusterIP Service"),
    ("networkPolicy.clientsFrom", "the test's clients may connect"),
    ("networkPolicy.metricsFrom", "any pod may read the metrics"),
    ("options.flags", "the members run without these flags"),
    ("podTemplate.priorityClassName", "no pod is preempted"),
    ("tls.dnsNames", "the clients connect by the Service's name"),
];

/// The settings that only a real cluster applies, each with the consequence.
const NOT_SIMULATED: [(&str, &str); 3] = [
    ("image", "the official image of the same version runs"),
    ("podTemplate.imagePullSecrets", "no image is pulled"),
    ("podTemplate.securityContext", "volumes have no file permissions"),
];

pub(super) fn remove_unmodelled_settings(spec: &mut Value, is_simulated: bool, notes: &mut Notes) {
    let simulated = NOT_SIMULATED.iter().filter(|_| is_simulated);
    for (path, consequence) in NEVER_APPLIED.iter().chain(simulated) {
        let (parent, field) = path.rsplit_once('.').unwrap_or(("", path));
        let parent = if parent.is_empty() { Some(&mut *spec) } else { spec.get_mut(parent) };
        let removed = parent.and_then(Value::as_object_mut).and_then(|it| it.remove(field));
        if removed.is_some_and(|it| it != json!({}) && it != json!([])) {
            notes.add_not_modelled(format!("spec.{path}: {consequence}"));
        }
    }
    remove_everywhere(spec, "spec", &["annotations"], &mut |path| {
        notes.add_not_modelled(format!("{path}: no controller reads them"));
    });
    // The run has its own namespace, in which a term without these fields applies.
    if let Some(affinity) = spec.pointer_mut("/podTemplate/affinity") {
        let fields = ["namespaces", "namespaceSelector"];
        remove_everywhere(affinity, "spec.podTemplate.affinity", &fields, &mut |path| {
            notes.add_not_modelled(format!("{path}: the term selects the cluster's own namespace"));
        });
    }
    if let Some(Value::Object(pod)) = spec.pointer_mut("/podTemplate/spec") {
        pod.retain(|field, value| {
            let is_kept = SIMULATED_POD_SPEC_FIELDS.contains(&field.as_str());
            if !is_kept {
                notes.add_not_modelled(describe_pod_field(field, value));
            }
            is_kept
        });
    }
    let limits = json_path::get(spec, "resources.limits").and_then(Value::as_object);
    for resource in limits.into_iter().flat_map(|it| it.keys()).filter(|_| is_simulated) {
        notes.add_not_modelled(format!(
            "spec.resources.limits.{resource}: the {resource} limit is not enforced"
        ));
    }
}

/// Removes each of `fields` at any depth, and reports the paths of those that had content.
fn remove_everywhere(value: &mut Value, path: &str, fields: &[&str], report: &mut dyn FnMut(&str)) {
    match value {
        Value::Array(items) => {
            items.iter_mut().for_each(|it| remove_everywhere(it, path, fields, report));
        }
        Value::Object(children) => children.retain(|key, child| {
            let (path, is_kept) = (format!("{path}.{key}"), !fields.contains(&key.as_str()));
            if is_kept || child.is_string() {
                remove_everywhere(child, &path, fields, report);
            } else if *child != json!({}) {
                report(&path);
            }
            // A string is a label that happens to have this name.
            is_kept || child.is_string()
        }),
        _ => {}
    }
}

fn describe_pod_field(field: &str, value: &Value) -> String {
    let names = value.as_array().into_iter().flatten().filter_map(|it| it["name"].as_str());
    let names = Some(list_names(names)).filter(|it| !it.is_empty());
    let names = names.map(|it| format!(" ({it})")).unwrap_or_default();
    let consequence = match field {
        "containers" => {
            "the pods run without sidecars, and without additions to the etcd container"
        }
        _ => "the pods run without this field",
    };
    format!("spec.podTemplate.spec.{field}{names}: {consequence}")
}
