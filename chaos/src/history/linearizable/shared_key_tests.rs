//! Tests of the checker on transactions, deletes and leases.

use super::{SearchBudget, check_operations_with_budget, model::KeyAndLeaseState};
use crate::{
    history::{
        Operation,
        OperationOutcome::{self, CompareFailed, LeaseNotFound, Unknown},
        Request::{self, Delete, Get, Grant, Revoke},
        example::{compare_and_swap_request, shared_operation},
    },
    traffic::SplitMix64,
};

fn swap_request(value: &str, lease: Option<i64>) -> Request {
    Request::Swap { value: value.to_owned(), lease }
}

fn ok_response(found: Option<&str>) -> OperationOutcome {
    OperationOutcome::Ok { revision: 1, found: found.map(str::to_owned) }
}

fn compare_failed_response(found: Option<&str>) -> OperationOutcome {
    CompareFailed { revision: 1, found: found.map(str::to_owned) }
}

fn is_linearizable(operations: &[Operation]) -> bool {
    let findings =
        check_operations_with_budget(operations, SearchBudget { steps_per_operation: 20 });
    assert_eq!(findings.undecided, []);
    findings.violations.is_empty()
}

/// Whether these requests and responses are linearizable when they run one after another, without overlap.
fn is_valid_sequence(steps: impl IntoIterator<Item = (Request, OperationOutcome)>) -> bool {
    let timed = (0..).step_by(10).zip(steps);
    let operations =
        timed.map(|(at, (request, response))| shared_operation((at, at + 5), request, response));
    is_linearizable(&operations.collect::<Vec<_>>())
}

#[test]
fn only_one_of_two_concurrent_transactions_wins() {
    let claim =
        |value, response| shared_operation((0, 9), compare_and_swap_request(None, value), response);
    let race = |second| [claim("a", ok_response(None)), claim("b", second)];
    assert!(is_linearizable(&race(compare_failed_response(Some("a")))));
    assert!(!is_linearizable(&race(ok_response(None))));
    assert!(!is_linearizable(&race(ok_response(Some("a")))));
    assert!(!is_linearizable(&race(compare_failed_response(None))));
}

#[test]
fn a_deleted_value_does_not_come_back() {
    let deleted = [(swap_request("a", None), ok_response(None)), (Delete, ok_response(Some("a")))];
    let then = |found| deleted.clone().into_iter().chain([(Get, ok_response(found))]);
    assert!(is_valid_sequence(then(None)));
    assert!(!is_valid_sequence(then(Some("a"))));
}

#[test]
fn a_revoke_deletes_the_key_only_while_it_is_attached() {
    let revoked = |between, found| {
        is_valid_sequence([
            (Grant { lease: 1 }, ok_response(None)),
            (swap_request("a", Some(1)), ok_response(None)),
            (between, ok_response(Some("a"))),
            (Revoke { lease: 1 }, ok_response(None)),
            (Get, ok_response(found)),
        ])
    };
    assert!(revoked(Get, None) && !revoked(Get, Some("a")));
    assert!(revoked(swap_request("b", None), Some("b")) && !revoked(swap_request("b", None), None));
}

#[test]
fn a_granted_lease_exists_until_it_is_revoked() {
    let (grant, put) = ((Grant { lease: 1 }, ok_response(None)), swap_request("a", Some(1)));
    assert!(!is_valid_sequence([grant.clone(), (put.clone(), LeaseNotFound)]));
    let revoke = |response| (Revoke { lease: 1 }, response);
    let maybe_revoked = [grant.clone(), revoke(Unknown), (put.clone(), LeaseNotFound)];
    assert!(is_valid_sequence(maybe_revoked));
    let revoked = [grant, revoke(ok_response(None)), (put, ok_response(None))];
    assert!(!is_valid_sequence(revoked));
}

