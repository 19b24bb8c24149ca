//! Generates random edits of the EtcdCluster spec. An edit is kept only if the resulting spec is valid according to
//! `inputs/table.yaml`.

use chaos::json_path;
use rand::{RngExt, rngs::SmallRng, seq::IndexedRandom};
use serde_json::{Value, json};

use super::{choose_weighted, choose_weighted_subset};
use crate::{
    inputs::{
        INPUT_TABLE, SpecValidity, TestValuesForSpecField,
        WhenInputCanBeSet::{self, Always, FirstCreation, Recreation},
        YamlFlowMapping,
    },
    scenario::{Cluster, VolumeRetention, parse_version},
};

type FieldRow = (&'static String, &'static TestValuesForSpecField);

/// Returns the probability that `field` is already set when the cluster is created.
///
/// Fields that need time to take effect, such as a backup schedule, are usually set from the start. Other fields are
/// more often left unset, so that setting them later tests a rollout.
fn probability_field_is_set_at_creation(field: &TestValuesForSpecField) -> f64 {
    if field.latent { 0.75 } else { 0.45 }
}

/// The maximum number of attempts to find a random edit that is valid and changes the spec. The limit is rarely
/// reached, unless the scenario may edit only a few fields.
const MAX_EDIT_ATTEMPTS: usize = 8;

/// Random edits pick a spec field by weight. A field's weight is this constant plus its probability in `table.yaml`.
/// Without the constant, rarely used fields such as labels would almost never be edited.
const BASE_WEIGHT_FOR_EDITING_FIELD: f64 = 0.2;

pub(super) struct SpecGenerator {
    /// The current spec with only its valid values. A deliberately invalid value is kept separately, in `mistake`.
    valid: Value,
    /// The path and value of the invalid field that is currently set.
    mistake: Option<(&'static str, Value)>,
    /// The valid spec before the last edit.
    previous: Value,
    /// The spec fields that this scenario's random edits may change.
    rows: Vec<FieldRow>,
    /// Whether the field at a path may be changed at all, also to an invalid value.
    is_editable: fn(&str) -> bool,
    /// Whether all nodes are tainted, so that the spec must keep a toleration.
    needs_toleration: bool,
    was_recreated: bool,
}

impl SpecGenerator {
    /// Randomly chooses the spec fields that this scenario may edit.
    fn new(valid: Value, random: &mut SmallRng, is_editable: fn(&str) -> bool) -> Self {
        let fields = INPUT_TABLE.fields.iter().filter(|(path, _)| is_editable(path));
        Self {
            valid,
            mistake: None,
            previous: Value::Null,
            rows: fields.filter(|(_, it)| random.random_bool(it.probability_of_use())).collect(),
            is_editable,
            needs_toleration: false,
            was_recreated: false,
        }
    }

    /// Starts from stand-ins for the required fields. A patch has only the fields that change, so the stand-ins of the
    /// fields that are not editable never reach the cluster.
    pub(super) fn for_existing_cluster(
        random: &mut SmallRng,
        is_editable: fn(&str) -> bool,
    ) -> Self {
        let storage = json!({"size": "1Gi", "retentionPolicy": "Delete"});
        Self::new(json!({"size": 3, "version": "3.6.16", "storage": storage}), random, is_editable)
    }

    pub(super) fn with_random_initial_spec(
        random: &mut SmallRng,
        needs_toleration: bool,
        is_editable: fn(&str) -> bool,
    ) -> Self {
        let mut spec = Self::new(json!({"storage": {"size": "1Gi"}}), random, is_editable);
        for path in ["size", "version", "storage.retentionPolicy"] {
            let field = INPUT_TABLE.fields_under(path).take(1).collect();
            spec.try_set_random_values(field, FirstCreation, random);
        }
        if needs_toleration {
            let tolerating: Vec<FieldRow> =
                INPUT_TABLE.fields.iter().filter(|(_, it)| it.tolerates).collect();
            let row = tolerating.choose(random).copied();
            spec.try_set_random_values(row.into_iter().collect(), FirstCreation, random);
            spec.needs_toleration = true;
        }
        for row in spec.rows.clone() {
            // External etcd members have no tolerations.
            let is_first = row.1.when == FirstCreation && !needs_toleration;
            let is_chosen = is_first
                || row.1.when == Always
                    && random.random_bool(probability_field_is_set_at_creation(row.1));
            if is_chosen && !spec.has_field(row.0) {
                spec.try_set_random_values(vec![row], FirstCreation, random);
            }
        }
        spec
    }

