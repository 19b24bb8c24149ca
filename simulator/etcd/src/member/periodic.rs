//! A member's periodic work: Raft ticks, cluster version updates and lease expiry. [`super::ticks`] schedules the
//! ticks.
//!
//! Invariants: only the leader decides the cluster version and expires leases, both through the Raft log.

use std::{collections::BTreeMap, time::Duration};

use etcd_client::proto::PbLeaseRevokeRequest;

use super::Member;
use crate::{command::Op, config::Config, failure::Failure, version::Version};

pub(super) const VERSION_CHECK_INTERVAL: Duration = Duration::from_secs(4);
const LEASE_CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// Cluster version assumed until the versions of all members are known.
const MIN_CLUSTER_VERSION: Version = Version::new(3, 0, 0);
const MIN_STORAGE_VERSION: Version = Version::new(3, 5, 0);

impl Member {
    /// Advances Raft by one heartbeat interval and runs any periodic work that is due.
    pub(super) fn tick(&mut self, now: Duration) {
        if self.should_tick_raft(now) {
            self.raft.tick();
        }
        self.retry_overdue_reads(now);
        self.waiting.retain(|_, sender| !sender.is_closed());
        if self.ticks.is_due(VERSION_CHECK_INTERVAL) {
            self.update_storage_version();
        }
        if self.is_leader() {
            if self.ticks.is_due(VERSION_CHECK_INTERVAL) {
                self.propose_cluster_version();
            }
            if self.ticks.is_due(LEASE_CHECK_INTERVAL) {
                self.revoke_expired_leases(now);
            }
        }
        self.advance(now);
    }

    /// Fast-forwards the election timer until only `remaining_ticks` are left. etcd does so to hasten the first
    /// election. At least one tick must remain.
    pub(crate) fn advance_election_timer(&mut self, remaining_ticks: usize) {
        for _ in remaining_ticks..self.config.election_ticks() {
            self.raft.tick();
        }
    }

    pub(crate) fn connected_peer_count(&self) -> usize {
        self.links.len()
    }

    /// Returns the (remaining, granted) TTL of lease `id` in seconds. Returns `None` if the lease does not exist, or if
    /// this member is not the leader: only the leader tracks expiry.
    pub(crate) fn lease_ttls(&self, id: i64, now: Duration) -> Option<(i64, i64)> {
        let granted = *self.state.leases.get(&id)?;
        let left = self.leases.deadlines.get(&id)?.saturating_sub(now);
        Some((i64::try_from(left.as_secs()).unwrap_or(i64::MAX), granted))
    }

    /// Generates a lease ID, for grant requests that do not specify one.
    pub(crate) fn generate_lease_id(&mut self) -> i64 {
        (self.allocate_request_id() >> 1).cast_signed()
    }

    pub(crate) fn min_lease_ttl_seconds(&self) -> i64 {
        self.leases.min_ttl
    }

    pub(crate) fn renew_lease(&mut self, id: i64, now: Duration) -> Result<i64, Failure> {
        if !self.is_leader() {
            return Err(Failure::NotLeader);
        }
        let granted = *self.state.leases.get(&id).ok_or(Failure::LeaseNotFound)?;
        self.leases.reset_deadline(id, granted, now);
        Ok(granted)
    }

    pub(super) fn cluster_version(&self) -> Option<Version> {
        self.state.cluster_version.as_ref()?.parse().ok()
    }

    /// Sets the database's storage version to the cluster version. This runs on a timer, so after the cluster version
    /// changes, the storage version lags until the next run.
    fn update_storage_version(&mut self) {
        let format = self.cluster_version();
        let format = format
            .filter(|format| self.version_quirks().tells_storage && *format >= MIN_STORAGE_VERSION);
        if format.is_some() && format != self.format {
            self.format = format;
            self.dir.update(|dir| dir.format = format);
        }
    }

    /// Proposes a new cluster version if the current one is out of date. Normally, the cluster version rises to the
    /// lowest version that any member runs. During a downgrade, it drops to the downgrade's target.
    pub(super) fn propose_cluster_version(&mut self) {
        let current = self.cluster_version();
        let target = self.state.downgrade.as_ref();
        if let Some(target) = target.and_then(|text| text.parse::<Version>().ok()) {
            let latest = self.all_member_versions().and_then(|all| all.into_iter().max());
            if current.is_some_and(|current| current > target) {
                drop(self.propose(Op::ClusterVersion(target.to_string())));
            } else if latest == Some(target) {
                // All members run the target version, so the downgrade is complete.
                drop(self.propose(Op::Downgrade(String::new())));
            }
            return;
        }
        let oldest = self.all_member_versions().and_then(|all| all.into_iter().min());
        let decided = match (current, oldest) {
            (None, oldest) => oldest.unwrap_or(MIN_CLUSTER_VERSION),
            (Some(current), Some(oldest)) if oldest > current => oldest,
            (Some(_), _) => return,
        };
        // The result is not needed: the next check proposes again if this proposal is lost.
        drop(self.propose(Op::ClusterVersion(decided.to_string())));
    }

    /// Returns the etcd versions of all members, or `None` if any is unknown.
    fn all_member_versions(&self) -> Option<Vec<Version>> {
        let versions = self.state.members.ids().map(|id| {
            if id == self.id { Some(self.version) } else { self.links.get(&id).map(|l| l.version) }
        });
        versions.map(|version| version.map(Version::to_cluster_version)).collect()
    }

    fn revoke_expired_leases(&mut self, now: Duration) {
        for id in self.leases.expired_ids(now) {
            // If this proposal is lost, the next expiry check repeats it.
            drop(self.propose(Op::LeaseRevoke(PbLeaseRevokeRequest { id })));
        }
    }
}

/// Lease expiry deadlines. As in etcd, only the leader tracks them.
#[derive(Debug)]
pub(super) struct LeaseDeadlines {
    min_ttl: i64,
    leads: bool,
    deadlines: BTreeMap<i64, Duration>,
}

impl LeaseDeadlines {
    pub(super) fn new(config: &Config) -> Self {
        let min_ttl = (config.election * 3 / 2).as_secs_f64().ceil();
        #[expect(clippy::cast_possible_truncation, reason = "an election takes at most 50 s")]
        Self { min_ttl: min_ttl as i64, leads: false, deadlines: BTreeMap::new() }
    }

    /// Resets the deadlines after a leadership change. A new leader restarts every lease with its full TTL.
    pub(super) fn on_role_change(
        &mut self,
        is_leader: bool,
        leases: &BTreeMap<i64, i64>,
        now: Duration,
    ) {
        self.leads = is_leader;
        self.deadlines.clear();
        if is_leader {
            for (id, granted) in leases {
                self.reset_deadline(*id, *granted, now);
            }
        }
    }

    pub(super) fn on_op_applied(&mut self, op: &Op, succeeded: bool, now: Duration) {
        match op {
            Op::LeaseGrant(grant) if succeeded && self.leads => {
                self.reset_deadline(grant.id, grant.ttl, now)
            }
            Op::LeaseRevoke(revoke) => drop(self.deadlines.remove(&revoke.id)),
            _ => {}
        }
    }

    fn reset_deadline(&mut self, id: i64, ttl_seconds: i64, now: Duration) {
        let seconds = u64::try_from(ttl_seconds.max(self.min_ttl)).unwrap_or_default();
        self.deadlines.insert(id, now + Duration::from_secs(seconds));
    }

    fn expired_ids(&self, now: Duration) -> Vec<i64> {
        let expired = self.deadlines.iter().filter(|(_, deadline)| **deadline <= now);
        expired.map(|(id, _)| *id).collect()
    }
}
