//! The [`Controller`] trait, and the work queue that schedules reconciles and retries.
//!
//! Invariants: an object is queued at most twice: once because it changed, and once for a retry or timed requeue. If it
//! is queued again for the same reason, the earlier due time wins. As in client-go, the delay before retrying a failed
//! reconcile starts at 5 ms and doubles with each failure, up to 1000 s.

use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp};

use super::{
    client::{ApiResult, ControllerClient},
    object::ObjectKey,
};
use crate::api::{ApiServer, ObjectChange};

/// A simulated Kubernetes controller. It decides which objects a change affects, and reconciles those objects.
pub(crate) trait Controller: Send {
    /// Returns the controller's name for traces and Events.
    fn name(&self) -> &'static str;

    /// Returns the keys of the objects to reconcile after `change`.
    fn affected(&mut self, change: &ObjectChange, api: &ApiServer) -> Vec<ObjectKey>;

    /// Moves one object towards its desired state.
    ///
    /// # Errors
    ///
    /// Returns the API server's error. The object is then retried with backoff.
    fn reconcile(&mut self, cluster: &mut ControllerClient, key: &ObjectKey) -> ApiResult<Requeue>;
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Requeue {
    /// Reconcile the object again only when it changes.
    No,
    /// Reconcile the object again no later than this time.
    At(Timestamp),
}

impl Requeue {
    #[must_use]
    pub(crate) fn earliest(self, other: Self) -> Self {
        match (self, other) {
            (Self::At(one), Self::At(two)) => Self::At(one.min(two)),
            (Self::No, again) | (again, Self::No) => again,
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct WorkQueue {
    /// Keys queued because of a change, due after the controller's reaction delay.
    changed: DelayQueue,
    /// The objects that wait for a retry or a timed requeue. A reconcile triggered by a change does not cancel these
    /// entries.
    again: DelayQueue,
    failures: BTreeMap<ObjectKey, u32>,
}

/// A set of keys, ordered by the time at which each is due.
#[derive(Debug)]
pub(crate) struct DelayQueue<K = ObjectKey> {
    due: BTreeMap<K, Timestamp>,
    order: BTreeSet<(Timestamp, K)>,
}

impl<K> Default for DelayQueue<K> {
    fn default() -> Self {
        Self { due: BTreeMap::new(), order: BTreeSet::new() }
    }
}

impl<K: Clone + Ord> DelayQueue<K> {
    /// Queues `key` for `due_at`. A key that is already queued keeps the earlier time.
    pub(crate) fn add(&mut self, key: K, due_at: Timestamp) {
        if self.due.get(&key).is_none_or(|known| due_at < *known) {
            self.cancel(&key);
            self.order.insert((due_at, key.clone()));
            self.due.insert(key, due_at);
        }
    }

    pub(crate) fn cancel(&mut self, key: &K) {
        if let Some(at) = self.due.remove(key) {
            self.order.remove(&(at, key.clone()));
        }
    }

    pub(crate) fn pop(&mut self, now: Timestamp) -> Option<K> {
        self.next_due_time().filter(|at| *at <= now)?;
        let (_, key) = self.order.pop_first()?;
        self.due.remove(&key);
        Some(key)
    }

    pub(crate) fn next_due_time(&self) -> Option<Timestamp> {
        self.order.first().map(|(at, _)| *at)
    }
}

impl WorkQueue {
    /// Queues a reconcile of `key` at `due_at`, unless one is already queued for an earlier time.
    pub(crate) fn add(&mut self, key: ObjectKey, due_at: Timestamp) {
        self.changed.add(key, due_at);
    }

    /// Removes and returns the next key that is due at `now`.
    pub(crate) fn pop(&mut self, now: Timestamp) -> Option<ObjectKey> {
        let again_first = match (self.changed.next_due_time(), self.again.next_due_time()) {
            (Some(changed), Some(again)) => again < changed,
            (changed, _) => changed.is_none(),
        };
        if again_first { self.again.pop(now) } else { self.changed.pop(now) }
    }

    #[must_use]
    pub(crate) fn next_due_time(&self) -> Option<Timestamp> {
        self.changed.next_due_time().into_iter().chain(self.again.next_due_time()).min()
    }

    /// Records the outcome of a reconcile, and queues a requeue or a retry with backoff if needed.
    pub(crate) fn record_outcome(
        &mut self,
        key: ObjectKey,
        outcome: &ApiResult<Requeue>,
        now: Timestamp,
    ) {
        match outcome {
            Ok(again) => {
                self.failures.remove(&key);
                if let Requeue::At(at) = again {
                    self.again.add(key, *at);
                }
            }
            Err(_) => {
                let failures = self.failures.entry(key.clone()).or_insert(0);
                let at = now + retry_delay(*failures);
                *failures += 1;
                self.again.add(key, at);
            }
        }
    }
}

fn retry_delay(failures: u32) -> SignedDuration {
    let millis = 5_i64.saturating_mul(1_i64 << failures.min(30));
    SignedDuration::from_millis(millis.min(1_000_000))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::ApiError;

    fn at(milli: i64) -> Timestamp {
        Timestamp::from_millisecond(milli).unwrap()
    }

    fn key(name: &str) -> ObjectKey {
        ObjectKey::new("ns", name)
    }

    #[test]
    fn a_key_is_queued_once_with_its_earliest_time() {
        let mut queue = WorkQueue::default();
        queue.add(key("a"), at(10));
        queue.add(key("a"), at(20));
        queue.add(key("b"), at(5));
        queue.add(key("b"), at(3));
        assert_eq!(queue.next_due_time(), Some(at(3)));
        assert_eq!(queue.pop(at(2)), None);
        assert_eq!(queue.pop(at(30)), Some(key("b")));
        assert_eq!(queue.pop(at(30)), Some(key("a")));
        assert_eq!(queue.pop(at(30)), None);
    }

    #[test]
    fn backoff_doubles_up_to_1000_seconds_and_resets_on_success() {
        let mut queue = WorkQueue::default();
        let failed = Err(ApiError::bad_request("no"));
        let mut waits = Vec::new();
        for _ in 0..20 {
            queue.record_outcome(key("a"), &failed, at(0));
            waits.push(queue.next_due_time().unwrap().as_millisecond());
            queue.pop(at(10_000_000)).unwrap();
        }
        assert_eq!(waits[..4], [5, 10, 20, 40]);
        assert_eq!(waits[19], 1_000_000);
        queue.record_outcome(key("a"), &Ok(Requeue::No), at(0));
        queue.record_outcome(key("a"), &failed, at(0));
        assert_eq!(queue.next_due_time(), Some(at(5)));
    }

    #[test]
    fn reconciling_a_change_does_not_postpone_a_pending_retry() {
        let mut queue = WorkQueue::default();
        let failed = Err(ApiError::bad_request("no"));
        queue.record_outcome(key("a"), &failed, at(0));
        queue.add(key("a"), at(1));
        assert_eq!(queue.pop(at(1)), Some(key("a")));
        queue.record_outcome(key("a"), &failed, at(1));
        assert_eq!(queue.next_due_time(), Some(at(5)), "the first retry must stay due at 5 ms");
    }
}
