//! The schema of `table.yaml`, which lists the spec values, annotations and actions that generated scenarios can use.

use std::{collections::BTreeMap, sync::LazyLock};

use chaos::json_path;
use serde::Deserialize;
use serde_json::Value;

pub(crate) static INPUT_TABLE: LazyLock<ScenarioInputTable> = LazyLock::new(|| {
    serde_saphyr::from_str(include_str!("table.yaml"))
        .expect("the embedded table.yaml is valid, which a test checks")
});

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ScenarioInputTable {
    /// Spec fields by their dotted path below `spec`.
    pub(crate) fields: BTreeMap<String, TestValuesForSpecField>,
    /// Combinations of individually valid values that are invalid together.
    pub(crate) conflicts: Vec<BTreeMap<String, Value>>,
    /// CRD fields that are never generated, with the reason.
    #[cfg_attr(not(test), expect(dead_code, reason = "only the test of the table reads it"))]
    pub(crate) exemptions: BTreeMap<String, String>,
    pub(crate) annotations: BTreeMap<String, AnnotationTestInputs>,
    pub(crate) actions: Vec<ActionOnNonClusterObject>,
    pub(crate) prefixes: Vec<ScenarioOpeningLines>,
    /// The objects that a spec can refer to and that must be created first. Maps each object's name to alternative
    /// scenario lines that create it.
    pub(crate) prerequisites: BTreeMap<String, Vec<String>>,
}

/// The test values and constraints that `table.yaml` lists for one spec field or group of fields.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct TestValuesForSpecField {
    /// Values that the operator must accept. A value that is listed twice is drawn twice as often.
    pub(crate) valid: Vec<Value>,
    /// Invalid values, which the operator must reject and report in a status condition.
    pub(crate) invalid: Vec<Value>,
    /// The path of another field whose value this field must equal.
    pub(crate) copies: Option<String>,
    /// The probability that a generated scenario uses this field.
    odds: Option<f64>,
    /// Spec paths that must also be set when this field is set.
    pub(crate) needs: Vec<String>,
    /// Spec paths that must not be set together with this field.
    pub(crate) excludes: Vec<String>,
    /// The values that other spec fields must have while this field is set, keyed by the paths of those other fields.
    pub(crate) overrides: BTreeMap<String, Value>,
    /// The names of the prerequisite objects that must exist before this field is set.
    pub(crate) prepare: Vec<String>,
    pub(crate) when: WhenInputCanBeSet,
    /// Whether the generator must never remove the field.
    pub(crate) required: bool,
    /// Whether the field is immutable: it can be set only when the cluster or the field's parent object is created.
    pub(crate) permanent: bool,
    /// Whether the field's effect can be delayed. For example, a new backup schedule changes no Kubernetes object right
    /// away.
    pub(crate) latent: bool,
    /// Whether the operator passes the value to Kubernetes unchanged, so that its subfields need no table entries.
    pub(crate) opaque: bool,
    /// Whether setting this field to any of its valid values gives the pods a toleration for tainted nodes.
    pub(crate) tolerates: bool,
    /// Whether this setting selects a backup store that the simulator does not provide.
    pub(crate) unreachable: bool,
}

/// The probability that a generated scenario uses a field whose entry does not set `odds`.
const DEFAULT_FIELD_USE_PROBABILITY: f64 = 0.05;

impl TestValuesForSpecField {
    /// Returns the probability that a generated scenario uses this field. Defaults to 0 if `valid` is empty.
    pub(crate) fn probability_of_use(&self) -> f64 {
        self.odds.unwrap_or(if self.valid.is_empty() { 0.0 } else { DEFAULT_FIELD_USE_PROBABILITY })
    }
}

/// The point in a cluster's lifecycle at which a field or annotation can be set.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum WhenInputCanBeSet {
    #[default]
    Always,
    FirstCreation,
    /// The value can be set when a deleted cluster is recreated under the same name.
    Recreation,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct AnnotationTestInputs {
    /// The annotation values to test. "Valid" means only that the API server accepts them: the list includes values
    /// that the operator must reject or ignore.
    pub(crate) valid: Vec<String>,
    pub(crate) odds: f64,
    /// Spec paths that must be set for the annotation to have any effect.
    pub(crate) needs: Vec<String>,
    pub(crate) when: WhenInputCanBeSet,
    /// Whether the annotation is set on a member's pod instead of the EtcdCluster.
    pub(crate) pod: bool,
    /// Whether the annotation may keep the cluster from converging while it is set.
    pub(crate) may_block_progress: bool,
}

/// A user action on something other than the EtcdCluster. To perform it, the generator picks one of the scenario lines
/// in `lines`.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct ActionOnNonClusterObject {
    pub(crate) lines: Vec<String>,
    pub(crate) odds: f64,
    /// Spec paths that must be set for the action to be possible.
    pub(crate) needs: Vec<String>,
    /// Whether the action has a lasting effect, so that a soak run must leave it out.
    pub(crate) irreversible: bool,
}

/// Fixed opening lines of a generated scenario, which put the cluster in a rare state before random operations start.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ScenarioOpeningLines {
    /// The planner rule, action or waiting reason that `lines` should trigger. A test checks that it is triggered.
    #[expect(dead_code, reason = "only `tests/unscripted.rs` reads it, from the file")]
    pub(crate) reaches: String,
    /// A merge patch for the spec that the cluster is created with.
    pub(crate) spec: Value,
    /// The scenario lines that run right after the cluster is created.
    pub(crate) lines: Vec<String>,
}

impl ScenarioInputTable {
    pub(crate) fn fields_set_in_spec<'a>(
        &'a self,
        spec: &Value,
    ) -> impl Iterator<Item = (&'a String, &'a TestValuesForSpecField)> {
        let is_set = |path: &str| json_path::get(spec, path).is_some();
        self.fields.iter().filter(move |(path, _)| {
            is_set(path) && self.value_forced_by_other_field(spec, path).is_none()
        })
    }

    /// Returns the value that the field at `path` must have because some other field is set in `spec`, if any. See
    /// [`TestValuesForSpecField::overrides`].
    pub(super) fn value_forced_by_other_field(&self, spec: &Value, path: &str) -> Option<&Value> {
        self.fields.iter().find_map(|(other, field)| {
            field.overrides.get(path).filter(|_| json_path::get(spec, other).is_some())
        })
    }

    pub(crate) fn fields_under<'a>(
        &'a self,
        path: &str,
    ) -> impl Iterator<Item = (&'a String, &'a TestValuesForSpecField)> {
        self.fields.iter().filter(move |(row, _)| json_path::is_within(row, path))
    }

    /// Whether `spec` names a backup store that the simulator provides.
    pub(crate) fn has_simulated_backup_store(&self, spec: &Value) -> bool {
        json_path::get(spec, "backup.store").is_some()
            && !self.fields_set_in_spec(spec).any(|(_, field)| field.unreachable)
    }

    pub(crate) fn tolerates_dedicated_node_taint(&self, spec: &Value) -> bool {
        self.fields_set_in_spec(spec).any(|(_, field)| field.tolerates)
    }
}
