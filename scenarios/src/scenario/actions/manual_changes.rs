//! Changes that people or other tools make to the operator's objects, without regard for the operator.

use serde_json::json;

use super::{ACTION_DEFAULTS, ActionDefinition, EffectOnClusterData};
use crate::client::{CONFIG_MAPS, DISRUPTION_BUDGETS, SECRETS, SERVICES, STATEFUL_SETS};
use crate::scenario::state::require_condition;

const MANUAL_EDIT_DEFAULTS: ActionDefinition =
    ActionDefinition { is_manual_edit: true, ..ACTION_DEFAULTS };

pub(super) static ACTIONS: &[&ActionDefinition] = &[
    &FORCE_APPLY_ORIGINAL_MANIFEST,
    &FORCE_APPLY_INVALID_MANIFEST,
    &RECREATE_BACKUP_OBJECTS,
    &RESTORE_NAMESPACE,
    &SET_POD_QUOTA,
    &REMOVE_POD_QUOTA,
    &CREATE_USER_SERVICE,
    &ActionDefinition {
        syntax: "set the StatefulSet to <size> replicas by hand",
        meaning: "the user scales the StatefulSet directly, bypassing the EtcdCluster",
        perform: |user, cluster, it| {
            let replicas = json!({"spec": {"replicas": it.number_arg()}});
            Box::pin(user.patch_or_delete_owned_objects(cluster, it, STATEFUL_SETS, Some(replicas)))
        },
        ..MANUAL_EDIT_DEFAULTS
    },
    &ActionDefinition {
        syntax: "run kubectl rollout restart on the StatefulSet",
        meaning: "the user annotates the StatefulSet's pod template with the current time",
        perform: |user, cluster, it| {
            let annotations = json!({"kubectl.kubernetes.io/restartedAt": user.now().to_string()});
            let patch = json!({"spec": {"template": {"metadata": {"annotations": annotations}}}});
            Box::pin(user.patch_or_delete_owned_objects(cluster, it, STATEFUL_SETS, Some(patch)))
        },
        ..MANUAL_EDIT_DEFAULTS
    },
    &ActionDefinition {
        syntax: "delete the StatefulSet by hand",
        meaning: "the user deletes the StatefulSet and its pods",
        perform: |user, cluster, it| {
            Box::pin(user.patch_or_delete_owned_objects(cluster, it, STATEFUL_SETS, None))
        },
        ..MANUAL_EDIT_DEFAULTS
    },
    &ActionDefinition {
        syntax: "delete the ConfigMap by hand",
        meaning: "the user deletes the ConfigMap that holds the members' configuration",
        perform: |user, cluster, it| {
            Box::pin(user.patch_or_delete_owned_objects(cluster, it, CONFIG_MAPS, None))
        },
        ..MANUAL_EDIT_DEFAULTS
    },
    &ActionDefinition {
        syntax: "empty the ConfigMap by hand",
        meaning: "the user removes all data from the members' ConfigMap",
        perform: |user, cluster, it| {
            let no_data = json!({"data": null});
            Box::pin(user.patch_or_delete_owned_objects(cluster, it, CONFIG_MAPS, Some(no_data)))
        },
        ..MANUAL_EDIT_DEFAULTS
    },
    &ActionDefinition {
        syntax: "delete the Services by hand",
        meaning: "the user deletes the Services, so member and cluster DNS names stop resolving",
        perform: |user, cluster, it| {
            Box::pin(user.patch_or_delete_owned_objects(cluster, it, SERVICES, None))
        },
        ..MANUAL_EDIT_DEFAULTS
    },
    &ActionDefinition {
        syntax: "delete the PodDisruptionBudget by hand",
        meaning: "the user deletes the PodDisruptionBudget, so a drain can evict any number of members",
        perform: |user, cluster, it| {
            Box::pin(user.patch_or_delete_owned_objects(cluster, it, DISRUPTION_BUDGETS, None))
        },
        ..MANUAL_EDIT_DEFAULTS
    },
    &DELETE_CA_SECRET,
    &ActionDefinition {
        syntax: "delete the Secrets by hand",
        meaning: "the user deletes the cluster's certificates and CA keys",
        perform: |user, cluster, it| {
            Box::pin(user.patch_or_delete_owned_objects(cluster, it, SECRETS, None))
        },
        ..MANUAL_EDIT_DEFAULTS
    },
    &DELETE_PVCS,
];

