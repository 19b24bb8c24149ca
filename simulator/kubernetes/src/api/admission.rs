//! Admission control: LimitRanges, ResourceQuotas, PriorityClasses, and third-party webhooks and policies.
//!
//! Invariants: mutating admission runs before an object is validated, and validating admission after it.

pub(super) mod add_ons;
mod denial;
pub(super) mod limits;
pub(super) mod outage;
pub(super) mod policies;
pub(super) mod priority;
mod quota;
mod usage;

use serde_json::Value;

use super::{ApiResult, ApiServer, Resource, write_options::WriteContext};
pub(crate) use usage::namespace_quota_usage;

impl ApiServer {
    /// Runs validating admission (LimitRanges, policies and quotas) and charges the object to its namespace's quotas.
    pub(super) fn run_validating_admission(
        &mut self,
        writer: &WriteContext,
        resource: &Resource,
        object: &Value,
        live: Option<&Value>,
    ) -> ApiResult<()> {
        if !resource.namespaced {
            return Ok(());
        }
        // LimitRanger skips terminating objects, so that their finalizers can be removed.
        if live.is_none_or(|live| live["metadata"]["deletionTimestamp"].is_null()) {
            self.check_limit_ranges(resource, object)?;
        }
        if live.is_none() {
            self.check_pod_has_owner_if_required(resource, object)?;
        }
        self.check_policies(resource, object, live.is_none())?;
        self.add_object_usage_to_quotas(writer, resource, object, live)
    }
}
