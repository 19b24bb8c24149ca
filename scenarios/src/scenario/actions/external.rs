//! User actions on things other than the EtcdCluster: EtcdUsers, issuers, other objects, clusters and etcd members.

use chaos::world::Ability;

use super::{ACTION_DEFAULTS, ActionDefinition, EffectOnClusterData};
use crate::{
    client::second_cluster_name,
    scenario::state::{ScenarioState, require_condition},
};

pub(super) static ACTIONS: &[&ActionDefinition] = &[
    &CREATE_UNMANAGED_OBJECT,
    &DELETE_UNMANAGED_OBJECT,
    &CREATE_ETCD_USER,
    &DELETE_ETCD_USER,
    &INSTALL_CERT_MANAGER_ISSUER,
    &USE_CERT_MANAGER_ISSUER,
    &USE_MISSING_ISSUER,
    &REPLACE_ISSUER_CA,
    &CREATE_SECOND_CLUSTER,
    &SCALE_SECOND_CLUSTER,
    &START_EXTERNAL_CLUSTER,
    &JOIN_EXTERNAL_CLUSTER,
    &APPROVE_EXTERNAL_MEMBER_REMOVAL,
    &ADD_EXTERNAL_MEMBERS,
    &DELETE_EXTERNAL_MEMBERS,
];

pub(crate) static CREATE_UNMANAGED_OBJECT: ActionDefinition = ActionDefinition {
    syntax: "a <kind> named <name> exists",
    meaning: "the user creates an object that the operator does not own. KIND is ConfigMap, \
              Service, PodDisruptionBudget, ResourceQuota or LimitRange. The ResourceQuota \
              requires a memory limit on every new pod, and the LimitRange requires at least 5 \
              GiB for every new PVC",
    check_and_update_state: |state, it| {
        if let Some(own) = it.argument_as_user_object() {
            let why = format!("a {own} already exists at this point");
            require_condition(!state.own.contains(&own), &why)?;
            state.own.push(own);
        }
        Ok(())
    },
    perform: |user, _, it| Box::pin(user.create_user_owned_object(it.argument_as_user_object())),
    ..ACTION_DEFAULTS
};

pub(crate) static DELETE_UNMANAGED_OBJECT: ActionDefinition = ActionDefinition {
    syntax: "delete the <kind> named <name>",
    meaning: "the user deletes an object that was created with `a KIND named NAME exists`",
    check_and_update_state: |state, it| {
        let own = it.argument_as_user_object();
        let found = state.own.iter().position(|it| Some(it) == own.as_ref());
        let own = own.map_or_else(String::new, |own| own.to_string());
        let why = format!(
            "the scenario has no {own} to delete at this point: add `a {own} exists` first"
        );
        state.own.remove(found.ok_or(why)?);
        Ok(())
    },
    perform: |user, _, it| Box::pin(user.delete_user_object(it.argument_as_user_object())),
    ..ACTION_DEFAULTS
};

pub(crate) static CREATE_ETCD_USER: ActionDefinition = ActionDefinition {
    syntax: "create an EtcdUser",
    meaning: "the user creates an EtcdUser, which gives an application a client certificate for \
         the keys under `tenant/`",
    check_and_update_state: |state, _| {
        state.require_cluster()?;
        require_condition(state.tenant != Some(true), "an EtcdUser already exists at this point")?;
        state.tenant = Some(true);
        Ok(())
    },
    perform: |user, cluster, _| Box::pin(user.create_etcd_user(cluster)),
    ..ACTION_DEFAULTS
};

pub(crate) static DELETE_ETCD_USER: ActionDefinition = ActionDefinition {
    syntax: "delete the EtcdUser",
    meaning: "the user deletes the EtcdUser, which revokes the application's access",
    check_and_update_state: |state, _| {
        state.require_etcd_user()?;
        state.tenant = Some(false);
        Ok(())
    },
    perform: |user, _, _| Box::pin(user.delete_etcd_user()),
    ..ACTION_DEFAULTS
};

