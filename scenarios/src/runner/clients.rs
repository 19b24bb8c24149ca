//! Starts and stops the test clients of a run.

use std::time::Duration;

use chaos::{history::History, traffic::TrafficRates};

use super::ScenarioRun;
use crate::scenario::{
    self, Action, Instruction,
    actions::EffectOnClusterData::{RestoredInPlace, RestoredIntoNewCluster},
};

impl ScenarioRun<'_> {
    /// Starts a client that keeps an etcd watch open across restores, if the scenario has traffic and a restore.
    pub(super) fn start_key_watcher(&mut self) {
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
    pub(super) fn start_traffic(&mut self, history: u32) {
        self.traffic = self.scenario.traffic.map(|scenario::Traffic { puts, reads, keys }| {
            let per = self.traffic_rate_period;
            self.user.start_traffic(TrafficRates { puts, reads, per, keys, history })
        });
        if let Some(traffic) = &self.traffic {
            traffic.history().after = self.highest_revision;
            traffic.set_allowed_key_removals(self.ended_histories.removals);
        }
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
        self.check_finished_history(&history);
        self.latencies.add_requests(&history, Duration::ZERO);
        self.step_latencies.iter_mut().for_each(|it| it.add_requests(&history, self.step_began));
        self.outages.add_history(&history);
        self.highest_revision = history.highest_revision();
        let summary = history.summary(self.user.elapsed());
        self.longest_stall_ms = self.longest_stall_ms.max(summary.longest_stall_ms);
        self.summary = self.summary.merge(summary);
    }

    /// Returns a copy of the clients' request log, so that they can keep running while the copy is checked.
    pub(super) fn clone_history(&self) -> History {
        self.traffic.as_ref().map(|traffic| traffic.history().clone()).unwrap_or_default()
    }
}
