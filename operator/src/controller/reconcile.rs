//! Reconciles one cluster by running rounds ([`ReconcileRound::run_reconcile_round`]) until there is nothing to do immediately.
//!
//! Invariants: the spec is validated before anything is observed. A change of the spec or of an `etcd.etcd.io/`
//! annotation ends the reconcile and starts a new one.

use std::{sync::Arc, time::Duration};

use kube::{ResourceExt, runtime::reflector::ObjectRef};
use tokio::{sync::OnceCell, time::sleep};

use super::{
    ReconcileContext, ReconcileFailed, certificates,
    desired_state::load_desired_state,
    events,
    pruned_bootstrap::{check_bootstrap_spec_not_pruned, with_pending_source_condition},
    queue::Requeue,
    reconcile_state::{NextReconcileTiming, ReconcileRound, StateBetweenReconcileRounds},
    shard::ShardOwnershipDecision,
    status_patch::apply_status,
};
use crate::{
    api::{DesiredStateFingerprint, EtcdCluster},
    observe::detect_other_operator,
    report,
    validate::{InvalidSpec, LastValidSpec, resolve_valid_spec},
};

/// After this many observe-plan-execute rounds, a reconcile ends so that other clusters get their turn.
const MAX_ROUNDS_PER_RECONCILE: usize = 16;

const ELECTION_POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Requeue interval while a new cluster waits for its certificate from cert-manager.
const CERTIFICATE_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Requeue interval for a cluster that another operator manages.
const UNMANAGED_CLUSTER_POLL_INTERVAL: Duration = Duration::from_secs(300);

pub(super) async fn reconcile_cluster(
    cluster: &EtcdCluster,
    context: &ReconcileContext,
) -> Result<Requeue, ReconcileFailed> {
    let (namespace, name) = (cluster.namespace().unwrap_or_default(), cluster.name_any());
    let set = context.stores.stateful_set(&name, &namespace);
    if let Some(other) = detect_other_operator(cluster, set.as_deref(), &context.stores.claims) {
        let why = other.describe(&namespace, &name);
        events::report_managed_by_other_operator(context, cluster, why).await;
        return Ok(Requeue::After(UNMANAGED_CLUSTER_POLL_INTERVAL));
    }
    let done = async {
        check_bootstrap_spec_not_pruned(cluster, context).await?;
        let claims = |it: &_| context.stores.member_claims(&context.indexes.claims, it, cluster);
        let valid = resolve_valid_spec(cluster, set.as_deref(), claims, &context.options.policy)?;
        run_reconcile_rounds(&valid, context).await
    }
    .await;
    let Err(ReconcileFailed::Invalid(invalid)) = done else { return done };
    report_invalid_spec(cluster, context, &invalid).await
}

async fn run_reconcile_rounds(
    valid_spec: &LastValidSpec<'_>,
    context: &ReconcileContext,
) -> Result<Requeue, ReconcileFailed> {
    let cluster = &*valid_spec.cluster;
    let (spec_is_current, mut progress) =
        (OnceCell::new(), StateBetweenReconcileRounds::new(cluster, context));
    let mut rounds = 0;
    while rounds < MAX_ROUNDS_PER_RECONCILE && is_still_managed_with_same_spec(cluster, context) {
        match prepare_and_run_reconcile_round(valid_spec, context, &spec_is_current, &mut progress)
            .await?
        {
            NextReconcileTiming::Now => rounds += 1,
            NextReconcileTiming::AfterElection => sleep(ELECTION_POLL_INTERVAL).await,
            NextReconcileTiming::In(delay) => return Ok(Requeue::After(delay)),
        }
    }
    Ok(Requeue::After(Duration::ZERO))
}

/// Recomputes the desired state and runs one observe-plan-execute round.
///
/// A round needs the certificates. If `progress` has none yet, this call only reconciles the certificates and returns
/// `Now`, so that the next call runs the round.
async fn prepare_and_run_reconcile_round(
    valid_spec: &LastValidSpec<'_>,
    context: &ReconcileContext,
    spec_is_current: &OnceCell<bool>,
    progress: &mut StateBetweenReconcileRounds,
) -> Result<NextReconcileTiming, ReconcileFailed> {
    let (cluster, certificates) = (&*valid_spec.cluster, progress.certificates.clone());
    let (kube, stores, indexes) = (&context.backend.kube, &context.stores, &context.indexes);
    progress.list_pods_if_cache_is_stale(cluster, context).await;
    let refresh_pods = |cached: &mut _| progress.replace_cached_pods(cluster, context, cached);
    let (setup, known) = (&progress.setup, certificates.as_deref());
    let (desired, objects) =
        load_desired_state(kube, stores, indexes, valid_spec, setup, known, refresh_pods).await?;
    // New CAs would take the place of Secrets that are being restored, and no pod needs certificates yet.
    let can_wait = objects.observed.is_adoption_pending() && progress.written.cluster_id.is_none();
    let Some(certificates) = certificates.or_else(|| can_wait.then(Arc::default)) else {
        let (peers, pods) = (progress.setup.peers, &objects.observed.pods);
        let found =
            certificates::reconcile_certificates(cluster, context, &desired, peers, pods).await?;
        progress.certificates = Some(Arc::new(found));
        // Issuing certificates can take long enough to outdate the listed pods.
        progress.pods = None;
        return Ok(NextReconcileTiming::Now);
    };
    let identity = &desired.identity;
    let pool = context.connections.with_cluster_credentials(cluster, &desired, &certificates);
    let reconcile = ReconcileRound {
        cluster,
        context,
        desired: &desired,
        connections: &pool.with_search_domain(&identity.namespace, &identity.domain),
        certificates: &certificates,
        latest: spec_is_current,
        progress,
    };
    reconcile.run_reconcile_round(objects).await
}

/// Whether the cluster still exists, is still in this shard, and has the spec and the `etcd.etcd.io/` annotations that
/// the reconcile started with.
fn is_still_managed_with_same_spec(cluster: &EtcdCluster, context: &ReconcileContext) -> bool {
    let cached = context.clusters.get(&ObjectRef::from_obj(cluster));
    let version = DesiredStateFingerprint::from_cluster;
    cached.is_some_and(|cached| {
        version(&cached) == version(cluster)
            && cached.hash_request_annotations() == cluster.hash_request_annotations()
            && context.shard.decide_ownership(&cached) == ShardOwnershipDecision::Manage
    })
}

async fn report_invalid_spec(
    cluster: &EtcdCluster,
    context: &ReconcileContext,
    invalid: &InvalidSpec,
) -> Result<Requeue, ReconcileFailed> {
    let before = context.memory.status_at_reconcile_start(cluster);
    let now = context.backend.clock.now();
    let mut status = report::status_for_invalid_spec(&before, invalid, now);
    // GitOps health checks show a condition only once the status has caught up with the spec.
    status.observed_generation = cluster.metadata.generation;
    for condition in &mut status.conditions {
        condition.observed_generation = cluster.metadata.generation;
    }
    let status = with_pending_source_condition(status, &before, cluster, context, now);
    if status != before {
        apply_status(context, cluster, &before, &status).await.map_err(ReconcileFailed::Status)?;
        context.memory.record_status_write(cluster, status);
    }
    Ok(match invalid {
        InvalidSpec::CertificateAwaited(_) => Requeue::After(CERTIFICATE_POLL_INTERVAL),
        InvalidSpec::Certificates(_) | InvalidSpec::PausedWithoutCertificates(_) => Requeue::After(
            context.idle_reconcile_interval(&cluster.namespace().unwrap_or_default()),
        ),
        _ => Requeue::OnChange,
    })
}
