//! Chooses when the next reconcile round runs: immediately, after a leader election, or after a backoff.
//!
//! Invariants: the operator does not poll at a fixed rate. The longer a cluster has been waiting, the longer the delay.
//! Any change in Kubernetes ends the delay early.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use tokio::time::Instant;

use super::reconcile_state::{MIN_STATUS_WRITE_INTERVAL, NextReconcileTiming, ReconcileRound};
use crate::{
    etcd::{EtcdCallError, VOTER_CONNECTED_BEFORE_ADD_PERIOD},
    execute::{ActionDeferralReason, ActionOutcome},
    memory::MIN_SERVING_LABEL_REWRITE_INTERVAL,
    observe::Observed,
    plan::{EmptyClusterBootstrapStep, MIN_VOTER_UPTIME_FOR_NEW_POD, Plan, Waiting},
    report,
};

/// The requeue delay after the operator has run the same action twice in a row without an observable effect.
const REPEATED_ACTION_REQUEUE_DELAY: Duration = Duration::from_millis(250);

/// How long to allow for a leader election before reporting a quorum loss. Clients wait during an election, but do not
/// fail. An election takes one to two election timeouts of 1 s each, plus another after a split vote (Raft paper, 9.3).
const RAFT_ELECTION_GRACE_PERIOD: Duration = Duration::from_millis(2500);

/// Minimum requeue delay while waiting for a scheduled backup. The timer may fire just before the wall clock reaches
/// the scheduled time. Without a minimum, the operator would then requeue in a busy loop.
const MIN_BACKUP_START_DELAY: Duration = Duration::from_millis(250);

/// The maximum requeue delay while no member responds. The delay is long because reconciling an unreachable cluster
/// blocks for seconds.
const MAX_UNREACHABLE_REQUEUE_DELAY: Duration = Duration::from_secs(60);

/// Whether every query to etcd failed, including any query to the cluster in `spec.bootstrap.join`. Returns `false` if
/// there were no queries.
fn have_all_etcd_queries_failed(observed: &Observed) -> bool {
    let join = observed.external_members.host.iter().map(|it| it.found.is_ok());
    let members = observed.reports.values().chain(observed.external_members.answers.values());
    members.map(Result::is_ok).chain(join).max() == Some(false)
}

/// Returns how long to allow for a leader election, given etcd's election timeout.
pub(super) fn election_grace_period(election_timeout_ms: i64) -> Duration {
    let timeout = Duration::from_millis(u64::try_from(election_timeout_ms).unwrap_or_default());
    RAFT_ELECTION_GRACE_PERIOD.max(timeout * 5 / 2)
}

