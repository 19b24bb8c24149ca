//! Checks the responses of one watch on all keys, as they arrive.
//!
//! Source: etcd documentation, "KV API guarantees". A watch is ordered, unique, reliable, atomic, resumable and
//! bookmarkable. Every revision changes at least one key, so a watch on all keys must deliver consecutive revisions.

use std::collections::{BTreeMap, BTreeSet};

pub(crate) struct WatchEvent {
    pub(crate) key: String,
    pub(crate) revision: i64,
    /// The number of puts since the key was created, or 0 for a delete.
    pub(crate) version: i64,
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum WatchViolation {
    #[error("a watch that starts at revision {start} delivered revision {delivered} first")]
    WrongStart { start: i64, delivered: i64 },
    #[error("a watch went back from revision {last} to revision {delivered}")]
    WentBack { last: i64, delivered: i64 },
    #[error("a watch skipped from revision {last} to revision {delivered}")]
    Skipped { last: i64, delivered: i64 },
    #[error("a watch delivered key {key} twice in revision {revision}")]
    Duplicate { key: String, revision: i64 },
    #[error("a watch missed a put or delete of key {key} before revision {revision}")]
    MissedChange { key: String, revision: i64 },
    #[error(
        "a watch reported progress to revision {reported}, but its events end at revision {last}"
    )]
    WrongProgress { last: i64, reported: i64 },
}

pub(crate) struct WatchOrderCheck {
    start: i64,
    next: i64,
    /// The version in each key's latest event.
    versions: BTreeMap<String, i64>,
}

impl WatchOrderCheck {
    pub(crate) fn starting_at(revision: i64) -> Self {
        Self { start: revision, next: revision, versions: BTreeMap::new() }
    }

    pub(crate) fn next_revision(&self) -> i64 {
        self.next
    }

    pub(crate) fn delivered_revisions(&self) -> i64 {
        self.next - self.start
    }

    /// Checks the events of one response, which must hold whole revisions.
    pub(crate) fn check_events(&mut self, events: &[WatchEvent]) -> Result<(), WatchViolation> {
        for changes in events.chunk_by(|one, other| one.revision == other.revision) {
            let (start, last, delivered) = (self.start, self.next - 1, changes[0].revision);
            match delivered {
                _ if delivered == self.next => self.next += 1,
                _ if self.next == start => {
                    return Err(WatchViolation::WrongStart { start, delivered });
                }
                _ if delivered <= last => return Err(WatchViolation::WentBack { last, delivered }),
                _ => return Err(WatchViolation::Skipped { last, delivered }),
            }
            self.check_changes_of_one_revision(changes)?;
        }
        Ok(())
    }

    fn check_changes_of_one_revision(
        &mut self,
        changes: &[WatchEvent],
    ) -> Result<(), WatchViolation> {
        let mut keys = BTreeSet::new();
        for WatchEvent { key, revision, version } in changes {
            let (key, revision) = (key.clone(), *revision);
            if !keys.insert(key.clone()) {
                return Err(WatchViolation::Duplicate { key, revision });
            }
            let follows = |before: i64| *version == before + 1 || *version == 0 && before > 0;
            if !self.versions.insert(key.clone(), *version).is_none_or(follows) {
                return Err(WatchViolation::MissedChange { key, revision });
            }
        }
        Ok(())
    }

    /// Checks a progress notification, which promises that all events up to revision `reported` were delivered.
    pub(crate) fn check_progress(&self, reported: i64) -> Result<(), WatchViolation> {
        let last = self.next - 1;
        // A member that is catching up can be behind the start revision.
        if reported > last || reported < last && self.next > self.start {
            return Err(WatchViolation::WrongProgress { last, reported });
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::{WatchViolation::*, *};

    /// Checks responses of `(key, revision, version)` events on a watch that starts at revision 5.
    fn check(responses: &[&[(&str, i64, i64)]]) -> Result<WatchOrderCheck, WatchViolation> {
        let mut watch = WatchOrderCheck::starting_at(5);
        for response in responses {
            let event = |&(key, revision, version): &(&str, i64, i64)| WatchEvent {
                key: key.to_owned(),
                revision,
                version,
            };
            watch.check_events(&response.iter().map(event).collect::<Vec<_>>())?;
        }
        Ok(watch)
    }

    #[test]
    fn consecutive_revisions_pass() {
        let watch = check(&[&[("a", 5, 7), ("a", 6, 0), ("b", 6, 0)], &[("a", 7, 1), ("a", 8, 2)]]);
        assert_eq!(watch.map(|it| it.next_revision()), Ok(9));
    }

    #[test]
    fn a_revision_out_of_sequence_is_a_violation() {
        let error = |responses: &[&[_]]| check(responses).err();
        assert_eq!(error(&[&[("a", 4, 1)]]), Some(WrongStart { start: 5, delivered: 4 }));
        assert_eq!(error(&[&[("a", 6, 1)]]), Some(WrongStart { start: 5, delivered: 6 }));
        assert_eq!(error(&[&[("a", 5, 1), ("b", 7, 1)]]), Some(Skipped { last: 5, delivered: 7 }));
        let split = error(&[&[("a", 5, 1)], &[("b", 5, 1)]]);
        assert_eq!(split, Some(WentBack { last: 5, delivered: 5 }));
    }

    #[test]
    fn a_repeated_or_missing_event_within_a_revision_is_a_violation() {
        let key = || "a".to_owned();
        let twice = check(&[&[("a", 5, 1), ("a", 5, 1)]]).err();
        assert_eq!(twice, Some(Duplicate { key: key(), revision: 5 }));
        for (before, after) in [(1, 1), (1, 3), (0, 0), (0, 2)] {
            let missed = check(&[&[("a", 5, before), ("b", 6, 0), ("a", 7, after)]]).err();
            assert_eq!(missed, Some(MissedChange { key: key(), revision: 7 }));
        }
    }

    #[test]
    fn progress_must_match_the_last_event() {
        let accepted =
            |watch: WatchOrderCheck| [3, 4, 5, 6].map(|it| watch.check_progress(it).is_ok());
        assert_eq!(check(&[&[("a", 5, 1)]]).map(accepted), Ok([false, false, true, false]));
        assert_eq!(check(&[]).map(accepted), Ok([true, true, false, false]));
    }
}
