//! The controllers that clean up after Jobs: one deletes finished Jobs, and one removes leftover pod finalizers.

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

use super::{
    TRACKING_FINALIZER, conditions::final_condition, is_managed_externally,
    remove_tracking_finalizer,
};
use crate::{
    api::{
        ApiServer, DeleteOptions, ObjectChange, Propagation,
        resource::{JOBS, PODS},
    },
    controllers::{
        client::{ApiResult, ControllerClient},
        object::{Meta, ObjectKey, timestamp_from_json},
        queue::{Controller, Requeue},
    },
};

#[derive(Debug, Default)]
pub(crate) struct JobTtlController;

impl Controller for JobTtlController {
    fn name(&self) -> &'static str {
        "ttl-after-finished-controller"
    }

    fn affected(&mut self, change: &ObjectChange, _: &ApiServer) -> Vec<ObjectKey> {
        let expires = change.is_for_resource(&JOBS) && ttl_expiry_time(&change.object).is_some();
        Vec::from_iter(expires.then(|| ObjectKey::from_object(&change.object)))
    }

    fn reconcile(&mut self, cluster: &mut ControllerClient, key: &ObjectKey) -> ApiResult<Requeue> {
        match cluster.get_by_key(&JOBS, key).and_then(|job| ttl_expiry_time(&job)) {
            Some(at) if at > cluster.now() => Ok(Requeue::At(at)),
            Some(_) => {
                let propagation = Some(Propagation::Foreground);
                let options = DeleteOptions { propagation, ..DeleteOptions::default() };
                cluster.delete_with_options(&JOBS, &key.namespace, &key.name, &options)?;
                Ok(Requeue::No)
            }
            None => Ok(Requeue::No),
        }
    }
}

fn ttl_expiry_time(job: &Value) -> Option<Timestamp> {
    let ttl = job["spec"]["ttlSecondsAfterFinished"].as_i64().filter(|_| !job.is_terminating())?;
    let finished = timestamp_from_json(&final_condition(job)?["lastTransitionTime"])?;
    finished.checked_add(SignedDuration::from_secs(ttl)).ok()
}

/// The controller that removes the Job tracking finalizer from pods that no longer belong to a running Job.
#[derive(Debug, Default)]
pub(crate) struct OrphanedJobPodController;

impl Controller for OrphanedJobPodController {
    fn name(&self) -> &'static str {
        "job-controller"
    }

    fn affected(&mut self, change: &ObjectChange, api: &ApiServer) -> Vec<ObjectKey> {
        let object = &change.object;
        if change.is_for_resource(&PODS) && is_orphaned(api, object) {
            return vec![ObjectKey::from_object(object)];
        }
        if !change.is_for_resource(&JOBS) || !(change.deleted || final_condition(object).is_some())
        {
            return Vec::new();
        }
        let pods = api.list(&PODS, Some(object.namespace()));
        let orphans = pods.iter().filter(|pod| is_orphaned(api, pod));
        orphans.map(|pod| ObjectKey::from_object(pod)).collect()
    }

    fn reconcile(&mut self, cluster: &mut ControllerClient, key: &ObjectKey) -> ApiResult<Requeue> {
        let pod = cluster.get_by_key(&PODS, key);
        if let Some(pod) = pod.filter(|pod| is_orphaned(cluster.api(), pod)) {
            remove_tracking_finalizer(cluster, &pod)?;
        }
        Ok(Requeue::No)
    }
}

fn is_orphaned(api: &ApiServer, pod: &Value) -> bool {
    if !pod.has_finalizer(TRACKING_FINALIZER) {
        return false;
    }
    let Some(owner) = pod.controller() else { return true };
    let job = api.get(&JOBS, pod.namespace(), &owner.name).filter(|job| job.uid() == owner.uid);
    owner.kind == JOBS.kind
        && job.is_none_or(|job| !is_managed_externally(&job) && final_condition(&job).is_some())
}
