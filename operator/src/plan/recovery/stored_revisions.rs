//! The revisions that the operator knows to be in the backup store, for comparison with the surviving members.

use jiff::Timestamp;

use crate::{
    observe::Observed,
    plan::{QuorumLoss, Survivor},
    restorable::{RestorableRevisions, RevisionsInBackupsAndVolumes},
    validate::Desired,
};

/// Returns a surviving voter whose revision is higher than any that is known to be in the backup store.
pub(in crate::plan) fn survivor_ahead_of_backup_store(
    desired: &Desired,
    observed: &Observed,
    now: Timestamp,
) -> Option<Survivor> {
    let stored = highest_revision_in_backup_store(observed);
    let mut survivors = QuorumLoss::from_observed(desired, observed, now).survivors.into_iter();
    survivors.find(|it| observed.revision_from_metrics(it.ordinal) > stored)
}

pub(super) fn highest_revision_in_backup_store(observed: &Observed) -> Option<i64> {
    RestorableRevisions::from_backups_and_volumes(etcd_revisions_in_backup_store(observed))
        .highest_revision_in_store()
}

/// Returns the revisions known to be in the backup store, ignoring backups from before the last quorum recovery.
pub(super) fn etcd_revisions_in_backup_store(observed: &Observed) -> RevisionsInBackupsAndVolumes {
    // A backup from before the last recovery may have a higher revision, but lacks every write since.
    let is_current = |time| !may_have_recovered_since(observed, Some(time));
    let latest = observed.latest_backup();
    let snapshot = latest.filter(|it| it.time.is_some_and(is_current)).and_then(|it| it.revision);
    // The agent reports how far it can restore from the store, so that revision counts like a snapshot. Without a store
    // in the spec, the log cannot be restored.
    let logged = observed.logged_revision.filter(|_| observed.backups.is_some());
    RevisionsInBackupsAndVolumes {
        snapshots: snapshot.into_iter().chain(logged).collect(),
        ..RevisionsInBackupsAndVolumes::default()
    }
}

/// Whether the cluster may have had a quorum recovery at or after `time`. With `None`, any recovery counts.
pub(super) fn may_have_recovered_since(observed: &Observed, time: Option<Timestamp>) -> bool {
    let status = &observed.status;
    status.recoveries > 0 && status.recovered_at.as_ref().is_none_or(|it| time <= Some(it.0))
}

/// Whether the operator knows the newest revision in the continuous backup. Also true if continuous backup is off.
pub(super) fn is_newest_archived_revision_known(observed: &Observed) -> bool {
    observed.logged_revision.is_some()
        || observed.backups.as_ref().is_none_or(|it| it.options.continuous.is_none())
}
