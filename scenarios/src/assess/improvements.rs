//! The changes to a manifest that may improve the outcome of a failure. A run decides whether one does.

use chaos::json_path;
use serde_json::{Value, json};

use super::{Failure, Outcome, failures::has_backups};
use crate::manifest::{Manifest, ManifestInput, Notes, is_zone_key, stand_in_bucket};

/// Edits the input, and returns the advice that describes the edit. Returns `None` if it does not apply.
type Change = fn(&mut ManifestInput) -> Option<String>;

/// Returns the changed manifests to try, each with its advice, the smallest change first.
pub(crate) fn candidates(
    manifest: &Manifest,
    failure: Failure,
    outcome: Outcome,
) -> impl Iterator<Item = (String, Manifest)> {
    let backups: Change = if has_backups(manifest) { archive_sooner } else { add_backups };
    let sets: Vec<Vec<Change>> = match (outcome, failure) {
        (Outcome::Survives, _) => Vec::new(),
        (Outcome::DataLoss, Failure::TotalLoss) => vec![vec![backups]],
        (Outcome::DataLoss, _) => vec![vec![use_three_members], vec![backups]],
        (_, Failure::QuorumLoss | Failure::TotalLoss) => Vec::new(),
        _ => vec![
            vec![remove_disruption_budgets],
            vec![use_three_members],
            vec![use_three_zones],
            vec![use_three_members, use_three_zones],
            vec![use_odd_size],
        ],
    };
    sets.into_iter().filter_map(|changes| {
        let mut input = manifest.input.clone();
        let advice: Option<Vec<String>> = changes.iter().map(|change| change(&mut input)).collect();
        Some((advice?.join(", and "), input.resolve(Notes::default()).ok()?))
    })
}

fn remove_disruption_budgets(input: &mut ManifestInput) -> Option<String> {
    let count = input.objects.len();
    input.objects.retain(|it| it["kind"] != "PodDisruptionBudget");
    let advice = "remove your PodDisruptionBudget, because the operator creates one";
    (input.objects.len() < count).then(|| advice.to_owned())
}

fn use_three_members(input: &mut ManifestInput) -> Option<String> {
    (input.spec["size"].as_u64()? < 3).then(|| resize(input, 3))
}

fn use_odd_size(input: &mut ManifestInput) -> Option<String> {
    let size = input.spec["size"].as_u64().filter(|it| *it > 3 && it.is_multiple_of(2))?;
    Some(resize(input, size + 1))
}

fn resize(input: &mut ManifestInput, size: u64) -> String {
    input.spec["size"] = size.into();
    format!("set spec.size to {size}")
}

/// Removes whatever limits the members to certain zones or nodes.
fn use_three_zones(input: &mut ManifestInput) -> Option<String> {
    let mut steps = Vec::new();
    for path in ["podTemplate.nodeSelector", "podTemplate.spec.nodeSelector"] {
        let selector = input.spec.pointer_mut(&format!("/{}", path.replace('.', "/")));
        let Some(Value::Object(labels)) = selector else { continue };
        let count = labels.len();
        labels.retain(|key, _| !is_zone_key(key) && key != "kubernetes.io/hostname");
        steps.extend(
            (labels.len() < count).then(|| format!("remove the zone or node from spec.{path}")),
        );
    }
    for path in ["podTemplate.affinity.nodeAffinity", "podTemplate.affinity.podAffinity"] {
        let rule = json_path::get(&input.spec, path).map(Value::to_string).unwrap_or_default();
        if rule.contains("/zone") || rule.contains("kubernetes.io/hostname") {
            json_path::remove(&mut input.spec, path);
            steps.push(format!("allow three zones in spec.{path}"));
        }
    }
    let classes = input.objects.iter_mut().filter_map(Value::as_object_mut);
    if classes.filter_map(|it| it.remove("allowedTopologies")).count() > 0 {
        steps.push("allow three zones in the StorageClass".to_owned());
    }
    let count = input.objects.len();
    // The stand-in nodes then take their place.
    input.objects.retain(|it| it["kind"] != "Node");
    if input.objects.len() < count {
        steps.push("have two or more nodes in each of three zones".to_owned());
    }
    (!steps.is_empty())
        .then(|| steps.join(", and ") + ". In a running cluster, also move the members")
}

fn add_backups(input: &mut ManifestInput) -> Option<String> {
    let backup = &mut input.spec["backup"];
    let has_store = backup["store"].is_object();
    if !has_store {
        backup["store"] = stand_in_bucket();
    }
    (backup["schedule"], backup["continuous"]) = ("0 */6 * * *".into(), json!({}));
    let store = if has_store { "" } else { "a store, " };
    Some(format!("add {store}a schedule and `continuous: {{}}` to spec.backup"))
}

fn archive_sooner(input: &mut ManifestInput) -> Option<String> {
    let continuous = &mut input.spec["backup"]["continuous"];
    if continuous.is_null() {
        *continuous = json!({});
        return Some("add `continuous: {}` to spec.backup".to_owned());
    }
    let interval = std::mem::replace(&mut continuous["interval"], "1s".into());
    (interval != "1s").then(|| "set spec.backup.continuous.interval to 1s".to_owned())
}
