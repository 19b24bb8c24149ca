//! User actions for joining an external etcd cluster that has TLS or authentication.

use chaos::world::Ability;

use super::{
    ACTION_DEFAULTS, ActionDefinition, EffectOnClusterData, external::START_EXTERNAL_CLUSTER,
};
use crate::scenario::state::{ScenarioState, require_condition};

pub(super) static ACTIONS: &[&ActionDefinition] = &[
    &RUN_EXTERNAL_TLS_CLUSTER,
    &ENABLE_PASSWORD_ON_EXTERNAL_CLUSTER,
    &REMOVE_EXTERNAL_PEER_CA_KEY,
    &MAKE_EXTERNAL_MEMBERS_TRUST_PEER_CA,
    &DELETE_JOIN_SETTINGS,
    &STOP_TRUSTING_EXTERNAL_CA,
    &CONFIGURE_BACKUP_STORE,
];

fn require_external_cluster_with_tls(state: &ScenarioState) -> Result<(), String> {
    let first = RUN_EXTERNAL_TLS_CLUSTER.syntax.replace("<size>", "3");
    let why = format!(
        "this line needs an external cluster with TLS: begin the first step with `{first}`"
    );
    require_condition(state.has_external_tls, &why)
}

pub(crate) static RUN_EXTERNAL_TLS_CLUSTER: ActionDefinition = ActionDefinition {
    syntax: "start an external etcd cluster with TLS of size <size>",
    meaning: "the user starts an etcd cluster that the operator does not manage. One CA signs its \
        server, peer and client certificates. The CA's key is stored in a Secret, so that an \
        EtcdCluster can join this cluster later",
    check_and_update_state: |state, it| {
        state.has_external_tls = true;
        (START_EXTERNAL_CLUSTER.check_and_update_state)(state, it)
    },
    data: EffectOnClusterData::Created,
    perform: |user, cluster, it| {
        Box::pin(user.start_external_tls_cluster(cluster, it.number_arg()))
    },
    ..ACTION_DEFAULTS
};

pub(crate) static ENABLE_PASSWORD_ON_EXTERNAL_CLUSTER: ActionDefinition = ActionDefinition {
    syntax: "protect the external cluster with a password",
    meaning: "the user enables authentication on the external etcd cluster, and clients log in as \
        `root`. The password is stored in a Secret, so that an EtcdCluster can join the external \
        cluster later",
    check_and_update_state: |state, _| {
        state.require_no_cluster()?;
        super::external::require_external_members(state)
    },
    perform: |user, _, _| Box::pin(user.enable_external_etcd_password_auth()),
    ..ACTION_DEFAULTS
};

pub(crate) static REMOVE_EXTERNAL_PEER_CA_KEY: ActionDefinition = ActionDefinition {
    syntax: "withhold the key of the external cluster's CA",
    meaning: "the user removes `peer-ca.key` from the Secret that holds the external cluster's \
        credentials. The operator then cannot sign peer certificates with the external CA",
    check_and_update_state: |state, _| require_external_cluster_with_tls(state),
    perform: |user, _, _| Box::pin(user.remove_peer_ca_key_from_join_secret()),
    ..ACTION_DEFAULTS
};

pub(crate) static MAKE_EXTERNAL_MEMBERS_TRUST_PEER_CA: ActionDefinition = ActionDefinition {
    syntax: "make the external members trust the cluster's peer CA",
    meaning: "the user configures the external members to also trust the EtcdCluster's peer CA, \
        and restarts those members one at a time",
    check_and_update_state: |state, _| {
        state.require_cluster()?;
        require_external_cluster_with_tls(state)
    },
    perform: |user, cluster, _| Box::pin(user.make_external_members_trust_peer_ca(&cluster.name)),
    ..ACTION_DEFAULTS
};

pub(crate) static DELETE_JOIN_SETTINGS: ActionDefinition = ActionDefinition {
    syntax: "delete the join settings",
    meaning: "the user deletes the settings with which the EtcdCluster joined an existing etcd \
              cluster: `spec.bootstrap`, and the Secret with the credentials for that cluster",
    perform: |user, cluster, _| Box::pin(user.remove_join_config_and_secret(&cluster.name)),
    ..ACTION_DEFAULTS
};

static STOP_TRUSTING_EXTERNAL_CA: ActionDefinition = ActionDefinition {
    syntax: "stop trusting the external cluster's CA",
    meaning: "the test clients switch to the EtcdCluster's own client certificate. The user then \
        sets `spec.tls.trustJoinedCAForClients` to false, so members reject client certificates \
        from the external cluster's CA",
    check_and_update_state: |state, _| {
        state.require_cluster()?;
        state.awaits_signer = true;
        require_external_cluster_with_tls(state)
    },
    perform: |user, cluster, _| Box::pin(user.retire_external_ca(&cluster.name)),
    ..ACTION_DEFAULTS
};

pub(crate) static CONFIGURE_BACKUP_STORE: ActionDefinition = ActionDefinition {
    syntax: "configure a backup store",
    meaning: "the user sets `spec.backup.store` to a PVC, without a schedule",
    needs: &[Ability::RunBackupPods],
    perform: |user, cluster, _| Box::pin(user.configure_backup_store(cluster)),
    ..ACTION_DEFAULTS
};
