//! Checks that watches deliver every write.
//!
//! If a client was already watching when a write began, etcd must either deliver the write or report that the client
//! missed events. This also holds across a restore from a backup.
//!
//! Source: etcd documentation, "KV API guarantees": watches never drop an event. A restore that lowers the revision
//! breaks this: a resumed watch waits for a future revision and silently misses all writes until then (etcd #16028).

use std::time::Duration;

use super::{History, HistoryCheckFindings, InconclusiveHistoryCheck, RecordedPut};
use crate::{Violation, traffic::WritesReceivedByWatcher};

const RULE_NAME: &str = "watches deliver every write";

/// The time that a watcher has to receive a write, including the time to find a member that has quorum.
pub const WATCH_DELIVERY_TIMEOUT: Duration = Duration::from_secs(60);

/// The longest gap between two acknowledged writes that counts as normal. The rest of a longer gap counts as cluster
/// downtime. Downtime does not count towards [`WATCH_DELIVERY_TIMEOUT`], because watchers may be unable to connect.
const WRITE_GAP_COUNTED_AS_OUTAGE: Duration = Duration::from_secs(10);

/// Checks that the watching client received each write within [`WATCH_DELIVERY_TIMEOUT`], not counting cluster outages.
/// The result is "undecided" if a write should have arrived by `now` but the client never managed to start its watch.
#[must_use]
pub fn check_watch_delivery(
    history: &History,
    received: &WritesReceivedByWatcher,
    now: Duration,
) -> HistoryCheckFindings {
    let mut findings = HistoryCheckFindings::default();
    match last_write_due_for_delivery(history, now) {
        None => {}
        Some(_) if received.since.is_none() => findings.undecided.push(InconclusiveHistoryCheck {
            invariant: RULE_NAME,
            at: now,
            why: "the watching client never completed its first read, so its watch never started"
                .to_owned(),
        }),
        Some(put) => {
            let due = put.ended + WATCH_DELIVERY_TIMEOUT;
            findings.violations.extend(find_undelivered_write(history, received, due));
        }
    }
    findings
}

/// Returns the newest write that the watching client must have received by `now`. The client is given
/// [`WATCH_DELIVERY_TIMEOUT`] after etcd acknowledges a write. Only time in which the cluster serves clients counts.
fn last_write_due_for_delivery(history: &History, now: Duration) -> Option<&RecordedPut> {
    let (mut served, mut later) = (Duration::ZERO, now);
    history.puts.iter().rev().filter(|put| put.acknowledged.is_some()).find(|put| {
        served += later.saturating_sub(put.ended).min(WRITE_GAP_COUNTED_AS_OUTAGE);
        later = put.ended;
        served >= WATCH_DELIVERY_TIMEOUT
    })
}

/// Whether the watching client has yet to receive a write that etcd acknowledged by the time `until`. If the watch has
/// not started, any acknowledged write counts as not received.
#[must_use]
pub fn is_watcher_behind(
    history: &History,
    received: &WritesReceivedByWatcher,
    until: Duration,
) -> bool {
    if received.since.is_none() {
        return history.acknowledged_puts().next().is_some();
    }
    find_undelivered_write(history, received, until + WATCH_DELIVERY_TIMEOUT).is_some()
}

/// Returns a violation for the first write that the watcher has not received within [`WATCH_DELIVERY_TIMEOUT`].
#[must_use]
pub(crate) fn find_undelivered_write(
    history: &History,
    received: &WritesReceivedByWatcher,
    now: Duration,
) -> Option<Violation> {
    let since = received.since?;
    // Writes that began before the watch may have been covered by the watcher's initial read.
    let is_due =
        |put: &RecordedPut| put.began >= since && put.ended + WATCH_DELIVERY_TIMEOUT <= now;
    let is_known =
        |put: &RecordedPut| received.values.contains(&(put.key.clone(), put.value.clone()));
    let mut missed = history.acknowledged_puts().filter(|(put, _)| is_due(put) && !is_known(put));
    let (put, revision) = missed.next()?;
    let evidence = format!(
        "`{}` was written to key {} at revision {revision}, but a watching client never received \
         it",
        put.value, put.key
    );
    Some(Violation { invariant: RULE_NAME, at: put.ended, evidence })
}

#[cfg(test)]
mod tests {
    use super::{super::example::*, *};

    fn watching_since(millis: u64) -> WritesReceivedByWatcher {
        WritesReceivedByWatcher { since: Some(Duration::from_millis(millis)), values: [].into() }
    }

    #[test]
    fn undelivered_write_is_a_violation() {
        let history = history_of(vec![recorded_put("a", "x", (5, 9), Some(4))], vec![]);
        let missed = |received, now| find_undelivered_write(&history, &received, now);
        let late = Duration::from_secs(90);
        assert_eq!(missed(watching_since(5), WATCH_DELIVERY_TIMEOUT), None, "not due yet");
        let violation = missed(watching_since(5), late).expect("a violation");
        assert!(violation.evidence.contains("revision 4"), "{violation:?}");
        assert_eq!(missed(watching_since(6), late), None, "the write began before the watch");
        let mut received = watching_since(5);
        received.values.insert(("a".to_owned(), "x".to_owned()));
        assert_eq!(missed(received, late), None);
        assert_eq!(missed(WritesReceivedByWatcher::default(), late), None, "no client is watching");
    }

    /// Returns a history with one acknowledged write at each of these times, in seconds.
    fn writes_at(seconds: impl Iterator<Item = u64>) -> History {
        let puts =
            seconds.map(|it| recorded_put("a", &it.to_string(), (it * 1000, it * 1000), Some(4)));
        history_of(puts.collect(), vec![])
    }

    #[test]
    fn an_outage_does_not_count_against_the_watcher() {
        let deaf = watching_since(0);
        let violations = |end| {
            let history = writes_at((0..5).chain(900..end));
            check_watch_delivery(&history, &deaf, Duration::from_secs(end)).violations.len()
        };
        assert_eq!([violations(900), violations(930), violations(950)], [0, 0, 1]);
    }

    #[test]
    fn a_watcher_that_never_started_leaves_the_check_undecided() {
        let (history, now) = (writes_at(0..70), Duration::from_secs(70));
        let findings = check_watch_delivery(&history, &WritesReceivedByWatcher::default(), now);
        assert_eq!((findings.violations.len(), findings.undecided.len()), (0, 1));
        assert!(is_watcher_behind(&history, &WritesReceivedByWatcher::default(), now));
    }

    #[test]
    fn a_watcher_is_behind_until_it_has_the_writes_up_to_the_given_time() {
        let mut received = watching_since(0);
        received.values.insert(("a".to_owned(), "0".to_owned()));
        let behind =
            |until| is_watcher_behind(&writes_at(0..2), &received, Duration::from_secs(until));
        assert_eq!([behind(0), behind(1)], [false, true]);
    }
}
