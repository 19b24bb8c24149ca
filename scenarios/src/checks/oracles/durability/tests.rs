//! Tests which write losses each kind of recovery request allows.

use super::*;
use crate::client::write_ledger::AcknowledgedWrite;

fn lineage(cluster_id: &str, recoveries: u64) -> DataHistoryId {
    let cluster_id = cluster_id.to_owned();
    DataHistoryId { uid: "u".to_owned(), cluster_id, recoveries, since: None }
}

fn requests_with(kind: DataRecoveryRequestKind, floor: Option<i64>) -> PendingRecoveryRequests {
    let floor = floor
        .map(|revision| RevisionThatMustSurvive { revision, because: "the store had revision" });
    let mut requests = PendingRecoveryRequests::default();
    requests.add(RecoveryRequest::new(kind, "1f/a".to_owned(), floor, lineage("1f", 0)));
    requests
}

/// Returns the invariant that is violated if the writes from `revision` on are lost.
fn violation(requests: &PendingRecoveryRequests, revision: i64) -> Option<&'static str> {
    let write = AcknowledgedWrite { revision, sent: Duration::ZERO };
    let at = Duration::from_secs(99);
    let loss = AcknowledgedWriteLoss { at, count: 1, oldest: write, newest: write };
    requests.check_write_loss_is_allowed(&loss).map(|it| it.invariant)
}

fn observation_at<'a>(
    seconds: u64,
    lineage: &'a DataHistoryId,
    restore: Option<&'a String>,
) -> RecoveryOutcomeEvidence<'a> {
    RecoveryOutcomeEvidence {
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
    let none = PendingRecoveryRequests::default();
    assert_eq!(violation(&none, 5), Some(NO_UNREQUESTED_LOSS_INVARIANT));
    let mut open = requests_with(QuorumRecovery, Some(10));
    assert_eq!(violation(&open, 11), None);
    assert_eq!(violation(&open, 10), Some(NO_AVOIDABLE_WRITE_LOSS_INVARIANT));
    open.allow_any_write_loss();
    assert_eq!(violation(&open, 1), None);
}

#[test]
fn a_restore_that_stays_rejected_or_withdrawn_allows_no_loss() {
    let (same, value) = (lineage("1f", 0), "1f/a".to_owned());
    let after = |change: fn(RecoveryOutcomeEvidence<'_>) -> RecoveryOutcomeEvidence<'_>| {
        let mut open = requests_with(Restore, None);
        for seconds in [1, 30] {
            open.update_request_states(&change(observation_at(seconds, &same, Some(&value))));
        }
        violation(&open, 5)
    };
    assert_eq!(after(|it| it), None);
    let rejected = after(|it| RecoveryOutcomeEvidence { rejects_restore: true, ..it });
    assert_eq!(rejected, Some(REJECTION_IS_FINAL_INVARIANT));
    let withdrawn = after(|it| RecoveryOutcomeEvidence { restore: None, ..it });
    assert_eq!(withdrawn, Some(REJECTION_IS_FINAL_INVARIANT));
    let disturbed =
        after(|it| RecoveryOutcomeEvidence { rejects_restore: true, is_undisturbed: false, ..it });
    assert_eq!(disturbed, None);
}

#[test]
fn a_request_closes_once_a_write_has_reached_its_result() {
    let (mut open, recovered) = (requests_with(QuorumRecovery, None), lineage("1f", 1));
    open.update_request_states(&observation_at(5, &recovered, None));
    let after_write = |written, at| RecoveryOutcomeEvidence {
        last_write: Some(Duration::from_secs(written)),
        ..observation_at(at, &recovered, None)
    };
    open.update_request_states(&after_write(4, 60));
    assert_eq!(violation(&open, 5), None, "the client has not seen the result yet");
    open.update_request_states(&after_write(6, 61));
    assert_eq!(violation(&open, 5), Some(NO_UNREQUESTED_LOSS_INVARIANT));
}

#[test]
fn reusing_volumes_revokes_the_permission_to_start_empty() {
    let mut open = requests_with(NewCluster, None);
    assert_eq!(violation(&open, 5), None);
    let floor = Some(RevisionThatMustSurvive { revision: 9, because: "the volumes had revision" });
    open.add(RecoveryRequest::new(ReuseVolumes, "u".to_owned(), floor, lineage("1f", 0)));
    assert_eq!(violation(&open, 5), Some(NO_AVOIDABLE_WRITE_LOSS_INVARIANT));
}

#[test]
fn clients_resume_once_a_restore_is_withdrawn() {
    let (mut open, same) = (requests_with(Restore, None), lineage("1f", 0));
    open.update_request_states(&observation_at(1, &same, None));
    assert!(open.may_still_discard_writes(), "the restore may have started");
    open.update_request_states(&observation_at(30, &same, None));
    assert!(!open.may_still_discard_writes());
}
