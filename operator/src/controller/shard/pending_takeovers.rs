//! The clusters that this shard is waiting to take over from other shards.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Mutex, MutexGuard, PoisonError},
};

use tokio::sync::Notify;

use crate::cluster::identity::ClusterKey;

/// The clusters that match this shard's selectors but still belong to other shards. They are grouped by the Lease of
/// the shard that currently owns them.
#[derive(Default)]
pub(super) struct ClustersAwaitingTakeover {
    clusters: Mutex<BTreeMap<String, BTreeSet<ClusterKey>>>,
    pub(super) added: Notify,
}

impl ClustersAwaitingTakeover {
    pub(super) fn add(&self, lease: String, cluster: ClusterKey) {
        self.lock().entry(lease).or_default().insert(cluster);
        self.added.notify_one();
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, BTreeMap<String, BTreeSet<ClusterKey>>> {
        self.clusters.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
