//! Generates random edits of the EtcdCluster spec. An edit is kept only if the input table says that the result is
//! valid.

use rand::{Rng, rngs::SmallRng, seq::IndexedRandom};
use serde_json::{Value, json};

use super::{weighted, weighted_subset};
use crate::{
    inputs::{Field, TABLE, Validity, When, Yaml, document},
    scenario::{Cluster, Volumes, version},
};

type Row = (&'static String, &'static Field);

/// Returns the probability that a field is set at creation rather than by a later edit. A `latent` field needs time to
/// take effect; for the others, the edit itself starts a rollout.
fn set_at_creation(field: &Field) -> f64 {
    if field.latent { 0.75 } else { 0.45 }
}

/// The maximum number of attempts to find a valid edit. All of them fail mainly when the seed uses very few fields.
const PROPOSALS: usize = 8;

/// Added to each field's `odds` to get its weight when an edit picks a field, so `size` is edited more often than a
/// label.
const BASE_WEIGHT: f64 = 0.2;

pub(super) struct Spec {
    /// The spec without the current invalid value, if there is one.
    valid: Value,
    /// The path and value of the invalid field that is currently set.
    mistake: Option<(&'static str, Value)>,
    /// The valid spec before the last edit.
    previous: Value,
    /// The fields that this seed edits.
    rows: Vec<Row>,
    /// Whether all nodes are tainted, so that the spec must keep a toleration.
    needs_toleration: bool,
}

impl Spec {
    /// Chooses the fields that a seed edits, and generates the initial spec.
    pub(super) fn draw(random: &mut SmallRng, needs_toleration: bool) -> Self {
        let rows = TABLE.fields.iter().filter(|(_, it)| random.random_bool(it.odds())).collect();
        let valid = json!({"storage": {"size": "1Gi"}});
        let mut spec =
            Self { valid, mistake: None, previous: Value::Null, rows, needs_toleration: false };
        for path in ["size", "version", "storage.retentionPolicy"] {
            spec.propose(TABLE.below(path).take(1).collect(), When::FirstCreation, random);
        }
        if needs_toleration {
            let tolerating: Vec<Row> = TABLE.fields.iter().filter(|(_, it)| it.tolerates).collect();
            let row = tolerating.choose(random).copied();
            spec.propose(row.into_iter().collect(), When::FirstCreation, random);
            spec.needs_toleration = true;
        }
        for row in spec.rows.clone() {
            // External etcd members have no tolerations.
            let is_first = row.1.when == When::FirstCreation && !needs_toleration;
            if is_first || row.1.when == When::Always && random.random_bool(set_at_creation(row.1))
            {
                spec.propose_at_creation(row, When::FirstCreation, random);
            }
        }
        spec
    }

    /// Limits edits to one or two fields that take effect immediately, preferring those with high `odds`.
    pub(super) fn narrow(&mut self, random: &mut SmallRng) {
        let rows = TABLE.fields.iter().filter(|(_, it)| !it.latent && it.when == When::Always);
        let count = random.random_range(1..=2);
        self.rows = weighted_subset(random, rows.collect(), count, |(_, it)| it.odds().powi(2));
    }

    pub(super) fn valid(&self) -> &Value {
        &self.valid
    }

    pub(super) fn has(&self, path: &str) -> bool {
        document::get(&self.valid, path).is_some()
    }

    pub(super) fn size(&self) -> u64 {
        self.valid["size"].as_u64().unwrap_or(0)
    }

    /// Returns the cluster declaration for a scenario that starts with this spec.
    pub(super) fn heading(&self) -> Cluster {
        let is_retained = self.valid["storage"]["retentionPolicy"] == "Retain";
        Cluster {
            name: "demo".to_owned(),
            size: u32::try_from(self.size()).unwrap_or(0),
            version: version(self.valid["version"].as_str().unwrap_or_default())
                .expect("every version in the input table is valid, which a test checks"),
            volumes: if is_retained { Volumes::Kept } else { Volumes::Deleted },
            tls: false,
            quota_follows: true,
        }
    }

