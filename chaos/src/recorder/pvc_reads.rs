//! Recognizes a PVC that was deleted just after the operator checked it.
//!
//! Deleting a pod destroys its data if its PVC is terminating, so the operator reads the PVC first. Kubernetes has no
//! precondition on another object, so a user can still delete the PVC between the two requests. No operator can prevent
//! that, and the recorder does not count such a pod deletion as destructive.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

use super::data_copies::is_terminating;

/// How recent both the read and the deletion must be. Over a second, because `deletionTimestamp` is rounded down.
const MAX_AGE: SignedDuration = SignedDuration::from_secs(2);

/// When the operator last read each PVC that was not terminating, by UID.
#[derive(Default)]
pub(super) struct PvcReads(BTreeMap<String, Timestamp>);

impl PvcReads {
    /// Records the API server's response to the operator's call `call_name`.
    pub(super) fn record(&mut self, call_name: &str, response: &[u8], now: Timestamp) {
        match call_name {
            "GET persistentvolumeclaims" => self.record_read(response, now),
            // The operator knows about its own deletions.
            "DELETE persistentvolumeclaims" => self.0.clear(),
            _ => {}
        }
    }

    fn record_read(&mut self, response: &[u8], now: Timestamp) {
        let pvc: Value = serde_json::from_slice(response).unwrap_or_default();
        let Some(uid) = uid_of(&pvc) else { return };
        self.0.retain(|read, at| read != uid && is_recent(*at, now));
        if !is_terminating(&pvc) {
            self.0.insert(uid.to_owned(), now);
        }
    }

    /// Whether `pvc` has just been deleted, and was not terminating when the operator read it a moment ago.
    pub(super) fn was_deleted_just_after_read(&self, pvc: &Value, now: Timestamp) -> bool {
        let read = uid_of(pvc).and_then(|uid| self.0.get(uid)).copied();
        let deleted = pvc["metadata"]["deletionTimestamp"].as_str().and_then(|it| it.parse().ok());
        [read, deleted].into_iter().all(|at| at.is_some_and(|at| is_recent(at, now)))
    }
}

fn is_recent(at: Timestamp, now: Timestamp) -> bool {
    now.duration_since(at) < MAX_AGE
}

fn uid_of(object: &Value) -> Option<&str> {
    object["metadata"]["uid"].as_str()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const NOW: Timestamp = Timestamp::constant(60, 0);
    const EARLIER: Timestamp = Timestamp::constant(58, 0);

    fn pvc(uid: &str, deleted: Option<Timestamp>) -> Value {
        let deleted = deleted.map(|it| it.to_string());
        json!({"metadata": {"name": "data-demo-0", "uid": uid, "deletionTimestamp": deleted}})
    }

    fn after_reading(responses: &[Value], at: Timestamp) -> PvcReads {
        let mut reads = PvcReads::default();
        for response in responses {
            reads.record("GET persistentvolumeclaims", response.to_string().as_bytes(), at);
        }
        reads
    }

    #[test]
    fn the_read_and_the_deletion_must_both_be_recent() {
        let is_race = |read, deleted| {
            let reads = after_reading(&[pvc("a", None)], read);
            reads.was_deleted_just_after_read(&pvc("a", Some(deleted)), NOW)
        };
        assert!(is_race(NOW, NOW));
        assert!(!is_race(EARLIER, NOW), "the operator relied on an old read");
        assert!(!is_race(NOW, EARLIER), "the operator relied on a delayed response");
    }

    #[test]
    fn only_the_last_read_of_the_same_pvc_counts() {
        let deleted = pvc("a", Some(NOW));
        let is_race = |responses: &[Value]| {
            after_reading(responses, NOW).was_deleted_just_after_read(&deleted, NOW)
        };
        assert!(is_race(&[pvc("a", None), pvc("b", None)]));
        assert!(!is_race(&[pvc("b", None)]));
        assert!(!is_race(&[pvc("a", None), deleted.clone()]));
        assert!(!is_race(&[json!({"metadata": {}, "items": [pvc("a", None)]})]));
    }

    #[test]
    fn a_deletion_by_the_operator_is_not_a_race() {
        let mut reads = after_reading(&[pvc("a", None)], NOW);
        reads.record("DELETE persistentvolumeclaims", b"{}", NOW);
        assert!(!reads.was_deleted_just_after_read(&pvc("a", Some(NOW)), NOW));
    }
}
