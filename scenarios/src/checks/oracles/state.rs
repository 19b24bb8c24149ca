//! The state that the general checks (oracles) keep while a randomly generated ("unscripted") scenario runs.

use std::{ops::RangeInclusive, sync::Arc, time::Duration};

use chaos::{
    Observation, Violation, faults::Fault, observation::ObservedCluster, targeting::FaultDamageKind,
};
use jiff::Timestamp;
use operator::{
    api::{FENCED_ANNOTATION, PAUSED_ANNOTATION},
    cluster::identity::RESTORE_ANNOTATION,
};
use parking_lot::Mutex;
use serde_json::Value;

use super::{
    durability::{PendingRecoveryRequests, RecoveryOutcomeEvidence},
    spec::SpecComplianceOracle,
};
use crate::{
    checks::{
        facts::restorable_times,
        lineage::{DataHistoryId, read_cluster_data_lineage},
    },
    client::{LOST_WRITE_CHECK_INTERVAL, write_ledger::ClientWriteLedger},
    inputs::INPUT_TABLE,
    scenario::UserAction,
};

/// The cluster counts as available to clients if a write sent within this period was acknowledged.
const AVAILABILITY_LOOKBACK_PERIOD: Duration = Duration::from_secs(3);

/// A restore request expires after it has been blocked (condition reason `RestorePending`) for this long. The test
/// fails if the operator starts an expired restore. The value comes from the operator's documentation.
const BLOCKED_RESTORE_EXPIRY_TIMEOUT: Duration = Duration::from_secs(10 * 60);

#[derive(Default)]
pub(crate) struct UnscriptedOracleState {
    /// A log of writes from a dedicated client, used to detect lost writes. `None` until the user creates a cluster.
    pub(crate) ledger: Option<Arc<Mutex<ClientWriteLedger>>>,
    pub(crate) requests: PendingRecoveryRequests,
    pub(crate) spec: SpecComplianceOracle,
    /// The EtcdCluster at the last observation; `null` while there is none.
    pub(crate) object: Arc<Value>,
    /// Identifies the cluster's current data: its UID, etcd cluster ID and quorum recovery count, from the last status.
    pub(crate) lineage: DataHistoryId,
    /// Whether a fault or the user has destroyed some data, and the cluster has not yet fully recovered from that.
    pub(crate) is_damaged: bool,
    /// Whether a fault has permanently removed an object from the backup store.
    pub(super) has_lost_backup: bool,
    /// Whether the in-place restore requested by the latest `restore` annotation is expected to succeed. True if the
    /// annotation names a backup or a time that the status promised, or if the cluster's status recommended the annotation.
    pub(super) is_in_place_restore_possible: bool,
    /// Whether an obstacle has stood in the way of that restore at any time.
    pub(super) was_restore_obstructed: bool,
    /// Whether `spec.bootstrap.restore` must succeed, because it selects data that is in the backup store.
    pub(crate) is_bootstrap_restore_possible: bool,
    /// The deadline for a pending restore to start. If the cluster's status still reports `RestorePending` at this
    /// time, the test treats the restore as rejected.
    restore_deadline: Option<Duration>,
    /// The newest etcd `(major, minor)` version that any member has run. An older etcd cannot restore a backup that was
    /// taken with this version.
    pub(super) newest_release: Option<(u16, u16)>,
    /// Whether the simulated user could not take a needed step in this world. Later expectations are then skipped.
    pub(crate) is_abandoned: bool,
    /// How many restores the user has withdrawn while the backups may have been unusable.
    pub(crate) failed_restores: u32,
    pub(crate) has_opened_mesh: bool,
    /// The times to which the status promised a restore at the last observation without a fault.
    pub(super) restorable_times: Option<RangeInclusive<Timestamp>>,
    /// The last attempt to create the cluster, if it failed after an outdated CRD, installed by a fault, had pruned
    /// fields from the spec. The user repeats it before the final expectations.
    pub(crate) rejected_creation: Option<UserAction>,
    /// Whether the user tried to save a member's database, and found none that is intact.
    pub(crate) has_found_no_copy: bool,
    pub(crate) has_skipped_check: bool,
    /// What the user has done to recover the cluster: advised commands, and recreating it.
    pub(crate) manual_steps: Vec<String>,
}

