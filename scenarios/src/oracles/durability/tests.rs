//! Tests which write losses each kind of recovery request allows.

use super::*;
use crate::oracles::ledger::Acknowledged;

fn lineage(cluster_id: &str, recoveries: u64) -> Lineage {
    Lineage { uid: "u".to_owned(), cluster_id: cluster_id.to_owned(), recoveries, since: None }
}

fn requests(kind: Kind, floor: Option<i64>) -> Requests {
    let floor = floor.map(|revision| Floor { revision, because: "the store had revision" });
    let mut requests = Requests::default();
    requests.open(Request::new(kind, "1f/a".to_owned(), floor, lineage("1f", 0)));
    requests
}

/// Returns the invariant that is violated if the writes from `revision` on are lost.
fn broken(requests: &Requests, revision: i64) -> Option<&'static str> {
    let write = Acknowledged { revision, sent: Duration::ZERO };
    let loss = Loss { at: Duration::from_secs(99), count: 1, oldest: write, newest: write };
    requests.judge(&loss).map(|it| it.invariant)
}

fn seen<'a>(seconds: u64, lineage: &'a Lineage, restore: Option<&'a String>) -> Seen<'a> {
    Seen {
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
    assert_eq!(broken(&Requests::default(), 5), Some(UNREQUESTED));
    let mut open = requests(Kind::QuorumRecovery, Some(10));
    assert_eq!(broken(&open, 11), None);
    assert_eq!(broken(&open, 10), Some(KEEPS_REACHABLE_WRITES));
    open.drop_floors();
    assert_eq!(broken(&open, 1), None);
}

#[test]
fn a_restore_that_stays_rejected_or_withdrawn_allows_no_loss() {
    let (same, value) = (lineage("1f", 0), "1f/a".to_owned());
    let after = |change: fn(Seen<'_>) -> Seen<'_>| {
        let mut open = requests(Kind::Restore, None);
        for seconds in [1, 30] {
            open.observe(&change(seen(seconds, &same, Some(&value))));
        }
        broken(&open, 5)
    };
    assert_eq!(after(|it| it), None);
    assert_eq!(after(|it| Seen { rejects_restore: true, ..it }), Some(REJECTED));
    assert_eq!(after(|it| Seen { restore: None, ..it }), Some(REJECTED));
    assert_eq!(after(|it| Seen { rejects_restore: true, is_undisturbed: false, ..it }), None);
}

#[test]
fn a_request_closes_once_a_write_has_reached_its_result() {
    let (mut open, recovered) = (requests(Kind::QuorumRecovery, None), lineage("1f", 1));
    open.observe(&seen(5, &recovered, None));
    open.observe(&Seen { last_write: Some(Duration::from_secs(4)), ..seen(60, &recovered, None) });
    assert_eq!(broken(&open, 5), None, "the client has not seen the result yet");
    open.observe(&Seen { last_write: Some(Duration::from_secs(6)), ..seen(61, &recovered, None) });
    assert_eq!(broken(&open, 5), Some(UNREQUESTED));
}

#[test]
fn reusing_volumes_takes_back_the_permission_to_start_empty() {
    let mut open = requests(Kind::NewCluster, None);
    assert_eq!(broken(&open, 5), None);
    let floor = Some(Floor { revision: 9, because: "the volumes had revision" });
    open.open(Request::new(Kind::ReuseVolumes, "u".to_owned(), floor, lineage("1f", 0)));
    assert_eq!(broken(&open, 5), Some(KEEPS_REACHABLE_WRITES));
}

#[test]
fn clients_resume_once_a_restore_is_withdrawn() {
    let (mut open, same) = (requests(Kind::Restore, None), lineage("1f", 0));
    open.observe(&seen(1, &same, None));
    assert!(open.any_open(), "the restore may have started");
    open.observe(&seen(30, &same, None));
    assert!(!open.any_open());
}
