//! Conditional deletes and patches of Kubernetes objects. The Kubernetes client checks the leader election Lease on
//! each write.
//!
//! Invariants: a write applies only to the observed object, never to a changed one or a replacement with the same name.
//! A missing object is not an error.

use kube::{
    Api, ResourceExt,
    api::{DeleteParams, Patch, PatchParams, Preconditions},
};
use serde::Serialize;
use serde_json::{Value, json};

use super::{ActionDeferralReason, ExecutionStepResult, Executor, WriteFailed, new_write_error};
use crate::{k8s::object::NamespacedResource, resources::FIELD_MANAGER};

/// The UID and `resourceVersion` of an observed object, used as write preconditions.
#[derive(Clone, Copy)]
pub(super) struct ObservedVersion<'a> {
    pub(super) uid: &'a str,
    pub(super) version: &'a str,
}

impl<'a> ObservedVersion<'a> {
    pub(super) fn new(uid: &'a str, version: Option<&'a String>) -> Self {
        let version = version.map(String::as_str).unwrap_or_default();
        Self { uid, version }
    }
}

fn has_status_code(error: &kube::Error, codes: &[u16]) -> bool {
    matches!(error, kube::Error::Api(answer) if codes.contains(&answer.code))
}

/// Deletes an object with a UID precondition, so that a replacement with the same name survives.
pub(crate) async fn delete_by_uid<K: NamespacedResource>(
    objects: &Api<K>,
    name: &str,
    uid: Option<String>,
) -> kube::Result<()> {
    delete_with_grace_period(objects, name, uid, None).await
}

/// Deletes the object with this UID with a grace period of zero. Used when its node is unreachable.
pub(crate) async fn force_delete<K: NamespacedResource>(
    objects: &Api<K>,
    name: &str,
    uid: String,
) -> kube::Result<()> {
    delete_with_grace_period(objects, name, Some(uid), Some(0)).await
}

pub(super) async fn delete_with_grace_period<K: NamespacedResource>(
    objects: &Api<K>,
    name: &str,
    uid: Option<String>,
    grace_period_seconds: Option<u32>,
) -> kube::Result<()> {
    let preconditions = Some(Preconditions { uid, resource_version: None });
    let params = DeleteParams { preconditions, grace_period_seconds, ..DeleteParams::default() };
    match objects.delete(name, &params).await {
        Err(error) if !has_status_code(&error, &[404]) => Err(error),
        _ => Ok(()),
    }
}

/// Applies `status` to the object `name`. Returns `None` if the object is gone.
///
/// Include a `resourceVersion` in `metadata`. Otherwise the write could hit a recreated object of the same name,
/// because the API server ignores the UID in a status write.
pub(crate) async fn write_status<K: NamespacedResource>(
    objects: &Api<K>,
    name: &str,
    metadata: Value,
    status: &(impl Serialize + Sync),
) -> kube::Result<Option<K>> {
    let patch = Patch::Apply(json!({
        "apiVersion": K::api_version(&()),
        "kind": K::kind(&()),
        "metadata": metadata,
        "status": status,
    }));
    let params = PatchParams::apply(FIELD_MANAGER).force();
    match objects.patch_status(name, &params, &patch).await {
        Ok(written) => Ok(Some(written)),
        Err(error) if has_status_code(&error, &[404]) => Ok(None),
        Err(error) => Err(error),
    }
}

