//! Reports stopped members and quorum loss in the status. Runs as a separate task, because a reconcile may be blocked.
//!
//! Only the state of the pods is used; running members are not queried.
//!
//! Invariants: an older status never overwrites a newer one. Each write has the observed `resourceVersion` as a
//! precondition. A reconcile that is running at the time adopts the status written here
//! (`ReconcileRound::write_status_unless_stale`).

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures::{StreamExt, stream::FuturesUnordered};
use kube::ResourceExt;
use tokio::{
    sync::{Semaphore, mpsc::UnboundedReceiver},
    time::{Instant, sleep, timeout},
};

use super::{
    ReconcileContext, events,
    requeue::election_grace_period,
    status_patch::{apply_status_at_resource_version, drop_fields_unknown_to_crd},
};
use crate::{
    api::{EtcdCluster, EtcdClusterStatus, MAX_ELECTION_TIMEOUT_MS},
    cluster::identity::{ClusterIdentity, ClusterKey},
    k8s::timeout::REQUEST_TIMEOUT,
    observe::{PodView, list_live_pods},
    report::{self, QuorumLossEvidence},
    validate::cluster_identity,
};

/// Delay before the status is compared with the pods, so that a running reconcile can report the change first.
const STOPPED_POD_CHECK_DELAY: Duration = Duration::from_millis(100);
/// How long a majority of members must be down before the status reports quorum loss. A crashed container restarts
/// within this time, and clients wait for the restart instead of failing, so a shorter outage is not reported.
const QUORUM_LOSS_REPORT_DELAY: Duration = Duration::from_secs(2);
/// How long every voter must be unready before `Available` becomes `Unknown`. A reconcile normally reports the cause
/// first. The readiness probe needs up to 7 s to fail, so the default total stays below the documented 20 s.
const NO_READY_VOTER_REPORT_DELAY: Duration = Duration::from_secs(8);
/// How often the cached pods are checked during those delays, because another member may stop.
const OUTAGE_CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// Initial timeout for API requests. It doubles after each failure.
const INITIAL_API_REQUEST_TIMEOUT: Duration = Duration::from_millis(400);
const EVENT_PUBLISH_TIMEOUT: Duration = Duration::from_secs(3);
/// The maximum number of concurrent status writes that report stopped members. A large outage can affect thousands of
/// clusters. Without this limit, their status writes would delay the API requests of every reconcile.
const MAX_CONCURRENT_STATUS_WRITES: usize = 16;

/// Runs forever, recording stopped members in the status of each cluster whose pods change. Clusters are handled
/// concurrently, so that a blocked request for one does not delay the others.
pub(super) async fn report_stopped_members(
    context: Arc<ReconcileContext>,
    mut changed_clusters: UnboundedReceiver<ClusterKey>,
) {
    let slots = Semaphore::new(MAX_CONCURRENT_STATUS_WRITES);
    let mut checks = FuturesUnordered::new();
    // For each running check: whether the pods have changed again since it started.
    let mut running = BTreeMap::new();
    loop {
        tokio::select! {
            biased;
            Some(cluster) = changed_clusters.recv() => {
                let is_running = running.contains_key(&cluster);
                running.insert(cluster.clone(), is_running);
                if !is_running {
                    checks.push(sync_status_with_pods(&context, &slots, cluster));
                }
            }
            Some(cluster) = checks.next() => {
                if running.remove(&cluster) == Some(true) {
                    running.insert(cluster.clone(), false);
                    checks.push(sync_status_with_pods(&context, &slots, cluster));
                }
            }
            else => std::future::pending().await,
        }
    }
}

async fn sync_status_with_pods(
    context: &ReconcileContext,
    slots: &Semaphore,
    cluster: ClusterKey,
) -> ClusterKey {
    let (mut pause, mut limit, mut outage) =
        (STOPPED_POD_CHECK_DELAY, INITIAL_API_REQUEST_TIMEOUT, None);
    let mut reported = None;
    loop {
        sleep(pause).await;
        let _slot = slots.acquire().await;
        let Some(_permit) = context.shard.try_acquire_ownership_guard(cluster.clone()) else {
            return cluster;
        };
        let Some(seen) = context.shard.cached_cluster(&cluster) else { return cluster };
        // Members stop whether or not the spec is valid.
        let Ok(identity) = cluster_identity(&seen, &context.options.domain) else { return cluster };
        let status = seen.status.clone().unwrap_or_default();
        let pods = context.stores.member_pods(&identity);
        if report::has_ready_voter(&identity, &status, &pods) {
            context.memory.record_ready_voter(&seen);
        }
        let evidence = find_quorum_loss(context, &seen, &identity, &status, &pods);
        outage = evidence.map(|evidence| match outage {
            Some((known, since)) if known == evidence => (known, since),
            _ => (evidence, Instant::now()),
        });
        let remaining =
            outage.map(|(it, since)| report_delay(it, &seen).saturating_sub(since.elapsed()));
        let loss = evidence.filter(|_| remaining == Some(Duration::ZERO));
        let is_lost = loss.is_some();
        if is_lost && reported.as_ref() == Some(&pods) {
            // A reconcile has since reached a quorum: a terminating member may still be running.
            return cluster;
        }
        if is_lost || report::has_unreported_stopped_member(&identity, &status, &pods) {
            if write_stopped_members_status(context, &seen, &identity, pods.clone(), loss, limit)
                .await
            {
                reported = is_lost.then_some(pods);
                (pause, limit) = (STOPPED_POD_CHECK_DELAY, INITIAL_API_REQUEST_TIMEOUT);
            } else {
                limit = REQUEST_TIMEOUT.min(limit * 2);
                pause = limit / 4;
            }
            continue;
        }
        match remaining {
            Some(remaining) => pause = remaining.min(OUTAGE_CHECK_INTERVAL),
            None => return cluster,
        }
    }
}

