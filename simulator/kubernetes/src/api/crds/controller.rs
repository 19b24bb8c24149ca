//! The API server's CRD controllers. They accept a new CRD's names and mark the CRD as `Established`. When a CRD is
//! deleted, they delete its custom resources.
//!
//! Invariants: a CRD is removed only after all its custom resources are gone. Each of these steps is a separate write,
//! made shortly after the change that triggers the step.

use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;
use tokio::sync::watch;

use super::queue::QueuedCrd;
use crate::{
    api::{
        ApiError, ApiServer,
        crd_status::{
            self, CONDITION_DELETION_COMPLETED, CONDITION_DELETION_IN_PROGRESS,
            CONDITION_DELETION_TIMED_OUT, CONDITION_NEVER_ESTABLISHED, CRD_CLEANUP_FINALIZER,
        },
        custom::CustomResourceKind,
        metadata,
        registry::is_built_in_name,
        resource::CUSTOM_RESOURCE_DEFINITIONS as DEFINITIONS,
        write_options::{DeleteOptions, WriteContext},
    },
    object::{Meta, remove_finalizer},
};

const CRD_CLEANUP_POLL_INTERVAL: SignedDuration = SignedDuration::from_secs(5);
const CRD_CLEANUP_TIMEOUT: SignedDuration = SignedDuration::from_mins(1);
/// How far [`ApiServer::install_crd`] backdates a CRD, so that its custom resources can be created immediately. The API
/// server would delay their creation if the CRD were new.
const PREINSTALLED_CRD_AGE: SignedDuration = SignedDuration::from_secs(10);

impl ApiServer {
    /// Creates a CRD and establishes it, so that its kind is served immediately.
    ///
    /// # Errors
    /// Fails if the CRD already exists or is invalid.
    pub fn install_crd(&mut self, now: Timestamp, definition: Value) -> Result<(), ApiError> {
        self.create(now - PREINSTALLED_CRD_AGE, "kubectl", &DEFINITIONS, definition)?;
        self.reconcile_due_crds(now);
        Ok(())
    }

    pub fn reconcile_due_crds(&mut self, now: Timestamp) {
        while let Some((name, task)) = self.crd_queue.pop_due(now) {
            let writer = WriteContext::internal(task.due, "kube-apiserver");
            self.reconcile_crd(&writer, &name, task);
        }
    }

    /// Returns a watch channel that holds the time when the next CRD reconciliation is due, or `None` if none is
    /// queued.
    #[must_use]
    pub fn subscribe_to_next_crd_reconcile_time(&self) -> watch::Receiver<Option<Timestamp>> {
        self.crd_queue.next.subscribe()
    }

    fn reconcile_crd(&mut self, writer: &WriteContext, name: &str, task: QueuedCrd) {
        let Some(stored) = self.store.get(&DEFINITIONS.id, "", name).cloned() else {
            return self.requeue_other_crds_in_group(writer, name);
        };
        if stored.is_terminating() {
            if stored.finalizers().contains(&CRD_CLEANUP_FINALIZER) {
                self.finalize_crd(writer, name, &stored, task);
            }
            return;
        }
        let group = &stored["spec"]["group"];
        let crds = self.store.list(&DEFINITIONS.id, None);
        let in_group = crds.map(|crd| &**crd).filter(|crd| crd["spec"]["group"] == *group);
        if let Some(updated) = crd_status::reconcile_accepted_names(&stored, in_group, writer.now) {
            self.write_crd_status(writer, updated);
            self.requeue_other_crds_in_group(writer, name);
        } else if stored.condition_is_true("NamesAccepted")
            && !stored.condition_is_true("Established")
        {
            let mut established = (*stored).clone();
            let state = ["True", "InitialNamesAccepted", "the initial names have been accepted"];
            crd_status::set_condition(&mut established, "Established", state, writer.now);
            self.write_crd_status(writer, established);
        }
    }

    /// Queues all other CRDs in the API group of the CRD `name`. That CRD may have released a name that they need.
    fn requeue_other_crds_in_group(&mut self, writer: &WriteContext, name: &str) {
        let group = name.split_once('.').map_or("", |(_, group)| group);
        for other in self.store.list(&DEFINITIONS.id, None) {
            if other["spec"]["group"] == group && other.name() != name {
                self.crd_queue.enqueue(writer.now, other.name());
            }
        }
    }

    /// Deletes the custom resources of a terminating CRD, and removes the CRD's finalizer once none remain.
    fn finalize_crd(&mut self, writer: &WriteContext, name: &str, stored: &Value, task: QueuedCrd) {
        let set_terminating = |crd: &mut Value, state: [&str; 3]| {
            crd_status::set_condition(crd, "Terminating", state, writer.now);
        };
        let mut crd = stored.clone();
        if !stored.condition_is_true("Established") {
            set_terminating(&mut crd, CONDITION_NEVER_ESTABLISHED);
            return self.remove_cleanup_finalizer(writer, crd);
        }
        if task.deadline.is_none() {
            set_terminating(&mut crd, CONDITION_DELETION_IN_PROGRESS);
            self.write_crd_status(writer, crd.clone());
            self.delete_custom_resources(writer, name);
        }
        let until = task.deadline.unwrap_or(writer.now + CRD_CLEANUP_TIMEOUT);
        if is_built_in_name(name) || self.store.list(name, None).next().is_none() {
            set_terminating(&mut crd, CONDITION_DELETION_COMPLETED);
            self.remove_cleanup_finalizer(writer, crd);
        } else if writer.now < until {
            self.crd_queue.requeue_crd_cleanup(name, writer.now + CRD_CLEANUP_POLL_INTERVAL, until);
        } else {
            set_terminating(&mut crd, CONDITION_DELETION_TIMED_OUT);
            self.write_crd_status(writer, crd);
        }
    }

    fn delete_custom_resources(&mut self, writer: &WriteContext, crd_name: &str) {
        let kind = self.registry.custom_kind(crd_name);
        let Some(kind) = kind.and_then(CustomResourceKind::storage_version) else { return };
        let r = Arc::clone(&kind.resource);
        for object in self.list(&r, None) {
            let place = (object.namespace(), object.name());
            // An object that cannot be deleted also blocks the deletion of the CRD.
            let _ = self.delete_object(writer, &r, place, &DeleteOptions::default());
        }
    }

    /// Removes the cleanup finalizer from a terminating CRD. If no other finalizer remains, the CRD is deleted.
    fn remove_cleanup_finalizer(&mut self, writer: &WriteContext, mut definition: Value) {
        remove_finalizer(&mut definition, CRD_CLEANUP_FINALIZER);
        self.write_crd_status(writer, definition);
    }

    fn write_crd_status(&mut self, writer: &WriteContext, mut definition: Value) {
        metadata::metadata_mut(&mut definition).remove("resourceVersion");
        self.update_object(writer, &DEFINITIONS, "status", definition)
            .expect("the API server's own status update of a stored CRD should succeed");
    }
}
