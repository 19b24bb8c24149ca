//! Reads the status of every etcd member, and the member list from one of them.
//!
//! Invariants: nothing here writes. Members are queried concurrently, so their timeouts do not add up.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use futures::{StreamExt, future::join_all, stream::FuturesUnordered};
use tokio::time::{Instant, timeout, timeout_at};

use super::{
    Connections, Host, Membership, Observed, PodView, corruption::corruption, foreign, others,
    seeds,
};
use crate::{
    agent::SAVED_REVISION,
    backend::Dial,
    causes::chain,
    etcd::{CallFailed, Database, MemberReport, WANTS_LOGIN},
    identity::{Identity, METRICS_PORT},
    page::metric,
    resources::follow_pod,
};

/// Why a member did not report its status.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum NoAnswer {
    #[error("{WANTS_LOGIN}")]
    LoginRequired,
    #[error("request timed out")]
    Timeout,
    #[error("{0}")]
    Failed(String),
}

impl From<CallFailed> for NoAnswer {
    fn from(failed: CallFailed) -> Self {
        match failed {
            CallFailed::WantsLogin => Self::LoginRequired,
            other => Self::Failed(chain(&other)),
        }
    }
}

/// Adds each member's status and the cluster's membership to `observed`.
pub async fn observe(
    identity: &Identity,
    mut observed: Observed,
    dial: &dyn Dial,
    connections: &Connections,
) -> Observed {
    if observed.status.cluster_id.is_none() {
        seeds::probe(&mut observed.seeds, dial).await;
    }
    observed.status.guest |= others::is_guest_pruned(identity, &observed);
    let (reports, answers) = futures::join!(
        reports(identity, &observed, dial, connections),
        others::ask(
            &observed.others.urls,
            observed.recorded_others(identity).count(),
            dial,
            connections
        ),
    );
    let locked = record_reports(&mut observed, reports);
    let answers = answers.into_iter().map(|(url, it)| (url, it.map_err(|why| why.to_string())));
    // By now, a Service of the external members may route to one of our pods.
    let ours: BTreeSet<u64> = observed.reports.values().flatten().map(|it| it.member_id).collect();
    let is_theirs = |answer: &Result<MemberReport, _>| {
        answer.as_ref().map_or(true, |it| !ours.contains(&it.member_id))
    };
    observed.others.answers = answers.filter(|(_, it)| is_theirs(it)).collect();
    let all_ask = observed.stateful_set.as_ref().is_some_and(|set| set.asks_for_restarts);
    for pod in observed.pods.values_mut() {
        pod.misconfigured = connections.is_locked(pod);
        pod.restart_asked &= !all_ask;
    }
    observed.recall_first_member();
    observed.membership = membership(&observed, &locked, dial, connections).await;
    while foreign::discard(identity, &mut observed) {
        observed.membership = membership(&observed, &locked, dial, connections).await;
    }
    foreign::discard_for_exited_pods(&mut observed);
    observed.corruption = corruption(&observed, dial, connections).await;
    let unreached = others::unreached(identity, &observed, dial, connections).await;
    observed.others.reach_is_unknown = unreached.is_none();
    observed.others.unreached = unreached.unwrap_or_default();
    if let Some(Host { endpoints, found }) = &mut observed.others.host {
        *found = others::look_at(endpoints, dial, connections).await;
    }
    let begun = observed.status.cluster_id.is_some();
    if begun && !observed.membership.is_confirmed() {
        let (metrics, logged) = futures::join!(
            metrics(&observed, dial, [APPLIED, REVISION]),
            logged_revision(&observed, dial)
        );
        observed.logged_revision = logged.or(observed.status.logged_revision);
        // Ignore the metrics of a split-brain member: they describe a different cluster.
        let is_second = |ordinal: u32| ordinal == 0 && observed.second_cluster.is_some();
        let metrics: Vec<_> = metrics.into_iter().filter(|it| !is_second(it.0)).collect();
        for (ordinal, [applied, revision]) in metrics {
            if observed.answer_of(ordinal).is_none() {
                observed.unserved.extend(applied.map(|it| (ordinal, it)));
            }
            observed.revisions.extend(revision.map(|it| (ordinal, it)));
        }
    }
    observed
}

/// Adds the status reports to `observed`. Returns the ordinals of the members that require authentication.
fn record_reports(
    observed: &mut Observed,
    reports: BTreeMap<u32, Result<(MemberReport, Database), NoAnswer>>,
) -> Vec<u32> {
    let mut locked = Vec::new();
    for (ordinal, answer) in reports {
        if answer.as_ref().is_err_and(|why| *why == NoAnswer::LoginRequired) {
            locked.push(ordinal);
        }
        let report = answer.map(|(report, database)| {
            observed.databases.insert(ordinal, database);
            report
        });
        observed.reports.insert(ordinal, report.map_err(|why| why.to_string()));
    }
    locked
}

/// Queries the log archiver pod for the last revision that it has stored.
async fn logged_revision(observed: &Observed, dial: &dyn Dial) -> Option<i64> {
    let log = &observed.backups.as_ref()?.log;
    // An outdated pod may still report the log from before a recovery.
    let pod = log.follower.as_ref().filter(|it| it.made_from == log.made_from)?;
    let page = timeout(REPORT_WITHIN, dial.page(pod.ip.as_deref()?, follow_pod::PORT, "/metrics"));
    let revision = metric(&page.await.ok()?.ok()?, SAVED_REVISION)?;
    i64::try_from(revision).ok().filter(|it| *it > 0)
}

