//! The delay before a Job replaces a failed pod: 10 s, doubled with each further failure up to 10 minutes, and reset by
//! a success.

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

use crate::controllers::{
    object::{Meta, timestamp_from_json},
    workload::integer_at,
};

const INITIAL_DELAY: SignedDuration = SignedDuration::from_secs(10);
const MAX_DELAY: SignedDuration = SignedDuration::from_mins(10);

#[derive(Debug, Default)]
pub(super) struct FailureBackoff {
    /// The number of failures since the last success.
    failures: u32,
    last_failure: Option<Timestamp>,
}

impl FailureBackoff {
    /// Updates the count of consecutive failures from `ended`, a list of (finished pod, whether it succeeded).
    pub(super) fn record_pod_outcomes(&mut self, ended: &[(&Value, bool)]) {
        let mut ends: Vec<_> = ended.iter().map(|(pod, ok)| (finish_time(pod), *ok)).collect();
        ends.sort();
        for (at, succeeded) in ends {
            self.failures = if succeeded { 0 } else { self.failures + 1 };
            self.last_failure = at;
        }
    }

    /// Returns when the backoff ends and the Job may create pods again, or `None` if there is no backoff.
    pub(super) fn earliest_pod_creation_time(&self) -> Option<Timestamp> {
        let doublings = self.failures.checked_sub(1)?.min(10);
        self.last_failure?.checked_add((INITIAL_DELAY * (1 << doublings)).min(MAX_DELAY)).ok()
    }
}

/// Returns the time at which a pod finished, which is when its last container exited. If that is unknown, uses the
/// first known time of these: when the pod became unready, when it was deleted, when it was created.
fn finish_time(pod: &Value) -> Option<Timestamp> {
    let statuses = pod.items("/status/containerStatuses").iter();
    let exits: Option<Vec<Timestamp>> =
        statuses.map(|it| timestamp_from_json(&it["state"]["terminated"]["finishedAt"])).collect();
    let unready = pod.condition("Ready").filter(|ready| ready["status"] == "False");
    let grace = SignedDuration::from_secs(integer_at(pod, "/metadata/deletionGracePeriodSeconds"));
    let last_exit = exits.into_iter().flatten().max();
    last_exit
        .or_else(|| timestamp_from_json(&unready?["lastTransitionTime"]))
        .or_else(|| pod.deletion_time()?.checked_sub(grace).ok())
        .or_else(|| pod.created_at())
}
