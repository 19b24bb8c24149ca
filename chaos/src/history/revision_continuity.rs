//! Checks that revisions do not go backwards across a restore from a backup.
//!
//! Source: etcd documentation, "Disaster recovery": a restore must bump the revision above all that clients have seen.
//! Otherwise watchers and Kubernetes controller caches mistake new changes for old ones (etcd #16028).

use super::History;
use crate::Violation;

const RULE_NAME: &str = "revisions keep rising after a restore";

/// Returns a violation if the revision went backwards across a restore. No response may have a revision below
/// [`History::after`], the revision that clients had seen before the restore.
#[must_use]
pub(crate) fn check(history: &History) -> Vec<Violation> {
    let operations = history.operations();
    let answers =
        operations.iter().filter_map(|it| Some((it.ended, &it.key, it.response.revision()?)));
    let back = answers.filter(|(_, _, revision)| *revision < history.after);
    let first = back.min_by_key(|(ended, _, _)| *ended);
    let Some((at, key, revision)) = first else { return Vec::new() };
    let evidence = format!(
        "the revision went backwards: a response for key {key} had revision {revision}, although \
         clients had already seen revision {}",
        history.after
    );
    vec![Violation { invariant: RULE_NAME, at, evidence }]
}

#[cfg(test)]
mod tests {
    use super::{super::example::*, *};

    #[test]
    fn a_smaller_revision_than_before_is_a_violation() {
        let puts = || vec![recorded_put("a", "x", (0, 5), Some(40))];
        let reads = || vec![recorded_read("a", (6, 10), 41, None)];
        let after = |after| History { after, ..history_of(puts(), reads()) };
        assert_eq!(check(&after(0)), []);
        assert_eq!(check(&after(40)), []);
        let back = check(&after(41));
        assert!(back[0].evidence.contains("revision 40"), "{back:?}");
    }
}