    /// Returns the merge patch that turns the manifest of `heading` into this spec.
    pub(super) fn beyond(&self, heading: &Cluster) -> Yaml {
        document::diff(&heading.spec(), &self.valid).into()
    }

    /// Returns a patch that rewrites every field except `bootstrap`, which applies only at creation.
    pub(super) fn whole(&self) -> Yaml {
        let mut whole = self.valid.clone();
        document::remove(&mut whole, "bootstrap");
        whole.into()
    }

    /// Returns the spec as stored in the API server, including the current invalid value.
    fn written(&self) -> Value {
        let mut written = self.valid.clone();
        if let Some((path, value)) = &self.mistake {
            document::set(&mut written, path, value.clone());
        }
        written
    }

    /// Applies `change` and clears the current invalid value. Returns the resulting merge patch, or `None` if nothing
    /// changed.
    fn patch(&mut self, change: impl FnOnce(&mut Self)) -> Option<Yaml> {
        let before = self.written();
        self.mistake = None;
        change(self);
        let after = self.written();
        (before != after).then(|| document::diff(&before, &after).into())
    }

    /// Sets, changes or removes one of the seed's fields.
    pub(super) fn edit(&mut self, random: &mut SmallRng) -> Option<Yaml> {
        self.previous = self.valid.clone();
        self.patch(|spec| {
            for _ in 0..PROPOSALS {
                let weight = |(_, field): &Row| BASE_WEIGHT + field.odds();
                let Some(row) = weighted(random, &spec.rows, weight) else { return };
                let is_changed = match spec.has(row.0) && random.random_bool(0.25) {
                    true => spec.remove(row.0),
                    false => spec.propose(vec![row], When::Always, random),
                };
                if is_changed {
                    return;
                }
            }
        })
    }

    /// Reverts the last edit, unless it set a field that the generator never removes.
    pub(super) fn undo(&mut self) -> Option<Yaml> {
        let previous = self.previous.clone();
        self.patch(|spec| _ = spec.accept(previous, When::Always))
    }

    /// Merges a patch into the spec, if the result is valid. Returns whether the spec now has the patch's values.
    pub(super) fn merge(&mut self, patch: &Value, when: When) -> bool {
        let mut candidate = self.valid.clone();
        json_patch::merge(&mut candidate, patch);
        candidate == self.valid || self.accept(candidate, when)
    }

    /// Sets a random field to an invalid value, and returns the patch.
    pub(super) fn make_mistake(&mut self, random: &mut SmallRng) -> Option<Yaml> {
        let rows: Vec<Row> = TABLE.fields.iter().filter(|(_, it)| !it.invalid.is_empty()).collect();
        let (path, field) = *rows.choose(random)?;
        let value = field.invalid.choose(random)?.clone();
        self.patch(|spec| spec.mistake = Some((path, value)))
    }

    /// Changes a random field that must immediately affect the cluster's Kubernetes objects, and returns the patch.
    pub(super) fn visible_edit(&mut self, random: &mut SmallRng) -> Option<Yaml> {
        let rows: Vec<Row> = TABLE.fields.iter().filter(|(_, it)| !it.latent).collect();
        (0..PROPOSALS).find_map(|_| {
            let row = *rows.choose(random)?;
            let mut candidate = self.valid.clone();
            fill(&mut candidate, vec![row], random);
            // Replacing a section would remove its fields, and those may have no immediate effect.
            let replaces_section = document::get(&self.valid, row.0).is_some_and(Value::is_object)
                && TABLE.below(row.0).any(|(path, field)| field.latent && self.has(path));
            let is_visible = !replaces_section
                && !row.1.permanent
                && candidate["size"] != 0
                && self.allows(&candidate, When::Always);
            is_visible.then(|| self.patch(|spec| spec.valid = candidate))?
        })
    }

