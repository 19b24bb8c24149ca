//! Reads the status of every etcd member, and the member list from one of them.
//!
//! Invariants: nothing here writes. Members are queried concurrently, so their timeouts do not add up.

use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt, future::join_all, stream::FuturesUnordered};
use tokio::time::{Instant, timeout, timeout_at};

use super::{
    ConnectionPool, ExternalClusterToJoin, LogArchiverPodView, Membership, Observed, PodView,
    corruption::identify_corrupt_members,
    external_members, foreign_cluster,
    leader_connections::find_members_disconnected_from_leader,
    seeds,
    status_request::{MIN_UNHEALTHY_MEMBER_STATUS_TIMEOUT, STATUS_TIMEOUT, StatusRequestError},
};
use crate::{
    agent::protocol::LAST_ARCHIVED_REVISION_METRIC,
    backend::{Dial, http_get::parse_metric},
    cluster::identity::{ClusterIdentity, METRICS_PORT},
    etcd::{DatabaseStatus, MemberStatusResponse},
    resources::backup::archiver_pod,
};

type StatusResult = Result<(MemberStatusResponse, DatabaseStatus), StatusRequestError>;

/// Adds each member's status and the cluster's membership to `observed`.
pub(crate) async fn observe_etcd_members(
    identity: &ClusterIdentity,
    mut observed: Observed,
    dial: &dyn Dial,
    connections: &ConnectionPool,
) -> Observed {
    if observed.status.cluster_id.is_none() {
        seeds::mark_seed_pods_that_have_data(&mut observed.seeds, dial).await;
    }
    observed.status.guest |= external_members::was_join_status_pruned(identity, &observed);
    let (urls, expected) =
        (&observed.external_members.urls, observed.external_members_in_status(identity).count());
    let (reports, answers) = futures::join!(
        fetch_all_statuses(identity, &observed, dial, connections),
        external_members::fetch_external_statuses(urls, expected, dial, connections),
    );
    record_status_responses(&mut observed, reports);
    let denied = answers
        .iter()
        .filter(|(_, it)| it.as_ref().is_err_and(StatusRequestError::is_login_failure));
    observed.external_members.locked = denied.map(|(url, _)| url.clone()).collect();
    let answers = answers.into_iter().map(|(url, it)| (url, it.map_err(|why| why.to_string())));
    // By now, a Service of the external members may route to one of our pods.
    let ours: BTreeSet<u64> = observed.reports.values().flatten().map(|it| it.member_id).collect();
    let is_theirs = |answer: &Result<MemberStatusResponse, _>| {
        answer.as_ref().map_or(true, |it| !ours.contains(&it.member_id))
    };
    observed.external_members.answers = answers.filter(|(_, it)| is_theirs(it)).collect();
    let all_ask = observed.stateful_set.as_ref().is_some_and(|set| set.asks_for_restarts);
    for pod in observed.pods.values_mut() {
        pod.misconfigured = connections.is_unexpectedly_connected_over_tls(pod);
        pod.restart_asked &= !all_ask;
    }
    observed.discard_status_of_split_brain_member();
    observed.membership = fetch_membership(&observed, dial, connections).await;
    while foreign_cluster::discard_reports_from_unrelated_cluster(identity, &mut observed)
        || observed.discard_status_of_survivor_in_own_cluster(identity)
    {
        observed.membership = fetch_membership(&observed, dial, connections).await;
    }
    foreign_cluster::discard_foreign_status_of_exited_pods(&mut observed);
    observed.corruption = identify_corrupt_members(&observed, dial, connections).await;
    let unreached =
        find_members_disconnected_from_leader(identity, &observed, dial, connections).await;
    observed.external_members.reach_is_unknown = unreached.is_none();
    observed.external_members.unreached = unreached.unwrap_or_default();
    if let Some(ExternalClusterToJoin { endpoints, found }) = &mut observed.external_members.host {
        *found = external_members::observe_join_target(endpoints, dial, connections).await;
    }
    let is_bootstrapped = observed.status.cluster_id.is_some();
    if is_bootstrapped && !observed.membership.is_quorum_confirmed() {
        observe_member_and_archive_revisions(&mut observed, dial).await;
    }
    observe_final_archived_revision(&mut observed, dial).await;
    observed
}

/// If continuous backup has been disabled, sets `observed.logged_revision` to the last revision that the log archiver
/// stored. The operator keeps this revision because it can still be restored from the backup store.
async fn observe_final_archived_revision(observed: &mut Observed, dial: &dyn Dial) {
    let Some(backups) = observed.backups.as_ref().filter(|it| it.options.continuous.is_none())
    else {
        return;
    };
    // A recovery or restore clears the status field. An archiver that is still terminating has the old history.
    let pod = observed.leftover_log_archiver.as_ref();
    let reported =
        match pod.filter(|it| it.gone_by.is_none() || observed.status.logged_revision.is_some()) {
            Some(pod) => scrape_last_archived_revision(pod, dial).await,
            None => None,
        };
    let store = &backups.options.store;
    let url = backups.latest.as_ref().and_then(|it| it.store_url.as_ref());
    let is_same_store = url.is_none_or(|it| *it == store.url(store.prefix()));
    observed.logged_revision =
        reported.or(observed.status.logged_revision).filter(|_| is_same_store);
}

