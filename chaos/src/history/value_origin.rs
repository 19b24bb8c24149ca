//! Checks that every value that a client reads from etcd comes from a recorded write.
//!
//! That write must be to the same key and must have begun before the read ended. Its revision must equal the revision
//! that the read reports for the value.
//!
//! Source: the register model of etcd's robustness tests (`tests/robustness/model`).

use std::collections::BTreeMap;

use super::{History, RecordedPut};
use crate::Violation;

const RULE_NAME: &str = "no value out of thin air";

/// Returns a violation for each read that returned a value that no recorded write can explain.
#[must_use]
pub(crate) fn check(history: &History) -> Vec<Violation> {
    let written: BTreeMap<&str, &RecordedPut> =
        history.puts.iter().map(|put| (put.value.as_str(), put)).collect();
    let mut violations = Vec::new();
    for read in &history.reads {
        let Some((value, revision)) = &read.found else { continue };
        let problem = match written.get(value.as_str()) {
            None => Some("which no client wrote".to_owned()),
            Some(put) if put.key != read.key => {
                Some(format!("but that value was written to {}, a different key", put.key))
            }
            Some(put) if put.began > read.ended => {
                Some("but that value was written later, after the read had finished".to_owned())
            }
            Some(put) => put.acknowledged.filter(|known| known != revision).map(|known| {
                format!(
                    "with mod_revision {revision}, but no client wrote that value at that \
                     revision. The write of that value was acknowledged at revision {known}"
                )
            }),
        };
        if let Some(problem) = problem {
            let evidence = format!("a read of key {} returned `{value}`, {problem}", read.key);
            violations.push(Violation { invariant: RULE_NAME, at: read.ended, evidence });
        }
    }
    violations
}

#[cfg(test)]
mod tests {
    use super::{super::example::*, *};
    use crate::history::RecordedRead;

    fn assert_violation(puts: Vec<RecordedPut>, read: RecordedRead, why: &str) {
        let found = check(&history_of(puts, vec![read]));
        assert!(found.iter().any(|it| it.evidence.contains(why)), "{found:?}");
    }

    #[test]
    fn unwritten_value_is_a_violation() {
        assert_violation(vec![], recorded_read("a", (0, 10), 5, Some(("x", 4))), "no client wrote");
    }

    #[test]
    fn a_value_under_another_key_is_a_violation() {
        let puts = vec![recorded_put("b", "x", (0, 5), Some(4))];
        assert_violation(puts, recorded_read("a", (6, 10), 5, Some(("x", 4))), "written to b");
    }

    #[test]
    fn a_value_from_the_future_is_a_violation() {
        let puts = vec![recorded_put("a", "x", (20, 25), Some(4))];
        assert_violation(puts, recorded_read("a", (6, 10), 5, Some(("x", 4))), "written later");
    }

    #[test]
    fn a_write_that_moved_to_another_revision_is_a_violation() {
        let puts = vec![recorded_put("a", "x", (0, 5), Some(4))];
        assert_violation(puts, recorded_read("a", (6, 10), 9, Some(("x", 7))), "at revision 4");
    }

    #[test]
    fn a_write_of_unknown_outcome_may_be_read() {
        let puts = vec![recorded_put("a", "x", (0, 5), None)];
        let reads = vec![recorded_read("a", (6, 10), 9, Some(("x", 7)))];
        assert_eq!(check(&history_of(puts, reads)), []);
    }
}
