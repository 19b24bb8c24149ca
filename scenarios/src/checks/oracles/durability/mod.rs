//! Decides whether a loss of acknowledged writes was allowed.
//!
//! A loss is allowed only if all of these hold:
//! - The user requested a restore, a quorum recovery, a new cluster or the reuse of old volumes.
//! - The operator has not rejected that request.
//! - The lost writes are newer than the revision that had to be recovered from a surviving volume or the backup store.

use std::time::Duration;

use chaos::Violation;
use operator::cluster::identity::{RECOVER_QUORUM_ANNOTATION, USE_VOLUMES_ANNOTATION};

use self::DataRecoveryRequestKind::{NewCluster, QuorumRecovery, Restore, ReuseVolumes};
use crate::{checks::lineage::DataHistoryId, client::write_ledger::AcknowledgedWriteLoss};

const NO_UNREQUESTED_LOSS_INVARIANT: &str =
    "acknowledged writes are lost only at the user's request";
const REJECTION_IS_FINAL_INVARIANT: &str = "a rejected request never takes effect later";

/// How long a restore or recovery request must look rejected before the test treats it as rejected. This gives the
/// operator time to finish a check or retry. A fault resets the timer.
const REJECTION_CONFIRMATION_DELAY: Duration = Duration::from_secs(20);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DataRecoveryRequestKind {
    /// A recovery from quorum loss, requested with the `recover-quorum` annotation.
    QuorumRecovery,
    /// An in-place restore from a backup, requested with the `restore` annotation.
    Restore,
    /// A new EtcdCluster in place of a deleted one.
    NewCluster,
    /// Reuse of a deleted cluster's volumes, requested with the `use-volumes` annotation.
    ReuseVolumes,
}

/// The name of this invariant: a recovery or restore keeps every write that a surviving volume or backup still has.
pub(crate) const NO_AVOIDABLE_WRITE_LOSS_INVARIANT: &str =
    "a recovery or restore keeps the writes that it can reach";

impl DataRecoveryRequestKind {
    /// Completes the sentence "data was lost ...".
    fn name(self) -> &'static str {
        match self {
            Self::QuorumRecovery => "in a quorum recovery",
            Self::Restore => "in an in-place restore",
            Self::NewCluster => "when a backup was restored into a new cluster",
            Self::ReuseVolumes => "when a new cluster reused old volumes",
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RevisionThatMustSurvive {
    pub(crate) revision: i64,
    /// Why this revision must survive. Violation messages say "although {because} {revision}".
    pub(crate) because: &'static str,
}

#[derive(Clone, Debug)]
pub(crate) struct RecoveryRequest {
    kind: DataRecoveryRequestKind,
    /// The annotation value with which the user made this request, or a short description if there is no such value.
    /// Violation messages quote it.
    value: String,
    floor: Option<RevisionThatMustSurvive>,
    lineage_at_request: DataHistoryId,
    looks_rejected_since: Option<Duration>,
    rejected_at: Option<Duration>,
    /// Whether the user has withdrawn a restore request by changing or removing the `restore` annotation.
    is_withdrawn: bool,
    /// When the EtcdCluster status first showed that the operator had carried out this request.
    done_at: Option<Duration>,
}

impl RecoveryRequest {
    pub(crate) fn new(
        kind: DataRecoveryRequestKind,
        value: String,
        floor: Option<RevisionThatMustSurvive>,
        lineage_at_request: DataHistoryId,
    ) -> Self {
        Self {
            kind,
            value,
            floor,
            lineage_at_request,
            looks_rejected_since: None,
            rejected_at: None,
            is_withdrawn: false,
            done_at: None,
        }
    }

    /// Returns a sentence that names the annotation, scenario line or spec field with which the user made this request.
    fn describe_source(&self) -> String {
        let value = &self.value;
        let (operation, key) = match self.kind {
            QuorumRecovery => ("recovery", RECOVER_QUORUM_ANNOTATION),
            ReuseVolumes => ("reuse", USE_VOLUMES_ANNOTATION),
            // The value of a restore request is either an annotation value or a scenario line.
            Restore => return format!("The user had requested the restore with `{value}`"),
            NewCluster => return format!("The user had configured the restore in `{value}`"),
        };
        format!("The user had requested the {operation} with the annotation `{key}={value}`")
    }

    fn has_taken_effect(&self, current: &DataHistoryId) -> bool {
        let before = &self.lineage_at_request;
        let is_replaced = current.uid != before.uid || current.cluster_id != before.cluster_id;
        match self.kind {
            QuorumRecovery => is_replaced || current.recoveries > before.recoveries,
            Restore | NewCluster | ReuseVolumes => is_replaced,
        }
    }

    fn appears_rejected(&self, observation: &RecoveryOutcomeEvidence<'_>) -> bool {
        observation.is_undisturbed
            && match self.kind {
                // An approval applies to one outage, and the cluster is available.
                QuorumRecovery => true,
                Restore => observation.rejects_restore || self.is_withdrawn,
                NewCluster | ReuseVolumes => false,
            }
    }

    fn may_still_take_effect(&self) -> bool {
        self.rejected_at.is_none() || self.kind == Restore && !self.is_withdrawn
    }

    fn allows_loss(&self, loss: &AcknowledgedWriteLoss) -> bool {
        self.floor.is_none_or(|floor| loss.oldest.revision > floor.revision)
    }
}

/// The observed facts that show whether the operator has carried out or rejected a restore or recovery request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RecoveryOutcomeEvidence<'a> {
    pub(crate) at: Duration,
    /// Identifies the data that the cluster now holds. `None` while the status has no cluster ID.
    pub(crate) lineage: Option<&'a DataHistoryId>,
    /// Whether the cluster is available and not paused, and no fault is active.
    pub(crate) is_undisturbed: bool,
    pub(crate) restore: Option<&'a String>,
    /// Whether the `Degraded` condition says that the restore cannot start.
    pub(crate) rejects_restore: bool,
    /// When the most recent acknowledged write was sent. `None` if that write went to an earlier EtcdCluster, which the
    /// user has since deleted.
    pub(crate) last_write: Option<Duration>,
}

/// The user's unfinished requests for a restore, a quorum recovery or another [`DataRecoveryRequestKind`]. The operator may
/// discard acknowledged writes to carry them out.
#[derive(Debug, Default)]
pub(crate) struct PendingRecoveryRequests(Vec<RecoveryRequest>);

impl PendingRecoveryRequests {
    pub(crate) fn add(&mut self, request: RecoveryRequest) {
        if request.kind == ReuseVolumes && request.floor.is_some() {
            self.0.retain(|it| it.kind != NewCluster);
        }
        self.0.push(request);
    }