    /// Restricts random edits to one or two spec fields, preferring commonly used ones. Never picks a field whose
    /// effect is delayed, such as a backup schedule.
    pub(super) fn restrict_edits_to_one_or_two_fields(&mut self, random: &mut SmallRng) {
        let rows = self.editable_fields().filter(|(_, it)| !it.latent && it.when == Always);
        let count = random.random_range(1..=2);
        let weight = |(_, field): &FieldRow| field.probability_of_use().powi(2);
        self.rows = choose_weighted_subset(random, rows.collect(), count, weight);
    }

    fn editable_fields(&self) -> impl Iterator<Item = FieldRow> + use<> {
        let is_editable = self.is_editable;
        INPUT_TABLE.fields.iter().filter(move |(path, _)| is_editable(path))
    }

    pub(super) fn valid_spec(&self) -> &Value {
        &self.valid
    }

    pub(super) fn has_field(&self, path: &str) -> bool {
        json_path::get(&self.valid, path).is_some()
    }

    /// Whether a field below `path` is set, or a later edit may set one. A field that needs a store may choose any.
    pub(super) fn may_use_field(&self, path: &str) -> bool {
        let section = path.split('.').next().unwrap_or(path);
        self.has_field(path)
            || !self.has_field(section)
                && self.rows.iter().any(|(row, _)| json_path::is_within(row, section))
    }

    pub(super) fn cluster_size(&self) -> u64 {
        self.valid["size"].as_u64().unwrap_or(0)
    }

    pub(super) fn declared_cluster_for_scenario(&self) -> Cluster {
        let is_retained = self.valid["storage"]["retentionPolicy"] == "Retain";
        Cluster {
            name: "demo".to_owned(),
            size: u32::try_from(self.cluster_size()).unwrap_or(0),
            version: parse_version(self.valid["version"].as_str().unwrap_or_default())
                .expect("every version in the input table is valid, which a test checks"),
            volumes: if is_retained { VolumeRetention::Kept } else { VolumeRetention::Deleted },
            tls: false,
            quota_follows: true,
            spec: None,
        }
    }

    /// Returns the merge patch that turns `declared`, the spec in the scenario header, into the generated spec. It
    /// leaves the default TLS settings to the operator.
    pub(super) fn diff_from_declared_spec(&self, declared: &Cluster) -> YamlFlowMapping {
        let mut patch = json_path::diff(&declared.to_etcd_cluster_spec(), &self.valid);
        if patch["tls"] == json!({}) {
            patch["tls"] = Value::Null;
        }
        patch.into()
    }

    /// Returns a patch that rewrites every field except `bootstrap`, which applies only at creation.
    pub(super) fn patch_rewriting_whole_spec(&self) -> YamlFlowMapping {
        let mut whole = self.valid.clone();
        json_path::remove(&mut whole, "bootstrap");
        whole.into()
    }

    /// Returns the spec as stored in the API server: the valid spec, plus any invalid value that was set on purpose.
    fn spec_as_submitted(&self) -> Value {
        let mut written = self.valid.clone();
        if let Some((path, value)) = &self.mistake {
            json_path::set(&mut written, path, value.clone());
        }
        written
    }

    /// Edits the spec: first removes any invalid value that an earlier edit set on purpose, then applies `change`.
    /// Returns a merge patch with both changes, or `None` if the spec is unchanged.
    fn edit_as_patch(&mut self, change: impl FnOnce(&mut Self)) -> Option<YamlFlowMapping> {
        let before = self.spec_as_submitted();
        self.mistake = None;
        change(self);
        let after = self.spec_as_submitted();
        (before != after).then(|| json_path::diff(&before, &after).into())
    }

