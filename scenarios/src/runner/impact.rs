//! Measures what the clients of an unscripted run suffer: write outages and lost writes.

use std::time::Duration;

use chaos::history::History;

use super::ScenarioRun;
use crate::report::ClientImpact;

#[derive(Default)]
pub(super) struct OutageMeter {
    last_acknowledged: Option<Duration>,
    longest: Duration,
    pub(super) has_lost_quorum: bool,
    pub(super) has_deleted_pod: bool,
}

impl OutageMeter {
    /// Adds a finished history. The time between two histories counts too, since clients stop only for a recovery.
    pub(super) fn add_history(&mut self, history: &History) {
        history.acknowledged_puts().for_each(|(put, _)| {
            self.longest = self.longest_until(put.ended);
            self.last_acknowledged = Some(put.ended);
        });
    }

    fn longest_until(&self, now: Duration) -> Duration {
        self.longest.max(now.saturating_sub(self.last_acknowledged.unwrap_or(now)))
    }
}

impl ScenarioRun<'_> {
    /// Returns `None` unless the scenario is unscripted, and a write was acknowledged before `end`.
    pub(super) fn client_impact(&self, end: Duration) -> Option<ClientImpact> {
        self.outages.last_acknowledged.filter(|_| self.scenario.unscripted)?;
        let (writes_lost, is_all_data_lost) = self.oracles.lost_writes()?;
        let mut pods = self.last.iter().flat_map(|observed| &observed.pods);
        Some(ClientImpact {
            longest_write_outage: self.outages.longest_until(end),
            has_lost_quorum: self.outages.has_lost_quorum,
            has_deleted_pod: self.outages.has_deleted_pod,
            writes_lost,
            is_all_data_lost,
            is_serving_at_end: self.oracles.has_recent_acknowledged_write(end),
            has_member_with_data: pods.any(|pod| self.user.pod_has_etcd_data(pod)),
            dead_end: self.oracles.dead_end.map(|it| it.to_string()),
            manual_steps: self.oracles.manual_steps.clone(),
        })
    }
}
