//! Checks that revisions respect real-time order.
//!
//! If operation B begins after operation A has ended, B must report a revision at least as high as A's. If B is a
//! write, its revision must be strictly higher.
//!
//! Source: linearizability (Herlihy and Wing 1990), applied to etcd's single global revision. The rule covers reads
//! too, because etcd reads are linearizable by default (etcd documentation, "KV API guarantees").

use std::time::Duration;

use super::History;
use crate::Violation;

const RULE_NAME: &str = "revisions never go back";

struct CompletedOperation {
    what: String,
    began: Duration,
    ended: Duration,
    revision: i64,
    writes: bool,
}

/// Checks that revisions follow real-time order. If operation A ended before operation B began, B's revision must not
/// be lower than A's. If B is a write, its revision must be higher. Returns a violation for each B that breaks this.
#[must_use]
pub(crate) fn check(history: &History) -> Vec<Violation> {
    let operations = completed_operations(history);
    let mut by_begin: Vec<&CompletedOperation> = operations.iter().collect();
    let mut by_end = by_begin.clone();
    by_begin.sort_by_key(|operation| operation.began);
    by_end.sort_by_key(|operation| operation.ended);
    let mut ended = by_end.into_iter().peekable();
    let mut highest: Option<&CompletedOperation> = None;
    let mut violations = Vec::new();
    for operation in by_begin {
        while let Some(before) = ended.next_if(|before| before.ended < operation.began) {
            if highest.is_none_or(|highest| before.revision > highest.revision) {
                highest = Some(before);
            }
        }
        let Some(before) = highest else { continue };
        let back = operation.revision < before.revision
            || (operation.writes && operation.revision == before.revision);
        if back {
            let problem = if operation.revision < before.revision {
                "went backwards"
            } else {
                "did not rise"
            };
            let evidence = format!(
                "etcd's store revision {problem}. First, {} completed at revision {}. Afterwards, \
                 {} got revision {}",
                before.what, before.revision, operation.what, operation.revision
            );
            violations.push(Violation { invariant: RULE_NAME, at: operation.ended, evidence });
        }
    }
    violations
}

fn completed_operations(history: &History) -> Vec<CompletedOperation> {
    let answered = history.operations().into_iter().filter_map(|operation| {
        Some(CompletedOperation {
            revision: operation.response.revision()?,
            what: operation.describe(),
            began: operation.began,
            ended: operation.ended,
            writes: operation.has_advanced_store_revision(),
        })
    });
    answered.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::{OperationOutcome, Request, example::*};

    #[test]
    fn a_read_behind_an_earlier_write_is_a_violation() {
        let puts = vec![recorded_put("a", "x", (0, 5), Some(4))];
        let reads = vec![recorded_read("b", (6, 10), 3, None)];
        let found = check(&history_of(puts, reads));
        assert_eq!(found.len(), 1);
        assert!(found[0].evidence.contains("a read of b got revision 3"), "{found:?}");
    }

    #[test]
    fn two_writes_never_share_a_revision() {
        let puts =
            vec![recorded_put("a", "x", (0, 5), Some(4)), recorded_put("a", "y", (6, 9), Some(4))];
        assert_eq!(check(&history_of(puts, vec![])).len(), 1);
    }

    #[test]
    fn a_delete_needs_a_new_revision_only_if_it_found_the_key() {
        let violations = |found: Option<&str>| {
            let response = OperationOutcome::Ok { revision: 4, found: found.map(str::to_owned) };
            let puts = vec![recorded_put("a", "x", (0, 5), Some(4))];
            let shared = vec![shared_operation((6, 9), Request::Delete, response)];
            check(&History { puts, shared, ..History::default() }).len()
        };
        assert_eq!([violations(None), violations(Some("y"))], [0, 1]);
    }

    #[test]
    fn operations_that_overlap_may_come_in_either_order() {
        let reads =
            vec![recorded_read("b", (6, 10), 3, None), recorded_read("b", (11, 12), 4, None)];
        let puts = vec![recorded_put("a", "x", (0, 8), Some(4))];
        assert_eq!(check(&history_of(puts, reads)), []);
    }
}
