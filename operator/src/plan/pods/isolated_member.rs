//! Restarts members whose peer connections stay stuck after a network partition.
//!
//! Invariants: only a member that responds, has served before and has had no leader for a while is restarted, at most
//! once per container. It does not count towards quorum, so the restart is harmless even if the partition persists.
//!
//! etcd never closes a connection to a silent peer: the timeouts that its `NewTimeoutTransport` gives to
//! `http.Transport.Dial` are ignored, since `DialContext` is set too (seen in 3.5.21 and 3.6.16). Both ends therefore
//! wait for a TCP retransmission, which takes as long again as the partition lasted, up to two minutes (RFC 6298,
//! section 5.5). A restart opens new connections in both directions.

use jiff::{SignedDuration, Timestamp};

use super::restart;
use crate::{
    observe::Observed,
    plan::{
        Action, ClusterWithKnownMembers, RestartReason, quorum_size,
        recovery::{approval, quorum_loss::outage_start},
    },
    validate::Desired,
};

/// The minimum time that a member must be without a leader before it is restarted. This is longer than an election with
/// default settings, and longer than the recovery from a brief partition.
const MIN_LEADERLESS_RESTART_DELAY: SignedDuration = SignedDuration::from_secs(10);

/// Returns how long a member may be without a leader before it is restarted. Allows at least four election timeouts: an
/// election takes up to two, and a split vote adds up to two more.
fn leaderless_member_restart_timeout(desired: &Desired) -> SignedDuration {
    let millis = desired.options.effective_election_timeout_ms().saturating_mul(4);
    MIN_LEADERLESS_RESTART_DELAY.max(SignedDuration::from_millis(millis))
}

pub(in crate::plan) fn restart_isolated_voter(
    cluster: &ClusterWithKnownMembers<'_>,
    now: Timestamp,
) -> Option<Action> {
    let (mut voters, timeout) =
        (cluster.voters(), leaderless_member_restart_timeout(cluster.desired));
    // If no member is ready, the cause is not one member's connections. It may be a slow leader, for example.
    let is_unready = |(ordinal, _)| cluster.observed.pods.get(&ordinal).is_none_or(|it| !it.ready);
    if cluster.external_members.is_empty() && cluster.voters().all(is_unready) {
        return None;
    }
    let (ordinal, _) =
        voters.find(|(ordinal, _)| is_isolated(cluster.observed, *ordinal, now, timeout))?;
    restart::action_to_restart_pod(cluster.observed, ordinal, RestartReason::Stranded)
}

/// Restarts one voter if a majority of the voters is running but has no leader. The restart reconnects that voter to
/// all its peers, which may be enough to elect a leader. To allow time for that election, no voter is restarted until
/// every pod has run for `leaderless_member_restart_timeout`.
pub(in crate::plan) fn restart_isolated_voter_if_leaderless(
    desired: &Desired,
    observed: &Observed,
    now: Timestamp,
) -> Option<Action> {
    if desired.size == 0 || approval::is_force_new_cluster_set(observed) {
        return None;
    }
    let timeout = leaderless_member_restart_timeout(desired);
    let voters = observed.status.members.iter().filter(|it| !it.learner);
    let answering = observed.responding_voters();
    let enough = answering.len() >= quorum_size(voters.count()).max(2);
    let leaderless = answering.iter().all(|(_, report)| report.leader.is_none());
    let settled = observed.pods.values().all(|pod| {
        let times = [pod.created, pod.started].into_iter().flatten();
        let youngest = times.max().map(|time| now.duration_since(time));
        !pod.terminating && youngest.is_some_and(|age| age >= timeout)
    });
    if !(enough && leaderless && settled) || had_leader_recently(observed, now, timeout) {
        return None;
    }
    let mut ordinals = observed.pods.keys().rev();
    let ordinal = ordinals.find(|ordinal| is_isolated(observed, **ordinal, now, timeout))?;
    restart::action_to_restart_pod(observed, *ordinal, RestartReason::Stranded)
}

/// Whether the status shows a leader or a quorum within `period`. Members that win elections reach each other, even if
/// a slow disk ends each term and keeps their pods unready.
fn had_leader_recently(observed: &Observed, now: Timestamp, period: SignedDuration) -> bool {
    let is_recent = |since| now.duration_since(since) < period;
    observed.status.leader_id.is_some()
        || observed.status.reports_quorum()
        || outage_start(observed).is_some_and(is_recent)
}

fn is_isolated(observed: &Observed, ordinal: u32, now: Timestamp, timeout: SignedDuration) -> bool {
    let pod = observed.pods.get(&ordinal).filter(|pod| !pod.terminating);
    let since = pod.and_then(|pod| pod.unready_since);
    let answer = observed.status_response_by_ordinal(ordinal);
    let alone = answer.is_some_and(|it| it.leader.is_none() && !it.learner);
    alone && since.is_some_and(|since| now.duration_since(since) >= timeout)
}
