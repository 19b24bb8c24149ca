//! The rows of `table.yaml`.

use std::{collections::BTreeMap, sync::LazyLock};

use serde::Deserialize;
use serde_json::Value;

use super::document;

/// The table that is compiled into the program.
pub(crate) static TABLE: LazyLock<Table> = LazyLock::new(|| {
    serde_saphyr::from_str(include_str!("table.yaml")).expect("a test parses the built-in table")
});

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Table {
    /// Spec fields by their dotted path below `spec`.
    pub(crate) fields: BTreeMap<String, Field>,
    /// Combinations of valid values that are invalid together.
    pub(crate) conflicts: Vec<BTreeMap<String, Value>>,
    /// CRD fields that are never generated, with the reason.
    #[cfg_attr(not(test), expect(dead_code, reason = "only the test of the table reads it"))]
    pub(crate) exemptions: BTreeMap<String, String>,
    pub(crate) annotations: BTreeMap<String, Annotation>,
    pub(crate) actions: Vec<OtherAction>,
    pub(crate) prefixes: Vec<Prefix>,
    /// Alternative scenario lines, by the name that `Field::prepare` uses.
    pub(crate) prerequisites: BTreeMap<String, Vec<String>>,
}

/// A spec field, or a group of fields.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Field {
    /// Values that the operator must accept. A value that is listed twice is drawn twice as often.
    pub(crate) valid: Vec<Value>,
    /// Values that the operator must reject in a condition.
    pub(crate) invalid: Vec<Value>,
    /// The only valid value is that of this other field.
    pub(crate) copies: Option<String>,
    /// The share of seeds that use this field.
    odds: Option<f64>,
    /// Paths that must be set too.
    pub(crate) needs: Vec<String>,
    /// Paths that must not be set.
    pub(crate) excludes: Vec<String>,
    /// Names of the prerequisites that must exist first.
    pub(crate) prepare: Vec<String>,
    pub(crate) when: When,
    /// The generator never removes the field.
    pub(crate) required: bool,
    /// The generator sets the field together with its parent, and never changes or removes it.
    pub(crate) permanent: bool,
    /// An edit need not change any Kubernetes object at once, as with a schedule or a value that equals the default.
    pub(crate) latent: bool,
    /// The value is a Kubernetes type that the operator passes on, so its subfields need no rows.
    pub(crate) opaque: bool,
    /// Every valid value tolerates the taint of an environment with dedicated nodes.
    pub(crate) tolerates: bool,
    /// The simulator has no store that answers with this setting.
    pub(crate) unreachable: bool,
}

/// The share of seeds that use a field whose row states none.
const DEFAULT_ODDS: f64 = 0.05;

impl Field {
    /// The share of seeds that use this field; 0 for a group that has no value of its own.
    pub(crate) fn odds(&self) -> f64 {
        self.odds.unwrap_or(if self.valid.is_empty() { 0.0 } else { DEFAULT_ODDS })
    }
}

/// When an input can be given.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum When {
    #[default]
    Always,
    /// When the cluster is created for the first time.
    FirstCreation,
    /// When the cluster is created after an earlier one of the same name was deleted.
    Recreation,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Annotation {
    /// Values to set, including ones that the operator must reject or ignore.
    pub(crate) valid: Vec<String>,
    pub(crate) odds: f64,
    /// Spec paths without which the annotation means nothing.
    pub(crate) needs: Vec<String>,
    pub(crate) when: When,
    /// It belongs on a member's pod and not on the EtcdCluster.
    pub(crate) pod: bool,
    /// The cluster need not converge while it is set.
    pub(crate) blocks: bool,
}

/// Something that a user does outside the EtcdCluster.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct OtherAction {
    pub(crate) lines: Vec<String>,
    pub(crate) odds: f64,
    /// Spec paths that must be set.
    pub(crate) needs: Vec<String>,
}

/// Lines that lead to a rare state of the cluster. The random operations of a seed continue from there.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Prefix {
    /// The planner rule or action that the lines lead to in the default environment.
    #[expect(dead_code, reason = "only `tests/unscripted.rs` reads it, from the file")]
    pub(crate) reaches: String,
    /// A patch of the spec that the cluster is created with.
    pub(crate) spec: Value,
    /// The lines that follow the creation at once.
    pub(crate) lines: Vec<String>,
}

impl Table {
    /// The rows whose path is set in `spec`.
    pub(crate) fn present<'a>(
        &'a self,
        spec: &Value,
    ) -> impl Iterator<Item = (&'a String, &'a Field)> {
        self.fields.iter().filter(|(path, _)| document::get(spec, path).is_some())
    }

    /// The rows at or below `path`.
    pub(crate) fn below<'a>(&'a self, path: &str) -> impl Iterator<Item = (&'a String, &'a Field)> {
        self.fields.iter().filter(move |(row, _)| document::is_within(row, path))
    }

    /// Whether `spec` names a backup store that the simulator provides.
    pub(crate) fn has_reachable_store(&self, spec: &Value) -> bool {
        document::get(spec, "backup.store").is_some()
            && !self.present(spec).any(|(_, field)| field.unreachable)
    }

    /// Whether the members' pods tolerate the taint of dedicated nodes.
    pub(crate) fn tolerates_taint(&self, spec: &Value) -> bool {
        self.present(spec).any(|(_, field)| field.tolerates)
    }
}
