//! Actions that create, edit and delete the cluster.

use chaos::world::Ability;
use serde_json::json;

use super::{ACTION_DEFAULTS, ActionDefinition, EffectOnClusterData};
pub use crate::compat::scenario_actions_cluster::*;

pub(super) static ACTIONS: &[&ActionDefinition] = &[
    &CREATE,
    &RECREATE_FROM_MANIFEST,
    &SCALE,
    &UPGRADE,
    &LIMIT_MEMORY,
    &GROW_VOLUMES,
    &USE_MISSING_IMAGE,
    &USE_VALID_IMAGE,
    &REQUIRE_TLS,
    &PREFER_TLS,
    &DISABLE_TLS,
    &DELETE,
];

pub static CREATE: ActionDefinition = ActionDefinition {
    words: "create the cluster",
    meaning: "the user creates the cluster",
    tell: |state, _| state.create_cluster(),
    data: EffectOnClusterData::Begins,
    act: |user, cluster, _| Box::pin(user.create_cluster(cluster, None)),
    ..ACTION_DEFAULTS
};

pub static RECREATE_FROM_MANIFEST: ActionDefinition = ActionDefinition {
    words: "recreate the cluster from its manifest",
    meaning: "the user recreates the deleted cluster from the same manifest as last time. If that \
        manifest restores a backup, the restore runs again",
    tell: |state, _| {
        if !state.was_cluster_ever_created() {
            state.require_cluster()?;
        }
        state.create_cluster()
    },
    data: EffectOnClusterData::BeginsAgain,
    act: |user, cluster, _| Box::pin(user.create_cluster(cluster, user.original_bootstrap_spec())),
    ..ACTION_DEFAULTS
};

pub static SCALE: ActionDefinition = ActionDefinition {
    words: "scale to <size>",
    meaning: "the user sets the number of members",
    tell: |state, it| match state.require_cluster_and_get_size()? {
        now if now == it.number_arg() => Err(format!("the desired cluster size is already {now}")),
        now => {
            // Scaling up from zero rejoins the external members, which kept running.
            state.guest |= now == 0 && state.elsewhere > Some(0);
            state.resize(it.number_arg());
            Ok(())
        }
    },
    data: EffectOnClusterData::Moves,
    act: |user, cluster, it| Box::pin(user.scale(&cluster.name, it.number_arg())),
    ..ACTION_DEFAULTS
};

pub static UPGRADE: ActionDefinition = ActionDefinition {
    words: "upgrade to <version>",
    meaning: "the user sets the etcd version",
    tell: |state, it| {
        state.require_cluster()?;
        state.version = it.version_arg().unwrap_or(state.version);
        Ok(())
    },
    act: |user, cluster, it| {
        let version = it.version_arg().map(|version| version.to_string());
        Box::pin(user.change_spec(cluster, it, json!({"version": version})))
    },
    ..ACTION_DEFAULTS
};

pub static LIMIT_MEMORY: ActionDefinition = ActionDefinition {
    words: "limit memory to <mebibytes> MiB",
    meaning: "the user limits the memory of each member",
    act: |user, cluster, it| {
        let limits = json!({"memory": format!("{}Mi", it.number_arg())});
        Box::pin(user.change_spec(cluster, it, json!({"resources": {"limits": limits}})))
    },
    ..ACTION_DEFAULTS
};

pub static GROW_VOLUMES: ActionDefinition = ActionDefinition {
    words: "grow volumes to <gibibytes> GiB",
    meaning: "the user sets the size of the members' volumes",
    tell: |state, it| {
        state.require_cluster()?;
        state.volume = it.number_arg();
        Ok(())
    },
    needs: &[Ability::ExpandVolumes],
    act: |user, cluster, it| {
        let size = format!("{}Gi", it.number_arg());
        Box::pin(user.change_spec(cluster, it, json!({"storage": {"size": size}})))
    },
    ..ACTION_DEFAULTS
};

pub static USE_MISSING_IMAGE: ActionDefinition = ActionDefinition {
    words: "use a nonexistent image",
    meaning: "the user sets an image that cannot be pulled",
    act: |user, cluster, it| {
        let image = "registry.invalid/nobody/has-this";
        Box::pin(user.change_spec(cluster, it, json!({"image": image})))
    },
    ..ACTION_DEFAULTS
};

pub static USE_VALID_IMAGE: ActionDefinition = ActionDefinition {
    words: "use a valid image again",
    meaning: "the user reverts to a valid image",
    act: |user, cluster, it| {
        Box::pin(user.change_spec(cluster, it, json!({"image": user.etcd_image()})))
    },
    ..ACTION_DEFAULTS
};

pub static REQUIRE_TLS: ActionDefinition = ActionDefinition {
    words: "require TLS for clients",
    meaning: "the user sets TLS mode Required, so plaintext clients are rejected",
    act: |user, cluster, it| {
        Box::pin(user.change_spec(cluster, it, json!({"tls": {"mode": "Required"}})))
    },
    ..ACTION_DEFAULTS
};

pub static PREFER_TLS: ActionDefinition = ActionDefinition {
    words: "serve clients with and without TLS",
    meaning: "the user sets TLS mode Preferred, so both TLS and plaintext clients are served",
    act: |user, cluster, it| {
        Box::pin(user.change_spec(cluster, it, json!({"tls": {"mode": "Preferred"}})))
    },
    ..ACTION_DEFAULTS
};

pub static DISABLE_TLS: ActionDefinition = ActionDefinition {
    words: "serve clients without TLS",
    meaning: "the user disables TLS",
    act: |user, cluster, it| {
        Box::pin(user.change_spec(cluster, it, json!({"tls": {"mode": "Disabled"}})))
    },
    ..ACTION_DEFAULTS
};

pub static DELETE: ActionDefinition = ActionDefinition {
    words: "delete the cluster",
    meaning: "the clients stop, then the user deletes the cluster",
    tell: |state, _| {
        state.require_cluster()?;
        state.size = None;
        Ok(())
    },
    data: EffectOnClusterData::Ends,
    act: |user, cluster, _| Box::pin(user.delete_cluster(&cluster.name)),
    ..ACTION_DEFAULTS
};
