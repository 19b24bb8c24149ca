//! Tracks which status fields the installed CRD lacks, judging by the writes that the API server has rejected.
//!
//! Fields are omitted in groups, not one by one. The oldest group includes `retentionPolicy`, whose absence shows a
//! restarted operator that other fields may be missing too (`validate::was_pruned_by_old_crd`).

use std::{
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use tokio::time::Instant;
use tracing::warn;

use crate::api::{EtcdClusterStatus, JoinStatus};

/// How long the operator omits status fields that an outdated CRD rejected, before it tries to write them again.
const CRD_RECHECK_INTERVAL: Duration = Duration::from_secs(60);

/// Tracks when the API server last rejected status fields that the installed CRD lacks.
#[derive(Default)]
pub(super) struct CrdCompatibility {
    /// When a status write last failed because the installed CRD lacks fields added after the operator's first release.
    post_first_release_fields: LastRejectedStatusWriteTime,
    /// The last time that a status write failed because the installed CRD lacks one of these newer fields:
    /// `recoveredAt`, `loggedRevision`, `restore` or `pendingApprovals`.
    restore_fields: LastRejectedStatusWriteTime,
    /// When a status write last failed while it had a field that [`remove_newest_fields`] removes.
    newest_fields: LastRejectedStatusWriteTime,
    /// When a status write last failed while it had `nextSteps` or `deadline`, which are newer still.
    next_steps: LastRejectedStatusWriteTime,
    /// When a status write last failed while it had `membershipChange` or `plannedRestart`, the newest of all.
    progress: LastRejectedStatusWriteTime,
}

impl CrdCompatibility {
    /// Whether the installed CRD is from the operator's first release, judging by a recently rejected status write.
    pub(super) fn is_crd_from_first_operator_release(&self) -> bool {
        self.post_first_release_fields.is_recent()
    }

    /// Whether the installed CRD lacks any of the status fields `recoveredAt`, `loggedRevision`, `restore` and
    /// `pendingApprovals`, judging by a recently rejected status write.
    pub(super) fn is_missing_restore_fields(&self) -> bool {
        self.restore_fields.is_recent()
    }

    pub(super) fn without_newest_fields_if_rejected(
        &self,
        mut status: EtcdClusterStatus,
    ) -> EtcdClusterStatus {
        if self.progress.is_recent() {
            (status.membership_change, status.planned_restart) = (None, None);
        }
        if self.next_steps.is_recent() {
            (status.next_steps, status.deadline) = (Vec::new(), None);
        }
        if self.newest_fields.is_recent() {
            remove_newest_fields(&mut status);
        }
        status
    }

    /// Returns `status` without its newest fields, so that a write that an outdated CRD rejected can be retried. Also
    /// records the rejection, so that the status of every cluster omits these fields, unless they are rarely set.
    pub(super) fn strip_rejected_fields(&self, status: &EtcdClusterStatus) -> EtcdClusterStatus {
        if status.membership_change.is_some() || status.planned_restart.is_some() {
            self.progress.record_rejection_and_warn_once();
            return EtcdClusterStatus {
                membership_change: None,
                planned_restart: None,
                ..status.clone()
            };
        }
        if !status.next_steps.is_empty() || status.deadline.is_some() {
            self.next_steps.record_rejection_and_warn_once();
            return EtcdClusterStatus { next_steps: Vec::new(), deadline: None, ..status.clone() };
        }
        let mut reduced = status.clone();
        remove_newest_fields(&mut reduced);
        if reduced != *status {
            self.newest_fields.record_rejection_and_warn_once();
            return reduced;
        }
        if !status.join.is_empty() {
            // `join` is rarely set. Recording this rejection would strip supported fields from every cluster.
            return EtcdClusterStatus { join: JoinStatus::default(), ..status.clone() };
        }
        let without_restore = status.clone().without_restore_fields();
        let (refused, reduced) = if without_restore != *status {
            (&self.restore_fields, without_restore)
        } else if let Some(reduced) = status.without_began_again_fields() {
            // `beganAgain` is rarely set. Recording this rejection would strip supported fields from every cluster.
            return reduced;
        } else {
            (&self.post_first_release_fields, status.clone().pruned_for_oldest_crd())
        };
        refused.record_rejection_and_warn_once();
        reduced
    }
}

fn remove_newest_fields(status: &mut EtcdClusterStatus) {
    (status.failure_tolerance, status.refused_volume_size) = (None, None);
    if let Some(continuous) = status.backup.as_mut().and_then(|it| it.continuous.as_mut()) {
        continuous.uninterrupted_since = None;
    }
}

#[derive(Default)]
struct LastRejectedStatusWriteTime(Mutex<Option<Instant>>);

impl LastRejectedStatusWriteTime {
    fn is_recent(&self) -> bool {
        self.lock().is_some_and(|at| at.elapsed() < CRD_RECHECK_INTERVAL)
    }

    fn record_rejection_and_warn_once(&self) {
        if self.lock().replace(Instant::now()).is_none() {
            warn!(
                "the CRD is older than this operator, so some status fields are omitted. Install \
                 the new CRD with \
                 `operator crd | kubectl apply --server-side --force-conflicts -f -`"
            );
        }
    }

    fn lock(&self) -> MutexGuard<'_, Option<Instant>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
