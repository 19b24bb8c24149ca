//! The `pods/eviction` subresource: a delete that respects PodDisruptionBudgets.
//!
//! Invariants: a pod covered by a budget is evicted only if the budget allows it. An evicted pod is listed in the
//! budget's `status.disruptedPods` until the disruption controller sees that the pod is being deleted.

use std::sync::Arc;

use serde_json::{Map, Value, json};

use super::{
    rest::{ApiCall, HandlerResult, ResourcePath},
    write::{created_response, replace_condition},
};
use crate::{
    api::{
        ApiError, ApiResult, ApiServer, metadata,
        resource::{POD_DISRUPTION_BUDGETS as BUDGETS, PODS},
        storage::delete::check_preconditions,
        write_options::{DeleteOptions, WriteContext},
    },
    object::Meta,
    selector::selects,
};

impl ApiServer {
    fn evict_pod(
        &mut self,
        writer: &WriteContext,
        (namespace, name): (&str, &str),
        options: &DeleteOptions,
    ) -> ApiResult<()> {
        let pod = Arc::clone(self.get_in_storage_version(&PODS, namespace, name)?);
        self.consume_disruption_budget(writer, &pod)?;
        // As in kube-apiserver, the budget is consumed even if a precondition then fails.
        check_preconditions(&PODS, &pod, options)?;
        self.mark_disrupted(writer, &pod)?;
        // Adding the `DisruptionTarget` condition changed the pod's `resourceVersion`.
        let options = DeleteOptions { resource_version: None, ..options.clone() };
        self.delete_object(writer, &PODS, (namespace, name), &options).map(drop)
    }

    pub(crate) fn handle_eviction(
        &mut self,
        call: &ApiCall,
        target: &ResourcePath,
    ) -> HandlerResult {
        let (writer, eviction) = self.parse_binding_or_eviction(call, target, "Eviction")?;
        let given = &eviction["deleteOptions"];
        let text = |value: &Value| value.as_str().map(str::to_owned);
        let options = DeleteOptions {
            grace_period_seconds: given["gracePeriodSeconds"].as_i64(),
            uid: text(&given["preconditions"]["uid"]),
            resource_version: text(&given["preconditions"]["resourceVersion"]),
            ..DeleteOptions::default()
        };
        self.evict_pod(&writer, (target.namespace(), target.name()), &options)?;
        Ok(created_response())
    }

    /// Adds the `DisruptionTarget` condition to the pod.
    fn mark_disrupted(&mut self, writer: &WriteContext, pod: &Value) -> ApiResult<()> {
        if writer.dry_run {
            return Ok(());
        }
        let mut marked = pod.clone();
        let condition = json!({
            "type": "DisruptionTarget", "status": "True",
            "lastTransitionTime": metadata::format_time(writer.now),
            "reason": "EvictionByEvictionAPI", "message": "Eviction API: evicting",
        });
        replace_condition(&mut marked, condition);
        // This write does not change `managedFields`.
        let writer = WriteContext { tracked: true, ..writer.clone() };
        self.update_object(&writer, &PODS, "status", marked).map(drop)
    }

    fn consume_disruption_budget(&mut self, writer: &WriteContext, pod: &Value) -> ApiResult<()> {
        let phase = pod["status"]["phase"].as_str().unwrap_or_default();
        if matches!(phase, "Pending" | "Succeeded" | "Failed") || pod.is_terminating() {
            return Ok(());
        }
        let budgets = self.store.list(&BUDGETS.id, Some(pod.namespace()));
        let labels = &pod["metadata"]["labels"];
        let covering: Vec<_> =
            budgets.filter(|it| selects(&it["spec"]["selector"], labels)).cloned().collect();
        let budget = match covering.as_slice() {
            [] => return Ok(()),
            [budget] => budget,
            _ => {
                let why = "This pod has more than one PodDisruptionBudget, which the eviction subresource does not support.";
                return Err(ApiError::internal(why));
            }
        };
        if !is_ready(pod) && can_evict_unready_pod(budget) {
            return Ok(());
        }
        let spent = decrement_disruptions_allowed(budget, pod, &metadata::format_time(writer.now))?;
        self.update_object(writer, &BUDGETS, "status", spent).map(drop)
    }
}

fn is_ready(pod: &Value) -> bool {
    pod.items("/status/conditions").iter().any(|it| it["type"] == "Ready" && it["status"] == "True")
}

/// Whether an unready pod may be evicted without using up one of the PodDisruptionBudget's allowed disruptions. True if
/// `unhealthyPodEvictionPolicy` is `AlwaysAllow`, or if the budget already has its desired number of healthy pods.
fn can_evict_unready_pod(budget: &Value) -> bool {
    let status = &budget["status"];
    let healthy = status["currentHealthy"].as_i64().unwrap_or(0);
    let desired = status["desiredHealthy"].as_i64().unwrap_or(0);
    let always = budget["spec"]["unhealthyPodEvictionPolicy"] == "AlwaysAllow";
    always || (healthy >= desired && desired > 0)
}

fn decrement_disruptions_allowed(budget: &Value, pod: &Value, now: &str) -> ApiResult<Value> {
    let name = budget.name();
    let status = &budget["status"];
    let number = |field: &str| status[field].as_i64().unwrap_or(0);
    if number("observedGeneration") < budget.generation() {
        let why = format!("The disruption budget {name} is still being processed by the server.");
        return Err(budget_violation_error(&why, Some(10)));
    }
    let allowed = number("disruptionsAllowed");
    if allowed <= 0 {
        let why = format!(
            "The disruption budget {name} needs {} healthy pods and has {} currently",
            number("desiredHealthy"),
            number("currentHealthy")
        );
        return Err(budget_violation_error(&why, None));
    }
    let mut spent = budget.clone();
    let status = metadata::ensure_object(&mut spent["status"]);
    status.insert("disruptionsAllowed".into(), (allowed - 1).into());
    let disrupted = status.entry("disruptedPods").or_insert_with(|| Map::new().into());
    metadata::ensure_object(disrupted).insert(pod.name().to_owned(), now.into());
    Ok(spent)
}

fn budget_violation_error(why: &str, retry_after: Option<u64>) -> ApiError {
    let message = "Cannot evict pod as it would violate the pod's disruption budget.";
    let mut details = json!({"causes": [{"reason": "DisruptionBudget", "message": why}]});
    if let Some(seconds) = retry_after {
        details["retryAfterSeconds"] = seconds.into();
    }
    ApiError::new(429, "TooManyRequests", message).with_details(details)
}
