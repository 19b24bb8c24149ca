//! Writing to Kubernetes.
//!
//! Owns: what a change says to the API server of the object that it is about, and what its refusal means.
//! Always holds: each is about exactly the object that was seen: another of the same name must survive, and so must one
//! that has changed. That it is gone is no failure.
//! Deliberately does not know: whether this operator still leads; its client asks that at each write.

use kube::{
    Api, ResourceExt,
    api::{DeleteParams, Patch, PatchParams, Preconditions},
};
use serde::Serialize;
use serde_json::{Value, json};

use super::{Executor, NotNow, WriteFailed, refused};
use crate::{object::Namespaced, resources::FIELD_MANAGER};

/// Which object a change is about.
#[derive(Clone, Copy)]
pub(super) struct Seen<'a> {
    pub(super) uid: &'a str,
    pub(super) revision: &'a str,
}

impl<'a> Seen<'a> {
    pub(super) fn new(uid: &'a str, revision: Option<&'a String>) -> Self {
        let revision = revision.map(String::as_str).unwrap_or_default();
        Self { uid, revision }
    }
}

fn is_answer(error: &kube::Error, codes: &[u16]) -> bool {
    matches!(error, kube::Error::Api(answer) if codes.contains(&answer.code))
}

/// Deletes the object of that UID and no later one of the same name.
pub(crate) async fn delete_only<K>(
    objects: &Api<K>,
    name: &str,
    uid: Option<String>,
) -> kube::Result<()>
where
    K: Namespaced,
{
    delete_within(objects, name, uid, None).await
}

/// The same for one whose node does not answer: nobody is waited for.
pub(crate) async fn delete_lost<K>(objects: &Api<K>, name: &str, uid: String) -> kube::Result<()>
where
    K: Namespaced,
{
    delete_within(objects, name, Some(uid), Some(0)).await
}

pub(super) async fn delete_within<K>(
    objects: &Api<K>,
    name: &str,
    uid: Option<String>,
    grace_period_seconds: Option<u32>,
) -> kube::Result<()>
where
    K: Namespaced,
{
    let preconditions = Some(Preconditions { uid, resource_version: None });
    let params = DeleteParams { preconditions, grace_period_seconds, ..DeleteParams::default() };
    match objects.delete(name, &params).await {
        Err(error) if !is_answer(&error, &[404]) => Err(error),
        _ => Ok(()),
    }
}

/// Writes a status over that version of an object which these metadata name: of a custom resource, the API server heeds
/// no UID here, and another object may have the name by now. None where there is none: nobody is left to read it.
pub(crate) async fn write_status<K>(
    objects: &Api<K>,
    name: &str,
    metadata: Value,
    status: &(impl Serialize + Sync),
) -> kube::Result<Option<K>>
where
    K: Namespaced,
{
    let patch = Patch::Apply(json!({
        "apiVersion": K::api_version(&()),
        "kind": K::kind(&()),
        "metadata": metadata,
        "status": status,
    }));
    let params = PatchParams::apply(FIELD_MANAGER).force();
    match objects.patch_status(name, &params, &patch).await {
        Ok(written) => Ok(Some(written)),
        Err(error) if is_answer(&error, &[404]) => Ok(None),
        Err(error) => Err(error),
    }
}

impl Executor<'_> {
    /// Deletes an object if it still is what was seen: the API server compares and deletes in one
    /// step, so no second look is needed before.
    pub(super) async fn delete<K>(
        &self,
        name: String,
        seen: Seen<'_>,
        what: &'static str,
    ) -> Result<Result<(), NotNow>, WriteFailed>
    where
        K: Namespaced,
    {
        if self.is_past::<K>(&name, seen.revision) {
            return Ok(Err(NotNow::Stale(what)));
        }
        let params = DeleteParams {
            preconditions: Some(Preconditions {
                uid: Some(seen.uid.to_owned()),
                resource_version: Some(seen.revision.to_owned()),
            }),
            ..DeleteParams::default()
        };
        let deleted = self.objects::<K>().delete(&name, &params).await;
        let deleted = deleted.map(|_| None::<K>);
        self.what_came_of("delete", name, seen.revision, deleted, what).map(|it| it.map(drop))
    }

    /// Changes an object if it still is what was seen, which the patch names by UID and revision.
    pub(super) async fn patch<K>(
        &self,
        name: String,
        change: Value,
        what: &'static str,
    ) -> Result<Result<(), NotNow>, WriteFailed>
    where
        K: Namespaced,
    {
        // Only this one changes a container and leaves the others.
        self.change::<K>(name, Patch::Strategic, change, what).await.map(|it| it.map(drop))
    }

    /// The same for a patch of any kind; tells what the object is by then.
    pub(super) async fn change<K>(
        &self,
        name: String,
        how: fn(Value) -> Patch<Value>,
        change: Value,
        what: &'static str,
    ) -> Result<Result<Option<K>, NotNow>, WriteFailed>
    where
        K: Namespaced,
    {
        let seen = change["metadata"]["resourceVersion"].as_str().unwrap_or_default().to_owned();
        if self.is_past::<K>(&name, &seen) {
            return Ok(Err(NotNow::Stale(what)));
        }
        let params = PatchParams::apply(FIELD_MANAGER);
        let patched = self.objects::<K>().patch(&name, &params, &how(change)).await;
        self.what_came_of("patch", name, &seen, patched.map(Some), what)
    }

    /// Gone already, or another by now: the caches are behind, and asking again before they have caught up would only
    /// have the same done over and over.
    #[expect(clippy::result_large_err, reason = "as those return it who ask")]
    fn what_came_of<K>(
        &self,
        verb: &'static str,
        name: String,
        revision: &str,
        answer: kube::Result<Option<K>>,
        what: &'static str,
    ) -> Result<Result<Option<K>, NotNow>, WriteFailed>
    where
        K: Namespaced,
    {
        let has_moved = answer.as_ref().is_err_and(|error| is_answer(error, &[404, 409]));
        let is_same = |it: &K| it.resource_version().as_deref() == Some(revision);
        let is_as_it_was = matches!(&answer, Ok(Some(it)) if is_same(it));
        if has_moved || answer.is_ok() && !is_as_it_was {
            let object = format!("{} {name}", K::kind(&()));
            self.memory.passed(self.cluster, object, revision);
        }
        match answer {
            Err(_) if has_moved => Ok(Err(NotNow::Stale(what))),
            Err(source) => Err(refused(verb, &K::kind(&()), name, source)),
            Ok(object) => Ok(Ok(object)),
        }
    }

    /// Whether an object had another version than this one a moment ago. Nothing can be done to this one any more: the
    /// caches are behind.
    pub(super) fn is_past<K: Namespaced>(&self, name: &str, revision: &str) -> bool {
        let object = format!("{} {name}", K::kind(&()));
        self.memory.is_past(self.cluster, &object, revision)
    }
}
