//! Chooses when the next reconcile round runs: immediately, after a leader election, or after a backoff.
//!
//! Invariants: no wait uses a fixed tick. Delays grow with the length of the wait, and any change in Kubernetes ends
//! them.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use tokio::time::Instant;

use super::progress::{Again, Reconcile, STATUS_INTERVAL};
use crate::{
    etcd::CallFailed,
    execute::{NotNow, Outcome},
    observe::Observed,
    plan::Plan,
    report,
    validate::Desired,
};

/// Delay after the same action ran twice in a row without an observable effect.
const UNSEEN: Duration = Duration::from_millis(250);

/// Time allowed for a leader election, during which clients only wait. An election takes one to two election timeouts
/// of 1 s, plus another after a split vote (Raft paper, 9.3).
const ELECTION: Duration = Duration::from_millis(2500);

fn election_timeout(desired: &Desired) -> Duration {
    let milliseconds = u64::try_from(desired.options.election_ms());
    Duration::from_millis(milliseconds.unwrap_or_default())
}

impl Reconcile<'_> {
    /// Decides when the next round runs, and records the completed action.
    pub(super) fn next(
        &mut self,
        plan: &Plan,
        done: Outcome,
        observed: &Observed,
        electing: bool,
    ) -> Again {
        let repeated = self.is_repeated(&done);
        if let Outcome::Done(action) = &done {
            self.progress.done = Some(action.clone());
        }
        if repeated {
            return Again::In(UNSEEN);
        }
        if electing && matches!(done, Outcome::Nothing) {
            return Again::AfterElection;
        }
        match self.again(plan, &done, observed) {
            Again::In(pause) if self.progress.status_is_due => {
                Again::In(pause.min(STATUS_INTERVAL))
            }
            again => again,
        }
    }

    fn again(&self, plan: &Plan, outcome: &Outcome, observed: &Observed) -> Again {
        let (context, longest) = (self.context, self.context.options.look_every);
        let what = match (outcome, &plan.waiting) {
            (Outcome::Done(_), _) => {
                context.memory.reset_backoff(self.cluster);
                return Again::Now;
            }
            (Outcome::Nothing, None) => {
                context.memory.reset_backoff(self.cluster);
                return Again::In(longest);
            }
            // Each retry is a write, and only the user can fix the cause.
            (Outcome::NotNow { why: NotNow::VolumeNotGrown(_), .. }, _) => {
                return Again::In(longest);
            }
            (Outcome::NotNow { action, why }, _) => format!("{action} {}", why.label()),
            (Outcome::Nothing, Some(waiting)) => waiting.reason().to_owned(),
        };
        let pause = context.memory.pause(self.cluster, what, longest);
        let too_young = matches!(
            outcome,
            Outcome::NotNow { why: NotNow::Etcd(CallFailed::UnhealthyCluster), .. }
        );
        let settled = too_young.then(|| voters_settle_in(observed, context.backend.clock.now()));
        Again::In(settled.unwrap_or_default().max(pause))
    }

    /// Whether the lack of a quorum may be just a leader election. An outage is reported only after
    /// [`ELECTION_GRACE_PERIOD`], and never from a single observation: the operator itself may have been paused.
    pub(super) fn may_be_electing(&mut self, observed: &Observed, began: Instant) -> bool {
        if observed.membership.is_confirmed() {
            self.progress.silent_since = None;
            return false;
        }
        let is_first = self.progress.silent_since.is_none();
        let silent_since = *self.progress.silent_since.get_or_insert(began);
        let timeout = ELECTION.max(election_timeout(self.desired) * 5 / 2);
        !self.desired.deleting
            && self.desired.size > 0
            && report::is_available(&self.progress.written)
            && (is_first || silent_since.elapsed() < timeout)
    }
}

/// etcd rejects new members until every voter has been connected for this long (`isConnectedFullySince` in its
/// `server.go`).
const VOTERS_SETTLE: SignedDuration = SignedDuration::from_secs(5);

/// Returns the time until the newest voter's pod has been running for `VOTER_SETTLE_PERIOD`.
fn voters_settle_in(observed: &Observed, now: Timestamp) -> Duration {
    let voters = observed.answering_voters().into_iter();
    let youngest = voters.filter_map(|(pod, _)| pod.started).max();
    // A node's clock may be ahead.
    let left =
        youngest.map(|started| VOTERS_SETTLE.min(VOTERS_SETTLE - now.duration_since(started)));
    left.and_then(|left| Duration::try_from(left).ok()).unwrap_or_default()
}