/// Default fields for scenario actions that change the cluster's CA. Such an action records in `ScenarioState` that
/// members may restart at any later point. They may restart twice: for the change itself, and once the new CA is
/// trusted.
pub(super) const CA_CHANGE_ACTION_DEFAULTS: ActionDefinition = ActionDefinition {
    check_and_update_state: |state, _| {
        state.require_cluster()?;
        state.awaits_signer = true;
        Ok(())
    },
    ..ACTION_DEFAULTS
};

pub(crate) static INSTALL_CERT_MANAGER_ISSUER: ActionDefinition = ActionDefinition {
    syntax: "install cert-manager with a CA issuer",
    meaning: "the user installs cert-manager (in the simulator only) and creates an Issuer named \
        `company`. The cluster does not use the Issuer yet",
    check_and_update_state: |_, _| Ok(()),
    needs: &[Ability::RunCertManager],
    perform: |user, _, _| Box::pin(user.install_issuer()),
    ..ACTION_DEFAULTS
};

pub(crate) static USE_CERT_MANAGER_ISSUER: ActionDefinition = ActionDefinition {
    syntax: "issue the certificate with cert-manager",
    meaning: "the user creates a CA Issuer and sets `spec.tls.issuerRef`, so cert-manager issues \
              the certificate that the members share. A real Kubernetes cluster must already have \
              cert-manager",
    needs: &[Ability::RunCertManager],
    perform: |user, cluster, _| Box::pin(user.create_and_use_issuer(cluster)),
    ..CA_CHANGE_ACTION_DEFAULTS
};

static USE_MISSING_ISSUER: ActionDefinition = ActionDefinition {
    syntax: "use a nonexistent cert-manager issuer",
    meaning: "the user points the cluster's spec at an Issuer that does not exist",
    needs: &[Ability::RunCertManager],
    perform: |user, cluster, _| Box::pin(user.set_issuer_ref(cluster, "nobody")),
    ..CA_CHANGE_ACTION_DEFAULTS
};

pub(crate) static REPLACE_ISSUER_CA: ActionDefinition = ActionDefinition {
    syntax: "rotate the issuer's CA",
    meaning: "the Issuer's CA certificate and key are replaced abruptly, and certificates are reissued",
    needs: &[Ability::RunCertManager],
    perform: |user, _, _| Box::pin(user.replace_issuer_ca()),
    ..CA_CHANGE_ACTION_DEFAULTS
};

/// Creates a second EtcdCluster. This tests that the operator keeps managing one cluster while another is busy or
/// broken.
pub(crate) static CREATE_SECOND_CLUSTER: ActionDefinition = ActionDefinition {
    syntax: "create a second cluster of size <size>",
    meaning: "the user creates a second EtcdCluster, which no fault targets",
    check_and_update_state: |state, it| {
        let why = "the second cluster already exists at this point";
        require_condition(state.beside.is_none(), why)?;
        state.beside = Some(it.number_arg());
        Ok(())
    },
    perform: |user, cluster, it| Box::pin(user.create_second_cluster(cluster, it.number_arg())),
    ..ACTION_DEFAULTS
};

pub(crate) static SCALE_SECOND_CLUSTER: ActionDefinition = ActionDefinition {
    syntax: "scale the second cluster to <size>",
    meaning: "the user sets the size of the second EtcdCluster",
    check_and_update_state: |state, it| match state.require_second_cluster_size()? {
        now if now == it.number_arg() => {
            Err(format!("the desired size of the second cluster is already {now}"))
        }
        _ => {
            state.beside = Some(it.number_arg());
            Ok(())
        }
    },
    perform: |user, cluster, it| {
        let name = second_cluster_name(&cluster.name);
        Box::pin(async move { user.scale(&name, it.number_arg()).await })
    },
    ..ACTION_DEFAULTS
};

const EXTERNAL_MEMBERS_EXIST_ERROR: &str =
    "an earlier line already started external members, and a scenario can do that only once";

