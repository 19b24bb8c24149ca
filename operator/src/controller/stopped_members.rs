//! Telling that members have stopped, whoever hangs.
//!
//! Owns: the one word on a cluster that waits for no reconcile: fewer members run, too few for a majority.
//! Always holds: it is written over exactly the status that was seen, and whoever looks after the cluster meanwhile
//! goes by it from then on (`Reconcile::report`): so nobody writes an old word over a newer one.
//! Deliberately does not know: whether members that run are healthy.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures::{StreamExt, stream::FuturesUnordered};
use kube::{ResourceExt, runtime::reflector::ObjectRef};
use tokio::{
    sync::mpsc::UnboundedReceiver,
    time::{Instant, sleep, timeout},
};

use super::{
    Context, announce,
    put_status::{as_known, put_status_over},
};
use crate::{
    api::EtcdCluster,
    deadline::ANSWER_WITHIN,
    identity::Identity,
    observe::{PodView, live_pods},
    report,
    validate::identity,
};

/// A reconcile that gets on tells it by itself in less.
const AT_ONCE: Duration = Duration::from_millis(100);
/// A container that ended is started again in less, and its clients have only waited.
const BACK_WITHIN: Duration = Duration::from_secs(2);
/// The first time for an answer of the API server; it is doubled each time that there is none.
const PATIENCE: Duration = Duration::from_millis(400);
/// For the events of one change.
const ANNOUNCED_WITHIN: Duration = Duration::from_secs(3);

/// Looks after every cluster whose pods change, each by itself: a call that hangs holds up no other.
pub(super) async fn tell(
    context: Arc<Context>,
    mut touched: UnboundedReceiver<ObjectRef<EtcdCluster>>,
) {
    let mut looks = FuturesUnordered::new();
    // Whether pods have changed again since the look began.
    let mut looked_at = BTreeMap::new();
    let key = |it: &ObjectRef<EtcdCluster>| (it.namespace.clone(), it.name.clone());
    loop {
        tokio::select! {
            biased;
            Some(cluster) = touched.recv() => {
                let is_looked_at = looked_at.contains_key(&key(&cluster));
                looked_at.insert(key(&cluster), is_looked_at);
                if !is_looked_at {
                    looks.push(look(&context, cluster));
                }
            }
            Some(cluster) = looks.next() => {
                if looked_at.remove(&key(&cluster)) == Some(true) {
                    looked_at.insert(key(&cluster), false);
                    looks.push(look(&context, cluster));
                }
            }
            else => std::future::pending().await,
        }
    }
}

/// Returns once the status says what the pods say.
async fn look(context: &Context, cluster: ObjectRef<EtcdCluster>) -> ObjectRef<EtcdCluster> {
    let (mut pause, mut patience, mut outage) = (AT_ONCE, PATIENCE, None);
    let mut told = None;
    loop {
        sleep(pause).await;
        let Some(seen) = context.clusters.get(&cluster) else {
            return cluster;
        };
        // Members stop whether or not the spec is valid.
        let Ok(identity) = identity(&seen, &context.options.domain) else {
            return cluster;
        };
        let status = seen.status.clone().unwrap_or_default();
        let pods = context.stores.pods_of(&identity);
        let is_out = report::lacks_majority(&identity, &status, &pods)
            && is_wanted(context, &seen, &identity);
        outage = is_out.then(|| outage.unwrap_or_else(Instant::now));
        let lasts = outage.map(|since| since.elapsed());
        let is_lost = lasts.is_some_and(|lasts| lasts >= BACK_WITHIN);
        if is_lost && told.as_ref() == Some(&pods) {
            // Whoever asked the members has said since that a majority answers: one that is to end may not have ended.
            return cluster;
        }
        if is_lost || report::lists_stopped_members(&identity, &status, &pods) {
            if write(context, &seen, &identity, pods.clone(), is_lost, patience).await {
                told = is_lost.then_some(pods);
                (pause, patience) = (AT_ONCE, PATIENCE);
            } else {
                patience = ANSWER_WITHIN.min(patience * 2);
                pause = patience / 4;
            }
            continue;
        }
        match lasts {
            Some(lasts) => pause = BACK_WITHIN.saturating_sub(lasts),
            None => return cluster,
        }
    }
}

/// Whether members are to run at all: they are stopped for size 0, and for a backup that takes the place of their data.
fn is_wanted(context: &Context, cluster: &EtcdCluster, identity: &Identity) -> bool {
    let set = context.stores.live(identity).stateful_set;
    let replicas = set.and_then(|set| set.spec?.replicas);
    cluster.spec.size != 0 && cluster.metadata.deletion_timestamp.is_none() && replicas != Some(0)
}

/// Whether it was told. The caches may be behind, so the API server is asked for the pods, but not for long.
async fn write(
    context: &Context,
    seen: &EtcdCluster,
    identity: &Identity,
    cached: BTreeMap<u32, PodView>,
    is_lost: bool,
    patience: Duration,
) -> bool {
    let live = timeout(patience, live_pods(&context.backend.kube, identity)).await;
    let pods = live.ok().and_then(Result::ok).unwrap_or(cached);
    let (before, now) = (seen.status.clone().unwrap_or_default(), context.backend.clock.now());
    let status = if is_lost && report::lacks_majority(identity, &before, &pods) {
        report::without_majority(identity, &before, &pods, now)
    } else if report::lists_stopped_members(identity, &before, &pods) {
        report::mark_stopped_members(identity, &before, &pods, now)
    } else {
        return false;
    };
    let (status, version) = (as_known(context, status), seen.resource_version());
    let written = put_status_over(context, seen, &status, version);
    if !matches!(timeout(patience, written).await, Ok(Ok(()))) {
        return false;
    }
    context.memory.told_meanwhile(seen, status.clone());
    let changes = report::transitions(&before, &status);
    // An event that hangs keeps nobody from telling the next change.
    let announced = announce::changes(context, seen, identity, &changes);
    let _ = timeout(ANNOUNCED_WITHIN, announced).await;
    true
}
