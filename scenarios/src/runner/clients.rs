//! Starts and stops the test clients of a run, and passes their histories to the checks and the statistics.

use std::time::Duration;

use chaos::{
    Violation,
    history::{
        History, HistoryCheckFindings, HistorySummary, latency::RequestKind, watch_delivery,
    },
    traffic::{AllowedKeyRemovalMethods, MEMBER_WATCH_RULE, Traffic, TrafficRates, Watcher},
};

use super::{
    OBSERVE_INTERVAL, client_stats::ClientStatistics, expect::FIRST_ACKNOWLEDGED_WRITE_TIMEOUT,
};
use crate::{
    checks::histories::ClientHistoryChecks,
    client::User,
    report::run::RunRequest,
    scenario::{
        self, Action, Expectation, Instruction, Scenario, VolumeRetention,
        actions::{
            EffectOnClusterData::{
                self, Created, Deleted, MembersChange, Recreated, RestoredInPlace,
                RestoredIntoNewCluster, Unchanged,
            },
            data::RECORD_RESTORE_TARGET,
        },
    },
};

/// Below this many requests per second, a second has too few to count, and only a fault can slow the clients down.
const MIN_CHECKED_RATE: u64 = 50;
const MIN_PERCENT_OF_RATE: u64 = 90;

pub(super) struct TestClients<'a> {
    user: &'a User,
    scenario: &'a Scenario,
    traffic: Option<Traffic>,
    /// A watch client that stays connected across restores.
    watcher: Option<Watcher>,
    /// The time unit of the request rates: one second, unless a soak run sets a longer one.
    pub(super) rate_period: Duration,
    /// Whether clients may delete keys and attach leases to them in this run.
    removals: AllowedKeyRemovalMethods,
    /// The sequence number of the current request log. The clients start a new log after a restore, for example.
    pub(super) history_number: u32,
    /// The highest etcd revision that the clients had seen when they last stopped. 0 when revisions may be reused.
    highest_revision: i64,
    bootstraps_from_backup: bool,
    /// The finished request logs. `None` unless `RunRequest::keep_histories` is set.
    pub(super) kept: Option<Vec<History>>,
    pub(super) checks: ClientHistoryChecks,
    pub(super) stats: ClientStatistics,
}

impl<'a> TestClients<'a> {
    pub(super) fn new(user: &'a User, request: &'a RunRequest) -> Self {
        Self {
            user,
            scenario: &request.scenario,
            traffic: None,
            watcher: None,
            rate_period: request.soak.as_ref().map_or(Duration::from_secs(1), |soak| soak.per),
            removals: allowed_key_removals(request),
            history_number: 0,
            highest_revision: 0,
            bootstraps_from_backup: false,
            kept: request.keep_histories.then(Vec::new),
            checks: ClientHistoryChecks::new(request.check_budget),
            stats: ClientStatistics::new(request.soak.is_some()),
        }
    }

    /// Starts the clients if a scripted action with `effect` has created a cluster.
    pub(super) fn start_if_created(&mut self, effect: EffectOnClusterData, was_deleted: bool) {
        let retains_volumes = self.scenario.cluster.volumes == VolumeRetention::Kept;
        match effect {
            // The new cluster may start with data from a backup or from retained volumes.
            Recreated if self.bootstraps_from_backup || retains_volumes => {
                self.start_traffic_with_empty_history();
            }
            Created | Recreated => {
                self.bootstraps_from_backup = false;
                self.highest_revision = 0;
                if retains_volumes && was_deleted {
                    self.start_traffic_with_empty_history();
                } else {
                    self.start_traffic(0);
                }
                self.start_key_watcher();
            }
            RestoredIntoNewCluster => {
                self.bootstraps_from_backup = true;
                self.start_traffic_with_empty_history();
            }
            Unchanged | MembersChange | RestoredInPlace | Deleted => {}
        }
    }

    /// Starts the clients after a recovery, unless they are running.
    pub(super) fn resume(&mut self) {
        if self.traffic.is_none() {
            // After a quorum recovery, etcd reuses the revisions of lost writes.
            self.highest_revision = 0;
            self.start_traffic_with_empty_history();
        }
    }

    pub(super) fn set_rate_multiplier(&self, multiplier: u32) {
        self.traffic.iter().for_each(|traffic| traffic.set_rate_multiplier(multiplier));
    }

    /// Starts a client that keeps an etcd watch open across restores, if the scenario has traffic and a restore.
    fn start_key_watcher(&mut self) {
        let instructions = self.scenario.instructions();
        let mut effects = instructions.filter_map(|instruction| match instruction {
            Instruction::Do(Action::User(action)) => Some(action.row.data),
            _ => None,
        });
        let is_restored = effects.any(|it| matches!(it, RestoredIntoNewCluster | RestoredInPlace));
        let watches = is_restored && self.scenario.traffic.is_some();
        self.watcher = watches.then(|| self.user.start_key_watcher());
    }

    /// Starts the test clients, if the scenario has traffic. `history` identifies their request log.
    fn start_traffic(&mut self, history: u32) {
        self.traffic = self.rates(history).map(|rates| self.user.start_traffic(rates));
        if let Some(traffic) = &self.traffic {
            traffic.history().after = self.highest_revision;
            traffic.set_allowed_key_removals(self.removals);
        }
    }

