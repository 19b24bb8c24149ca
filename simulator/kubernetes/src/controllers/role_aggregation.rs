//! The ClusterRole aggregation controller. A ClusterRole's `aggregationRule` selects other ClusterRoles, and this
//! controller copies their rules into the selecting ClusterRole.

use serde_json::Value;

use super::{
    client::{ApiResult, ControllerClient},
    object::ObjectKey,
    queue::{Controller, Requeue},
};
use crate::api::{ApiServer, ObjectChange, resource::CLUSTER_ROLES};

#[derive(Debug, Default)]
pub(crate) struct RoleAggregationController;

impl Controller for RoleAggregationController {
    fn name(&self) -> &'static str {
        "clusterrole-aggregation-controller"
    }

    fn affected(&mut self, change: &ObjectChange, api: &ApiServer) -> Vec<ObjectKey> {
        if !change.is_for_resource(&CLUSTER_ROLES) {
            return Vec::new();
        }
        let mut roles = api.list(&CLUSTER_ROLES, None);
        roles.retain(|role| role["aggregationRule"].is_object());
        roles.iter().map(|role| ObjectKey::from_object(role)).collect()
    }

    fn reconcile(&mut self, cluster: &mut ControllerClient, key: &ObjectKey) -> ApiResult<Requeue> {
        let role = cluster.get(&CLUSTER_ROLES, "", &key.name);
        let Some(role) = role.filter(|role| role["aggregationRule"].is_object()) else {
            return Ok(Requeue::No);
        };
        let rules: Vec<Value> =
            cluster.api().aggregated_rules(&role).into_iter().cloned().collect();
        if rules != role["rules"].as_array().map_or(&[][..], Vec::as_slice) {
            let mut updated = (*role).clone();
            updated["rules"] = rules.into();
            cluster.update(&CLUSTER_ROLES, updated)?;
        }
        Ok(Requeue::No)
    }
}
