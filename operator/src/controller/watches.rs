//! Sets up one watch for each resource kind. Each watch updates a cache and triggers reconciles.
//!
//! Watches of built-in kinds select only objects with the operator's label. To save memory, the caches omit
//! `managedFields` (half of a typical object) and most of each pod's spec.

use std::{
    hash::{DefaultHasher, Hash, Hasher},
    sync::Arc,
    time::Duration,
};

use futures::{Stream, StreamExt, TryStreamExt, stream::BoxStream};
use k8s_openapi::{
    NamespaceResourceScope,
    api::core::v1::{Container, Pod, PodSpec},
};
use kube::{
    Api, Client, Resource, ResourceExt,
    api::ObjectMeta,
    core::{DeserializeGuard, PartialObjectMeta, error_boundary::InvalidObject},
    runtime::{
        PredicateConfig, WatchStreamExt,
        reflector::{self, ObjectRef, Store, reflector},
        utils::Backoff,
        watcher::{self, DefaultBackoff, Event},
    },
};
use serde::{Serialize, de::DeserializeOwned};
use tokio::sync::{
    Notify,
    mpsc::{UnboundedReceiver, unbounded_channel},
};
use tracing::{debug, warn};

use super::Options;
use crate::{
    api::{DesiredStateVersion, EtcdBackup, EtcdBackupStatus, EtcdCluster, EtcdUser},
    k8s::object::NamespacedResource,
    observe::{CompressedObject, LatestBackupTracker, ObjectCaches, ObjectCompressor},
    resources::backup::agent_pod::{BACKUP_LABEL, CLUSTER_LABEL},
};

pub(crate) const MANAGED_BY_SELECTOR: &str = "app.kubernetes.io/managed-by=etcd-operator";
const INSTANCE_LABEL: &str = "app.kubernetes.io/instance";

type WatchStream<K> = BoxStream<'static, Result<K, watcher::Error>>;

/// The metadata of a changed object, which is enough to trigger a reconcile. The full object is in its cache.
pub(super) type ChangedObjectMetadata = PartialObjectMeta<EtcdCluster>;

/// The watch streams and caches of the cluster controller. A watch starts when its stream is polled.
pub(super) struct ClusterWatches {
    pub(super) clusters: WatchStream<EtcdCluster>,
    pub(super) cluster_store: Store<EtcdCluster>,
    pub(super) owned: Vec<WatchStream<ChangedObjectMetadata>>,
    pub(super) stores: ObjectCaches,
    /// Clusters whose pods have changed.
    pub(super) touched: UnboundedReceiver<ObjectRef<EtcdCluster>>,
}

pub(super) struct BackupWatches {
    pub(super) backups: WatchStream<EtcdBackup>,
    pub(super) store: Store<EtcdBackup>,
    pub(super) pods: WatchStream<Pod>,
    pub(super) pod_store: Store<Pod>,
}

/// Creates the watches for EtcdBackups and their pods. The watches keep `latest` up to date.
pub(super) fn watch_backups(
    client: &Client,
    options: &Options,
    latest: &LatestBackupTracker,
) -> BackupWatches {
    let (store, writer) = reflector::store();
    let tracker = latest.clone();
    let guarded = api_for_watched_namespace::<DeserializeGuard<EtcdBackup>>(client, options);
    let backups = watcher::watcher(guarded, paged_watcher_config())
        .try_filter_map(async |event| Ok(skip_unparsable_object(event)))
        .inspect_ok(move |event| tracker.apply_event(event))
        .backoff(WatchBackoff::default())
        .modify(move |backup| {
            backup.managed_fields_mut().clear();
            trim_finished_backup(backup);
        })
        .reflect(writer)
        .applied_objects();
    let (pod_store, writer) = reflector::store();
    latest.set_pod_cache(pod_store.clone());
    let config = paged_watcher_config().labels(BACKUP_LABEL);
    let pods = watcher::watcher(api_for_watched_namespace::<Pod>(client, options), config)
        .backoff(WatchBackoff::default())
        .modify(|pod| {
            pod.managed_fields_mut().clear();
            trim_pod_spec(pod);
        })
        .reflect(writer)
        .touched_objects();
    let (backups, pods) = (drop_watch_errors(backups).boxed(), drop_watch_errors(pods).boxed());
    BackupWatches { backups, store, pods, pod_store }
}

