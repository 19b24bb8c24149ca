//! Runs soak tests on one long-lived cluster. Generated steps (*episodes*) alternate with idle periods.
//!
//! Invariant: memory use does not grow over time. To ensure this, the recorded client operations are checked and
//! discarded at least hourly, and the keys that they wrote are deleted from etcd.

use std::time::Duration;

use chaos::Observation;

use super::{RunFailure, ScenarioRun, StepResult, failure::fail_if_undecided};
use crate::{
    report::{
        Verdict,
        run::{Episode, RunEvent, SoakConfig, SoakProgress},
    },
    scenario::{Cluster, parse_version},
};

const IDLE_OBSERVE_INTERVAL: Duration = Duration::from_secs(10);

/// How long before the next soak step the simulated network must leave its fast mode. The network uses that mode
/// between steps, and cannot inject faults in it.
const FAST_NETWORK_MODE_EXIT_MARGIN: Duration = Duration::from_secs(10);

/// The longest time that an idle soak run goes without checking and clearing the test clients' request log.
const MAX_HISTORY_CHECK_INTERVAL: Duration = Duration::from_secs(3600);

#[derive(Default)]
pub(super) struct SoakStatistics {
    /// Number of drills (restore tests) that passed.
    pub(super) drills: u64,
    /// Largest database file of any member since the last report, in bytes.
    largest_database: i64,
}

impl SoakStatistics {
    pub(super) fn record_observation(&mut self, observed: &Observation) {
        let databases = observed.member_statuses().map(|member| member.database);
        self.largest_database = databases.fold(self.largest_database, i64::max);
    }
}

impl ScenarioRun<'_> {
    /// Runs the scenario's own steps, then randomly generated steps until the soak duration has elapsed.
    pub(super) async fn run_soak(&mut self, soak: &SoakConfig) -> StepResult {
        self.run_all_steps().await?;
        let mut episodes = soak.episodes.of(&self.scenario.cluster);
        let page = soak.report_every.min(MAX_HISTORY_CHECK_INTERVAL);
        let mut played = 0;
        for number in 1_u32.. {
            let began = self.user.elapsed();
            if began >= soak.lasting {
                break;
            }
            let cluster = self.desired_cluster();
            let unscripted = soak.episodes.unscripted_episode(number, &cluster);
            let Some(step) = unscripted.or_else(|| episodes.next()) else { break };
            let episode = Episode { number, cluster, step: step.clone() };
            self.events.emit(RunEvent::Episode(Box::new(episode)));
            match step.is_unscripted() {
                true => self.run_unscripted_episode(number as usize, &step).await?,
                false => self.run_step(number as usize, &step).await?,
            }
            played = number;
            let end = (began + soak.episode).min(soak.lasting);
            loop {
                self.check_and_reset_client_history(number).await?;
                self.idle_until(end.min(self.user.elapsed() + page)).await?;
                if self.user.elapsed() >= end {
                    break;
                }
            }
        }
        // Emit a final report that covers the whole run.
        self.check_and_reset_client_history(played).await
    }

    fn desired_cluster(&self) -> Cluster {
        let cluster = self.scenario.cluster.clone();
        let resource = self.last.as_ref().and_then(|observed| observed.resource.as_ref());
        let Some(resource) = resource else { return cluster };
        let version = parse_version(&resource.version).unwrap_or(cluster.version);
        Cluster { size: resource.wanted, version, ..cluster }
    }

    async fn idle_until(&mut self, end: Duration) -> StepResult {
        while self.user.elapsed() < end {
            let left = end.saturating_sub(self.user.elapsed());
            // Idle mode can only be left at the next observation, so allow for that interval.
            let rests = left > FAST_NETWORK_MODE_EXIT_MARGIN + IDLE_OBSERVE_INTERVAL
                && self.faults.next_event_time().is_none();
            self.user.set_network_fault_free(rests);
            self.advance_time_with_observe_interval(left, IDLE_OBSERVE_INTERVAL).await?;
            self.observe_and_check_invariants().await?;
        }
        Ok(())
    }

    /// Checks the test clients' request log, then restarts the clients with an empty log. Also deletes the keys that
    /// they wrote, and reports the progress of the soak run.
    async fn check_and_reset_client_history(&mut self, completed_steps: u32) -> StepResult {
        self.clients.stop_traffic().await;
        if let Some(violation) = self.violations().first() {
            return Err(RunFailure::new(Verdict::Safety, violation.to_string()));
        }
        fail_if_undecided(self.clients.checks.why_undecided())?;
        if let Err(why) = self.user.delete_test_client_keys(self.clients.history_number).await {
            self.events.add_note(format!(
                "failed to delete the test clients' old keys during the soak run: {why}"
            ));
        }
        if let Err(why) = self.user.compact_etcd().await {
            self.events.add_note(format!("failed to compact etcd: {why}"));
        }
        self.clients.start_traffic_with_empty_history();
        let progress = SoakProgress {
            at: self.user.elapsed(),
            episodes: u64::from(completed_steps),
            faults: self.fault_ledger.situations.values().sum(),
            drills: self.soak.drills,
            database: std::mem::take(&mut self.soak.largest_database),
            longest_stall_ms: std::mem::take(&mut self.clients.stats.longest_stall_ms),
            clients: self.clients.stats.summary,
        };
        self.events.emit(RunEvent::Turned(progress));
        Ok(())
    }
}
