//! Checks that no acknowledged write is lost.
//!
//! Take a read of a key at revision R, and the last acknowledged write to that key at or before R. The read must return
//! the value of that write or a newer value.
//!
//! Source: etcd documentation, "KV API guarantees" (durability, strict serializability).

use std::collections::BTreeMap;

use super::History;
use crate::Violation;

const RULE_NAME: &str = "no acknowledged write is lost";

/// Returns a violation for each read that missed an acknowledged write. For example, a write is acknowledged at
/// revision 80, but a read at revision 90 returns an older value or no value.
#[must_use]
pub(crate) fn check(history: &History) -> Vec<Violation> {
    let mut written: BTreeMap<&str, BTreeMap<i64, &str>> = BTreeMap::new();
    for (put, revision) in history.acknowledged_puts() {
        written.entry(&put.key).or_default().insert(revision, &put.value);
    }
    let mut violations = Vec::new();
    for read in &history.reads {
        let Some(writes) = written.get(read.key.as_str()) else { continue };
        let Some((revision, value)) = writes.range(..=read.revision).next_back() else { continue };
        let seen = read.found.as_ref().map(|(_, revision)| *revision);
        if seen.is_none_or(|seen| seen < *revision) {
            let instead = read.found.as_ref().map_or("nothing".to_owned(), |(value, revision)| {
                format!("`{value}` (written at revision {revision})")
            });
            let evidence = format!(
                "a read of key {} at revision {} returned {instead}. The read missed the write of \
                 `{value}`, which was acknowledged at revision {revision}",
                read.key, read.revision
            );
            violations.push(Violation { invariant: RULE_NAME, at: read.ended, evidence });
        }
    }
    violations
}

#[cfg(test)]
mod tests {
    use super::{super::example::*, *};

    #[test]
    fn a_key_that_vanished_is_a_violation() {
        let puts = vec![recorded_put("a", "x", (0, 5), Some(4))];
        let lost = history_of(puts, vec![recorded_read("a", (6, 10), 9, None)]);
        assert!(check(&lost)[0].evidence.contains("returned nothing"), "{:?}", check(&lost));
    }

    #[test]
    fn an_older_value_is_a_violation() {
        let puts =
            vec![recorded_put("a", "x", (0, 5), Some(4)), recorded_put("a", "y", (5, 6), Some(6))];
        let reads = vec![recorded_read("a", (7, 10), 9, Some(("x", 4)))];
        assert_eq!(check(&history_of(puts, reads)).len(), 1);
    }

    #[test]
    fn a_read_of_an_earlier_revision_need_not_see_a_later_write() {
        let puts =
            vec![recorded_put("a", "x", (0, 5), Some(4)), recorded_put("a", "y", (5, 11), Some(6))];
        let reads = vec![recorded_read("a", (7, 10), 5, Some(("x", 4)))];
        assert_eq!(check(&history_of(puts, reads)), []);
    }
}
