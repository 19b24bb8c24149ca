//! Actions that create, edit and delete the cluster.

use chaos::world::Ability;
use serde_json::json;

use super::{ACTION_DEFAULTS, ActionDefinition, EffectOnClusterData};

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
    syntax: "create the cluster",
    meaning: "the user creates the cluster",
    check_and_update_state: |state, _| state.create_cluster(),
    data: EffectOnClusterData::Created,
    perform: |user, cluster, _| Box::pin(user.create_cluster(cluster, None)),
    ..ACTION_DEFAULTS
};

pub(crate) static RECREATE_FROM_MANIFEST: ActionDefinition = ActionDefinition {
    syntax: "recreate the cluster from its manifest",
    meaning: "the user recreates the deleted cluster from the same manifest as last time. If that \
        manifest restores a backup, the restore runs again",
    check_and_update_state: |state, _| {
        if !state.was_cluster_ever_created() {
            state.require_cluster()?;
        }
        state.create_cluster()
    },
    data: EffectOnClusterData::Recreated,
    perform: |user, cluster, _| {
        Box::pin(user.create_cluster(cluster, user.original_bootstrap_spec()))
    },
    ..ACTION_DEFAULTS
};

pub static SCALE: ActionDefinition = ActionDefinition {
    syntax: "scale to <size>",
    meaning: "the user sets the number of members",
    check_and_update_state: |state, it| match state.require_cluster_and_get_size()? {
        now if now == it.number_arg() => Err(format!("the desired cluster size is already {now}")),
        now => {
            // Scaling up from zero rejoins the external members, which kept running.
            state.guest |= now == 0 && state.elsewhere > Some(0);
            state.resize(it.number_arg());
            Ok(())
        }
    },
    data: EffectOnClusterData::MembersChange,
    perform: |user, cluster, it| Box::pin(user.scale(&cluster.name, it.number_arg())),
    ..ACTION_DEFAULTS
};

pub static UPGRADE: ActionDefinition = ActionDefinition {
    syntax: "upgrade to <version>",
    meaning: "the user sets the etcd version",
    check_and_update_state: |state, it| {
        state.require_cluster()?;
        state.version = it.version_arg().unwrap_or(state.version);
        Ok(())
    },
    perform: |user, cluster, it| {
        let version = it.version_arg().map(|version| version.to_string());
        Box::pin(user.change_spec(cluster, it, json!({"version": version})))
    },
    ..ACTION_DEFAULTS
};

pub static LIMIT_MEMORY: ActionDefinition = ActionDefinition {
    syntax: "limit memory to <mebibytes> MiB",
    meaning: "the user limits the memory of each member",
    perform: |user, cluster, it| {
        let limits = json!({"memory": format!("{}Mi", it.number_arg())});
        Box::pin(user.change_spec(cluster, it, json!({"resources": {"limits": limits}})))
    },
    ..ACTION_DEFAULTS
};

pub static GROW_VOLUMES: ActionDefinition = ActionDefinition {
    syntax: "grow volumes to <gibibytes> GiB",
    meaning: "the user sets the size of the members' volumes",
    check_and_update_state: |state, it| {
        state.require_cluster()?;
        state.volume = it.number_arg();
        Ok(())
    },
    needs: &[Ability::ExpandVolumes],
    perform: |user, cluster, it| {
        let size = format!("{}Gi", it.number_arg());
        Box::pin(user.change_spec(cluster, it, json!({"storage": {"size": size}})))
    },
    ..ACTION_DEFAULTS
};

pub static USE_MISSING_IMAGE: ActionDefinition = ActionDefinition {
    syntax: "use a nonexistent image",
    meaning: "the user sets an image that cannot be pulled",
    perform: |user, cluster, it| {
        let image = "registry.invalid/nobody/has-this";
        Box::pin(user.change_spec(cluster, it, json!({"image": image})))
    },
    ..ACTION_DEFAULTS
};

pub static USE_VALID_IMAGE: ActionDefinition = ActionDefinition {
    syntax: "use a valid image again",
    meaning: "the user reverts to a valid image",
    perform: |user, cluster, it| {
        Box::pin(user.change_spec(cluster, it, json!({"image": user.etcd_image()})))
    },
    ..ACTION_DEFAULTS
};

pub(crate) static REQUIRE_TLS: ActionDefinition = ActionDefinition {
    syntax: "require TLS for clients",
    meaning: "the user sets TLS mode Required, so plaintext clients are rejected",
    perform: |user, cluster, it| {
        Box::pin(user.change_spec(cluster, it, json!({"tls": {"mode": "Required"}})))
    },
    ..ACTION_DEFAULTS
};

pub(crate) static PREFER_TLS: ActionDefinition = ActionDefinition {
    syntax: "serve clients with and without TLS",
    meaning: "the user sets TLS mode Preferred, so both TLS and plaintext clients are served",
    perform: |user, cluster, it| {
        Box::pin(user.change_spec(cluster, it, json!({"tls": {"mode": "Preferred"}})))
    },
    ..ACTION_DEFAULTS
};

pub(crate) static DISABLE_TLS: ActionDefinition = ActionDefinition {
    syntax: "serve clients without TLS",
    meaning: "the user disables TLS",
    perform: |user, cluster, it| {
        Box::pin(user.change_spec(cluster, it, json!({"tls": {"mode": "Disabled"}})))
    },
    ..ACTION_DEFAULTS
};

pub static DELETE: ActionDefinition = ActionDefinition {
    syntax: "delete the cluster",
    meaning: "the clients stop, then the user deletes the cluster",
    check_and_update_state: |state, _| {
        state.require_cluster()?;
        state.size = None;
        Ok(())
    },
    data: EffectOnClusterData::Deleted,
    perform: |user, cluster, _| Box::pin(user.delete_cluster(&cluster.name)),
    ..ACTION_DEFAULTS
};
