//! The schema of `table.yaml`, which lists the spec values, annotations and actions that generated scenarios can use.

use std::{collections::BTreeMap, sync::LazyLock};

use chaos::json_path;
use serde::Deserialize;
use serde_json::Value;

/// The parsed `table.yaml`, which is embedded at compile time.
pub(crate) static TABLE: LazyLock<InputTable> = LazyLock::new(|| {
    serde_saphyr::from_str(include_str!("table.yaml"))
        .expect("the embedded table.yaml is valid, which a test checks")
});

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct InputTable {
    /// Spec fields by their dotted path below `spec`.
    pub(crate) fields: BTreeMap<String, Field>,
    /// Combinations of individually valid values that are invalid together.
    pub(crate) conflicts: Vec<BTreeMap<String, Value>>,
    /// CRD fields that are never generated, with the reason.
    #[cfg_attr(not(test), expect(dead_code, reason = "only the test of the table reads it"))]
    pub(crate) exemptions: BTreeMap<String, String>,
    pub(crate) annotations: BTreeMap<String, Annotation>,
    pub(crate) actions: Vec<ExternalAction>,
    pub(crate) prefixes: Vec<ScenarioPrefix>,
    /// For each prerequisite named in `Field::prepare`, the alternative scenario lines that create it.
    pub(crate) prerequisites: BTreeMap<String, Vec<String>>,
}

/// The input table's entry for a spec field or a group of fields: its test values and constraints.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Field {
    /// Values that the operator must accept. A value that is listed twice is drawn twice as often.
    pub(crate) valid: Vec<Value>,
    /// Values that the operator must reject in a condition.
    pub(crate) invalid: Vec<Value>,
    /// The path of another field whose value this field must equal.
    pub(crate) copies: Option<String>,
    /// The share of seeds that use this field.
    odds: Option<f64>,
    /// Spec paths that must also be set when this field is set.
    pub(crate) needs: Vec<String>,
    /// Spec paths that must not be set together with this field.
    pub(crate) excludes: Vec<String>,
    /// The names of the prerequisite objects that must exist before this field is set.
    pub(crate) prepare: Vec<String>,
    pub(crate) when: InputTiming,
    /// Whether the generator must never remove the field.
    pub(crate) required: bool,
    /// Whether the field can be set only at the same time as its parent, and never changed or removed afterwards.
    pub(crate) permanent: bool,
    /// Whether an edit may have no immediate effect on Kubernetes objects, as with a schedule or a default value.
    pub(crate) latent: bool,
    /// Whether the value is a Kubernetes type that the operator passes through, so its subfields need no entries.
    pub(crate) opaque: bool,
    /// Whether every valid value tolerates the taint on dedicated nodes.
    pub(crate) tolerates: bool,
    /// Whether this setting selects a backup store that the simulator does not provide.
    pub(crate) unreachable: bool,
}

/// The share of seeds that use a field whose entry does not set `odds`.
const DEFAULT_FIELD_PROBABILITY: f64 = 0.05;

impl Field {
    /// Returns the share of seeds that use this field; 0 for a group that has no value of its own.
    pub(crate) fn probability(&self) -> f64 {
        self.odds.unwrap_or(if self.valid.is_empty() { 0.0 } else { DEFAULT_FIELD_PROBABILITY })
    }
}

/// The point in a cluster's lifecycle at which a field or annotation can be set.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum InputTiming {
    #[default]
    Always,
    FirstCreation,
    /// When the cluster is created after an earlier one of the same name was deleted.
    Recreation,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Annotation {
    /// Values that the API server accepts. The operator must still reject or ignore some of them.
    pub(crate) valid: Vec<String>,
    pub(crate) odds: f64,
    /// Spec paths that must be set for the annotation to have any effect.
    pub(crate) needs: Vec<String>,
    pub(crate) when: InputTiming,
    /// Whether the annotation is set on a member's pod instead of the EtcdCluster.
    pub(crate) pod: bool,
    /// Whether the annotation may keep the cluster from converging while it is set.
    pub(crate) blocks: bool,
}

/// A user action that changes something other than the EtcdCluster, given as alternative scenario lines.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct ExternalAction {
    pub(crate) lines: Vec<String>,
    pub(crate) odds: f64,
    /// Spec paths that must be set for the action to be possible.
    pub(crate) needs: Vec<String>,
}

/// Fixed scenario lines that lead to a rare cluster state. The random operations of a seed continue from there.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ScenarioPrefix {
    /// The planner rule or action that these lines trigger in the default environment.
    #[expect(dead_code, reason = "only `tests/unscripted.rs` reads it, from the file")]
    pub(crate) reaches: String,
    /// A merge patch for the spec that the cluster is created with.
    pub(crate) spec: Value,
    /// The scenario lines that run right after the cluster is created.
    pub(crate) lines: Vec<String>,
}

impl InputTable {
    /// Returns the entries of the fields that are set in `spec`.
    pub(crate) fn fields_set_in<'a>(
        &'a self,
        spec: &Value,
    ) -> impl Iterator<Item = (&'a String, &'a Field)> {
        self.fields.iter().filter(|(path, _)| json_path::get(spec, path).is_some())
    }

    /// Returns the entries of the fields at or below `path`.
    pub(crate) fn fields_under<'a>(
        &'a self,
        path: &str,
    ) -> impl Iterator<Item = (&'a String, &'a Field)> {
        self.fields.iter().filter(move |(row, _)| json_path::is_within(row, path))
    }

    /// Whether `spec` names a backup store that the simulator provides.
    pub(crate) fn has_reachable_store(&self, spec: &Value) -> bool {
        json_path::get(spec, "backup.store").is_some()
            && !self.fields_set_in(spec).any(|(_, field)| field.unreachable)
    }

    /// Whether the members' pods tolerate the taint of dedicated nodes.
    pub(crate) fn tolerates_taint(&self, spec: &Value) -> bool {
        self.fields_set_in(spec).any(|(_, field)| field.tolerates)
    }
}