/// Records how recent the data is on each member and in the continuous backup. Used for advice after quorum loss.
async fn observe_member_and_archive_revisions(observed: &mut Observed, dial: &dyn Dial) {
    let (metrics, logged) = futures::join!(
        scrape_metrics_by_ordinal(observed, dial, [APPLIED_INDEX_METRIC, REVISION_METRIC]),
        fetch_last_archived_revision(observed, dial)
    );
    observed.logged_revision = logged.or(observed.status.logged_revision);
    // Ignore the metrics of a split-brain member: they describe a different cluster.
    let is_second = |ordinal: u32| ordinal == 0 && observed.split_brain_member.is_some();
    let metrics: Vec<_> = metrics.into_iter().filter(|it| !is_second(it.0)).collect();
    for (ordinal, [applied, revision]) in metrics {
        if observed.status_response_by_ordinal(ordinal).is_none() {
            observed.applied_index_of_starting_members.extend(applied.map(|it| (ordinal, it)));
        }
        observed.revisions.extend(revision.map(|it| (ordinal, it)));
    }
}

/// Adds the status reports to `observed`.
fn record_status_responses(observed: &mut Observed, reports: BTreeMap<u32, StatusResult>) {
    for (ordinal, answer) in reports {
        if answer.as_ref().is_err_and(|why| *why == StatusRequestError::LoginRequired) {
            observed.needs_login.insert(ordinal);
        }
        let report = answer.map(|(report, database)| {
            observed.databases.insert(ordinal, database);
            report
        });
        observed.reports.insert(ordinal, report.map_err(|why| why.to_string()));
    }
}

async fn fetch_last_archived_revision(observed: &Observed, dial: &dyn Dial) -> Option<i64> {
    let log = &observed.backups.as_ref()?.log;
    // An outdated pod may still report the log from before a recovery.
    let pod = log.follower.as_ref().filter(|it| it.made_from == log.made_from)?;
    scrape_last_archived_revision(pod, dial).await
}

async fn scrape_last_archived_revision(pod: &LogArchiverPodView, dial: &dyn Dial) -> Option<i64> {
    let page = dial.page(pod.ip.as_deref()?, archiver_pod::ARCHIVER_HTTP_PORT, "/metrics");
    let page = timeout(STATUS_TIMEOUT, page).await.ok()?.ok()?;
    let revision = parse_metric(&page, LAST_ARCHIVED_REVISION_METRIC)?;
    i64::try_from(revision).ok().filter(|it| *it > 0)
}

/// Returns the ordinals of the members that are receiving a Raft snapshot. The planner uses this to avoid removing a
/// slow learner that is still making progress.
pub(crate) async fn members_receiving_snapshot(
    observed: &Observed,
    dial: &dyn Dial,
) -> BTreeSet<u32> {
    let metrics =
        scrape_metrics_by_ordinal(observed, dial, [SNAPSHOT_RECEIVE_METRIC]).await.into_iter();
    let receiving = metrics.filter(|(_, [inflight])| inflight.is_some_and(|it| it > 0));
    receiving.map(|(ordinal, _)| ordinal).collect()
}

/// Scrapes the named metrics from all running members. Works without quorum and without the client port.
async fn scrape_metrics_by_ordinal<const N: usize>(
    observed: &Observed,
    dial: &dyn Dial,
    names: [&str; N],
) -> Vec<(u32, [Option<u64>; N])> {
    let running = observed.pods.iter().filter(|(_, pod)| pod.is_running_and_not_deleted());
    let asked = running.map(|(ordinal, pod)| async {
        let page = dial.page(pod.ip.as_deref()?, METRICS_PORT, "/metrics").await.ok()?;
        Some((*ordinal, names.map(|name| parse_metric(&page, name))))
    });
    join_all(asked).await.into_iter().flatten().collect()
}

/// The etcd metric that gives a member's applied Raft index. The value is also correct after a restart, because a
/// restarted member applies all committed entries again.
const APPLIED_INDEX_METRIC: &str = "etcd_server_proposals_applied_total";
const REVISION_METRIC: &str = "etcd_debugging_mvcc_current_revision";
const SNAPSHOT_RECEIVE_METRIC: &str = "etcd_network_snapshot_receive_inflights_total";