/// Returns the ordinals of the members that are receiving a Raft snapshot. Needed only before a late learner is
/// removed.
pub async fn receiving(observed: &Observed, dial: &dyn Dial) -> BTreeSet<u32> {
    let metrics = metrics(observed, dial, [RECEIVING]).await.into_iter();
    let receiving = metrics.filter(|(_, [inflight])| inflight.is_some_and(|it| it > 0));
    receiving.map(|(ordinal, _)| ordinal).collect()
}

/// Scrapes the named metrics from all running members. Works without quorum and without the client port.
async fn metrics<const N: usize>(
    observed: &Observed,
    dial: &dyn Dial,
    names: [&str; N],
) -> Vec<(u32, [Option<u64>; N])> {
    let running = observed.pods.iter().filter(|(_, pod)| pod.runs_on());
    let asked = running.map(|(ordinal, pod)| async {
        let page = dial.page(pod.ip.as_deref()?, METRICS_PORT, "/metrics").await;
        let page = page.ok()?;
        Some((*ordinal, names.map(|name| metric(&page, name))))
    });
    let asked = join_all(asked).await;
    asked.into_iter().flatten().collect()
}

/// Metric for the number of applied Raft entries. After a restart, these are all the entries that the member knows to
/// be committed.
const APPLIED: &str = "etcd_server_proposals_applied_total";
/// Metric for the member's current MVCC revision.
const REVISION: &str = "etcd_debugging_mvcc_current_revision";
/// Metric for the number of Raft snapshots that the member is receiving.
const RECEIVING: &str = "etcd_network_snapshot_receive_inflights_total";

/// Timeout for a member's status, including a reconnect. It bounds how quickly the operator detects an outage.
pub(super) const REPORT_WITHIN: Duration = Duration::from_secs(2);

/// Minimum timeout for a member that was unhealthy in the last observation. Such a member gets ten times the latency of
/// the slowest healthy one, so that a starting learner does not delay every reconcile by the full timeout.
pub(super) const STRAGGLER_WITHIN: Duration = Duration::from_millis(250);

async fn reports(
    identity: &Identity,
    observed: &Observed,
    dial: &dyn Dial,
    connections: &Connections,
) -> BTreeMap<u32, Result<(MemberReport, Database), NoAnswer>> {
    let began = Instant::now();
    let with_address = observed.pods.iter().filter(|(_, pod)| pod.ip.is_some());
    let mut silent: BTreeMap<u32, &PodView> = with_address.map(|(o, pod)| (*o, pod)).collect();
    let mut asked: FuturesUnordered<_> = silent
        .iter()
        .map(|(ordinal, pod)| {
            let (ordinal, pod) = (*ordinal, *pod);
            async move { (ordinal, report(dial, connections, pod).await) }
        })
        .collect();
    let mut reports = BTreeMap::new();
    let mut deadline = began + REPORT_WITHIN;
    while let Ok(Some((ordinal, answer))) = timeout_at(deadline, asked.next()).await {
        silent.remove(&ordinal);
        reports.insert(ordinal, answer);
        let all_awaited =
            !silent.keys().any(|ordinal| answered_before(identity, observed, *ordinal));
        if all_awaited && reports.values().any(Result::is_ok) {
            let patience = (began.elapsed() * 10).max(STRAGGLER_WITHIN);
            deadline = deadline.min(began + patience);
        }
    }
    for (ordinal, pod) in silent {
        connections.forget(pod);
        reports.insert(ordinal, Err(NoAnswer::Timeout));
    }
    reports
}

/// Whether the pod is running and its member was healthy in the last observation.
fn answered_before(identity: &Identity, observed: &Observed, ordinal: u32) -> bool {
    let Some(pod) = observed.pods.get(&ordinal) else {
        return false;
    };
    let mut members = observed.status.members.iter();
    pod.runs_on()
        && members
            .any(|member| member.healthy && identity.ordinal_of_name(&member.name) == Some(ordinal))
}

async fn report(
    dial: &dyn Dial,
    connections: &Connections,
    pod: &PodView,
) -> Result<(MemberReport, Database), NoAnswer> {
    let asked = async {
        let client = connections.to(dial, pod).await.map_err(NoAnswer::Failed)?;
        Ok(client.status().await?)
    };
    let answer = timeout(REPORT_WITHIN, asked).await.unwrap_or(Err(NoAnswer::Timeout));
    if answer.as_ref().is_err_and(|why| *why != NoAnswer::LoginRequired) {
        connections.forget(pod);
    }
    answer
}

/// Reads the member list from voters that have a leader, the leader first, until a linearizable read succeeds. With
/// authentication enabled, etcd up to 3.5.27 and 3.6.8 still returns the list; later releases do not even report the
/// leader.
async fn membership(
    observed: &Observed,
    locked: &[u32],
    dial: &dyn Dial,
    connections: &Connections,
) -> Membership {
    let mut why = "no reachable member has a leader".to_owned();
    let voters = observed.voters_to_ask().into_iter();
    for (door, report) in voters.filter(|(_, report)| report.leader.is_some()) {
        let answer = match connections.through(dial, door).await {
            Ok(client) => client.membership().await.map_err(NoAnswer::from),
            Err(error) => Err(NoAnswer::Failed(error)),
        };
        match answer {
            Ok(members) => {
                return Membership::Known { cluster_id: report.cluster_id, members };
            }
            Err(NoAnswer::LoginRequired) => return Membership::Withheld,
            Err(error) => why = error.to_string(),
        }
    }
    for pod in locked.iter().filter_map(|ordinal| observed.pods.get(ordinal)) {
        if let Ok(client) = connections.to(dial, pod).await
            && client.confirm_majority().await.is_ok()
        {
            return Membership::Withheld;
        }
    }
    Membership::Unknown { why }
}
