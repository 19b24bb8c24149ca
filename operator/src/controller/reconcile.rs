//! Reconciles one cluster by running rounds ([`ReconcileRound::run_round`]) until there is nothing to do immediately.
//!
//! Invariants: the spec is validated before anything is observed. A spec change ends the reconcile and starts a new
//! one.

use std::{sync::Arc, time::Duration};

use kube::{
    ResourceExt,
    runtime::{controller::Action as Requeue, reflector::ObjectRef},
};
use tokio::{sync::OnceCell, time::sleep};

use super::{
    Context, ReconcileFailed, announce, certificates,
    progress::{Again, Progress, Reconcile},
    put_status::put_status,
    surroundings::wanted,
};
use crate::{
    api::{EtcdCluster, SpecVersion},
    observe::other_operator,
    report,
    validate::{Followed, Invalid, followed},
};

/// The maximum number of rounds in one reconcile before it yields to other clusters.
const ROUNDS: usize = 16;

/// Interval between observations of a cluster that may be electing a leader.
const ELECTION_LOOK: Duration = Duration::from_millis(200);

/// Requeue interval while a new cluster waits for its certificate from cert-manager.
const SIGNED_SOON: Duration = Duration::from_millis(500);

/// Requeue interval for a cluster that another operator manages.
const LEFT_ALONE: Duration = Duration::from_secs(300);

pub(super) async fn run(
    cluster: &EtcdCluster,
    context: &Context,
) -> Result<Requeue, ReconcileFailed> {
    context.filled.clone().await?;
    let (namespace, name) = (cluster.namespace().unwrap_or_default(), cluster.name_any());
    let set = context.stores.stateful_set(&name, &namespace);
    if let Some(other) = other_operator(cluster, set.as_deref(), &context.stores.claims) {
        let words = other.in_words(&namespace, &name);
        announce::left_alone(context, cluster, words).await;
        return Ok(Requeue::requeue(LEFT_ALONE));
    }
    let done = match followed(cluster, set.as_deref()) {
        Ok(followed) => rounds(&followed, context).await,
        Err(invalid) => Err(invalid.into()),
    };
    match done {
        Err(ReconcileFailed::Invalid(invalid)) => refuse(cluster, context, &invalid).await,
        done => done,
    }
}

async fn rounds(followed: &Followed<'_>, context: &Context) -> Result<Requeue, ReconcileFailed> {
    let cluster = &*followed.cluster;
    let (latest, mut progress) = (OnceCell::new(), Progress::new(cluster, context));
    let mut rounds = 0;
    while rounds < ROUNDS && is_current(cluster, context) {
        match round(followed, context, &latest, &mut progress).await? {
            Again::Now => rounds += 1,
            Again::AfterElection => sleep(ELECTION_LOOK).await,
            Again::In(delay) => return Ok(Requeue::requeue(delay)),
        }
    }
    Ok(Requeue::requeue(Duration::ZERO))
}

/// Rebuilds the desired state, which depends on the current objects, and runs one round. Reconciles the certificates
/// instead if that has not happened yet.
async fn round(
    followed: &Followed<'_>,
    context: &Context,
    latest: &OnceCell<bool>,
    progress: &mut Progress,
) -> Result<Again, ReconcileFailed> {
    let (cluster, certificates) = (&*followed.cluster, progress.certificates.clone());
    let (kube, stores) = (&context.backend.kube, &context.stores);
    let wanted = wanted(kube, stores, followed, &progress.setup, certificates.as_deref());
    let (desired, objects) = wanted.await?;
    let Some(certificates) = certificates else {
        let peers = progress.setup.peers;
        let found = certificates::look_after(cluster, context, &desired, peers).await?;
        progress.certificates = Some(Arc::new(found));
        return Ok(Again::Now);
    };
    let client = certificates.client.clone();
    let reconcile = Reconcile {
        cluster,
        context,
        desired: &desired,
        connections: &context
            .connections
            .over_tls(client, desired.serves_plain())
            .within(&desired.identity.namespace, &desired.identity.domain),
        certificates: &certificates,
        latest,
        progress,
    };
    reconcile.round(objects).await
}

/// Whether the cluster still exists and its spec has not changed since the reconcile started.
fn is_current(cluster: &EtcdCluster, context: &Context) -> bool {
    let cached = context.clusters.get(&ObjectRef::from_obj(cluster));
    cached.is_some_and(|cached| SpecVersion::of(&cached) == SpecVersion::of(cluster))
}

async fn refuse(
    cluster: &EtcdCluster,
    context: &Context,
    invalid: &Invalid,
) -> Result<Requeue, ReconcileFailed> {
    let before = cluster.status.clone().unwrap_or_default();
    let mut status = report::refused(&before, invalid, context.backend.clock.now());
    // GitOps health checks show a condition only once the status has caught up with the spec.
    status.observed_generation = cluster.metadata.generation;
    for condition in &mut status.conditions {
        condition.observed_generation = cluster.metadata.generation;
    }
    if status != before {
        let written = put_status(context, cluster, &status);
        written.await.map_err(ReconcileFailed::Status)?;
    }
    Ok(match invalid {
        Invalid::CertificateAwaited(_) => Requeue::requeue(SIGNED_SOON),
        Invalid::Certificates(_) | Invalid::PausedWithoutCertificates(_) => {
            Requeue::requeue(context.options.look_every)
        }
        _ => Requeue::await_change(),
    })
}