    fn rates(&self, history: u32) -> Option<TrafficRates> {
        let scenario::Traffic { puts, reads, keys } = self.scenario.traffic?;
        let faults = self.scenario.instructions().filter_map(Instruction::scheduled_fault);
        let multipliers = faults.filter_map(|it| it.fault.client_traffic_multiplier());
        let (per, peak_multiplier) = (self.rate_period, multipliers.max().unwrap_or(1));
        Some(TrafficRates { puts, reads, per, keys, peak_multiplier, history })
    }

    /// Describes each rate of the scenario that the clients have not reached in any second.
    pub(super) fn missed_rates(&self) -> Vec<String> {
        let (Some(rates), running) = (self.rates(0), self.clone_history()) else {
            return Vec::new();
        };
        let missed = [RequestKind::Write, RequestKind::Read].into_iter().filter_map(|kind| {
            let desired = rates.peak_per_second(kind);
            let reached = self.stats.peak_rate_with(&running, kind)?;
            let is_missed =
                desired >= MIN_CHECKED_RATE && reached * 100 < desired * MIN_PERCENT_OF_RATE;
            is_missed.then(|| format!("at most {reached} of {desired} {kind}s per second"))
        });
        missed.collect()
    }

    /// Starts the test clients with an empty request log, so that the checks assume nothing about earlier writes.
    pub(super) fn start_traffic_with_empty_history(&mut self) {
        self.history_number += 1;
        self.start_traffic(self.history_number);
    }

    pub(super) async fn stop_traffic(&mut self) {
        let Some(mut traffic) = self.traffic.take() else { return };
        traffic.stop().await;
        let history = traffic.history();
        self.checks.record(self.check_history(&history));
        self.kept.iter_mut().for_each(|kept| kept.push(history.clone()));
        self.highest_revision = history.highest_revision();
        self.stats.add_history(&history, self.user.elapsed());
    }

    /// Returns a copy of the clients' request log, so that they can keep running while the copy is checked.
    pub(super) fn clone_history(&self) -> History {
        self.traffic.as_ref().map(|traffic| traffic.history().clone()).unwrap_or_default()
    }

    /// Returns the violations in the request log of the running clients.
    pub(super) fn violations_in_running_history(&self) -> Vec<Violation> {
        self.check_history(&self.clone_history()).violations
    }

    fn check_history(&self, history: &History) -> HistoryCheckFindings {
        self.checks.check_history(history, self.watcher.as_ref(), || self.user.elapsed())
    }

    /// Waits until the watch client has received all writes so far, or the delivery timeout passes. Without this wait,
    /// the delivery of the run's last writes would not be checked.
    pub(super) async fn wait_for_watch_delivery(&self) {
        let (Some(traffic), Some(watcher)) = (&self.traffic, &self.watcher) else { return };
        let until = self.user.elapsed();
        let is_behind = || {
            watch_delivery::is_watcher_behind(&traffic.history(), &watcher.received_writes(), until)
        };
        while is_behind() && self.user.elapsed() < until + watch_delivery::WATCH_DELIVERY_TIMEOUT {
            self.user.sleep_for(OBSERVE_INTERVAL).await;
        }
    }

    /// Gives the clients a last chance if no write was acknowledged, as when a run ends as soon as an outage does.
    pub(super) async fn wait_for_first_write(&self) {
        let Some(traffic) = &self.traffic else { return };
        let deadline = self.user.elapsed() + FIRST_ACKNOWLEDGED_WRITE_TIMEOUT + self.rate_period;
        while self.stats.summary.acknowledged == 0
            && traffic.history().acknowledged_puts().next().is_none()
            && self.user.elapsed() < deadline
        {
            self.user.sleep_for(OBSERVE_INTERVAL).await;
        }
    }

    /// Names the check of the members' watches if there were writes, but no watcher received one.
    pub(super) fn inactive_client_checks(&self) -> Vec<String> {
        let is_inactive = self.stats.summary.acknowledged > 0
            && self.user.member_connections.has_watched_nothing();
        is_inactive.then(|| MEMBER_WATCH_RULE.to_owned()).into_iter().collect()
    }

    /// Returns the client statistics for the whole run, or `None` if the run has no client traffic. If no write was
    /// ever acknowledged, `longest_stall_ms` is set to the run's full duration.
    pub(super) fn traffic_summary(&self) -> Option<HistorySummary> {
        let mut summary = self.stats.summary;
        if summary.acknowledged == 0 {
            summary.longest_stall_ms = self.user.elapsed().as_millis() as u64;
        }
        self.scenario.traffic.map(|_| summary)
    }
}

/// Decides whether the test clients may delete keys or attach leases to them. Both are restricted in runs that test
/// point-in-time restores, because the checks would mistake a deleted or expired key for data loss.
fn allowed_key_removals(request: &RunRequest) -> AllowedKeyRemovalMethods {
    let scenario = &request.scenario;
    let has = |instruction: Instruction| {
        scenario.steps.iter().any(|it| it.instructions.contains(&instruction))
    };
    // This expectation would treat a deleted key as data loss.
    let compares_later = has(Instruction::Expect(Expectation::MomentReadable))
        || scenario.finally.contains(&Expectation::MomentReadable);
    // If the run restores to a point in time, leased keys could expire soon after the restore.
    let may_note = request.soak.is_some() || has(RECORD_RESTORE_TARGET.to_instruction());
    AllowedKeyRemovalMethods { deletes: !compares_later, leases: !may_note }
}