impl UnscriptedOracleState {
    /// One failed restore may have another cause than the backup, so the user tries twice.
    pub(crate) fn has_given_up_on_backups(&self) -> bool {
        self.failed_restores >= 2
    }

    /// See [`ClientWriteLedger::lost_period`].
    pub(crate) fn lost_writes(&self) -> Option<(Duration, bool)> {
        Some(self.ledger.as_ref()?.lock().lost_period(LOST_WRITE_CHECK_INTERVAL))
    }

    /// Returns when the most recent acknowledged write in the [`ClientWriteLedger`] was sent, as time since the run started.
    pub(crate) fn last_acked_write_sent_at(&self) -> Option<Duration> {
        Some(self.ledger.as_ref()?.lock().last_acknowledged()?.sent)
    }

    /// Returns when the last acknowledged write was sent, or `None` if it went to an earlier, deleted cluster.
    fn last_acked_write_sent_at_for_cluster(&self, cluster: &DataHistoryId) -> Option<Duration> {
        if !self.requests.has_request_for_deleted_predecessor(cluster) {
            return self.last_acked_write_sent_at();
        }
        Some(self.ledger.as_ref()?.lock().last_write_acked_by_cluster(&cluster.cluster_id)?.sent)
    }

    pub(crate) fn record_etcd_data_destroyed(&mut self) {
        self.is_damaged = true;
        self.requests.allow_any_write_loss();
    }

    pub(crate) fn record_fault(&mut self, fault: &Fault) {
        let definition = fault.definition();
        if definition.destroys_data {
            self.record_etcd_data_destroyed();
        }
        match definition.damage {
            Some(FaultDamageKind::StoreObject) => {
                self.has_lost_backup |= fault.duration().is_none();
                self.requests.allow_any_write_loss();
            }
            Some(FaultDamageKind::Schema) => self.spec.record_old_crd_installed(),
            _ => {}
        }
    }

    /// Whether the cluster has acknowledged a write within [`AVAILABILITY_LOOKBACK_PERIOD`].
    pub(crate) fn has_recent_acknowledged_write(&self, now: Duration) -> bool {
        self.last_acked_write_sent_at().is_some_and(|at| at + AVAILABILITY_LOOKBACK_PERIOD > now)
    }

    /// Whether the operator has rejected the requested restore. A rejected restore must never start.
    ///
    /// True if the reason of the `Degraded` condition is `RestoreRejected`, or has been `RestorePending` for too long.
    /// If the restore target is a future time or revision, `RestorePending` counts as a rejection immediately.
    fn is_restore_rejected(&mut self, observed: &Observation, now: Timestamp) -> bool {
        let reason = observed.resource.as_ref().and_then(degraded_reason);
        if reason != Some("RestorePending") {
            self.restore_deadline = None;
            return reason == Some("RestoreRejected");
        }
        let value = self.object["metadata"]["annotations"][RESTORE_ANNOTATION].as_str();
        let target =
            value.and_then(|it| it.split('/').nth(1)?.strip_prefix('@')).unwrap_or_default();
        let is_ahead = |to: i64| observed.member_statuses().all(|it| it.revision < to);
        let is_future = target.parse().is_ok_and(is_ahead)
            || target.parse().is_ok_and(|to: Timestamp| to > now);
        let grace = if is_future { Duration::ZERO } else { BLOCKED_RESTORE_EXPIRY_TIMEOUT };
        observed.at >= *self.restore_deadline.get_or_insert(observed.at + grace)
    }

