//! Records a `NotModelled` warning on each Job that uses a feature that the Job controller lacks. The API server
//! accepts such a Job, but no controller creates its pods.

use serde_json::Value;

use super::{
    client::{ApiResult, ControllerClient},
    object::ObjectKey,
    queue::{Controller, Requeue},
};
use crate::api::{ApiServer, ObjectChange, resource::JOBS};

/// Returns the name of a Job setting that the simulator does not model, if `job` uses one. These settings are
/// immutable, so the result for a Job never changes.
pub(super) fn unmodelled_job_feature(job: &Value) -> Option<&'static str> {
    let spec = &job["spec"];
    let fields = ["podFailurePolicy", "successPolicy", "backoffLimitPerIndex"];
    let indexed = (spec["completionMode"] == "Indexed").then_some("completionMode: Indexed");
    indexed.or_else(|| fields.into_iter().find(|field| !spec[field].is_null()))
}

/// A controller that records a `NotModelled` warning Event on each new Job that uses a feature the simulator lacks.
#[derive(Debug, Default)]
pub(crate) struct UnmodelledJobReporter;

impl Controller for UnmodelledJobReporter {
    fn name(&self) -> &'static str {
        "simulator"
    }

    fn affected(&mut self, change: &ObjectChange, _: &ApiServer) -> Vec<ObjectKey> {
        let is_new_job = change.previous.is_none() && change.is_for_resource(&JOBS);
        let is_unmodelled = is_new_job && unmodelled_job_feature(&change.object).is_some();
        Vec::from_iter(is_unmodelled.then(|| ObjectKey::from_object(&change.object)))
    }

    fn reconcile(&mut self, cluster: &mut ControllerClient, key: &ObjectKey) -> ApiResult<Requeue> {
        if let Some(job) = cluster.get_by_key(&JOBS, key)
            && let Some(feature) = unmodelled_job_feature(&job)
        {
            let message = format!(
                "not modelled: a Job with {feature}. The simulator creates no pods for this Job"
            );
            cluster.record_warning(&job, super::NOT_MODELLED_REASON, &message);
        }
        Ok(Requeue::No)
    }
}