/// Returns the evidence of a quorum loss that `status` does not report yet. Ignores members that were stopped on
/// purpose, and failed readiness probes that a reconcile has shown to have another cause.
fn find_quorum_loss(
    context: &ReconcileContext,
    cluster: &EtcdCluster,
    identity: &ClusterIdentity,
    status: &EtcdClusterStatus,
    pods: &BTreeMap<u32, PodView>,
) -> Option<QuorumLossEvidence> {
    let evidence = QuorumLossEvidence::find(identity, status, pods)?;
    let is_disproved = evidence == QuorumLossEvidence::NoVoterReady
        && context.memory.had_quorum_without_ready_voter(cluster);
    (!is_disproved && should_members_run(context, cluster, identity)).then_some(evidence)
}

fn report_delay(evidence: QuorumLossEvidence, cluster: &EtcdCluster) -> Duration {
    match evidence {
        QuorumLossEvidence::TooFewVotersRunning => QUORUM_LOSS_REPORT_DELAY,
        QuorumLossEvidence::NoVoterReady => {
            // The spec has not been validated.
            let timeout_ms = cluster.spec.options.effective_election_timeout_ms();
            NO_READY_VOTER_REPORT_DELAY
                .max(election_grace_period(timeout_ms.min(MAX_ELECTION_TIMEOUT_MS)))
        }
    }
}

/// Whether members are expected to run. `false` if the size is 0, the cluster is being deleted, or an in-place restore
/// is in progress.
fn should_members_run(
    context: &ReconcileContext,
    cluster: &EtcdCluster,
    identity: &ClusterIdentity,
) -> bool {
    let set = context.stores.stateful_set(&identity.name, &identity.namespace);
    let replicas = set.and_then(|set| set.spec.as_ref()?.replicas);
    cluster.spec.size != 0 && cluster.metadata.deletion_timestamp.is_none() && replicas != Some(0)
}

/// Marks stopped members in the cluster's status, and returns `true` if it wrote the status. Reads the pods from the
/// API server. If that read fails or takes longer than `time_limit`, uses `cached_pods` unless they are known to be
/// stale. Also reports the quorum `loss`, if those pods confirm it.
async fn write_stopped_members_status(
    context: &ReconcileContext,
    observed_cluster: &EtcdCluster,
    identity: &ClusterIdentity,
    cached_pods: BTreeMap<u32, PodView>,
    loss: Option<QuorumLossEvidence>,
    time_limit: Duration,
) -> bool {
    let live = timeout(time_limit, list_live_pods(&context.backend.kube, identity)).await;
    let cached_pods = (!context.memory.is_pod_cache_stale(observed_cluster)).then_some(cached_pods);
    let Some(pods) = live.ok().and_then(Result::ok).or(cached_pods) else { return false };
    let (before, now) =
        (observed_cluster.status.clone().unwrap_or_default(), context.backend.clock.now());
    let confirmed = find_quorum_loss(context, observed_cluster, identity, &before, &pods);
    let status = if let Some(loss) = loss.filter(|it| confirmed == Some(*it)) {
        loss.update_status(identity, &before, &pods, now)
    } else if report::has_unreported_stopped_member(identity, &before, &pods) {
        report::mark_stopped_members(identity, &before, &pods, now)
    } else {
        return false;
    };
    let (status, version) =
        (drop_fields_unknown_to_crd(context, status), observed_cluster.resource_version());
    let written = apply_status_at_resource_version(context, observed_cluster, &status, version);
    if !matches!(timeout(time_limit, written).await, Ok(Ok(()))) {
        return false;
    }
    context.memory.record_status_from_background_task(observed_cluster, status.clone());
    let changes = report::transitions(&before, &status);
    // A blocked event must not delay reporting the next change.
    let announced = events::report_transitions(context, observed_cluster, identity, &changes);
    let _ = timeout(EVENT_PUBLISH_TIMEOUT, announced).await;
    true
}