    /// Whether the safety backup or the start of an in-place restore is impossible, for a cause that the manual names.
    pub(super) fn has_obstacle_to_restore(&self, observed: &Observation) -> bool {
        let (spec, annotations) = (&self.object["spec"], &self.object["metadata"]["annotations"]);
        let backup = &spec["backup"];
        let request = annotations[RESTORE_ANNOTATION].as_str().unwrap_or_default();
        let own_prefix =
            format!("{}-", self.object["metadata"]["name"].as_str().unwrap_or_default());
        let mut members = observed.resource.iter().flat_map(|it| it.member_names.values());
        let needs_safety_backup = !request.contains("/anyway");
        !INPUT_TABLE.has_simulated_backup_store(spec)
            || backup["encryption"].is_object() && backup["identitySecretRef"].is_null()
            || [PAUSED_ANNOTATION, FENCED_ANNOTATION].iter().any(|it| annotations[it].is_string())
            || needs_safety_backup && !has_quorum(observed)
            || request.split('/').next() != Some(&self.lineage.cluster_id)
            || !observed.external_pods.is_empty()
            || members.any(|name| !name.starts_with(&own_prefix))
            || observed.pods.iter().any(|it| it.volume_going)
    }

    /// Checks one observation of the cluster for lost writes and mishandled requests. `now` is the observation's time.
    pub(crate) fn check_observation(
        &mut self,
        observed: &Observation,
        has_fault: bool,
        now: Timestamp,
    ) -> Vec<Violation> {
        let resource = observed.resource.as_ref();
        let lineage = read_cluster_data_lineage(&self.object, &self.lineage, now);
        // Losses first: a request closes as soon as the ledger has seen its result.
        let losses = self.ledger.iter().flat_map(|ledger| ledger.lock().take_write_losses());
        let mut violations: Vec<_> =
            losses.filter_map(|it| self.requests.check_write_loss_is_allowed(&it)).collect();
        violations.extend(self.spec.find_spec_violation(observed, &self.object, has_fault));
        let is_running = |it: &ObservedCluster| {
            it.condition_status("Available") == Some(true)
                && !it.annotations.contains_key(PAUSED_ANNOTATION)
        };
        if resource.is_some() && self.object["status"]["clusterID"].is_string() {
            self.restorable_times = restorable_times(&self.object, now).filter(|_| !has_fault);
        }
        let has_request =
            resource.is_some_and(|it| it.annotations.contains_key(RESTORE_ANNOTATION));
        if has_request && !self.was_restore_obstructed {
            self.was_restore_obstructed = self.has_obstacle_to_restore(observed);
        }
        let rejects_restore = self.is_restore_rejected(observed, now);
        let last_write =
            self.last_acked_write_sent_at_for_cluster(lineage.as_ref().unwrap_or(&self.lineage));
        self.requests.update_request_states(&RecoveryOutcomeEvidence {
            at: observed.at,
            lineage: lineage.as_ref(),
            is_undisturbed: !has_fault && resource.is_some_and(is_running),
            restore: resource.and_then(|it| it.annotations.get(RESTORE_ANNOTATION)),
            rejects_restore,
            last_write,
        });
        if let Some(lineage) = lineage {
            self.lineage = lineage;
        }
        let releases = observed.member_statuses().map(|member| parse_major_minor(&member.version));
        self.newest_release = releases.fold(self.newest_release, Option::max);
        let is_settled = resource.is_some_and(|it| observed.check_converged(it.wanted).is_ok());
        let has_served_since = observed.destroyed.is_none_or(|at| {
            self.last_acked_write_sent_at() > Some(at + AVAILABILITY_LOOKBACK_PERIOD)
        });
        if is_settled
            && has_served_since
            && self.has_recent_acknowledged_write(observed.at)
            && !has_fault
        {
            (self.is_damaged, self.failed_restores) = (false, 0);
        }
        violations
    }
}

pub(super) fn has_quorum(observed: &Observation) -> bool {
    observed.member_statuses().any(|it| it.list.as_ref().is_some_and(|it| it.linearizable))
}

pub(super) fn parse_major_minor(version: &str) -> Option<(u16, u16)> {
    let mut numbers = version.split('.').map(str::parse);
    Some((numbers.next()?.ok()?, numbers.next()?.ok()?))
}

pub(super) fn degraded_reason(resource: &ObservedCluster) -> Option<&str> {
    let mut conditions = resource.conditions.iter();
    Some(&conditions.find(|it| it.kind == "Degraded" && it.holds == Some(true))?.reason)
}

pub(super) fn progressing_reason(resource: &ObservedCluster) -> Option<&str> {
    resource.conditions.iter().find(|it| it.kind == "Progressing").map(|it| it.reason.as_str())
}