    /// Sets, changes or removes one of the spec fields enabled for this scenario. Returns the merge patch, if any.
    pub(super) fn random_edit(&mut self, random: &mut SmallRng) -> Option<YamlFlowMapping> {
        self.previous = self.valid.clone();
        self.edit_as_patch(|spec| {
            for _ in 0..MAX_EDIT_ATTEMPTS {
                let weight = |(_, field): &FieldRow| {
                    BASE_WEIGHT_FOR_EDITING_FIELD + field.probability_of_use()
                };
                let Some(row) = choose_weighted(random, &spec.rows, weight) else { return };
                let is_changed = match spec.has_field(row.0) && random.random_bool(0.25) {
                    true => spec.try_remove_field(row.0),
                    false => spec.try_set_random_values(vec![row], Always, random),
                };
                if is_changed {
                    return;
                }
            }
        })
    }

    /// Merges `patch` into the spec if that change is allowed. Returns what has changed, if anything.
    pub(super) fn edit_with_patch(&mut self, patch: &Value) -> Option<YamlFlowMapping> {
        self.edit_as_patch(|spec| _ = spec.apply_merge_patch_if_allowed(patch, Always))
    }

    /// Returns a patch that reverts the last edit, or `None` if reverting is not allowed, as for an immutable field.
    pub(super) fn undo_last_edit(&mut self) -> Option<YamlFlowMapping> {
        let previous = self.previous.clone();
        self.edit_as_patch(|spec| _ = spec.replace_valid_spec_if_allowed(previous, Always))
    }

    /// Merges `patch` into the spec and returns true. If that change is not allowed, keeps the spec and returns false.
    pub(super) fn apply_merge_patch_if_allowed(
        &mut self,
        patch: &Value,
        when: WhenInputCanBeSet,
    ) -> bool {
        let mut candidate = self.valid.clone();
        json_patch::merge(&mut candidate, patch);
        candidate == self.valid || self.replace_valid_spec_if_allowed(candidate, when)
    }

    pub(super) fn set_random_field_to_invalid_value(
        &mut self,
        random: &mut SmallRng,
    ) -> Option<YamlFlowMapping> {
        let rows: Vec<FieldRow> =
            self.editable_fields().filter(|(_, it)| !it.invalid.is_empty()).collect();
        let (path, field) = *rows.choose(random)?;
        let value = field.invalid.choose(random)?.clone();
        self.edit_as_patch(|spec| spec.mistake = Some((path, value)))
    }

    /// Makes a random spec edit and returns its patch. Picks only edits that a correct operator applies to the
    /// cluster's Kubernetes objects right away.
    pub(super) fn make_edit_with_immediate_effect(
        &mut self,
        random: &mut SmallRng,
    ) -> Option<YamlFlowMapping> {
        let rows: Vec<FieldRow> = INPUT_TABLE.fields.iter().filter(|(_, it)| !it.latent).collect();
        (0..MAX_EDIT_ATTEMPTS).find_map(|_| {
            let row = *rows.choose(random)?;
            let mut candidate = self.valid.clone();
            set_random_values(&mut candidate, vec![row], random);
            // Replacing a section would remove its fields, and those may have no immediate effect.
            let mut nested = INPUT_TABLE.fields_under(row.0);
            let replaces_section = json_path::get(&self.valid, row.0).is_some_and(Value::is_object)
                && nested.any(|(path, field)| field.latent && self.has_field(path));
            let is_visible = !replaces_section
                && !row.1.permanent
                && candidate["size"] != 0
                && self.is_change_allowed(&candidate, Always);
            is_visible.then(|| self.edit_as_patch(|spec| spec.valid = candidate))?
        })
    }

    /// Returns a patch that undoes the edits that would keep the cluster from converging. It removes any deliberately
    /// invalid value, and scales a cluster of size 0 back up. A recreated cluster gets the largest volume size, because
    /// the operator does not shrink the volumes that it adopts.
    pub(super) fn patch_to_let_cluster_converge(&mut self) -> Option<YamlFlowMapping> {
        self.edit_as_patch(|spec| {
            if spec.cluster_size() == 0 {
                spec.valid["size"] = json!(3);
            }
            let is_edited = spec.rows.iter().any(|it| it.0 == "storage.size");
            let sizes =
                INPUT_TABLE.fields.get("storage.size").filter(|_| is_edited && spec.was_recreated);
            if let Some(largest) = sizes.and_then(|it| it.valid.last()) {
                spec.valid["storage"]["size"] = largest.clone();
            }
        })
    }

