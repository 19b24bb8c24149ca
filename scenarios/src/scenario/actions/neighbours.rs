//! Actions of another tenant, who creates faulty EtcdClusters (*neighbours*) in another namespace.

use chaos::world::Ability;

use super::{ACTION_DEFAULTS, ActionDefinition};

pub(super) static ACTIONS: &[&ActionDefinition] = &[
    &CREATE_INVALID_NEIGHBOUR_CLUSTERS,
    &CREATE_CLUSTER_WITH_HUGE_SPEC,
    &CREATE_NEIGHBOUR_WITH_NESTED_SPEC,
    &CREATE_CLUSTERS_WITH_HANGING_JOIN,
    &ATTEMPT_JOIN_FROM_OTHER_NAMESPACE,
];

/// Default fields for the actions that create another tenant's EtcdClusters. These actions do not require the cluster
/// under test to exist.
const OTHER_TENANT_ACTION_DEFAULTS: ActionDefinition = ActionDefinition {
    check_and_update_state: |_, _| Ok(()),
    needs: &[Ability::ControlKubernetes, Ability::OwnOperator],
    ..ACTION_DEFAULTS
};

pub(crate) static CREATE_INVALID_NEIGHBOUR_CLUSTERS: ActionDefinition = ActionDefinition {
    syntax: "create broken neighbours",
    meaning: "creates three invalid EtcdClusters in another namespace: one with a bad size and \
        version, one with a malformed backup name (`?watch=true`), and one with a maintenance \
        window on a nonexistent date (31 June)",
    perform: |user, cluster, _| Box::pin(user.create_misconfigured_neighbour_clusters(cluster)),
    ..OTHER_TENANT_ACTION_DEFAULTS
};

static CREATE_CLUSTER_WITH_HUGE_SPEC: ActionDefinition = ActionDefinition {
    syntax: "create a neighbour with a huge spec",
    meaning: "creates a neighbour (an EtcdCluster in another namespace) with a 1 MB spec, to test \
              that the operator keeps managing the cluster under test",
    perform: |user, cluster, _| Box::pin(user.create_neighbour_with_large_spec(cluster)),
    ..OTHER_TENANT_ACTION_DEFAULTS
};

pub(crate) static CREATE_NEIGHBOUR_WITH_NESTED_SPEC: ActionDefinition = ActionDefinition {
    syntax: "create a neighbour with a deeply nested spec",
    meaning: "creates a neighbour (an EtcdCluster in another namespace) whose spec is nested 125 \
              levels deep, to test that the operator keeps managing the cluster under test",
    perform: |user, cluster, _| Box::pin(user.create_neighbour_cluster_with_deep_spec(cluster)),
    ..OTHER_TENANT_ACTION_DEFAULTS
};

pub(crate) static CREATE_CLUSTERS_WITH_HANGING_JOIN: ActionDefinition = ActionDefinition {
    syntax: "create a hanging neighbour <times> times",
    meaning: "creates this many EtcdClusters in another namespace. Each tries to join an etcd \
        endpoint that accepts connections but never answers",
    perform: |user, cluster, it| {
        Box::pin(user.create_clusters_joining_hanging_endpoint(cluster, it.number_arg()))
    },
    ..OTHER_TENANT_ACTION_DEFAULTS
};

pub(crate) static ATTEMPT_JOIN_FROM_OTHER_NAMESPACE: ActionDefinition = ActionDefinition {
    syntax: "create a neighbour that joins the cluster",
    meaning: "creates a neighbour (an EtcdCluster in another namespace) that tries to join the \
              cluster under test through `spec.bootstrap.join`. The operator must reject the join \
              unless the cluster under test allows it",
    perform: |user, cluster, _| Box::pin(user.attempt_join_from_other_namespace(cluster)),
    ..OTHER_TENANT_ACTION_DEFAULTS
};