pub(super) fn watch_clusters(client: &Client, options: &Options) -> ClusterWatches {
    let (cluster_store, writer) = reflector::store();
    let guarded = api_for_watched_namespace::<DeserializeGuard<EtcdCluster>>(client, options);
    let clusters = watcher::watcher(guarded, paged_watcher_config())
        .try_filter_map(async |event| Ok(skip_unparsable_object(event)))
        .backoff(WatchBackoff::default())
        .modify(|cluster| cluster.managed_fields_mut().clear())
        .reflect(writer)
        .applied_objects()
        .predicate_filter(reconcile_trigger_hash, PredicateConfig::default());
    let clusters = drop_watch_errors(clusters).boxed();
    let mut owned = Vec::new();
    let changed = Arc::<Notify>::default();
    let pods = watch_managed_kind(client, options, trim_pod_spec, &mut owned);
    let (touch, touched) = unbounded_channel();
    let notifying = |stream: WatchStream<ChangedObjectMetadata>| {
        let touch = touch.clone();
        let notify = move |pod: &Result<ChangedObjectMetadata, watcher::Error>| {
            // The receiver lives as long as the watches.
            let cluster = pod.as_ref().ok().and_then(owning_cluster_ref);
            let _ = cluster.map(|cluster| touch.send(cluster));
        };
        stream.inspect(notify).boxed()
    };
    let mut owned = owned.into_iter().map(notifying).collect();
    let stores = ObjectCaches {
        pods,
        claims: watch_managed_kind(client, options, |_| (), &mut owned),
        stateful_sets: watch_managed_kind(client, options, |_| (), &mut owned),
        config_maps: watch_managed_kind(client, options, |_| (), &mut owned),
        services: watch_managed_kind(client, options, |_| (), &mut owned),
        budgets: watch_managed_kind(client, options, |_| (), &mut owned),
        policies: watch_managed_kind(client, options, |_| (), &mut owned),
        users: watch_users(client, options, &mut owned),
        latest_backups: LatestBackupTracker::default(),
        changed: Arc::clone(&changed),
    };
    let notifying = |stream: BoxStream<'static, _>| {
        let changed = Arc::clone(&changed);
        stream.inspect(move |_| changed.notify_waiters()).boxed()
    };
    let owned = owned.into_iter().map(notifying).collect();
    ClusterWatches { clusters, cluster_store, owned, stores, touched }
}

/// Creates the watch for EtcdUsers. It has no label selector, because users create these objects.
fn watch_users(
    client: &Client,
    options: &Options,
    streams: &mut Vec<WatchStream<ChangedObjectMetadata>>,
) -> Store<EtcdUser> {
    let (store, writer) = reflector::store();
    let guarded = api_for_watched_namespace::<DeserializeGuard<EtcdUser>>(client, options);
    let stream = watcher::watcher(guarded, paged_watcher_config())
        .try_filter_map(async |event| Ok(skip_unparsable_object(event)))
        .backoff(WatchBackoff::default())
        .modify(|user| {
            user.managed_fields_mut().clear();
            fill_empty_cluster_ref(user);
        })
        .reflect(writer)
        .touched_objects();
    let stream = drop_watch_errors(stream).map_ok(|user| {
        // A user that moves to another cluster affects both clusters.
        let left = user.status.and_then(|status| status.cluster);
        let clusters = [Some(user.spec.cluster_ref.name), left];
        let touched = clusters.into_iter().flatten().map(move |cluster| {
            let mut metadata = user.metadata.clone();
            metadata.labels = Some([(INSTANCE_LABEL.to_owned(), cluster)].into());
            Ok(to_changed_object(metadata))
        });
        futures::stream::iter(touched)
    });
    streams.push(stream.try_flatten().boxed());
    store
}

/// Reduces the cached status of a finished backup to its phase and attempts. Most backups are finished, so this saves
/// memory.
fn trim_finished_backup(backup: &mut EtcdBackup) {
    let status = backup.status.as_mut();
    if let Some(status) = status.filter(|status| status.phase.is_final()) {
        let (phase, attempts) = (status.phase, status.attempts);
        *status = EtcdBackupStatus { phase, attempts, ..EtcdBackupStatus::default() };
    }
}

