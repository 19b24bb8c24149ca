//! Checks that the operations on each key are linearizable (Herlihy and Wing, 1990).
//!
//! The check searches for an order of the operations that explains the recorded responses, if etcd ran them one at a
//! time. Each operation must take effect between its call and its return. An operation with an unknown outcome may take
//! effect at any time after its call, or never.
//!
//! Each key is searched separately. This is valid because no request touches two keys, and no lease is used with two
//! keys. `chaos/porcupine` compares the verdicts with those of Porcupine, the checker that etcd's own tests use.

mod model;
mod prepare;
mod search;
#[cfg(test)]
mod shared_key_tests;

use std::collections::BTreeMap;

use self::search::SearchOutcome;
use super::{History, HistoryCheckFindings, InconclusiveHistoryCheck, Operation, Request};
use crate::Violation;

const RULE_NAME: &str = "each key behaves like one register";

/// The step limit for one key's linearizability search. A search that reaches the limit neither passes nor fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SearchBudget {
    /// The search may take this many steps for each operation on the key, so a longer history gets a larger budget.
    pub steps_per_operation: usize,
}

impl Default for SearchBudget {
    fn default() -> Self {
        Self { steps_per_operation: 200 }
    }
}

impl SearchBudget {
    const MIN_OPERATIONS_TO_BUDGET_FOR: usize = 5_000;

    fn max_steps(self, operations: usize) -> usize {
        self.steps_per_operation.saturating_mul(operations.max(Self::MIN_OPERATIONS_TO_BUDGET_FOR))
    }
}

/// Checks that the history is linearizable, with the default limit on search effort. If the search for a key hits that
/// limit, the key is reported as a violation. Use [`check_operations_with_budget`] to have such keys reported as
/// undecided instead.
#[must_use]
pub fn check(history: &History) -> Vec<Violation> {
    check_operations_with_budget(&history.operations(), SearchBudget::default()).into_violations()
}

