//! Remembers whether a cluster's log archiver answers the operator.
//!
//! Invariants: only a pod that has answered can be silent. A NetworkPolicy or a service mesh may block the port of any
//! other pod.

use jiff::{SignedDuration, Timestamp};

use super::ReconcileMemory;
use crate::api::EtcdCluster;

/// How long requests must have gone unanswered for the pod to be silent, so that one lost request does not count.
const SILENCE_TIMEOUT: SignedDuration = SignedDuration::from_secs(5);
/// How often a pod is asked whose port seems to be blocked. Each request delays a reconcile until it times out.
const BLOCKED_PORT_RETRY_INTERVAL: SignedDuration = SignedDuration::from_mins(1);

#[derive(Clone, Debug, Default)]
pub(crate) struct ArchiverContact {
    pod_uid: String,
    asked: Option<Timestamp>,
    answered: Option<Timestamp>,
    /// When the first request since `answered` failed.
    unanswered_since: Option<Timestamp>,
}

impl ArchiverContact {
    pub(crate) fn is_request_due(&self, now: Timestamp) -> bool {
        let is_old = |it| now.duration_since(it).abs() >= BLOCKED_PORT_RETRY_INTERVAL;
        self.answered.is_some() || self.asked.is_none_or(is_old)
    }

    pub(crate) fn record_answer(&mut self, now: Timestamp) {
        (self.asked, self.answered, self.unanswered_since) = (Some(now), Some(now), None);
    }

    /// Records a response without a report, such as a mesh's error page. The pod's node is alive.
    pub(crate) fn record_refusal(&mut self, now: Timestamp) {
        (self.asked, self.answered, self.unanswered_since) = (Some(now), None, None);
    }

    pub(crate) fn record_no_answer(&mut self, now: Timestamp) {
        self.asked = Some(now);
        self.unanswered_since = self.answered.and(self.unanswered_since.or(Some(now)));
    }

    pub(crate) fn is_blocked(&self) -> bool {
        self.asked.is_some() && self.answered.is_none()
    }

    /// Returns when the pod fell silent, if it has.
    pub(crate) fn silent_since(&self) -> Option<Timestamp> {
        let since = self.unanswered_since?;
        (self.asked?.duration_since(since) >= SILENCE_TIMEOUT).then_some(since)
    }
}

impl ReconcileMemory {
    pub(crate) fn contact_with_archiver(
        &self,
        cluster: &EtcdCluster,
        uid: &str,
    ) -> ArchiverContact {
        let known = self.with_cluster_memory(cluster, |state| state.archiver.as_deref().cloned());
        let new = || ArchiverContact { pod_uid: uid.to_owned(), ..ArchiverContact::default() };
        known.filter(|it| it.pod_uid == uid).unwrap_or_else(new)
    }

    pub(crate) fn store_contact_with_archiver(&self, cluster: &EtcdCluster, it: ArchiverContact) {
        self.with_cluster_memory(cluster, |state| state.archiver = Some(Box::new(it)));
    }

    /// Whether the archiver pod with this UID has left the last request unanswered, after it had answered one.
    pub(crate) fn has_archiver_stopped_answering(&self, cluster: &EtcdCluster, uid: &str) -> bool {
        self.contact_with_archiver(cluster, uid).unanswered_since.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::{super::tests::demo_memory, *};

    #[test]
    fn only_a_pod_that_has_answered_falls_silent() {
        let (memory, demo) = demo_memory();
        let at = |second| Timestamp::constant(second, 0);
        let mut contact = memory.contact_with_archiver(&demo, "first");
        contact.record_answer(at(0));
        contact.record_no_answer(at(8));
        assert_eq!(contact.silent_since(), None);
        contact.record_no_answer(at(16));
        assert_eq!(contact.silent_since(), Some(at(8)));
        memory.store_contact_with_archiver(&demo, contact.clone());
        contact.record_refusal(at(24));
        for mut blocked in [contact, memory.contact_with_archiver(&demo, "second")] {
            blocked.record_no_answer(at(100));
            blocked.record_no_answer(at(200));
            assert_eq!(blocked.silent_since(), None);
            assert!(!blocked.is_request_due(at(259)) && blocked.is_request_due(at(260)));
        }
    }
}