    /// Prepares the spec for recreating a deleted cluster. Removes `bootstrap` and any deliberately invalid value.
    ///
    /// If `may_restore` is true and the spec has a backup store, randomly adds settings to restore from that store.
    pub(super) fn prepare_for_cluster_recreation(
        &mut self,
        may_restore: bool,
        random: &mut SmallRng,
    ) {
        self.mistake = None;
        self.was_recreated = true;
        json_path::remove(&mut self.valid, "bootstrap");
        let may_restore = may_restore && self.has_field("backup.store");
        let rows = INPUT_TABLE.fields.iter().filter(|_| may_restore);
        for row in rows.filter(|(_, it)| it.when == Recreation) {
            if random.random_bool(row.1.probability_of_use()) && !self.has_field(row.0) {
                self.try_set_random_values(vec![row], Recreation, random);
            }
        }
    }

    /// Sets `fields`, and the fields that they require, to random valid values. Returns whether the spec changed.
    fn try_set_random_values(
        &mut self,
        fields: Vec<FieldRow>,
        when: WhenInputCanBeSet,
        random: &mut SmallRng,
    ) -> bool {
        let mut candidate = self.valid.clone();
        set_random_values(&mut candidate, fields, random);
        self.replace_valid_spec_if_allowed(candidate, when)
    }

    fn try_remove_field(&mut self, path: &str) -> bool {
        let mut candidate = self.valid.clone();
        json_path::remove(&mut candidate, path);
        self.replace_valid_spec_if_allowed(candidate, Always)
    }

    fn replace_valid_spec_if_allowed(&mut self, candidate: Value, when: WhenInputCanBeSet) -> bool {
        let is_accepted = candidate != self.valid && self.is_change_allowed(&candidate, when);
        if is_accepted {
            self.valid = candidate;
        }
        is_accepted
    }

    /// Whether the generator may change the current spec to `candidate`. Some fields can be set only at certain times,
    /// so `when` names the occasion: the first creation, a recreation, or an edit of an existing cluster (`Always`).
    fn is_change_allowed(&self, candidate: &Value, when: WhenInputCanBeSet) -> bool {
        let may_change = |(path, field): (&String, &TestValuesForSpecField)| {
            let (before, after) =
                (json_path::get(&self.valid, path), json_path::get(candidate, path));
            let parent = path.rsplit_once('.').map_or("", |(parent, _)| parent);
            let is_new = before.is_none() && (when != Always || !self.has_field(parent));
            before == after
                || (field.when == Always || field.when == when)
                    && (!field.permanent || is_new)
                    && (!field.required || after.is_some())
        };
        INPUT_TABLE.fields.iter().all(may_change)
            && INPUT_TABLE.validity_of_spec(candidate) == SpecValidity::Valid
            && (!self.needs_toleration || INPUT_TABLE.tolerates_dedicated_node_taint(candidate))
    }
}

/// Sets each field in `fields` to one of its valid values, then sets the required fields that `spec` still lacks.
fn set_random_values(spec: &mut Value, mut fields: Vec<FieldRow>, random: &mut SmallRng) {
    // The loop is bounded, so it ends even if no field in the table satisfies a requirement.
    for _ in 0..INPUT_TABLE.fields.len() {
        let next = fields.pop().or_else(|| pick_missing_required_field(spec, random));
        let Some((path, field)) = next else { return };
        let copied = field.copies.as_ref().and_then(|source| json_path::get(spec, source));
        let Some(value) = copied.or(field.valid.choose(random)).cloned() else { return };
        json_path::set(spec, path, value);
        for (path, value) in &field.overrides {
            json_path::set(spec, path, value.clone());
        }
    }
}

/// Returns a field that is missing from `spec` although another field requires it, or `None` if there is none. If a
/// whole section is missing, returns a random field of that section.
fn pick_missing_required_field(spec: &Value, random: &mut SmallRng) -> Option<FieldRow> {
    let mut needs = INPUT_TABLE.fields_set_in_spec(spec).flat_map(|(_, field)| &field.needs);
    let need = needs.find(|path| json_path::get(spec, path).is_none())?;
    let rows: Vec<FieldRow> = INPUT_TABLE.fields_under(need).collect();
    match rows[..] {
        [only] => Some(only),
        _ => choose_weighted(random, &rows, |(_, field)| field.probability_of_use()),
    }
}