async fn fetch_all_statuses(
    identity: &ClusterIdentity,
    observed: &Observed,
    dial: &dyn Dial,
    connections: &ConnectionPool,
) -> BTreeMap<u32, StatusResult> {
    let began = Instant::now();
    let with_address = observed.pods.iter().filter(|(_, pod)| pod.ip.is_some());
    let mut silent: BTreeMap<u32, &PodView> = with_address.map(|(o, pod)| (*o, pod)).collect();
    let mut asked: FuturesUnordered<_> = silent
        .iter()
        .map(|(ordinal, pod)| {
            let (ordinal, pod) = (*ordinal, *pod);
            async move { (ordinal, fetch_status(dial, connections, pod).await) }
        })
        .collect();
    let mut reports = BTreeMap::new();
    let mut deadline = began + STATUS_TIMEOUT;
    while let Ok(Some((ordinal, answer))) = timeout_at(deadline, asked.next()).await {
        silent.remove(&ordinal);
        reports.insert(ordinal, answer);
        let all_awaited =
            !silent.keys().any(|ordinal| is_expected_to_answer(identity, observed, *ordinal));
        if all_awaited && reports.values().any(Result::is_ok) {
            let limit = (began.elapsed() * 10).max(MIN_UNHEALTHY_MEMBER_STATUS_TIMEOUT);
            deadline = deadline.min(began + limit);
        }
    }
    for (ordinal, pod) in silent {
        connections.evict_pod_connection(pod);
        reports.insert(ordinal, Err(StatusRequestError::Timeout));
    }
    reports
}

fn is_expected_to_answer(identity: &ClusterIdentity, observed: &Observed, ordinal: u32) -> bool {
    let Some(pod) = observed.pods.get(&ordinal) else { return false };
    let mut members = observed.status.members.iter();
    pod.is_running_and_not_deleted()
        && members
            .any(|member| member.healthy && identity.ordinal_of_name(&member.name) == Some(ordinal))
}

async fn fetch_status(
    dial: &dyn Dial,
    connections: &ConnectionPool,
    pod: &PodView,
) -> StatusResult {
    let asked = async {
        let connected = connections.connect_to_pod(dial, pod).await;
        let client = connected.map_err(StatusRequestError::Failed)?;
        Ok(client.status().await?)
    };
    let answer = timeout(STATUS_TIMEOUT, asked).await.unwrap_or(Err(StatusRequestError::Timeout));
    // A connection to a TLS member may have fallen back to plaintext, on which the operator has no login.
    let is_useless =
        |why: &StatusRequestError| *why != StatusRequestError::LoginRequired || pod.tls.is_some();
    if answer.as_ref().is_err_and(is_useless) {
        connections.evict_pod_connection(pod);
    }
    answer
}

/// Reads the member list with a linearizable read. Tries the leader first, then the other voters that see a leader.
///
/// Members that require a login do not reveal the member list, but can still confirm that there is a quorum. While one
/// of them awaits its restart (see `plan/pods/login.rs`), the list is not read from the others either, because the
/// planner would take that member for an unhealthy one.
async fn fetch_membership(
    observed: &Observed,
    dial: &dyn Dial,
    connections: &ConnectionPool,
) -> Membership {
    let locked = observed.pods.iter().filter(|(ordinal, _)| observed.needs_login.contains(ordinal));
    let (restartable, others): (Vec<_>, Vec<_>) =
        locked.partition(|(ordinal, pod)| pod.ready && observed.is_pvc_intact(**ordinal));
    if does_any_confirm_quorum(&restartable, dial, connections).await {
        return Membership::Withheld;
    }
    let mut why = "no reachable member has a leader".to_owned();
    let voters = observed.responding_voter_endpoints().into_iter();
    for (endpoint, report) in voters.filter(|(_, report)| report.leader.is_some()) {
        let answer = match connections.connect(dial, endpoint).await {
            Ok(client) if must_test_login(observed, report) => {
                client.member_list_if_logged_in().await.map_err(StatusRequestError::from)
            }
            Ok(client) => client.linearizable_member_list().await.map_err(StatusRequestError::from),
            Err(error) => Err(StatusRequestError::Failed(error)),
        };
        match answer {
            Ok(members) => return Membership::Known { cluster_id: report.cluster_id, members },
            Err(StatusRequestError::LoginRequired) => return Membership::Withheld,
            Err(error) => why = error.to_string(),
        }
    }
    if does_any_confirm_quorum(&others, dial, connections).await {
        return Membership::Withheld;
    }
    Membership::Unknown { why }
}

/// Whether to withhold the member list if the operator has no login, as etcd after 3.5.27 does by itself.
///
/// While a member serves TLS, the operator must manage authentication before any restart. Without TLS, it can still
/// restart the members of an older release. External members and unrelated clusters have their own checks.
fn must_test_login(observed: &Observed, report: &MemberStatusResponse) -> bool {
    observed.pods.values().any(|pod| pod.tls.is_some())
        && observed.external_members.urls.is_empty()
        && observed.is_recorded_cluster_id(report.cluster_id)
}

/// Whether the member in any of `pods` confirms that there is a quorum, which needs no login. With authentication
/// enabled, etcd after 3.5.27 reveals neither members nor leader without one.
async fn does_any_confirm_quorum(
    pods: &[(&u32, &PodView)],
    dial: &dyn Dial,
    connections: &ConnectionPool,
) -> bool {
    for (_, pod) in pods {
        if let Ok(client) = connections.connect_to_pod(dial, pod).await
            && client.confirm_quorum().await.is_ok()
        {
            return true;
        }
    }
    false
}
