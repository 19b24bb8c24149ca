//! User actions for maintenance: pausing reconciliation, controlling when the operator restarts members, and
//! upgrading a node.

use chaos::world::Ability;
use operator::{api::PAUSED_ANNOTATION, cluster::identity::MAINTENANCE_ANNOTATION};
use serde_json::json;

use super::{ACTION_DEFAULTS, ActionDefinition};
use crate::scenario::state::require_condition;

pub(super) static ACTIONS: &[&ActionDefinition] =
    &[&PAUSE, &RESUME, &REQUIRE_RESTART_APPROVAL, &APPROVE_RESTARTS, &RESTART_ALL, &UPGRADE_NODE];

pub(crate) static PAUSE: ActionDefinition = ActionDefinition {
    syntax: "pause the cluster",
    meaning: "the user pauses reconciliation, so the operator leaves the members unchanged",
    check_and_update_state: |state, _| {
        state.require_cluster()?;
        state.paused = true;
        Ok(())
    },
    perform: |user, cluster, _| {
        Box::pin(user.annotate_cluster(&cluster.name, PAUSED_ANNOTATION, Some("true".to_owned())))
    },
    ..ACTION_DEFAULTS
};

pub(crate) static RESUME: ActionDefinition = ActionDefinition {
    syntax: "resume the cluster",
    meaning: "the user resumes reconciliation",
    check_and_update_state: |state, _| {
        state.require_cluster()?;
        let was_paused = std::mem::replace(&mut state.paused, false);
        let why = "the cluster is not paused at this point: add `pause the cluster` first";
        require_condition(was_paused, why)
    },
    perform: |user, cluster, _| {
        Box::pin(user.annotate_cluster(&cluster.name, PAUSED_ANNOTATION, None))
    },
    ..ACTION_DEFAULTS
};

pub(crate) static REQUIRE_RESTART_APPROVAL: ActionDefinition = ActionDefinition {
    syntax: "require approval for restarts",
    meaning: "the user sets `spec.maintenance.windows` to an empty list and removes any earlier \
        approval. The operator then waits for approval before it restarts a healthy member",
    perform: |user, cluster, it| {
        Box::pin(async move {
            user.annotate_cluster(&cluster.name, MAINTENANCE_ANNOTATION, None).await?;
            user.change_spec(cluster, it, json!({"maintenance": {"windows": []}})).await
        })
    },
    ..ACTION_DEFAULTS
};

pub(crate) static APPROVE_RESTARTS: ActionDefinition = ActionDefinition {
    syntax: "approve restarts",
    meaning: "the user annotates the EtcdCluster to allow restarts of healthy members for the \
              next 24 hours. This matters only if the spec restricts restarts, for example \
              through `require approval for restarts`",
    perform: |user, cluster, _| {
        let now = user.now().to_string();
        Box::pin(user.annotate_cluster(&cluster.name, MAINTENANCE_ANNOTATION, Some(now)))
    },
    ..ACTION_DEFAULTS
};

pub(crate) static RESTART_ALL: ActionDefinition = ActionDefinition {
    syntax: "request a rolling restart",
    meaning: "the user annotates all member pods, and the operator restarts them one at a time",
    perform: |user, cluster, _| Box::pin(user.request_member_restarts(&cluster.name)),
    ..ACTION_DEFAULTS
};

pub(crate) static UPGRADE_NODE: ActionDefinition = ActionDefinition {
    syntax: "upgrade the node with the most members",
    meaning: "as in a managed node upgrade, a new machine joins the zone, and the old one is drained \
        and then removed with its local disks. If the drain takes over 3 minutes, the upgrade is \
        skipped. Only for `unscripted` scenarios",
    check_and_update_state: |state, _| state.require_unscripted_mode().and(state.require_cluster()),
    needs: &[Ability::ControlKubernetes],
    perform: |user, cluster, _| Box::pin(user.upgrade_fullest_node(&cluster.name)),
    ..ACTION_DEFAULTS
};
