//! The work queue of CRDs that the API server has to reconcile.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use tokio::sync::watch;

const CRD_CONTROLLER_DELAY: SignedDuration = SignedDuration::from_millis(10);

#[derive(Default)]
pub(crate) struct CrdQueue {
    tasks: BTreeMap<String, QueuedCrd>,
    pub(super) next: watch::Sender<Option<Timestamp>>,
}

#[derive(Clone, Copy)]
pub(super) struct QueuedCrd {
    pub(super) due: Timestamp,
    /// When to stop waiting for the CRD's custom resources to disappear. `None` until their deletion has started.
    pub(super) deadline: Option<Timestamp>,
}

impl CrdQueue {
    /// Queues a CRD for reconciliation. An entry that is already queued keeps its due time.
    pub(crate) fn enqueue(&mut self, now: Timestamp, name: &str) {
        let task = QueuedCrd { due: now + CRD_CONTROLLER_DELAY, deadline: None };
        self.tasks.entry(name.to_owned()).or_insert(task);
        self.publish_next_due_time();
    }

    pub(super) fn requeue_crd_cleanup(&mut self, name: &str, due: Timestamp, deadline: Timestamp) {
        self.tasks.insert(name.to_owned(), QueuedCrd { due, deadline: Some(deadline) });
        self.publish_next_due_time();
    }

    pub(super) fn pop_due(&mut self, now: Timestamp) -> Option<(String, QueuedCrd)> {
        let tasks = self.tasks.iter().filter(|(_, task)| task.due <= now);
        let name = tasks.min_by_key(|(_, task)| task.due)?.0.clone();
        let taken = self.tasks.remove_entry(&name);
        self.publish_next_due_time();
        taken
    }

    fn publish_next_due_time(&self) {
        let next = self.tasks.values().map(|task| task.due).min();
        self.next.send_if_modified(|known| std::mem::replace(known, next) != next);
    }
}
