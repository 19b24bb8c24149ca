//! Measures what the clients of an unscripted run suffer: write outages and lost writes.

use std::{cmp::max_by_key, ops::Range, time::Duration};

use chaos::history::History;

use crate::{
    checks::oracles::state::UnscriptedOracleState,
    report::{
        ClientImpact,
        run::{ClusterSnapshot, PodRole},
    },
};

#[derive(Default)]
pub(super) struct OutageMeter {
    writes: LongestGap,
    redundancy: LongestGap,
    was_redundant: bool,
    /// The periods in which the user took time to react.
    reactions: Vec<Range<Duration>>,
    pub(super) has_lost_quorum: bool,
    pub(super) has_deleted_pod: bool,
}

/// The longest period between two events.
#[derive(Default)]
struct LongestGap {
    last: Option<Duration>,
    longest: Range<Duration>,
}

impl LongestGap {
    fn record(&mut self, at: Duration) {
        (self.longest, self.last) = (self.until(at), Some(at));
    }

    fn until(&self, now: Duration) -> Range<Duration> {
        max_by_key(self.longest.clone(), self.last.unwrap_or(now)..now, length)
    }
}

fn length(period: &Range<Duration>) -> Duration {
    period.end.saturating_sub(period.start)
}

impl OutageMeter {
    /// Adds a finished history. The time between two histories counts too, since clients stop only for a recovery.
    pub(super) fn add_history(&mut self, history: &History) {
        history.acknowledged_puts().for_each(|(put, _)| self.writes.record(put.ended));
    }

    pub(super) fn add_snapshot(&mut self, snapshot: &ClusterSnapshot) {
        let is_voter = |it: &&PodRole| matches!(it, PodRole::Leader | PodRole::Voter);
        let voters = snapshot.pods.values().filter(is_voter).count();
        let is_redundant = voters >= snapshot.wanted.max(1) as usize;
        // The time between two healthy observations is no gap.
        if self.was_redundant {
            self.redundancy.last = Some(snapshot.at);
        } else if is_redundant {
            self.redundancy.record(snapshot.at);
        }
        self.was_redundant = is_redundant;
    }

    /// Records that the user acts at the end of `period`, and could have done so at its start.
    pub(super) fn add_reaction(&mut self, period: Range<Duration>) {
        let known_until = self.reactions.last().map_or(period.start, |it| it.end);
        self.reactions.push(period.start.max(known_until)..period.end);
    }

    /// Returns `None` unless a write was acknowledged before `end`.
    pub(super) fn client_impact(
        &self,
        end: Duration,
        oracles: &UnscriptedOracleState,
        has_member_with_data: impl FnOnce() -> bool,
    ) -> Option<ClientImpact> {
        self.writes.last?;
        let (writes_lost, is_all_data_lost) = oracles.lost_writes()?;
        let outage = self.writes.until(end);
        let overlap =
            |it: &Range<Duration>| length(&(it.start.max(outage.start)..it.end.min(outage.end)));
        Some(ClientImpact {
            longest_write_outage: length(&outage),
            outage_began: outage.start,
            reaction_time: self.reactions.iter().map(overlap).sum(),
            without_redundancy: match self.was_redundant {
                true => self.redundancy.longest.clone(),
                false => self.redundancy.until(end),
            },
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
