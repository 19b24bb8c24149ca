//! Computes a CRD's status: accepted names, stored versions and conditions.
//!
//! Invariants: no two CRDs in an API group have the same accepted name. Once `Established` is true, it stays true.

use std::collections::BTreeSet;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::{
    condition,
    error::join_error_messages,
    metadata::{ensure_object, metadata_mut, set_or_remove},
};
use crate::object::Meta;

pub(super) const CRD_CLEANUP_FINALIZER: &str = "customresourcecleanup.apiextensions.k8s.io";

/// A CRD's `Terminating` condition (status, reason, message) while its custom resources await deletion.
const CONDITION_DELETION_PENDING: [&str; 3] = [
    "True",
    "InstanceDeletionPending",
    "CustomResourceDefinition marked for deletion; CustomResource deletion will begin soon",
];
pub(super) const CONDITION_DELETION_IN_PROGRESS: [&str; 3] =
    ["True", "InstanceDeletionInProgress", "CustomResource deletion is in progress"];
pub(super) const CONDITION_DELETION_TIMED_OUT: [&str; 3] = [
    "True",
    "InstanceDeletionCheck",
    "could not confirm zero CustomResources remaining: context deadline exceeded",
];
pub(super) const CONDITION_DELETION_COMPLETED: [&str; 3] =
    ["False", "InstanceDeletionCompleted", "removed all instances"];
pub(super) const CONDITION_NEVER_ESTABLISHED: [&str; 3] =
    ["False", "NeverEstablished", "resource was never established"];

pub(super) fn initial_crd_status(definition: &Value) -> Value {
    json!({
        "conditions": null, "acceptedNames": {"plural": "", "kind": ""},
        "storedVersions": stored_versions(definition),
    })
}

/// Returns `status.storedVersions` with the current storage version added.
pub(super) fn stored_versions(definition: &Value) -> Value {
    let versions = definition["spec"]["versions"].as_array();
    let storage = versions.into_iter().flatten().find(|version| version["storage"] == true);
    let stored = definition["status"]["storedVersions"].as_array();
    let mut stored = stored.cloned().unwrap_or_default();
    if let Some(storage) = storage
        && !stored.contains(&storage["name"])
    {
        stored.push(storage["name"].clone());
    }
    stored.into()
}

pub(super) fn set_condition(
    definition: &mut Value,
    condition_type: &str,
    [status, reason, message]: [&str; 3],
    now: Timestamp,
) {
    let new =
        json!({"type": condition_type, "status": status, "reason": reason, "message": message});
    let conditions = &mut definition["status"]["conditions"];
    if !conditions.is_array() {
        *conditions = json!([]);
    }
    if let Value::Array(conditions) = conditions {
        condition::upsert_condition(conditions, new, now);
    }
}

/// Updates a CRD's `status.acceptedNames`. A requested name is accepted if no other CRD in the same API group uses it.
/// Returns the updated CRD, or `None` if its status is unchanged.
pub(super) fn reconcile_accepted_names<'a>(
    definition: &Value,
    crds_in_group: impl Iterator<Item = &'a Value>,
    now: Timestamp,
) -> Option<Value> {
    let desired = &definition["spec"]["names"];
    let current = &definition["status"]["acceptedNames"];
    if desired == current {
        return None;
    }
    let taken = AcceptedCrdNames::from_crds_in_api_group(crds_in_group);
    let (accepted, conflict) = taken.accepted_names_and_last_conflict(desired, current);
    let mut updated = definition.clone();
    updated["status"]["acceptedNames"] = accepted;
    let names = match &conflict {
        None => ["True", "NoConflicts", "no conflicts found"],
        Some((reason, message)) => ["False", *reason, message.as_str()],
    };
    set_condition(&mut updated, "NamesAccepted", names, now);
    if !condition::has_true_condition(definition, "Established") {
        let established = match conflict {
            None => ["False", "Installing", "the initial names have been accepted"],
            Some(_) => ["False", "NotAccepted", "not all names are accepted"],
        };
        set_condition(&mut updated, "Established", established, now);
    }
    (updated["status"] != definition["status"]).then_some(updated)
}

/// The names that the CRDs of one API group already use, according to their `status.acceptedNames`.
#[derive(Default)]
struct AcceptedCrdNames {
    resources: BTreeSet<String>,
    kinds: BTreeSet<String>,
}

impl AcceptedCrdNames {
    fn from_crds_in_api_group<'a>(crds_in_group: impl Iterator<Item = &'a Value>) -> Self {
        let mut taken = Self::default();
        for definition in crds_in_group {
            let names = &definition["status"]["acceptedNames"];
            let short = names["shortNames"].as_array().into_iter().flatten();
            let resources = [&names["plural"], &names["singular"]].into_iter();
            let text = |name: &Value| name.as_str().map(str::to_owned);
            taken.resources.extend(resources.chain(short).filter_map(text));
            taken.kinds.extend([&names["kind"], &names["listKind"]].into_iter().filter_map(text));
        }
        taken
    }

    /// Computes a CRD's new `status.acceptedNames`. Each field, such as `plural`, gets its `desired` value unless
    /// another CRD uses that name. On a conflict, the field keeps its `current` value.
    ///
    /// Also returns the condition reason and message for the last conflict, if any.
    fn accepted_names_and_last_conflict(
        &self,
        desired: &Value,
        current: &Value,
    ) -> (Value, Option<(&'static str, String)>) {
        let (mut accepted, mut conflict) = (current.clone(), None);
        for (field, reason, known) in [
            ("plural", "PluralConflict", &self.resources),
            ("singular", "SingularConflict", &self.resources),
            ("shortNames", "ShortNamesConflict", &self.resources),
            ("kind", "KindConflict", &self.kinds),
            ("listKind", "ListKindConflict", &self.kinds),
        ] {
            let conflicts = name_conflicts(&desired[field], &current[field], known);
            if conflicts.is_empty() {
                set_or_remove(ensure_object(&mut accepted), field, desired.get(field).cloned());
            } else {
                conflict = Some((reason, join_error_messages(&conflicts)));
            }
        }
        let categories = desired.get("categories").cloned();
        set_or_remove(ensure_object(&mut accepted), "categories", categories);
        (accepted, conflict)
    }
}

fn name_conflicts(desired: &Value, current: &Value, taken: &BTreeSet<String>) -> Vec<String> {
    let names = |value: &Value| -> Vec<String> {
        let list = value.as_array().into_iter().flatten();
        let all = list.chain([value]).filter_map(Value::as_str);
        all.map(str::to_owned).collect()
    };
    let own = names(current);
    let new = names(desired).into_iter().filter(|name| !own.contains(name));
    new.filter(|it| taken.contains(it)).map(|name| format!("{name:?} is already in use")).collect()
}

/// Marks a CRD as terminating and adds the finalizer that keeps it until its objects are deleted.
pub(super) fn mark_terminating(now: Timestamp, definition: &mut Value) {
    let pending = CONDITION_DELETION_PENDING;
    set_condition(definition, "Terminating", pending, now);
    let mut held: Vec<Value> = definition.finalizers().into_iter().map(Value::from).collect();
    held.push(CRD_CLEANUP_FINALIZER.into());
    metadata_mut(definition).insert("finalizers".into(), held.into());
}