/// Checks that the operations on each key are linearizable. Requires every written value to be unique.
#[must_use]
pub fn check_operations_with_budget(
    operations: &[Operation],
    budget: SearchBudget,
) -> HistoryCheckFindings {
    let mut keys: BTreeMap<&str, Vec<&Operation>> = BTreeMap::new();
    for operation in operations {
        keys.entry(&operation.key).or_default().push(operation);
    }
    let mut findings = HistoryCheckFindings::default();
    for (key, operations) in keys {
        let reads = operations.iter().filter(|it| it.request == Request::Get).count();
        let writes = operations.len() - reads;
        let all = format!("the operations on key {key} (writes: {writes}, reads: {reads})");
        let steps = budget.max_steps(operations.len());
        let problem = prepare::build_linearizability_problem(&operations);
        match search::find_linearization(&problem, steps) {
            SearchOutcome::Linearizable => {}
            SearchOutcome::StuckAt(operation) => findings.violations.push(Violation {
                invariant: RULE_NAME,
                at: operation.ended,
                evidence: format!(
                    "{all} are not linearizable. No order of these operations explains etcd's \
                     response to {}",
                    operation.describe()
                ),
            }),
            SearchOutcome::OutOfBudget => findings.undecided.push(InconclusiveHistoryCheck {
                invariant: RULE_NAME,
                at: operations.iter().map(|it| it.ended).max().unwrap_or_default(),
                why: format!(
                    "the linearizability checker gave up after {steps} steps on {all}. To try \
                     another checker, export the recorded client requests with `scenarios run \
                     --history FILE`"
                ),
            }),
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::{RecordedPut, RecordedRead, example::*};

    fn count_violations(puts: Vec<RecordedPut>, reads: Vec<RecordedRead>) -> usize {
        check(&history_of(puts, reads)).len()
    }

    fn two_sequential_puts() -> Vec<RecordedPut> {
        vec![recorded_put("a", "1", (0, 10), Some(2)), recorded_put("a", "2", (20, 30), Some(3))]
    }

    #[test]
    fn sequential_operations_are_linearizable() {
        let reads = vec![
            recorded_read("a", (12, 15), 2, Some(("1", 2))),
            recorded_read("a", (40, 45), 3, Some(("2", 3))),
            recorded_read("b", (40, 45), 3, None),
        ];
        assert_eq!(count_violations(two_sequential_puts(), reads), 0);
    }

    #[test]
    fn stale_read_is_a_violation() {
        let stale = vec![recorded_read("a", (40, 45), 3, Some(("1", 2)))];
        assert_eq!(count_violations(two_sequential_puts(), stale), 1);
    }

    #[test]
    fn reads_during_a_write_never_go_from_new_to_old_value() {
        let first = recorded_put("a", "1", (0, 10), Some(2));
        let puts = || vec![first.clone(), recorded_put("a", "2", (20, 100), Some(3))];
        let old = recorded_read("a", (40, 45), 2, Some(("1", 2)));
        let new = |times| recorded_read("a", times, 3, Some(("2", 3)));
        assert_eq!(count_violations(puts(), vec![old.clone(), new((50, 55))]), 0);
        assert_eq!(count_violations(puts(), vec![new((30, 35)), old]), 1);
    }

    #[test]
    fn write_with_unknown_outcome_takes_effect_at_most_once() {
        let puts = vec![
            recorded_put("a", "1", (0, 10), Some(2)),
            recorded_put("a", "2", (20, 30), None),
            recorded_put("a", "3", (300, 310), Some(4)),
        ];
        let saw = |value, times| recorded_read("a", times, 9, Some((value, 2)));
        let late = vec![saw("1", (100, 105)), saw("2", (200, 205)), saw("3", (400, 405))];
        assert_eq!(count_violations(puts.clone(), late), 0);
        assert_eq!(count_violations(puts.clone(), vec![saw("3", (400, 405))]), 0);
        let twice = vec![saw("2", (200, 205)), saw("3", (400, 405)), saw("2", (500, 505))];
        assert_eq!(count_violations(puts, twice), 1);
    }

    #[test]
    fn an_acknowledged_write_that_vanishes_is_a_violation() {
        let puts = vec![recorded_put("a", "1", (0, 10), Some(2))];
        assert_eq!(count_violations(puts, vec![recorded_read("a", (20, 25), 2, None)]), 1);
    }

    #[test]
    fn reading_an_unwritten_value_is_a_violation() {
        let reads = vec![recorded_read("a", (20, 25), 2, Some(("x", 2)))];
        assert_eq!(count_violations(vec![], reads), 1);
    }

    #[test]
    fn a_stale_read_is_found_after_a_long_outage() {
        let unknown =
            (1..5_000).map(|it| recorded_put("a", &format!("u{it}"), (it * 10, it * 10 + 9), None));
        let mut puts = vec![recorded_put("a", "1", (0, 5), Some(2))];
        puts.extend(unknown.chain([recorded_put("a", "2", (60_000, 60_005), Some(9))]));
        let verify = |value| {
            let reads = vec![recorded_read("a", (60_010, 60_015), 9, Some((value, 2)))];
            let operations = history_of(puts.clone(), reads).operations();
            check_operations_with_budget(&operations, SearchBudget { steps_per_operation: 1 })
        };
        assert_eq!(verify("2"), HistoryCheckFindings::default());
        assert_eq!(verify("u77"), HistoryCheckFindings::default());
        let stale = verify("1");
        assert_eq!((stale.violations.len(), stale.undecided), (1, vec![]));
    }

    #[test]
    fn an_exhausted_budget_is_not_a_pass() {
        // Every subset of the concurrent writes has to be tried before the read is refuted.
        let puts =
            (0..24).map(|it| recorded_put("a", &it.to_string(), (0, 10), Some(2 + it))).collect();
        let history = history_of(puts, vec![recorded_read("a", (20, 25), 30, None)]);
        let budget = SearchBudget { steps_per_operation: 1 };
        let findings = check_operations_with_budget(&history.operations(), budget);
        assert_eq!((findings.violations.len(), findings.undecided.len()), (0, 1));
        let reported = findings.into_violations();
        assert!(reported[0].evidence.starts_with("could not decide"), "{reported:?}");
    }
}