/// If an EtcdUser's `clusterRef` is empty, fills it from `status.cluster`, so that the user keeps its access.
fn fill_empty_cluster_ref(user: &mut EtcdUser) {
    let named = &mut user.spec.cluster_ref.name;
    if let Some(known) = user.status.as_ref().and_then(|it| it.cluster.as_ref())
        && named.is_empty()
    {
        named.clone_from(known);
    }
}

/// Drops watch events for objects that fail to deserialize, as after an operator rollback, so that one such object does
/// not fail the whole watch. The cache keeps that object's last readable version.
fn skip_unparsable_object<K>(event: Event<DeserializeGuard<K>>) -> Option<Event<K>>
where
    K: Resource<DynamicType = ()> + DeserializeOwned,
{
    let read = |object: DeserializeGuard<K>| match object.0 {
        Ok(object) => Some(object),
        Err(InvalidObject { error, metadata }) => {
            let (namespace, name) = (metadata.namespace, metadata.name);
            warn!(
                namespace,
                name,
                error,
                "ignoring an {} that cannot be parsed; it may have been written for a newer \
                 operator version",
                K::kind(&())
            );
            None
        }
    };
    Some(match event {
        Event::Apply(object) => Event::Apply(read(object)?),
        Event::InitApply(object) => Event::InitApply(read(object)?),
        // A deletion counts even if the object is unreadable.
        Event::Delete(DeserializeGuard(Ok(object))) => Event::Delete(object),
        Event::Delete(DeserializeGuard(Err(unread))) => {
            Event::Delete(object_from_metadata(&unread.metadata)?)
        }
        Event::Init => Event::Init,
        Event::InitDone => Event::InitDone,
    })
}

/// Builds a placeholder object with `metadata` and an empty spec, for a deleted object that could not be parsed.
fn object_from_metadata<K: Resource<DynamicType = ()> + DeserializeOwned>(
    metadata: &ObjectMeta,
) -> Option<K> {
    let object = serde_json::json!({
        "apiVersion": K::api_version(&()),
        "kind": K::kind(&()),
        "metadata": metadata,
        "spec": {},
    });
    serde_json::from_value(object).ok()
}

/// Returns a watcher configuration that lists objects in small pages. This lowers the operator's peak memory, which
/// occurs during the lists at startup, when each page is held both raw and parsed.
fn paged_watcher_config() -> watcher::Config {
    watcher::Config::default().page_size(50)
}

/// Hashes the parts of a cluster whose change triggers a reconcile. The status is left out, because two operators that
/// write different statuses would otherwise trigger each other's reconciles forever.
fn reconcile_trigger_hash(cluster: &EtcdCluster) -> Option<u64> {
    let mut hasher = DefaultHasher::new();
    (DesiredStateVersion::from_cluster(cluster), cluster.annotations()).hash(&mut hasher);
    Some(hasher.finish())
}

pub(super) fn api_for_watched_namespace<K>(client: &Client, options: &Options) -> Api<K>
where
    K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>,
{
    match &options.namespace {
        Some(namespace) => Api::namespaced(client.clone(), namespace),
        None => Api::all(client.clone()),
    }
}

fn watch_managed_kind<K: NamespacedResource + Send + Sync + 'static>(
    client: &Client,
    options: &Options,
    strip: fn(&mut K),
    streams: &mut Vec<WatchStream<ChangedObjectMetadata>>,
) -> Store<CompressedObject<K>> {
    let (store, writer) = reflector::store();
    let packer = ObjectCompressor::default();
    let config = paged_watcher_config().labels(&format!("{MANAGED_BY_SELECTOR},!{BACKUP_LABEL}"));
    let stream = watcher::watcher(api_for_watched_namespace::<K>(client, options), config)
        .backoff(WatchBackoff::default())
        .modify(move |object| {
            object.managed_fields_mut().clear();
            strip(object);
        })
        .map_ok(move |event| pack_watch_event(&packer, event));
    streams.push(changed_object_stream(reflector(writer, stream).touched_objects()));
    store
}

fn pack_watch_event<K: Resource<DynamicType = ()> + Serialize>(
    packer: &ObjectCompressor,
    event: Event<K>,
) -> Event<CompressedObject<K>> {
    match event {
        Event::Apply(object) => Event::Apply(packer.pack(&object)),
        Event::Delete(object) => Event::Delete(packer.pack(&object)),
        Event::Init => Event::Init,
        Event::InitApply(object) => Event::InitApply(packer.pack(&object)),
        Event::InitDone => Event::InitDone,
    }
}

