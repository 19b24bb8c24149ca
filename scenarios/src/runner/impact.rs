//! Measures what the clients of an unscripted run suffer: write outages and lost writes.

use std::time::Duration;

use chaos::history::History;

use crate::{checks::oracles::state::UnscriptedOracleState, report::ClientImpact};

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

    /// Returns `None` unless a write was acknowledged before `end`.
    pub(super) fn client_impact(
        &self,
        end: Duration,
        oracles: &UnscriptedOracleState,
        has_member_with_data: impl FnOnce() -> bool,
    ) -> Option<ClientImpact> {
        self.last_acknowledged?;
        let (writes_lost, is_all_data_lost) = oracles.lost_writes()?;
        Some(ClientImpact {
            longest_write_outage: self.longest_until(end),
            has_lost_quorum: self.has_lost_quorum,
            has_deleted_pod: self.has_deleted_pod,
            writes_lost,
            is_all_data_lost,
            is_serving_at_end: oracles.has_recent_acknowledged_write(end),
            has_member_with_data: has_member_with_data(),
            manual_steps: oracles.manual_steps.clone(),
        })
    }
}
