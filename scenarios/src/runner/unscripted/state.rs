//! The state of the oracles during an unscripted run.

use std::{sync::Arc, time::Duration};

use chaos::{Observation, Violation, observation::ObservedCluster};
use jiff::Timestamp;
use operator::{api::PAUSED_ANNOTATION, cluster::identity::RESTORE_ANNOTATION};
use parking_lot::Mutex;
use serde_json::Value;

use crate::oracles::{
    durability::{DataLineage, RecoveryRequests, RequestObservation},
    ledger::Ledger,
    spec::SpecOracle,
};

/// The cluster counts as serving if its last acknowledged write was sent less than this long ago.
const RECENT_WRITE_PERIOD: Duration = Duration::from_secs(3);

/// The documented time for which the operator may still start a restore after it reports `RestorePending`.
const BLOCKED_RESTORE_GRACE_PERIOD: Duration = Duration::from_secs(10 * 60);

#[derive(Default)]
pub(in crate::runner) struct OracleState {
    /// The record of writes that detects data loss; `None` until the user creates a cluster.
    pub(super) ledger: Option<Arc<Mutex<Ledger>>>,
    pub(super) requests: RecoveryRequests,
    pub(super) spec: SpecOracle,
    /// The EtcdCluster at the last observation; `null` while there is none.
    pub(super) object: Arc<Value>,
    /// The cluster's UID, cluster ID and recovery count, as last shown in its status.
    pub(super) lineage: DataLineage,
    /// Whether a fault or the user has destroyed data since all members last agreed.
    pub(super) is_damaged: bool,
    /// Whether a fault has permanently removed an object from the backup store.
    pub(super) has_lost_backup: bool,
    /// Whether the last requested restore must succeed, because the backup store held its target.
    pub(super) is_restore_possible: bool,
    /// The time from which a restore that is still `RestorePending` counts as rejected.
    restore_deadline: Option<Duration>,
    /// The newest etcd `(major, minor)` version that any member has run. An older etcd cannot restore its backups.
    pub(super) newest_release: Option<(u16, u16)>,
    /// Whether to skip the remaining expectations, because the cluster is stuck through no fault of the operator.
    pub(super) is_finished: bool,
    /// The API server rejected the last attempt to create the cluster, after a fault had installed an older CRD.
    pub(super) is_creation_rejected: bool,
}

impl OracleState {
    /// Returns the send time of the last acknowledged write in the [`Ledger`].
    pub(super) fn last_write_time(&self) -> Option<Duration> {
        Some(self.ledger.as_ref()?.lock().last_acknowledged()?.sent)
    }

    pub(super) fn record_data_damage(&mut self) {
        self.is_damaged = true;
        self.requests.clear_min_revisions();
    }

    /// Whether the cluster has acknowledged a write within [`RECENT_WRITE_PERIOD`].
    pub(super) fn is_serving(&self, now: Duration) -> bool {
        self.last_write_time().is_some_and(|at| at + RECENT_WRITE_PERIOD > now)
    }

    /// Whether the requested restore counts as rejected, and so must not start. `RestoreRejected` counts immediately.
    /// `RestorePending` counts after a grace period, or immediately if the restore target is in the future.
    fn is_restore_rejected(&mut self, observed: &Observation, now: Timestamp) -> bool {
        let reason = observed.resource.as_ref().and_then(degraded_reason);
        if reason != Some("RestorePending") {
            self.restore_deadline = None;
            return reason == Some("RestoreRejected");
        }
        let value = self.object["metadata"]["annotations"][RESTORE_ANNOTATION].as_str();
        let target =
            value.and_then(|it| it.split('/').nth(1)?.strip_prefix('@')).unwrap_or_default();
        let is_future =
            target.parse().is_ok_and(|to: i64| observed.members().all(|it| it.revision < to))
                || target.parse().is_ok_and(|to: Timestamp| to > now);
        let grace = if is_future { Duration::ZERO } else { BLOCKED_RESTORE_GRACE_PERIOD };
        observed.at >= *self.restore_deadline.get_or_insert(observed.at + grace)
    }

    /// Checks an observation and returns any violations. `now` is its wall-clock time.
    pub(super) fn check_observation(
        &mut self,
        observed: &Observation,
        has_fault: bool,
        now: Timestamp,
    ) -> Vec<Violation> {
        let resource = observed.resource.as_ref();
        let lineage = lineage_from_status(&self.object, &self.lineage, now);
        // Losses first: a request closes as soon as the ledger has seen its result.
        let losses = self.ledger.iter().flat_map(|ledger| ledger.lock().take_losses());
        let mut violations: Vec<_> =
            losses.filter_map(|it| self.requests.check_loss(&it)).collect();
        violations.extend(self.spec.check(observed, &self.object, has_fault));
        let is_running = |it: &ObservedCluster| {
            it.condition("Available") == Some(true)
                && !it.annotations.contains_key(PAUSED_ANNOTATION)
        };
        let rejects_restore = self.is_restore_rejected(observed, now);
        self.requests.observe(&RequestObservation {
            at: observed.at,
            lineage: lineage.as_ref(),
            is_undisturbed: !has_fault && resource.is_some_and(is_running),
            restore: resource.and_then(|it| it.annotations.get(RESTORE_ANNOTATION)),
            rejects_restore,
            last_write: self.last_write_time(),
        });
        if let Some(lineage) = lineage {
            self.lineage = lineage;
        }
        let releases = observed.members().map(|member| parse_major_minor(&member.version));
        self.newest_release = releases.fold(self.newest_release, Option::max);
        let is_settled = resource.is_some_and(|it| observed.check_converged(it.wanted).is_ok());
        let has_served_since = observed
            .destroyed
            .is_none_or(|at| self.last_write_time() > Some(at + RECENT_WRITE_PERIOD));
        if is_settled && has_served_since && self.is_serving(observed.at) && !has_fault {
            self.is_damaged = false;
        }
        violations
    }
}

/// Reads the [`DataLineage`] from the EtcdCluster `object`. If the same EtcdCluster had another cluster ID or recovery
/// count in `before`, the new lineage starts at `now`.
fn lineage_from_status(
    object: &Value,
    before: &DataLineage,
    now: Timestamp,
) -> Option<DataLineage> {
    let mut lineage = DataLineage {
        uid: object["metadata"]["uid"].as_str()?.to_owned(),
        cluster_id: object["status"]["clusterID"].as_str()?.to_owned(),
        recoveries: object["status"]["recoveries"].as_u64().unwrap_or(0),
        since: before.since,
    };
    if lineage != *before {
        lineage.since = (lineage.uid == before.uid).then_some(now);
    }
    Some(lineage)
}

pub(super) fn parse_major_minor(version: &str) -> Option<(u16, u16)> {
    let mut numbers = version.split('.').map(str::parse);
    Some((numbers.next()?.ok()?, numbers.next()?.ok()?))
}

pub(super) fn degraded_reason(resource: &ObservedCluster) -> Option<&str> {
    let mut conditions = resource.conditions.iter();
    Some(&conditions.find(|it| it.kind == "Degraded" && it.holds == Some(true))?.reason)
}