    /// Returns a patch that lets the cluster converge: it clears the invalid value, starts a stopped cluster, and
    /// reverts a request to shrink the volumes.
    pub(super) fn make_reachable(&mut self) -> Option<Yaml> {
        self.patch(|spec| {
            if spec.size() == 0 {
                spec.valid["size"] = json!(3);
            }
            let sizes = TABLE
                .fields
                .get("storage.size")
                .filter(|_| spec.rows.iter().any(|it| it.0 == "storage.size"));
            if let Some(largest) = sizes.and_then(|it| it.valid.last()) {
                spec.valid["storage"]["size"] = largest.clone();
            }
        })
    }

    /// Chooses the `bootstrap` settings for a cluster that replaces a deleted one.
    pub(super) fn recreate(&mut self, restores: bool, random: &mut SmallRng) {
        self.mistake = None;
        document::remove(&mut self.valid, "bootstrap");
        let restores = restores && self.has("backup.store");
        for row in TABLE.fields.iter().filter(|(_, it)| it.when == When::Recreation && restores) {
            if random.random_bool(row.1.odds()) {
                self.propose_at_creation(row, When::Recreation, random);
            }
        }
    }

    fn propose_at_creation(&mut self, row: Row, when: When, random: &mut SmallRng) {
        if !self.has(row.0) {
            self.propose(vec![row], when, random);
        }
    }

    /// Sets these fields, and the fields that they require, to random valid values. Returns whether the spec changed.
    fn propose(&mut self, rows: Vec<Row>, when: When, random: &mut SmallRng) -> bool {
        let mut candidate = self.valid.clone();
        fill(&mut candidate, rows, random);
        self.accept(candidate, when)
    }

    fn remove(&mut self, path: &str) -> bool {
        let mut candidate = self.valid.clone();
        document::remove(&mut candidate, path);
        self.accept(candidate, When::Always)
    }

    fn accept(&mut self, candidate: Value, when: When) -> bool {
        let is_accepted = candidate != self.valid && self.allows(&candidate, when);
        if is_accepted {
            self.valid = candidate;
        }
        is_accepted
    }

    /// Whether the user may change the spec to `candidate` at this time.
    fn allows(&self, candidate: &Value, when: When) -> bool {
        let may_change = |(path, field): (&String, &Field)| {
            let (before, after) =
                (document::get(&self.valid, path), document::get(candidate, path));
            let parent = path.rsplit_once('.').map_or("", |(parent, _)| parent);
            let is_new = before.is_none() && (when != When::Always || !self.has(parent));
            before == after
                || (field.when == When::Always || field.when == when)
                    && (!field.permanent || is_new)
                    && (!field.required || after.is_some())
        };
        TABLE.fields.iter().all(may_change)
            && TABLE.validity(candidate) == Validity::Valid
            && (!self.needs_toleration || TABLE.tolerates_taint(candidate))
    }
}

/// Sets each field in `rows` to one of its valid values, then sets the required fields that `spec` still lacks.
fn fill(spec: &mut Value, mut rows: Vec<Row>, random: &mut SmallRng) {
    // The loop is bounded, so it ends even if no field in the table satisfies a requirement.
    for _ in 0..TABLE.fields.len() {
        let Some((path, field)) = rows.pop().or_else(|| missing_row(spec, random)) else { return };
        let copied = field.copies.as_ref().and_then(|source| document::get(spec, source));
        let Some(value) = copied.or(field.valid.choose(random)).cloned() else { return };
        document::set(spec, path, value);
    }
}

/// Returns a field that satisfies the first unmet `needs` entry of `spec`.
fn missing_row(spec: &Value, random: &mut SmallRng) -> Option<Row> {
    let mut needs = TABLE.present(spec).flat_map(|(_, field)| &field.needs);
    let need = needs.find(|path| document::get(spec, path).is_none())?;
    let rows: Vec<Row> = TABLE.below(need).collect();
    match rows[..] {
        [only] => Some(only),
        _ => weighted(random, &rows, |(_, field)| field.odds()),
    }
}
