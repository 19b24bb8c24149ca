//! Tests which write losses each kind of recovery request allows.

use super::*;
use crate::oracles::ledger::AcknowledgedWrite;

fn lineage(cluster_id: &str, recoveries: u64) -> DataLineage {
    DataLineage { uid: "u".to_owned(), cluster_id: cluster_id.to_owned(), recoveries, since: None }
}

fn requests_with(kind: RequestKind, floor: Option<i64>) -> RecoveryRequests {
    let floor = floor.map(|revision| MinRevision { revision, because: "the store had revision" });
    let mut requests = RecoveryRequests::default();
    requests.add(RecoveryRequest::new(kind, "1f/a".to_owned(), floor, lineage("1f", 0)));
    requests
}

/// Returns the invariant that is violated if the writes from `revision` on are lost.
fn violation(requests: &RecoveryRequests, revision: i64) -> Option<&'static str> {
    let write = AcknowledgedWrite { revision, sent: Duration::ZERO };
    let loss = WriteLoss { at: Duration::from_secs(99), count: 1, oldest: write, newest: write };
    requests.check_loss(&loss).map(|it| it.invariant)
}

fn observation_at<'a>(
    seconds: u64,
    lineage: &'a DataLineage,
    restore: Option<&'a String>,
) -> RequestObservation<'a> {
    RequestObservation {
        at: Duration::from_secs(seconds),
        lineage: Some(lineage),
        is_undisturbed: true,
        restore,
        rejects_restore: false,
        last_write: None,
    }
}

#[test]
fn a_loss_needs_a_request_and_must_stay_above_its_floor() {
    assert_eq!(violation(&RecoveryRequests::default(), 5), Some(NO_UNREQUESTED_LOSS));
    let mut open = requests_with(RequestKind::QuorumRecovery, Some(10));
    assert_eq!(violation(&open, 11), None);
    assert_eq!(violation(&open, 10), Some(KEEPS_REACHABLE_WRITES));
    open.clear_min_revisions();
    assert_eq!(violation(&open, 1), None);
}

#[test]
fn a_restore_that_stays_rejected_or_withdrawn_allows_no_loss() {
    let (same, value) = (lineage("1f", 0), "1f/a".to_owned());
    let after = |change: fn(RequestObservation<'_>) -> RequestObservation<'_>| {
        let mut open = requests_with(RequestKind::Restore, None);
        for seconds in [1, 30] {
            open.observe(&change(observation_at(seconds, &same, Some(&value))));
        }
        violation(&open, 5)
    };
    assert_eq!(after(|it| it), None);
    let rejected = after(|it| RequestObservation { rejects_restore: true, ..it });
    assert_eq!(rejected, Some(REJECTION_IS_FINAL));
    assert_eq!(after(|it| RequestObservation { restore: None, ..it }), Some(REJECTION_IS_FINAL));
    assert_eq!(
        after(|it| RequestObservation { rejects_restore: true, is_undisturbed: false, ..it }),
        None
    );
}

#[test]
fn a_request_closes_once_a_write_has_reached_its_result() {
    let (mut open, recovered) =
        (requests_with(RequestKind::QuorumRecovery, None), lineage("1f", 1));
    open.observe(&observation_at(5, &recovered, None));
    let after_write = |written, at| RequestObservation {
        last_write: Some(Duration::from_secs(written)),
        ..observation_at(at, &recovered, None)
    };
    open.observe(&after_write(4, 60));
    assert_eq!(violation(&open, 5), None, "the client has not seen the result yet");
    open.observe(&after_write(6, 61));
    assert_eq!(violation(&open, 5), Some(NO_UNREQUESTED_LOSS));
}

#[test]
fn reusing_volumes_revokes_the_permission_to_start_empty() {
    let mut open = requests_with(RequestKind::NewCluster, None);
    assert_eq!(violation(&open, 5), None);
    let floor = Some(MinRevision { revision: 9, because: "the volumes had revision" });
    let kind = RequestKind::ReuseVolumes;
    open.add(RecoveryRequest::new(kind, "u".to_owned(), floor, lineage("1f", 0)));
    assert_eq!(violation(&open, 5), Some(KEEPS_REACHABLE_WRITES));
}

#[test]
fn clients_resume_once_a_restore_is_withdrawn() {
    let (mut open, same) = (requests_with(RequestKind::Restore, None), lineage("1f", 0));
    open.observe(&observation_at(1, &same, None));
    assert!(open.has_open_request(), "the restore may have started");
    open.observe(&observation_at(30, &same, None));
    assert!(!open.has_open_request());
}
