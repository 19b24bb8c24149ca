//! Tracks the versions of the Secrets that the operator created, so that it need not poll them.
//!
//! The watch behind this requests only metadata, and only of Secrets with the operator's label.

use std::{
    collections::BTreeMap,
    hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use k8s_openapi::api::core::v1::Secret;
use kube::{core::PartialObjectMeta, runtime::watcher::Event};

use super::triggers::owning_cluster;
use crate::cluster::identity::ClusterKey;

/// The versions of each cluster's Secrets. The inner map is `hash(Secret name) -> hash(resourceVersion)`.
type SecretVersionHashesByCluster = BTreeMap<ClusterKey, BTreeMap<u64, u64>>;

/// The number of a cluster's Secrets, and a hash of their names and `resourceVersion`s.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(in crate::controller) struct SecretCountAndVersionHash {
    pub(in crate::controller) count: usize,
    hash: u64,
}

#[derive(Clone, Default)]
pub(in crate::controller) struct SecretVersionTracker(Arc<Mutex<SecretVersionsState>>);

#[derive(Default)]
struct SecretVersionsState {
    current: SecretVersionHashesByCluster,
    /// The Secret versions received so far while the watch lists or relists the Secrets. They replace `current` once
    /// the list is complete.
    listed: SecretVersionHashesByCluster,
    /// Whether the recorded versions may be outdated, because the API server has denied the watch request.
    is_outdated: bool,
}

impl SecretVersionTracker {
    /// Returns a digest that changes whenever one of the cluster's Secrets changes. If the watch has not synced yet or
    /// is forbidden, returns the digest of a cluster with no Secrets.
    pub(in crate::controller) fn digest(&self, cluster: &ClusterKey) -> SecretCountAndVersionHash {
        let state = self.lock();
        let versions = state.current.get(cluster).filter(|_| !state.is_outdated);
        SecretCountAndVersionHash {
            count: versions.map_or(0, BTreeMap::len),
            hash: hash(&versions),
        }
    }

    pub(super) fn mark_outdated(&self) {
        self.lock().is_outdated = true;
    }

    pub(super) fn apply_secret_event(&self, event: &Event<PartialObjectMeta<Secret>>) {
        let state = &mut *self.lock();
        state.is_outdated &= matches!(event, Event::Init | Event::InitApply(_));
        match event {
            Event::Apply(secret) => record_version(&mut state.current, secret, true),
            Event::Delete(secret) => record_version(&mut state.current, secret, false),
            Event::Init => state.listed.clear(),
            Event::InitApply(secret) => record_version(&mut state.listed, secret, true),
            Event::InitDone => state.current = std::mem::take(&mut state.listed),
        }
    }

    fn lock(&self) -> MutexGuard<'_, SecretVersionsState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn record_version(
    by_cluster: &mut SecretVersionHashesByCluster,
    secret: &PartialObjectMeta<Secret>,
    exists: bool,
) {
    let Some(cluster) = owning_cluster(secret) else { return };
    let (mut versions, name) =
        (by_cluster.remove(&cluster).unwrap_or_default(), hash(&secret.metadata.name));
    versions.remove(&name);
    versions.extend(exists.then(|| (name, hash(&secret.metadata.resource_version))));
    if !versions.is_empty() {
        by_cluster.insert(cluster, versions);
    }
}

fn hash(value: &impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(value)
}
