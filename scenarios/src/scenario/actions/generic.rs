//! Generic user actions: set any spec field or annotation, apply any manifest, or take the steps in the cluster's
//! `status.nextSteps`.

use chaos::{
    json_path,
    world::{Ability, WorldResult},
};
use serde_json::Value;

use super::{ACTION_DEFAULTS, ActionDefinition, EffectOnClusterData, UserAction};
use crate::{
    client::{User, next_steps::AdvicePolicy},
    scenario::{
        MAX_CLUSTER_SIZE,
        state::{ScenarioState, require_condition},
    },
};

pub(super) static ACTIONS: &[&ActionDefinition] = &[
    &CREATE_WITH_SPEC,
    &PATCH_SPEC,
    &ANNOTATE_CLUSTER,
    &ANNOTATE_POD,
    &REMOVE_ANNOTATION,
    &APPLY_MANIFEST,
    &FOLLOW_ALL_STATUS_ADVICE,
    &FOLLOW_URGENT_STATUS_ADVICE,
    &IGNORE_STATUS_ADVICE,
    &RERUN_LAST_ADVISED_COMMAND,
    &RETURN_TO_READY_SPEC,
];

pub(crate) static CREATE_WITH_SPEC: ActionDefinition = ActionDefinition {
    syntax: "create the cluster with <yaml>",
    meaning: "the user creates the cluster that the scenario header declares, with this YAML merged \
         into its spec. `tls: null` leaves that field out, so the cluster gets the operator's default",
    check_and_update_state: |state, it| {
        state.create_cluster()?;
        state.guest |= json_path::get(it.yaml_argument().value(), "bootstrap.join").is_some();
        track_patch(state, it)
    },
    data: EffectOnClusterData::Created,
    perform: |user, cluster, it| Box::pin(user.create_patched_cluster(cluster, it.yaml_argument())),
    ..ACTION_DEFAULTS
};

pub(crate) static PATCH_SPEC: ActionDefinition = ActionDefinition {
    syntax: "patch the spec with <yaml>",
    meaning: "the user sends a merge patch for the spec, in which `null` removes a field. \
         `tls: null` turns TLS off",
    check_and_update_state: track_patch,
    data: EffectOnClusterData::MembersChange,
    perform: |user, cluster, it| Box::pin(user.patch_spec(&cluster.name, it.yaml_argument())),
    ..ACTION_DEFAULTS
};

/// Validates the patch, and records the cluster size that it sets.
fn track_patch(state: &mut ScenarioState, action: &UserAction) -> Result<(), String> {
    state.require_cluster()?;
    let why = "this YAML is merged into the spec, so leave out the `spec` key. Write `{size: 3}`, \
        not `{spec: {size: 3}}`";
    require_condition(action.yaml_argument().value().get("spec").is_none(), why)?;
    update_size_from_spec(state, action.yaml_argument().value());
    Ok(())
}

/// Records the cluster size from `spec` in `state`. The parser checks later `expect N members` lines against this size.
fn update_size_from_spec(state: &mut ScenarioState, spec: &Value) {
    let size = spec["size"].as_u64().and_then(|it| u32::try_from(it).ok());
    if let Some(size) = size.filter(|it| *it <= MAX_CLUSTER_SIZE) {
        state.resize(size);
    }
}

pub(crate) static ANNOTATE_CLUSTER: ActionDefinition = ActionDefinition {
    syntax: "set the annotation <key> to <value>",
    meaning: "the user annotates the EtcdCluster. Placeholders in VALUE are filled in at run \
        time: for example, ${clusterID} becomes the value of `status.clusterID`",
    perform: |user, cluster, it| {
        Box::pin(async move {
            let value = user.expand_placeholders(&cluster.name, it.annotation_value()).await?;
            user.annotate_cluster(&cluster.name, it.annotation_key(), Some(value)).await
        })
    },
    ..ACTION_DEFAULTS
};

pub(crate) static ANNOTATE_POD: ActionDefinition = ActionDefinition {
    syntax: "set the annotation <key> to <value> on pod <ordinal>",
    meaning: "the user annotates the member pod that has this ordinal",
    perform: |user, cluster, it| {
        let (key, value) = (it.annotation_key(), it.annotation_value());
        Box::pin(user.annotate_pod(&cluster.name, it.number_arg(), key, value))
    },
    ..ACTION_DEFAULTS
};

pub(crate) static REMOVE_ANNOTATION: ActionDefinition = ActionDefinition {
    syntax: "remove the annotation <key>",
    meaning: "the user removes this annotation from the EtcdCluster, if present",
    perform: |user, cluster, it| {
        Box::pin(user.annotate_cluster(&cluster.name, it.annotation_key(), None))
    },
    ..ACTION_DEFAULTS
};