#[test]
fn an_unread_put_with_a_lease_can_explain_a_missing_key() {
    let steps = |lease| {
        [
            (swap_request("a", None), ok_response(None)),
            (Grant { lease: 1 }, ok_response(None)),
            (swap_request("b", lease), Unknown),
            (Revoke { lease: 1 }, ok_response(None)),
            (Get, ok_response(None)),
        ]
    };
    assert!(is_valid_sequence(steps(Some(1))));
    assert!(!is_valid_sequence(steps(None)));
}

#[test]
fn each_of_many_unknown_deletes_takes_effect_at_most_once() {
    let vanishes = |times: usize| {
        let writes = (0..=times).map(|it| (swap_request(&it.to_string(), None), ok_response(None)));
        is_valid_sequence(vec![(Delete, Unknown); 100].into_iter().chain(writes))
    };
    assert!(vanishes(100));
    assert!(!vanishes(101));
}

#[test]
fn a_stale_read_is_found_after_many_unknown_operations_on_leases() {
    let outages = (1..60).flat_map(|lease| {
        [
            (Grant { lease: -lease }, Unknown),
            (Grant { lease }, ok_response(None)),
            (swap_request(&format!("u{lease}"), Some(lease)), Unknown),
            (Delete, Unknown),
            (Revoke { lease }, Unknown),
            (Revoke { lease }, LeaseNotFound),
            (Get, ok_response(None)),
        ]
    });
    let swap = |value, previous| (swap_request(value, None), ok_response(previous));
    let end = |found| [swap("a", None), swap("b", Some("a")), (Get, ok_response(found))];
    assert!(is_valid_sequence(outages.clone().chain(end(Some("b")))));
    assert!(!is_valid_sequence(outages.chain(end(Some("a")))));
}

/// Whether the operations `open` are linearizable from `state`. Tries every order, as a reference for the checker.
fn has_linearization<'a>(state: &KeyAndLeaseState<'a>, open: &[&'a Operation]) -> bool {
    let answered = open.iter().filter(|it| it.response != Unknown);
    let Some(deadline) = answered.map(|it| it.ended).min() else { return true };
    open.iter().enumerate().any(|(index, next)| {
        let rest = [&open[..index], &open[index + 1..]].concat();
        next.began <= deadline
            && state.allows_response(&next.request, &next.response)
            && has_linearization(&state.state_after_request(&next.request), &rest)
    })
}

fn random_operation(rng: &mut SplitMix64, index: u64) -> Operation {
    let mut earlier =
        || Some(rng.next_below(2 * index + 1)).filter(|it| *it < index).map(|it| it.to_string());
    let (value, expected, found) = (index.to_string(), earlier(), earlier());
    let compare_and_swap = compare_and_swap_request(expected.as_deref(), &value);
    let (request, response) = match rng.next_below(8) {
        0 => (Get, ok_response(found.as_deref())),
        1 => (Request::Put { value }, ok_response(None)),
        2 => (swap_request(&value, Some(1)), ok_response(found.as_deref())),
        3 if expected == found => (compare_and_swap, ok_response(found.as_deref())),
        3 => (compare_and_swap, compare_failed_response(found.as_deref())),
        4 => (Delete, ok_response(found.as_deref())),
        5 => (Grant { lease: 1 }, ok_response(None)),
        6 => (Revoke { lease: 1 }, ok_response(None)),
        _ => (Revoke { lease: 1 }, LeaseNotFound),
    };
    let began = index + rng.next_below(3);
    let response = if rng.next_below(2) == 0 { Unknown } else { response };
    shared_operation((began, began + rng.next_below(3)), request, response)
}

#[test]
fn the_reductions_do_not_change_the_verdict() {
    let (mut rng, mut linearizable) = (SplitMix64::new(1), 0);
    for _ in 0..5_000 {
        let operations: Vec<_> = (0..7).map(|index| random_operation(&mut rng, index)).collect();
        let expected =
            has_linearization(&KeyAndLeaseState::default(), &operations.iter().collect::<Vec<_>>());
        assert_eq!(is_linearizable(&operations), expected, "{operations:#?}");
        linearizable += usize::from(expected);
    }
    assert!((500..4_500).contains(&linearizable), "both verdicts are common: {linearizable}");
}
