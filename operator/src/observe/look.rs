//! Asking the members: one call to each, and one of them for the membership.
//!
//! Owns: reading from etcd. Nothing here writes.
//! Always holds: one slow or dead member costs its own deadline, not the sum of all: members are
//! asked at the same time.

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
    #[error("no answer in time")]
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

/// Asks every member of the picture for its own word, and one of them for the membership.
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
    // A Service of theirs may lead here by now.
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
        // How far a second cluster has got says nothing of this one.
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

/// Adds the members' answers. Returns the ordinals of those that require a login.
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

/// Asks the pod of the continuous backup for the last revision that it has stored.
async fn logged_revision(observed: &Observed, dial: &dyn Dial) -> Option<i64> {
    let log = &observed.backups.as_ref()?.log;
    // An outdated pod may still report the log from before a recovery.
    let pod = log.follower.as_ref().filter(|it| it.made_from == log.made_from)?;
    let page = timeout(REPORT_WITHIN, dial.page(pod.ip.as_deref()?, follow_pod::PORT, "/metrics"));
    let revision = metric(&page.await.ok()?.ok()?, SAVED_REVISION)?;
    i64::try_from(revision).ok().filter(|it| *it > 0)
}

/// Which members are being sent the database. It matters only of a learner that is about to be given up.
pub async fn receiving(observed: &Observed, dial: &dyn Dial) -> BTreeSet<u32> {
    let metrics = metrics(observed, dial, [RECEIVING]).await.into_iter();
    let receiving = metrics.filter(|(_, [inflight])| inflight.is_some_and(|it| it > 0));
    receiving.map(|(ordinal, _)| ordinal).collect()
}

/// Asks members that run for metrics of these names. They need no majority, nor a client's port.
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

/// Entries that a member has applied. After a restart these are all that it knows to be agreed on.
const APPLIED: &str = "etcd_server_proposals_applied_total";
/// The revision of its store.
const REVISION: &str = "etcd_debugging_mvcc_current_revision";
/// Databases that are on their way to a member.
const RECEIVING: &str = "etcd_network_snapshot_receive_inflights_total";

/// Time for a member to answer, a connection made anew included: how long a look takes decides how
/// soon an outage is known.
pub(super) const REPORT_WITHIN: Duration = Duration::from_secs(2);

/// A member that gave no healthy answer at the last look is waited for ten times as long as the
/// slowest of those that did, and at least this long: else a learner whose port opens late would
/// make every look, and so every step, as slow as its deadline.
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

/// Whether the member of a running pod was healthy when it was last looked at.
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

/// Asks voters that see a leader, the leader first, until one answers for a majority. With authentication on,
/// etcd up to 3.5.27 and 3.6.8 tells the membership all the same; later releases do not even tell who leads.
async fn membership(
    observed: &Observed,
    locked: &[u32],
    dial: &dyn Dial,
    connections: &Connections,
) -> Membership {
    let mut why = "no member answers that sees a leader".to_owned();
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
