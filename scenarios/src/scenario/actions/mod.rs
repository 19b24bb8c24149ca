//! User actions in scenarios. Faults are in [`chaos::faults`].
//!
//! Each [`ActionDefinition`] holds an action's sentence pattern, validation and implementation. The parser, the help
//! text and the scenario generator are derived from these definitions.
//!
//! - [`cluster`]: creating, editing and deleting the cluster.
//! - `clients`: watchers, pinned clients and compaction.
//! - [`data`]: backups, restores, database size and quorum recovery.
//! - [`external`]: the user's own objects, EtcdUsers, cert-manager and other clusters.
//! - [`maintenance`]: pausing, maintenance approval and restarts.
//! - `generic`: arbitrary spec fields, annotations and manifests, and following advice.
//! - [`manual_changes`]: changes made by hand or by other tools.
//! - `neighbours`: faulty EtcdClusters in another namespace.
//! - `secure_join`: external etcd clusters with TLS or authentication.

pub(crate) mod clients;
pub mod cluster;
pub(crate) mod data;
pub(crate) mod external;
pub(crate) mod generic;
pub(crate) mod maintenance;
pub(crate) mod manual_changes;
pub(crate) mod neighbours;
pub(crate) mod secure_join;

use std::{fmt, sync::LazyLock};

use chaos::world::{Ability, WorldResult};
use futures::future::LocalBoxFuture;

use super::{
    Action, EtcdVersion, Instruction, Span, UserOwnedObject, slot::SlotValue, state::ScenarioState,
};
use crate::{
    client::{Cluster, User},
    inputs::YamlFlowMapping,
};

#[derive(Debug)]
pub struct ActionDefinition {
    /// The syntax of the scenario line, with a placeholder for each argument, such as `scale to <size>`.
    pub syntax: &'static str,
    /// An alternative sentence pattern that also parses. The printer always uses `syntax`.
    pub alternative_syntax: Option<&'static str>,
    /// One-line description, shown by `scenarios language`.
    pub meaning: &'static str,
    /// The action's parse-time check. For example, `resume the cluster` is valid only if the cluster is paused.
    ///
    /// The function also updates the `ScenarioState`, which is used to check the following lines.
    ///
    /// # Errors
    ///
    /// When the action is invalid at this point. The message says why and how to fix it.
    pub check_and_update_state: fn(&mut ScenarioState, &UserAction) -> Result<(), String>,
    pub data: EffectOnClusterData,
    /// The abilities that the action needs, besides those that its version or YAML needs.
    pub needs: &'static [Ability],
    /// Whether the action directly edits an object that the operator created, such as the StatefulSet.
    ///
    /// A third-party operator under test may not create that object. The action is then skipped.
    pub is_manual_edit: bool,
    pub perform:
        for<'a> fn(&'a User, &'a Cluster, &'a UserAction) -> LocalBoxFuture<'a, WorldResult>,
}

/// How a user action affects the cluster's data. The runner uses this to stop or restart client traffic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EffectOnClusterData {
    Unchanged,
    /// The action may add or remove members, but the cluster keeps its data.
    MembersChange,
    Created,
    /// The action recreates a deleted cluster from the same manifest. If that manifest bootstraps from a backup, the
    /// new cluster is restored from that backup too.
    Recreated,
    /// A deleted cluster is created again, with its data restored from a backup.
    RestoredIntoNewCluster,
    /// The data is replaced by an in-place restore.
    RestoredInPlace,
    Deleted,
}

const ACTION_DEFAULTS: ActionDefinition = ActionDefinition {
    syntax: "",
    alternative_syntax: None,
    meaning: "",
    check_and_update_state: |state, _| state.require_cluster(),
    data: EffectOnClusterData::Unchanged,
    needs: &[],
    is_manual_edit: false,
    perform: |_, _, _| Box::pin(std::future::ready(Ok(()))),
};

/// All actions, under their titles in the reference.
pub(super) static GROUPS: [(&str, &[&ActionDefinition]); 9] = [
    ("Actions: create, edit and delete the cluster", cluster::ACTIONS),
    ("Actions: clients", clients::ACTIONS),
    ("Actions: backups, restores and quorum recovery", data::ACTIONS),
    ("Actions: other objects and other clusters", external::ACTIONS),
    ("Actions: maintenance", maintenance::ACTIONS),
    ("Actions: changes by hand or by other tools", manual_changes::ACTIONS),
    ("Actions: neighbours in another namespace", neighbours::ACTIONS),
    ("Actions: migration with TLS or a password", secure_join::ACTIONS),
    ("Actions: any field, annotation or manifest", generic::ACTIONS),
];

