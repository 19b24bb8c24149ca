//! The API server's CRD controllers: they accept names, establish CRDs, and delete the objects of terminating CRDs.
//!
//! Invariants: a CRD is removed only after its last object; each step is a separate write, shortly after its cause.

use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};
use tokio::sync::watch;

use super::{
    agenda::Task,
    conditions::{self, COMPLETED, IN_PROGRESS, NEVER_ESTABLISHED, UNCONFIRMED},
};
use crate::{
    api::{
        ApiError, ApiServer, condition,
        custom::CustomKind,
        kinds::CLEANUP,
        metadata,
        resource::CUSTOM_RESOURCE_DEFINITIONS as DEFINITIONS,
        storage::{delete::DeleteOptions, write::Writer},
    },
    object::Meta,
};

/// Interval between checks for remaining objects of a terminating CRD.
const POLL: SignedDuration = SignedDuration::from_secs(5);
const PATIENCE: SignedDuration = SignedDuration::from_mins(1);
/// How far [`ApiServer::install_crd`] backdates a CRD, so that requests for its kind are not delayed.
const SETTLED: SignedDuration = SignedDuration::from_secs(10);

impl ApiServer {
    /// Creates a CRD and establishes it, so that its kind is served immediately.
    ///
    /// # Errors
    /// Fails if the CRD already exists or is invalid.
    pub fn install(&mut self, now: Timestamp, definition: Value) -> Result<(), ApiError> {
        self.create(now - SETTLED, "kubectl", &DEFINITIONS, definition)?;
        self.step(now);
        Ok(())
    }

    /// Reconciles all CRDs that are due at `now`.
    pub fn step(&mut self, now: Timestamp) {
        while let Some((name, task)) = self.agenda.take(now) {
            let writer = Writer::new(task.due, "kube-apiserver");
            self.look_at_definition(&writer, &name, task);
        }
    }

    /// Subscribes to the time at which the CRD controllers next have work to do.
    #[must_use]
    pub fn due(&self) -> watch::Receiver<Option<Timestamp>> {
        self.agenda.next.subscribe()
    }

    fn look_at_definition(&mut self, writer: &Writer, name: &str, task: Task) {
        let Some(stored) = self.store.get(&DEFINITIONS.id, "", name).cloned() else {
            return self.look_at_others(writer, name);
        };
        if stored.is_terminating() {
            if stored.finalizers().contains(&CLEANUP) {
                self.clean_up_kind(writer, name, &stored, task);
            }
            return;
        }
        let group = &stored["spec"]["group"];
        let others: Vec<Arc<Value>> = self
            .store
            .list(&DEFINITIONS.id, None)
            .filter(|other| other["spec"]["group"] == *group)
            .cloned()
            .collect();
        let others = others.iter().map(AsRef::as_ref);
        if let Some(judged) = conditions::judge_names(&stored, others, writer.now) {
            self.write_status(writer, judged);
            self.look_at_others(writer, name);
        } else if condition::is_true(&stored, "NamesAccepted")
            && !condition::is_true(&stored, "Established")
        {
            let mut established = (*stored).clone();
            let said = ["True", "InitialNamesAccepted", "the initial names have been accepted"];
            conditions::set(&mut established, "Established", said, writer.now);
            self.write_status(writer, established);
        }
    }

    /// Queues the other CRDs of the same group, whose name conflicts may now be resolved.
    fn look_at_others(&mut self, writer: &Writer, name: &str) {
        let group = name.split_once('.').map_or("", |(_, group)| group);
        let others: Vec<String> = self
            .store
            .list(&DEFINITIONS.id, None)
            .filter(|other| other["spec"]["group"] == group && other.name() != name)
            .map(|other| other.name().to_owned())
            .collect();
        for other in others {
            self.agenda.add(writer.now, &other);
        }
    }

    /// Deletes a terminating CRD's objects, and removes its finalizer once none remain.
    fn clean_up_kind(&mut self, writer: &Writer, name: &str, stored: &Value, task: Task) {
        let mut said = stored.clone();
        if !condition::is_true(stored, "Established") {
            conditions::set(&mut said, "Terminating", NEVER_ESTABLISHED, writer.now);
            return self.release(writer, said);
        }
        if task.waits.is_none() {
            conditions::set(&mut said, "Terminating", IN_PROGRESS, writer.now);
            self.write_status(writer, said.clone());
            self.delete_objects(writer, name);
        }
        let until = task.waits.unwrap_or(writer.now + PATIENCE);
        if self.store.list(name, None).next().is_none() {
            conditions::set(&mut said, "Terminating", COMPLETED, writer.now);
            self.release(writer, said);
        } else if writer.now < until {
            self.agenda.wait(name, writer.now + POLL, until);
        } else {
            conditions::set(&mut said, "Terminating", UNCONFIRMED, writer.now);
            self.write_status(writer, said);
        }
    }

    fn delete_objects(&mut self, writer: &Writer, definition: &str) {
        let kind = self.registry.definition(definition);
        let Some(kind) = kind.and_then(CustomKind::storage) else {
            return;
        };
        let r = Arc::clone(&kind.resource);
        for object in self.list(&r, None) {
            let place = (object.namespace(), object.name());
            // An object that cannot be deleted also blocks the deletion of the CRD.
            let _ = self.delete_as(writer, &r, place, &DeleteOptions::default());
        }
    }

    /// Removes the cleanup finalizer, which deletes the CRD unless it has other finalizers.
    fn release(&mut self, writer: &Writer, mut definition: Value) {
        let mut held: Vec<&str> = definition.finalizers();
        held.retain(|finalizer| *finalizer != CLEANUP);
        let held = (!held.is_empty()).then(|| json!(held));
        metadata::set(metadata::of(&mut definition), "finalizers", held);
        self.write_status(writer, definition);
    }

    fn write_status(&mut self, writer: &Writer, mut definition: Value) {
        metadata::of(&mut definition).remove("resourceVersion");
        self.update_as(writer, &DEFINITIONS, "status", definition)
            .expect("the API server's own status update of a stored CRD should succeed");
    }
}