pub(crate) static APPLY_MANIFEST: ActionDefinition = ActionDefinition {
    syntax: "apply <yaml>",
    meaning: "the user applies this manifest, as with `kubectl apply --server-side \
        --force-conflicts`. The object can be of any kind, and a new Node adds a simulated machine. In the header, Nodes replace the \
        default nodes, and a StorageClass replaces the default class if it is named `standard` or \
        marked as the default",
    check_and_update_state: track_manifest,
    needs: &[Ability::OwnNamespace],
    perform: |user, cluster, it| Box::pin(user.apply_manifest(&cluster.name, it.yaml_argument())),
    ..ACTION_DEFAULTS
};

/// Validates the manifest, and records the cluster size that it sets.
fn track_manifest(state: &mut ScenarioState, action: &UserAction) -> Result<(), String> {
    let manifest = action.yaml_argument().value();
    let text = |path: &str| json_path::get(manifest, path).and_then(Value::as_str);
    for field in ["apiVersion", "kind", "metadata.name"] {
        text(field).ok_or_else(|| format!("the manifest has no `{field}`"))?;
    }
    let mut names = ["metadata.name", "metadata.namespace"].into_iter().filter_map(text);
    if let Some(name) = names.find(|it| it.is_empty() || it.contains(['/', '?', '#', '%', ' '])) {
        return Err(format!("`{name}` is not a valid Kubernetes object name"));
    }
    if text("kind") == Some("EtcdCluster") && text("metadata.name") == Some(state.cluster_name()) {
        state.require_cluster()?;
        update_size_from_spec(state, &manifest["spec"]);
    }
    Ok(())
}

/// Default fields for actions that only `unscripted` scenarios may use, such as `follow all advice`.
///
/// That action takes the steps in `status.nextSteps`. Such a step can discard data at any time,
/// which other scenarios do not tolerate.
const UNSCRIPTED_ONLY_ACTION_DEFAULTS: ActionDefinition = ActionDefinition {
    check_and_update_state: |state, _| state.require_unscripted_mode(),
    ..ACTION_DEFAULTS
};

fn follow_advice(user: &User, action: &UserAction, approves_maintenance: bool) -> WorldResult {
    let delay = action.duration_arg().duration();
    user.advice.lock().policy = Some(AdvicePolicy { delay, approves_maintenance });
    Ok(())
}

pub(crate) static FOLLOW_ALL_STATUS_ADVICE: ActionDefinition = ActionDefinition {
    syntax: "follow all advice after <duration>",
    meaning: "from now on, the user takes the recommended steps in `status.nextSteps` after this \
        delay. Steps that do more than annotate or delete wait for a final expectation",
    perform: |user, _, it| Box::pin(async { follow_advice(user, it, true) }),
    ..UNSCRIPTED_ONLY_ACTION_DEFAULTS
};

pub(crate) static FOLLOW_URGENT_STATUS_ADVICE: ActionDefinition = ActionDefinition {
    syntax: "follow urgent advice after <duration>",
    meaning: "like `follow all advice`, but the user never approves routine restarts, which \
        can wait for the maintenance window, and moves no member",
    perform: |user, _, it| Box::pin(async { follow_advice(user, it, false) }),
    ..UNSCRIPTED_ONLY_ACTION_DEFAULTS
};

pub(crate) static IGNORE_STATUS_ADVICE: ActionDefinition = ActionDefinition {
    syntax: "ignore all advice",
    meaning: "cancels `follow all advice` or `follow urgent advice`, so the user again ignores \
              `status.nextSteps`",
    perform: |user, _, _| {
        user.advice.lock().policy = None;
        Box::pin(async { Ok(()) })
    },
    ..UNSCRIPTED_ONLY_ACTION_DEFAULTS
};

pub(crate) static RERUN_LAST_ADVISED_COMMAND: ActionDefinition = ActionDefinition {
    syntax: "rerun the last advised command",
    meaning: "the user repeats the last advised annotation or deletion, even if it is no longer \
         recommended",
    perform: |user, _, _| {
        user.advice.lock().schedule_repeat_of_last_step();
        Box::pin(async { Ok(()) })
    },
    ..UNSCRIPTED_ONLY_ACTION_DEFAULTS
};

pub(crate) static RETURN_TO_READY_SPEC: ActionDefinition = ActionDefinition {
    syntax: "return to the last Ready spec",
    meaning: "the user undoes every edit since the cluster was last Ready",
    check_and_update_state: |state, _| state.require_unscripted_mode().and(state.require_cluster()),
    data: EffectOnClusterData::MembersChange,
    perform: |user, cluster, _| Box::pin(user.return_to_last_ready_spec(&cluster.name)),
    ..ACTION_DEFAULTS
};