impl ReconcileRound<'_> {
    /// Returns when to run the next observe-plan-execute round, and remembers the action that this round completed. If
    /// etcd may be electing a leader (`electing`) and no action completed, the next round waits for the election.
    pub(super) fn schedule_next_round(
        &mut self,
        plan: &Plan,
        outcome: ActionOutcome,
        observed: &Observed,
        electing: bool,
    ) -> NextReconcileTiming {
        let repeated = self.repeats_last_action(&outcome);
        if let ActionOutcome::Done(action) = &outcome {
            self.progress.done = Some(action.clone());
        }
        if repeated {
            return NextReconcileTiming::In(REPEATED_ACTION_REQUEUE_DELAY);
        }
        // The members can start as soon as the status records them, and a status write triggers no reconcile.
        if matches!(plan.seeding, Some(EmptyClusterBootstrapStep::Record { .. }))
            && self.progress.written.cluster_id.is_some()
        {
            return NextReconcileTiming::Now;
        }
        if electing && !matches!(outcome, ActionOutcome::Done(_)) {
            return NextReconcileTiming::AfterElection;
        }
        match self.next_round_timing_with_backoff(plan, &outcome, observed) {
            NextReconcileTiming::In(pause) if self.progress.status_is_due => {
                NextReconcileTiming::In(pause.min(MIN_STATUS_WRITE_INTERVAL))
            }
            // If the label is reverted, the rate limit may block the rewrite. Requeue for when the limit ends.
            NextReconcileTiming::In(pause) if self.has_just_returned_pod_to_service() => {
                NextReconcileTiming::In(pause.min(MIN_SERVING_LABEL_REWRITE_INTERVAL))
            }
            again => again,
        }
    }

    fn has_just_returned_pod_to_service(&self) -> bool {
        !self.context.memory.recently_labelled_pods(self.cluster, true).is_empty()
    }

    fn next_round_timing_with_backoff(
        &self,
        plan: &Plan,
        outcome: &ActionOutcome,
        observed: &Observed,
    ) -> NextReconcileTiming {
        let (context, longest) = (self.context, self.max_requeue_delay(observed));
        let what = match (outcome, &plan.waiting) {
            (ActionOutcome::Done(_), _) => {
                context.memory.reset_backoff(self.cluster);
                return NextReconcileTiming::Now;
            }
            (ActionOutcome::Nothing, None) => {
                context.memory.reset_backoff(self.cluster);
                return NextReconcileTiming::In(longest);
            }
            // Each retry is a write, and only the user can fix the cause.
            (ActionOutcome::NotNow { why: ActionDeferralReason::VolumeNotGrown(_), .. }, _) => {
                return NextReconcileTiming::In(longest);
            }
            (ActionOutcome::NotNow { why: ActionDeferralReason::Draining { retry_in }, .. }, _) => {
                return NextReconcileTiming::In(*retry_in);
            }
            (ActionOutcome::NotNow { action, why }, _) => format!("{action} {}", why.label()),
            (ActionOutcome::Nothing, Some(waiting)) => waiting.reason().to_owned(),
        };
        let pause = context.memory.next_backoff_delay(self.cluster, what, longest);
        let uptime = match (outcome, &plan.waiting) {
            (
                ActionOutcome::NotNow {
                    why: ActionDeferralReason::Etcd(EtcdCallError::UnhealthyCluster),
                    ..
                },
                _,
            ) => VOTER_CONNECTED_BEFORE_ADD_PERIOD,
            (_, Some(Waiting::CandidatePending { .. })) => MIN_VOTER_UPTIME_FOR_NEW_POD,
            _ => return NextReconcileTiming::In(pause),
        };
        let left = time_until_voters_have_run_for(uptime, observed, context.backend.clock.now());
        if !left.is_zero() {
            // This wait is expected, so it must not lengthen the delay between the retries that follow it.
            context.memory.reset_backoff(self.cluster);
        }
        NextReconcileTiming::In(left.max(pause))
    }

    /// Returns the longest time until the next reconcile, if no watch event comes first.
    fn max_requeue_delay(&self, observed: &Observed) -> Duration {
        let shortest = self.context.options.look_every;
        let idle = self.context.idle_reconcile_interval(&self.desired.identity.namespace);
        if observed.drill.is_some() {
            // Progress of the drill's cluster causes no event for this one.
            return shortest;
        }
        let longest = if have_all_etcd_queries_failed(observed) {
            idle.max(MAX_UNREACHABLE_REQUEUE_DELAY)
        } else if observed.reports.values().any(Result::is_err)
            || self.has_archiver_stopped_answering(observed)
        {
            // A repair may be waiting for a timeout, however large the fleet is.
            shortest
        } else {
            idle
        };
        let backup = self.time_until_scheduled_backup(observed);
        backup.map_or(longest, |left| left.max(MIN_BACKUP_START_DELAY).min(longest))
    }

    fn has_archiver_stopped_answering(&self, observed: &Observed) -> bool {
        let pod = observed.backups.as_ref().and_then(|it| it.log.follower.as_ref());
        pod.is_some_and(|it| {
            self.context.memory.has_archiver_stopped_answering(self.cluster, &it.uid)
        })
    }

    /// Whether a leader election may be in progress, so that it is too early to report a quorum loss. An election is
    /// given at least [`RAFT_ELECTION_GRACE_PERIOD`] to finish.
    pub(super) fn may_be_electing_leader(&self, observed: &Observed, observed_at: Instant) -> bool {
        if observed.membership.is_quorum_confirmed() {
            let is_ready =
                report::has_ready_voter(&self.desired.identity, &observed.status, &observed.pods);
            self.context.memory.record_quorum(self.cluster, is_ready);
            return false;
        }
        // Never report the first observation without quorum, however long it took: the operator process itself may have
        // been suspended during it.
        let since = self.context.memory.record_no_quorum(self.cluster, observed_at);
        let timeout = election_grace_period(self.desired.options.effective_election_timeout_ms());
        !self.desired.deleting
            && self.desired.size > 0
            && report::is_available(&self.progress.written)
            && since.is_none_or(|since| since.elapsed() < timeout)
    }
}

fn time_until_voters_have_run_for(
    uptime: SignedDuration,
    observed: &Observed,
    now: Timestamp,
) -> Duration {
    let youngest = observed.newest_responding_voter().and_then(|(pod, _)| pod.started);
    // A node's clock may be ahead.
    let left = youngest.map(|started| uptime.min(uptime - now.duration_since(started)));
    left.and_then(|left| Duration::try_from(left).ok()).unwrap_or_default()
}