    /// Whether a restore or recovery that the user requested may still take effect and discard acknowledged writes.
    pub(crate) fn may_still_discard_writes(&self) -> bool {
        self.0.iter().any(RecoveryRequest::may_still_take_effect)
    }

    pub(crate) fn has_pending_restore(&self) -> bool {
        let mut restores = self.0.iter().filter(|it| it.kind == Restore);
        restores.any(|it| it.done_at.is_none() && it.may_still_take_effect())
    }

    /// Whether any unfinished restore or recovery request was made for an earlier, deleted EtcdCluster with the same
    /// name as `cluster`.
    pub(crate) fn has_request_for_deleted_predecessor(&self, cluster: &DataHistoryId) -> bool {
        self.0.iter().any(|it| it.lineage_at_request.uid != cluster.uid)
    }

    /// Allows the pending restores and recoveries to lose any number of writes. Called when data is destroyed, because
    /// the writes that those operations were expected to recover may no longer exist anywhere.
    pub(crate) fn allow_any_write_loss(&mut self) {
        self.0.iter_mut().for_each(|it| it.floor = None);
    }

    /// Marks each request as rejected or carried out if `observation` shows that, and drops finished requests.
    pub(crate) fn update_request_states(&mut self, observation: &RecoveryOutcomeEvidence<'_>) {
        for request in &mut self.0 {
            request.is_withdrawn = observation.restore != Some(&request.value);
            if observation.lineage.is_some_and(|now| request.has_taken_effect(now)) {
                request.done_at.get_or_insert(observation.at);
            }
            if request.done_at.is_some() || !request.appears_rejected(observation) {
                request.looks_rejected_since = None;
                continue;
            }
            let since = *request.looks_rejected_since.get_or_insert(observation.at);
            if observation.at >= since + REJECTION_CONFIRMATION_DELAY {
                request.rejected_at.get_or_insert(since);
            }
        }
        // A loss is detected only at the next write. Keep a finished request until that write is acknowledged, so that
        // the request can still permit the loss.
        self.0.retain(|it| it.done_at.is_none() || observation.last_write <= it.done_at);
    }

    /// Returns a violation unless the user has requested a restore or recovery that permits this loss of writes.
    pub(crate) fn check_write_loss_is_allowed(
        &self,
        loss: &AcknowledgedWriteLoss,
    ) -> Option<Violation> {
        let mut accepted = self.0.iter().filter(|it| it.rejected_at.is_none());
        if accepted.clone().any(|it| it.allows_loss(loss)) {
            return None;
        }
        // Fuzzing groups failures by their first words, so the wording must not depend on the count.
        let lost = format!(
            "Lost writes: {} (revisions {} to {})",
            loss.count, loss.oldest.revision, loss.newest.revision
        );
        let below_floor = accepted.next_back().and_then(|it| Some((it, it.floor?)));
        let rejected = self.0.iter().rev().find_map(|it| Some((it, it.rejected_at?)));
        let (invariant, evidence) = match (below_floor, rejected) {
            (Some((request, RevisionThatMustSurvive { revision, because })), _) => {
                let evidence = format!(
                    "acknowledged data was lost {}, although {because} {revision}. {lost}. {}",
                    request.kind.name(),
                    request.describe_source()
                );
                (NO_AVOIDABLE_WRITE_LOSS_INVARIANT, evidence)
            }
            (None, Some((request, since))) => (
                REJECTION_IS_FINAL_INVARIANT,
                format!(
                    "acknowledged data was lost {} that should not have run. {}. That request was \
                     rejected or withdrawn {} s before the loss. {lost}",
                    request.kind.name(),
                    request.describe_source(),
                    loss.at.saturating_sub(since).as_secs()
                ),
            ),
            (None, None) => (
                NO_UNREQUESTED_LOSS_INVARIANT,
                format!(
                    "acknowledged data was lost, although the user had not requested a \
                     restore or recovery. {lost}"
                ),
            ),
        };
        Some(Violation { invariant, at: loss.at, evidence })
    }
}

#[cfg(test)]
mod tests;