pub(super) fn require_external_members(state: &ScenarioState) -> Result<(), String> {
    let start = if state.size.is_some() { &ADD_EXTERNAL_MEMBERS } else { &START_EXTERNAL_CLUSTER };
    let first = start.syntax.replace("<size>", "3");
    let why = format!("there are no external members at this point: add `{first}` first");
    let count = state.elsewhere.ok_or(why)?;
    require_condition(count > 0, "no external members are left at this point: remove this line")
}

pub(crate) static START_EXTERNAL_CLUSTER: ActionDefinition = ActionDefinition {
    syntax: "start an external etcd cluster of size <size>",
    meaning: "the user runs an external etcd cluster in a separate StatefulSet, and clients start \
         using it",
    check_and_update_state: |state, it| {
        state.require_no_cluster()?;
        require_condition(state.elsewhere.is_none(), EXTERNAL_MEMBERS_EXIST_ERROR)?;
        state.elsewhere = Some(it.number_arg());
        Ok(())
    },
    data: EffectOnClusterData::Created,
    perform: |user, cluster, it| Box::pin(user.start_external_cluster(cluster, it.number_arg())),
    ..ACTION_DEFAULTS
};

pub(crate) static JOIN_EXTERNAL_CLUSTER: ActionDefinition = ActionDefinition {
    syntax: "create the cluster by joining the external cluster",
    meaning: "the user creates an EtcdCluster that joins the external etcd cluster",
    check_and_update_state: |state, _| {
        let first = START_EXTERNAL_CLUSTER.syntax.replace("<size>", "3");
        let why =
            format!("there is no external cluster to join at this point: add `{first}` first");
        state.elsewhere.ok_or(why)?;
        state.create_cluster()?;
        state.guest = true;
        Ok(())
    },
    perform: |user, cluster, _| Box::pin(user.join_external_cluster(cluster)),
    ..ACTION_DEFAULTS
};

pub(crate) static APPROVE_EXTERNAL_MEMBER_REMOVAL: ActionDefinition = ActionDefinition {
    syntax: "remove the external members",
    meaning: "the user approves the removal of the external members (those of the etcd cluster \
              that the EtcdCluster joined). The user first makes sure that their pods will not be \
              recreated",
    check_and_update_state: |state, _| {
        state.require_cluster()?;
        let why = "this line finishes a migration, but none is in progress. Start one with `create \
            the cluster by joining the external cluster`. For external members that were added in \
            another way, use `delete the external members`";
        require_condition(state.guest, why)?;
        (state.guest, state.elsewhere) = (false, Some(0));
        // The members restart once the external cluster's peer CA has been rotated out.
        state.awaits_signer |= state.has_external_tls;
        Ok(())
    },
    perform: |user, cluster, _| Box::pin(user.approve_external_member_removal(&cluster.name)),
    ..ACTION_DEFAULTS
};

pub(crate) static ADD_EXTERNAL_MEMBERS: ActionDefinition = ActionDefinition {
    syntax: "add <size> external members",
    meaning: "the user adds etcd members that the operator does not manage, one at a time, and \
         waits until the EtcdCluster status lists them",
    check_and_update_state: |state, it| {
        state.require_cluster()?;
        require_condition(state.elsewhere.is_none(), EXTERNAL_MEMBERS_EXIST_ERROR)?;
        state.elsewhere = Some(it.number_arg());
        Ok(())
    },
    perform: |user, cluster, it| Box::pin(user.add_external_members(cluster, it.number_arg())),
    ..ACTION_DEFAULTS
};

pub(crate) static DELETE_EXTERNAL_MEMBERS: ActionDefinition = ActionDefinition {
    syntax: "delete the external members",
    meaning: "the external members are permanently deleted, but may remain in etcd's membership",
    check_and_update_state: |state, _| {
        require_external_members(state)?;
        state.elsewhere = Some(0);
        Ok(())
    },
    perform: |user, _, _| Box::pin(user.delete_external_members()),
    ..ACTION_DEFAULTS
};
