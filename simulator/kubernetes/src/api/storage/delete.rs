//! The delete operation: preconditions, grace periods, and the `foregroundDeletion` and `orphan` finalizers.
//!
//! Invariants: an object that has finalizers or a remaining grace period is not removed yet, and only gets a
//! `deletionTimestamp`. Dependents are deleted by the garbage collector, not by this module.

use std::sync::Arc;

use jiff::Timestamp;
use serde_json::Value;

use super::update::is_ready_for_final_deletion;
use crate::{
    api::{
        ApiError, ApiResult, ApiServer, DeleteOptions, Propagation, Resource, metadata,
        write_options::WriteContext,
    },
    object::{Meta, duration_from_seconds},
};

const FOREGROUND_FINALIZER: &str = "foregroundDeletion";
const ORPHAN_FINALIZER: &str = "orphan";

pub(crate) enum DeleteOutcome {
    Gone(Arc<Value>),
    /// The object has a `deletionTimestamp` but still exists.
    Marked(Arc<Value>),
}

impl ApiServer {
    /// Deletes an object, or marks it for deletion if finalizers or a grace period delay its removal.
    ///
    /// # Errors
    ///
    /// Fails if the object does not exist or a precondition in `options` is not met.
    pub fn delete(
        &mut self,
        now: Timestamp,
        actor: &str,
        resource: &Resource,
        namespace: &str,
        name: &str,
        options: &DeleteOptions,
    ) -> Result<Arc<Value>, ApiError> {
        let writer = WriteContext::new(now, actor);
        match self.delete_object(&writer, resource, (namespace, name), options)? {
            DeleteOutcome::Gone(object) | DeleteOutcome::Marked(object) => Ok(object),
        }
    }

    pub(crate) fn delete_object(
        &mut self,
        writer: &WriteContext,
        resource: &Resource,
        (namespace, name): (&str, &str),
        options: &DeleteOptions,
    ) -> ApiResult<DeleteOutcome> {
        let live = Arc::clone(self.get_in_storage_version(resource, namespace, name)?);
        check_preconditions(resource, &live, options)?;
        if resource.rules.undeletable.contains(&name) {
            return Err(ApiError::forbidden(resource, name, "this namespace may not be deleted"));
        }
        self.admit_deletion(writer, resource, &live, options)?;
        let mut object = (*live).clone();
        let propagation = options.propagation.or_else(|| default_propagation(resource, &live));
        set_propagation_finalizer(&mut object, propagation);
        mark_for_deletion(writer.now, resource, &mut object, options.grace_period_seconds);
        let finished = is_ready_for_final_deletion(resource, &object);
        // An object that is removed immediately is not marked first. Pods are the exception: their grace period is
        // always written.
        let marked = if object == *live || (finished && resource.rules.grace.is_none()) {
            live
        } else {
            self.store_unless_dry_run(writer, resource, object)
        };
        if finished {
            let removed = self.remove_from_store(writer, resource, (*marked).clone());
            return Ok(DeleteOutcome::Gone(removed));
        }
        Ok(DeleteOutcome::Marked(marked))
    }
}

pub(crate) fn check_preconditions(
    resource: &Resource,
    live: &Value,
    options: &DeleteOptions,
) -> ApiResult<()> {
    let name = live.name();
    // A real server names the kind here, not the resource.
    let named = Resource { plural: resource.kind.clone(), ..resource.clone() };
    if let Some(expected) = options.uid.as_ref().filter(|uid| *uid != live.uid()) {
        let why = format!(
            "the UID in the precondition ({expected}) does not match the UID in record ({}). The object might have been deleted and then recreated",
            live.uid()
        );
        return Err(ApiError::conflict(&named, name, why));
    }
    let version = live.resource_version();
    if let Some(expected) = options.resource_version.as_ref().filter(|it| *it != version) {
        let why = format!(
            "the ResourceVersion in the precondition ({expected}) does not match the ResourceVersion in record ({version}). The object might have been modified"
        );
        return Err(ApiError::conflict(&named, name, why));
    }
    Ok(())
}

/// Returns the default `propagationPolicy` for deleting `live`. This is `Orphan` for kinds that keep their dependents
/// by default, such as Jobs, and otherwise `None`.
fn default_propagation(resource: &Resource, live: &Value) -> Option<Propagation> {
    // The default must not override a policy that an earlier delete or a finalizer has already chosen.
    let is_chosen = live.is_terminating() || live.has_finalizer(FOREGROUND_FINALIZER);
    (resource.rules.orphans_by_default && !is_chosen).then_some(Propagation::Orphan)
}

/// Sets the finalizer for a deletion propagation policy: `foregroundDeletion`, `orphan`, or none for background
/// deletion. Removes the finalizer of any other policy. Does nothing if `propagation` is `None`.
fn set_propagation_finalizer(object: &mut Value, propagation: Option<Propagation>) {
    let Some(propagation) = propagation else { return };
    let mut kept = object.finalizers();
    kept.retain(|finalizer| ![FOREGROUND_FINALIZER, ORPHAN_FINALIZER].contains(finalizer));
    match propagation {
        Propagation::Foreground => kept.push(FOREGROUND_FINALIZER),
        Propagation::Orphan => kept.push(ORPHAN_FINALIZER),
        Propagation::Background => {}
    }
    let kept = (!kept.is_empty()).then(|| Value::from(kept));
    metadata::set_or_remove(metadata::metadata_mut(object), "finalizers", kept);
}

/// Marks `object` as terminating by setting `deletionTimestamp` and the grace period. If the object is already
/// terminating, this can only shorten its grace period.
fn mark_for_deletion(
    now: Timestamp,
    resource: &Resource,
    object: &mut Value,
    grace_seconds: Option<i64>,
) {
    if object.is_terminating() {
        return shorten_grace_period(now, object, grace_seconds);
    }
    let grace = resource.rules.grace.map_or(0, |grace| grace(object, grace_seconds));
    let generation = object.generation();
    let metadata = metadata::metadata_mut(object);
    let end = now + duration_from_seconds(grace);
    metadata.insert("deletionTimestamp".into(), metadata::format_time(end).into());
    if let Some(mark) = resource.rules.mark {
        mark(now, object);
        return;
    }
    metadata.insert("deletionGracePeriodSeconds".into(), grace.into());
    if generation > 0 {
        metadata.insert("generation".into(), (generation + 1).into());
    }
}

/// Shortens the grace period of a terminating object to `grace_seconds`. An equal or longer period has no effect. This
/// mirrors `BeforeDelete` in kube-apiserver's registry package.
fn shorten_grace_period(now: Timestamp, object: &mut Value, grace_seconds: Option<i64>) {
    let given = object["metadata"]["deletionGracePeriodSeconds"].as_i64();
    let end = object.deletion_time();
    let (Some(given), Some(grace_seconds), Some(end)) = (given, grace_seconds, end) else { return };
    let mut grace_seconds = if grace_seconds < 0 { 1 } else { grace_seconds };
    if grace_seconds >= given {
        return;
    }
    let mut end = end - duration_from_seconds(given) + duration_from_seconds(grace_seconds);
    if end < now {
        end = now;
        grace_seconds = grace_seconds.min(1);
    }
    let metadata = metadata::metadata_mut(object);
    metadata.insert("deletionTimestamp".into(), metadata::format_time(end).into());
    metadata.insert("deletionGracePeriodSeconds".into(), grace_seconds.into());
}