/// Saves memory by keeping only the node name and the containers' names and images in a cached pod's spec.
fn trim_pod_spec(pod: &mut Pod) {
    let spec = pod.spec.take().unwrap_or_default();
    let trim = |it: Container| Container { name: it.name, image: it.image, ..Container::default() };
    let containers = spec.containers.into_iter().map(trim).collect();
    pod.spec = Some(PodSpec { node_name: spec.node_name, containers, ..PodSpec::default() });
}

/// Backoff for restarting a failed watch. The delay never exceeds the default reconcile interval.
///
/// `kube`'s default delay grows to 30 s, so cluster statuses could stay outdated that long after an API server outage.
#[derive(Default)]
struct WatchBackoff(DefaultBackoff);

const MAX_WATCH_BACKOFF: Duration = Duration::from_secs(8);

impl Iterator for WatchBackoff {
    type Item = Duration;

    fn next(&mut self) -> Option<Duration> {
        self.0.next().map(|pause| pause.min(MAX_WATCH_BACKOFF))
    }
}

impl Backoff for WatchBackoff {
    fn reset(&mut self) {
        self.0.reset();
    }
}

fn changed_object_stream<K>(
    stream: impl Stream<Item = Result<CompressedObject<K>, watcher::Error>> + Send + 'static,
) -> WatchStream<ChangedObjectMetadata>
where
    K: Resource<DynamicType = ()> + Serialize + DeserializeOwned + Send + Sync + 'static,
{
    let changed = drop_watch_errors(stream);
    changed.map_ok(|object| to_changed_object(object.unpack_cached().meta().clone())).boxed()
}

fn to_changed_object(metadata: ObjectMeta) -> ChangedObjectMetadata {
    PartialObjectMeta { types: None, metadata, _phantom: std::marker::PhantomData }
}

/// Logs a watch's errors and removes them from the stream. Each watch already retries with its own backoff. If kube's
/// controller saw the errors, it would pause all watches after every error. An API server restart would then stall the
/// controller for minutes.
fn drop_watch_errors<K: Send + 'static>(
    stream: impl Stream<Item = Result<K, watcher::Error>> + Send + 'static,
) -> impl Stream<Item = Result<K, watcher::Error>> + Send + 'static {
    stream.filter_map(|event| {
        let event = event.inspect_err(|error| debug!(%error, "watch failed, retrying"));
        std::future::ready(event.ok().map(Ok))
    })
}

/// Returns the cluster that an object belongs to. Uses labels, because PVCs and pods are not directly owned by the
/// cluster.
pub(super) fn owning_cluster_ref(object: &ChangedObjectMetadata) -> Option<ObjectRef<EtcdCluster>> {
    // The log archiver pod has no instance label, so that no Service of the user selects it.
    let cluster =
        object.labels().get(INSTANCE_LABEL).or_else(|| object.labels().get(CLUSTER_LABEL))?;
    Some(ObjectRef::new(cluster).within(&object.namespace()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_cluster_that_cannot_be_read_hides_no_other() {
        let event = |phase: &str| -> DeserializeGuard<EtcdCluster> {
            let cluster = serde_json::json!({
                "apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdCluster",
                "metadata": {"name": "demo", "namespace": "n"},
                "spec": {"storage": {"retentionPolicy": "Keep"}}, "status": {"phase": phase},
            });
            serde_json::from_value(cluster).expect("metadata")
        };
        assert!(skip_unparsable_object(Event::InitApply(event("Running"))).is_some());
        assert!(skip_unparsable_object(Event::InitApply(event("Dancing"))).is_none());
        let gone = skip_unparsable_object(Event::Delete(event("Dancing")));
        assert!(matches!(gone, Some(Event::Delete(it)) if it.name_any() == "demo"));
    }

    #[test]
    fn watch_backoff_is_capped_at_eight_seconds() {
        let pauses: Vec<Duration> = WatchBackoff::default().take(12).collect();
        assert!(pauses[0] < Duration::from_secs(2), "{pauses:?}");
        assert!(pauses.iter().all(|pause| *pause <= MAX_WATCH_BACKOFF));
        assert_eq!(pauses.last(), Some(&MAX_WATCH_BACKOFF));
    }
}
