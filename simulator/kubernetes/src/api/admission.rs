//! Admission by rules that administrators make: LimitRanges, ResourceQuotas, PriorityClasses, and what they install.
//!
//! Owns: which rule is asked when.
//! Always holds: what rules add is there before an object is checked; what they forbid is told after
//! everything that is wrong with the object itself.
//! Deliberately does not know: who counts what is used; see the quota controller.

pub(super) mod installed;
pub(super) mod limits;
pub(super) mod outage;
pub(super) mod priority;
mod quota;
pub(super) mod usage;

use serde_json::Value;

use super::{ApiError, ApiServer, Resource, storage::write::Writer};
pub(crate) use usage::used_in;

impl ApiServer {
    /// Refuses what the rules of a namespace do not allow, and counts what they do.
    pub(super) fn admit_by_rules(
        &mut self,
        writer: &Writer,
        r: &Resource,
        object: &Value,
        live: Option<&Value>,
    ) -> Result<(), ApiError> {
        if !r.namespaced {
            return Ok(());
        }
        // LimitRanger lets objects alone that are marked for deletion: their finalizers have to come off.
        if live.is_none_or(|live| live["metadata"]["deletionTimestamp"].is_null()) {
            self.check_limits(r, object)?;
        }
        if live.is_none() {
            self.check_policies(r, object)?;
        }
        self.charge_quotas(writer, r, object, live)
    }
}