pub(crate) static DELETE_CA_SECRET: ActionDefinition = ActionDefinition {
    syntax: "delete the CA Secret",
    meaning: "the user deletes the CA Secret to make the operator create a new CA, as after a \
         key compromise",
    perform: |user, cluster, _| Box::pin(user.delete_ca_secret(&cluster.name)),
    ..super::external::CA_CHANGE_ACTION_DEFAULTS
};

pub(crate) static FORCE_APPLY_ORIGINAL_MANIFEST: ActionDefinition = ActionDefinition {
    syntax: "force-apply the original manifest",
    meaning: "the user reapplies the original EtcdCluster manifest. If the API server rejects the \
        update, the EtcdCluster is deleted and recreated, as with `kubectl apply --force`",
    check_and_update_state: |state, _| {
        state.require_cluster()?;
        state.reset_spec();
        Ok(())
    },
    data: EffectOnClusterData::MembersChange,
    perform: |user, cluster, _| Box::pin(user.force_apply_original_manifest(cluster)),
    ..ACTION_DEFAULTS
};

pub(crate) static FORCE_APPLY_INVALID_MANIFEST: ActionDefinition = ActionDefinition {
    syntax: "force-apply an invalid manifest",
    meaning: "the user applies a manifest with an invalid etcd version. If the API server rejects \
        the update, the user deletes the EtcdCluster and tries to recreate it, as `kubectl apply \
        --force` does",
    perform: |user, cluster, _| Box::pin(user.force_apply_invalid_version(&cluster.name)),
    ..ACTION_DEFAULTS
};

pub(crate) static RESTORE_NAMESPACE: ActionDefinition = ActionDefinition {
    syntax: "restore the namespace as Velero does",
    meaning: "the user deletes the cluster and its objects, and recreates those that Velero backs \
        up, with new UIDs and without owners or status. The PVCs keep their PersistentVolumes",
    data: EffectOnClusterData::MembersChange,
    perform: |user, cluster, _| Box::pin(user.restore_namespace_as_velero(&cluster.name)),
    ..ACTION_DEFAULTS
};

pub(crate) static RECREATE_BACKUP_OBJECTS: ActionDefinition = ActionDefinition {
    syntax: "recreate the EtcdBackups without their status",
    meaning: "the user recreates the EtcdBackups without their status, as happens when a \
        namespace is restored or objects are copied with `kubectl get -o yaml`",
    check_and_update_state: |state, _| state.require_backup(),
    perform: |user, _, _| Box::pin(user.recreate_backup_objects()),
    ..ACTION_DEFAULTS
};

pub(crate) static SET_POD_QUOTA: ActionDefinition = ActionDefinition {
    syntax: "set a pod quota equal to the cluster size",
    meaning: "an administrator creates a ResourceQuota that leaves no room for additional pods",
    check_and_update_state: |state, _| {
        state.require_cluster()?;
        require_condition(!state.fits, "a pod quota already exists at this point")?;
        state.fits = true;
        Ok(())
    },
    perform: |user, cluster, _| Box::pin(user.create_pod_quota(&cluster.name)),
    ..ACTION_DEFAULTS
};

pub(crate) static REMOVE_POD_QUOTA: ActionDefinition = ActionDefinition {
    syntax: "remove the pod quota",
    meaning: "the administrator removes the pod quota",
    check_and_update_state: |state, _| {
        let first = SET_POD_QUOTA.syntax;
        let why = format!("there is no pod quota at this point: add `{first}` first");
        require_condition(state.fits, &why)?;
        state.fits = false;
        Ok(())
    },
    perform: |user, _, _| Box::pin(user.delete_pod_quota()),
    ..ACTION_DEFAULTS
};

pub(crate) static CREATE_USER_SERVICE: ActionDefinition = ActionDefinition {
    syntax: "expose the pods through a custom Service",
    meaning: "the user creates a Service that selects pods by a custom label, and adds that label \
        to `spec.podTemplate`",
    perform: |user, cluster, _| Box::pin(user.create_user_service(&cluster.name)),
    ..ACTION_DEFAULTS
};

/// Deletes all member PVCs. They stay in `Terminating` while pods use them.
pub(crate) static DELETE_PVCS: ActionDefinition = ActionDefinition {
    syntax: "delete all PVCs",
    meaning: "the user deletes the PVCs of running pods. Each PVC stays Terminating until its pod \
        is deleted",
    check_and_update_state: |state, _| {
        state.require_cluster()?;
        state.claims_go = true;
        Ok(())
    },
    perform: |user, cluster, _| Box::pin(user.delete_member_pvcs(&cluster.name)),
    ..ACTION_DEFAULTS
};