pub(crate) fn action_definitions() -> impl Iterator<Item = &'static ActionDefinition> {
    GROUPS.iter().flat_map(|(_, actions)| *actions).copied()
}

#[derive(Clone, Debug)]
pub struct UserAction {
    pub row: &'static ActionDefinition,
    values: Vec<SlotValue>,
}

impl ActionDefinition {
    /// Returns the scenario instruction for this action. Use it only for an action that takes no arguments.
    #[must_use]
    pub fn to_instruction(&'static self) -> Instruction {
        self.to_instruction_with_args([])
    }

    /// Returns the scenario instruction for this action, with `values` filling its placeholders in order.
    #[must_use]
    pub fn to_instruction_with_args(
        &'static self,
        values: impl Into<Vec<SlotValue>>,
    ) -> Instruction {
        Instruction::Do(Action::User(self.to_user_action(values)))
    }

    pub(crate) fn with_number(&'static self, number: u32) -> Instruction {
        self.to_instruction_with_args([SlotValue::Number(number)])
    }

    pub(crate) fn with_duration(&'static self, span: Span) -> Instruction {
        self.to_instruction_with_args([SlotValue::Span(span)])
    }

    pub(crate) fn to_user_action(&'static self, values: impl Into<Vec<SlotValue>>) -> UserAction {
        UserAction { row: self, values: values.into() }
    }
}

impl UserAction {
    /// Whether this action is of the kind that `definition` defines, whatever its arguments.
    #[must_use]
    pub(crate) fn matches_definition(&self, definition: &ActionDefinition) -> bool {
        self.row.syntax == definition.syntax
    }

    /// Returns the numeric argument, such as 5 in `scale to 5`, or 0 if the action takes none.
    #[must_use]
    pub(crate) fn number_arg(&self) -> u32 {
        self.find_argument(|it| if let SlotValue::Number(it) = it { Some(*it) } else { None })
            .unwrap_or(0)
    }

    #[must_use]
    pub(crate) fn duration_arg(&self) -> Span {
        self.find_argument(|it| if let SlotValue::Span(it) = it { Some(*it) } else { None })
            .unwrap_or(Span::SECOND)
    }

    #[must_use]
    pub(crate) fn version_arg(&self) -> Option<EtcdVersion> {
        self.find_argument(|it| if let SlotValue::Version(it) = it { Some(*it) } else { None })
    }

    pub(crate) fn annotation_key(&self) -> &str {
        self.find_argument(|it| if let SlotValue::Text(it) = it { Some(it) } else { None })
            .map_or("", String::as_str)
    }

    pub(crate) fn annotation_value(&self) -> &str {
        self.find_argument(|it| if let SlotValue::Quoted(it) = it { Some(it) } else { None })
            .map_or("", String::as_str)
    }

    /// Returns the YAML argument: a patch or a manifest.
    pub(crate) fn yaml_argument(&self) -> &YamlFlowMapping {
        static EMPTY_YAML: LazyLock<YamlFlowMapping> =
            LazyLock::new(|| serde_json::json!({}).into());
        self.find_argument(|it| if let SlotValue::Yaml(it) = it { Some(it) } else { None })
            .unwrap_or(&EMPTY_YAML)
    }

    fn find_argument<'a, T>(&'a self, pick: impl Fn(&'a SlotValue) -> Option<T>) -> Option<T> {
        self.values.iter().find_map(pick)
    }

    #[must_use]
    pub(crate) fn argument_as_user_object(&self) -> Option<UserOwnedObject> {
        match &self.values[..] {
            [SlotValue::Kind(kind), SlotValue::Text(name)] => {
                Some(UserOwnedObject { kind: *kind, name: name.clone() })
            }
            _ => None,
        }
    }
}

impl PartialEq for UserAction {
    fn eq(&self, other: &Self) -> bool {
        self.matches_definition(other.row) && self.values == other.values
    }
}

impl Eq for UserAction {}

impl fmt::Display for UserAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut values = self.values.iter();
        let words = self.row.syntax.split(' ').map(|word| match word.starts_with('<') {
            true => values.next().map_or_else(|| word.to_owned(), SlotValue::to_string),
            false => word.to_owned(),
        });
        f.write_str(&words.collect::<Vec<_>>().join(" "))
    }
}