impl Executor<'_> {
    /// Deletes an object if its UID and `resourceVersion` still match `seen`. The API server checks this atomically.
    pub(super) async fn delete_if_unchanged<K: NamespacedResource>(
        &self,
        name: String,
        seen: ObservedVersion<'_>,
        description: &'static str,
    ) -> ExecutionStepResult {
        self.delete_with_params::<K>(name, seen, DeleteParams::default(), description).await
    }

    pub(super) async fn delete_with_params<K: NamespacedResource>(
        &self,
        name: String,
        seen: ObservedVersion<'_>,
        params: DeleteParams,
        description: &'static str,
    ) -> ExecutionStepResult {
        if self.is_cached_object_stale::<K>(&name, seen.version) {
            return Ok(Err(ActionDeferralReason::Stale(description)));
        }
        let (uid, resource_version) = (Some(seen.uid.to_owned()), Some(seen.version.to_owned()));
        let preconditions = Some(Preconditions { uid, resource_version });
        let params = DeleteParams { preconditions, ..params };
        let deleted = self.namespaced_api::<K>().delete(&name, &params).await;
        let deleted = deleted.map(|_| None::<K>);
        let result =
            self.interpret_write_response("delete", name, seen.version, deleted, description);
        Ok(result?.map(drop))
    }

    /// Sends a strategic merge patch. `change` must contain the observed UID and `resourceVersion` as preconditions.
    pub(super) async fn strategic_patch<K: NamespacedResource>(
        &self,
        name: String,
        change: Value,
        description: &'static str,
    ) -> ExecutionStepResult {
        // A strategic merge patch can change one container without replacing the others.
        let patched = self.patch_if_unchanged::<K>(name, Patch::Strategic, change, description);
        Ok(patched.await?.map(drop))
    }

    /// Patches the object `name`, unless it has changed since it was observed. `change` must contain the observed
    /// `resourceVersion`. Returns the patched object, or the reason why the patch was deferred. `description` names the
    /// object in that reason.
    pub(super) async fn patch_if_unchanged<K: NamespacedResource>(
        &self,
        name: String,
        patch_type: fn(Value) -> Patch<Value>,
        change: Value,
        description: &'static str,
    ) -> Result<Result<Option<K>, ActionDeferralReason>, WriteFailed> {
        let seen = change["metadata"]["resourceVersion"].as_str().unwrap_or_default().to_owned();
        if self.is_cached_object_stale::<K>(&name, &seen) {
            return Ok(Err(ActionDeferralReason::Stale(description)));
        }
        let params = PatchParams::apply(FIELD_MANAGER);
        let patched = self.namespaced_api::<K>().patch(&name, &params, &patch_type(change)).await;
        self.interpret_write_response("patch", name, &seen, patched.map(Some), description)
    }

    /// Turns the API server's response to a conditional write into a step result. A 404 or 409 defers the step.
    ///
    /// If the object is no longer at `version`, remembers that this `resourceVersion` is outdated. That keeps the
    /// operator from repeating the write while the cache still shows the old version.
    fn interpret_write_response<K: NamespacedResource>(
        &self,
        verb: &'static str,
        name: String,
        version: &str,
        response: kube::Result<Option<K>>,
        description: &'static str,
    ) -> Result<Result<Option<K>, ActionDeferralReason>, WriteFailed> {
        let has_moved = response.as_ref().is_err_and(|error| has_status_code(error, &[404, 409]));
        let is_same = |it: &K| it.resource_version().as_deref() == Some(version);
        let is_unchanged = matches!(&response, Ok(Some(it)) if is_same(it));
        if has_moved || response.is_ok() && !is_unchanged {
            let object = format!("{} {name}", K::kind(&()));
            self.memory.record_stale_resource_version(self.cluster, object, version);
        }
        match response {
            Err(_) if has_moved => Ok(Err(ActionDeferralReason::Stale(description))),
            Err(source) => Err(new_write_error(verb, &K::kind(&()), name, source)),
            Ok(object) => Ok(Ok(object)),
        }
    }

    /// Whether this `resourceVersion` of the object is known to be outdated, which means that the cache is stale.
    pub(super) fn is_cached_object_stale<K: NamespacedResource>(
        &self,
        name: &str,
        version: &str,
    ) -> bool {
        let object = format!("{} {name}", K::kind(&()));
        self.memory.is_resource_version_stale(self.cluster, &object, version)
    }
}
