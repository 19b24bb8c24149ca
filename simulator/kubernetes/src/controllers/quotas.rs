//! The ResourceQuota controller. When an object is deleted or a pod finishes, it recomputes each quota's `status.used`.
//! Creating an object does not trigger this controller, because the API server's quota admission adds that usage.

use jiff::SignedDuration;
use serde_json::{Map, Value, json};

use super::{
    client::{ApiResult, ControllerClient},
    object::{Meta, ObjectKey},
    queue::{Controller, Requeue},
};
use crate::api::{
    ApiServer, ObjectChange, namespace_quota_usage,
    resource::{PODS, RESOURCE_QUOTAS},
};

/// The interval between full recounts of quota usage (`--resource-quota-sync-period`).
const QUOTA_RESYNC_PERIOD: SignedDuration = SignedDuration::from_mins(5);

#[derive(Debug, Default)]
pub(crate) struct ResourceQuotaController;

impl Controller for ResourceQuotaController {
    fn name(&self) -> &'static str {
        "resourcequota-controller"
    }

    fn affected(&mut self, change: &ObjectChange, api: &ApiServer) -> Vec<ObjectKey> {
        let object = &change.object;
        let before = change.previous.as_deref();
        if change.is_for_resource(&RESOURCE_QUOTAS) {
            let same = before.is_some_and(|before| before["spec"] == object["spec"]);
            return if same { Vec::new() } else { vec![ObjectKey::from_object(object)] };
        }
        let phase = |pod: &Value| pod["status"]["phase"].clone();
        let ended = change.is_for_resource(&PODS)
            && matches!(phase(object).as_str(), Some("Succeeded" | "Failed"))
            && before.is_some_and(|before| phase(before) != phase(object));
        if !change.deleted && !ended {
            return Vec::new();
        }
        let quotas = api.list(&RESOURCE_QUOTAS, Some(object.namespace()));
        quotas.iter().map(|quota| ObjectKey::from_object(quota)).collect()
    }

    fn reconcile(&mut self, cluster: &mut ControllerClient, key: &ObjectKey) -> ApiResult<Requeue> {
        let Some(quota) = cluster.get_by_key(&RESOURCE_QUOTAS, key) else { return Ok(Requeue::No) };
        let hard = &quota["spec"]["hard"];
        let total = namespace_quota_usage(cluster.api(), &key.namespace);
        let used = hard.as_object().into_iter().flatten().map(|(name, _)| {
            (name.clone(), Value::from(total.get(name).copied().unwrap_or_default().to_string()))
        });
        let used: Map<String, Value> = used.collect();
        let status = json!({"hard": hard, "used": used});
        if status != quota["status"] {
            let mut counted = (*quota).clone();
            counted["status"] = status;
            cluster.update_status(&RESOURCE_QUOTAS, counted)?;
        }
        Ok(Requeue::At(cluster.now() + QUOTA_RESYNC_PERIOD))
    }
}
