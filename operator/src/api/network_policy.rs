//! Defines `spec.networkPolicy`, which restricts connections to members.
//!
//! By default, the operator creates no NetworkPolicy, for two reasons. Policies are additive, so a new one could allow
//! traffic that the namespace blocks today. And the operator cannot tell whether the network plugin enforces policies.

use k8s_openapi::api::networking::v1::NetworkPolicyPeer;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::schema;

/// Creates a NetworkPolicy that allows only members to connect to etcd's peer port.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Default)]
#[serde(rename_all = "camelCase")]
pub struct NetworkPolicyOptions {
    /// Sources that may connect to the client port in addition to the operator, as in `ingress.from` of a
    /// NetworkPolicy. Defaults to the last value, or else to all sources.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::network_policy_peers_schema")]
    pub clients_from: Option<Vec<NetworkPolicyPeer>>,

    /// Sources that may scrape metrics in addition to the operator. Defaults to the last value, or else to all sources.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::network_policy_peers_schema")]
    pub metrics_from: Option<Vec<NetworkPolicyPeer>>,
}
