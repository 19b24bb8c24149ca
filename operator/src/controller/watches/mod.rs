//! Sets up one watch for each resource kind. Each watch updates a cache and requests reconciles.
//!
//! Watches of built-in kinds select only objects with the operator's label. To save memory, the caches omit
//! `managedFields` (half of a typical object) and most of each pod's spec.

mod secret_versions;
mod source;
mod triggers;
mod trim;

use std::{fmt::Debug, future::ready, iter::once, sync::Arc};

use futures::{StreamExt, stream::BoxStream};
use k8s_openapi::{
    NamespaceResourceScope,
    api::core::v1::{Namespace, Pod, Secret},
};
use kube::{
    Api, Client, Resource, ResourceExt,
    core::{DeserializeGuard, ObjectMeta, PartialObjectMeta},
    runtime::{
        reflector::{self, Store},
        watcher::{self, Event},
    },
};
use serde::de::DeserializeOwned;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

use super::{
    Options,
    backup_slots::ScheduledBackupLimiter,
    queue::{ReconcilePriority, WorkQueue},
};
use crate::{
    api::{EtcdBackup, EtcdCluster, EtcdUser},
    backup::SCHEDULED_BACKUP_ANNOTATION,
    cluster::identity::{ClusterKey, DEFAULT_DOMAIN},
    k8s::{indexed_store::IndexedStore, object::NamespacedResource},
    memory::cluster_key,
    observe::{
        ClusterIndexes, CompressedObject, LatestBackupTracker, ObjectCaches, ObjectCompressor,
        cluster_name_of_backup_pod, cluster_name_of_pvc, cluster_name_of_user,
    },
    resources::backup::agent_pod::BACKUP_LABEL,
    validate::cluster_identity,
};
pub(super) use secret_versions::{SecretCountAndVersionHash, SecretVersionTracker};
use source::{
    WatchCacheImportance::{self, Optional, Required, Shortcut},
    WatchEvents, is_denied, paged_watcher_config, skip_unparsable_object, watch_events,
    watch_events_and_errors,
};
use triggers::{
    ReconcileTriggers, does_backup_change_need_reconcile, needs_reconcile, owning_cluster,
};

pub(crate) const MANAGED_BY_SELECTOR: &str = "app.kubernetes.io/managed-by=etcd-operator";

/// Page size for lists of metadata, whose items are small.
const METADATA_PAGE_SIZE: u32 = 500;

/// The cluster controller's caches and watch streams. The streams must be polled to keep the caches up to date.
pub(super) struct ClusterWatches {
    pub(super) streams: Vec<BoxStream<'static, ()>>,
    pub(super) queue: WorkQueue,
    pub(super) clusters: Store<EtcdCluster>,
    /// The namespaces that match the shard's namespace selector, if it has one.
    pub(super) namespaces: Option<Store<PartialObjectMeta<Namespace>>>,
    pub(super) stores: ObjectCaches,
    pub(super) indexes: ClusterIndexes,
    pub(super) secrets: SecretVersionTracker,
    /// Clusters whose pods have changed.
    pub(super) touched: UnboundedReceiver<ClusterKey>,
}

/// The caches of the backup controller, indexed by cluster, and the streams of changed objects that fill them.
pub(super) struct BackupWatches {
    pub(super) backups: BoxStream<'static, EtcdBackup>,
    pub(super) store: IndexedStore<EtcdBackup>,
    pub(super) pods: BoxStream<'static, Pod>,
    pub(super) pod_store: IndexedStore<Pod>,
}

pub(super) fn watch_clusters(client: &Client, options: &Options) -> ClusterWatches {
    let mut watches = WatchBuilder::new(client, options, WorkQueue::default());
    let clusters = watches.watch_etcd_clusters();
    let (touch, touched) = unbounded_channel();
    let (pods, mut writer) = reflector::store();
    // The receiver lives as long as the watches.
    let on_pod_change = move |cluster| drop(touch.send(cluster));
    let update_pods = move |it: &Event<CompressedObject<Pod>>| writer.apply_watcher_event(it);
    watches.watch_managed_objects(Required, trim::trim_pod_spec, update_pods, on_pod_change);
    let (claims, mut writer) = IndexedStore::new_store_and_writer(cluster_name_of_pvc);
    watches.watch_managed_objects(Required, |_| (), move |it| drop(writer.apply(it)), drop);
    let indexes = ClusterIndexes { claims, users: watches.watch_users() };
    let stores = ObjectCaches {
        pods,
        claims: indexes.claims.store.clone(),
        stateful_sets: watches.watch_and_cache_managed_objects(Required),
        config_maps: watches.watch_and_cache_managed_objects(Required),
        services: watches.watch_and_cache_managed_objects(Required),
        budgets: watches.watch_and_cache_managed_objects(Required),
        policies: watches.watch_and_cache_managed_objects(Optional),
        users: indexes.users.store.clone(),
        latest_backups: LatestBackupTracker::default(),
        changed: Arc::default(),
    };
    let (secrets, namespaces) =
        (watches.watch_secret_versions(), watches.watch_namespaces(&clusters));
    let WatchBuilder { streams, queue, .. } = watches;
    let notifying = |stream: BoxStream<'static, ()>| {
        let changed = Arc::clone(&stores.changed);
        stream.inspect(move |()| changed.notify_waiters()).boxed()
    };
    let streams = streams.into_iter().map(notifying).collect();
    let clusters = clusters.store;
    ClusterWatches { streams, queue, clusters, namespaces, stores, indexes, secrets, touched }
}

/// Creates the watches for EtcdBackups and their pods. The watches also track each cluster's latest backup, and request
/// a reconcile of the cluster when a backup ends.
pub(super) fn watch_backups(
    client: &Client,
    options: &Options,
    clusters: &ClusterWatches,
    slots: ScheduledBackupLimiter,
) -> BackupWatches {
    let watches = WatchBuilder::new(client, options, clusters.queue.clone());
    let (latest, queue) = (clusters.stores.latest_backups.clone(), clusters.queue.clone());
    let (pod_store, mut writer) = IndexedStore::new_store_and_writer(cluster_name_of_backup_pod);
    latest.set_pod_cache(pod_store.clone());
    let config = paged_watcher_config().labels(BACKUP_LABEL);
    let pods = watches.stream_of_watch_events::<Pod>(config, Required).filter_map(move |event| {
        let event = event.modify(|pod| {
            pod.managed_fields_mut().clear();
            trim::trim_pod_spec(pod);
        });
        writer.apply(&event);
        ready(into_object(event))
    });
    let (store, mut writer) =
        IndexedStore::new_store_and_writer(|it: &EtcdBackup| it.spec.cluster_ref.name.clone());
    let policy = options.policy.clone();
    let backups =
        watches.custom_resource_events::<EtcdBackup>(Optional).filter_map(move |event| {
            latest.apply_event(&event);
            let event = event.modify(|backup| {
                policy.enforce_on_backup(backup);
                trim::trim_finished_backup(backup);
            });
            let before = writer.apply(&event);
            let was_running = before.as_deref().filter(|it| !is_finished(it));
            let has_ended = !matches!(&event, Event::Apply(backup) if !is_finished(backup));
            if let Some(backup) = was_running.filter(|_| has_ended) {
                let cluster =
                    (backup.namespace().unwrap_or_default(), backup.spec.cluster_ref.name.clone());
                if backup.annotations().contains_key(SCHEDULED_BACKUP_ANNOTATION) {
                    slots.release(&cluster);
                }
                queue.request_reconcile(&cluster, ReconcilePriority::Background);
            }
            let after = if matches!(event, Event::Delete(_)) { None } else { into_object(event) };
            ready(after.filter(|after| {
                before.is_none_or(|it| does_backup_change_need_reconcile(&it, after))
            }))
        });
    BackupWatches { backups: backups.boxed(), store, pods: pods.boxed(), pod_store }
}

fn is_finished(backup: &EtcdBackup) -> bool {
    backup.status.as_ref().is_some_and(|it| it.phase.is_final())
}

fn into_object<K>(event: Event<K>) -> Option<K> {
    match event {
        Event::Apply(object) | Event::Delete(object) | Event::InitApply(object) => Some(object),
        Event::Init | Event::InitDone => None,
    }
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

struct WatchBuilder<'a> {
    client: &'a Client,
    options: &'a Options,
    queue: WorkQueue,
    streams: Vec<BoxStream<'static, ()>>,
}

impl<'a> WatchBuilder<'a> {
    fn new(client: &'a Client, options: &'a Options, queue: WorkQueue) -> Self {
        Self { client, options, queue, streams: Vec::new() }
    }

    fn stream_of_watch_events<K>(
        &self,
        config: watcher::Config,
        requirement: WatchCacheImportance,
    ) -> WatchEvents<K>
    where
        K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>,
        K: Clone + DeserializeOwned + Debug + Send + 'static,
    {
        let api = api_for_watched_namespace(self.client, self.options);
        watch_events(api, config, requirement, &self.options.metrics)
    }

    /// Watches one of the operator's own kinds. There is no label selector, because users create these objects.
    fn custom_resource_events<K: NamespacedResource + Send + 'static>(
        &self,
        requirement: WatchCacheImportance,
    ) -> WatchEvents<K> {
        let events =
            self.stream_of_watch_events::<DeserializeGuard<K>>(paged_watcher_config(), requirement);
        let events = events.filter_map(|event| ready(skip_unparsable_object(event)));
        events.map(|event| event.modify(trim::trim_custom_resource)).boxed()
    }

    fn watch_etcd_clusters(&mut self) -> IndexedStore<EtcdCluster> {
        // All clusters of a namespace share one index group, whose key is "".
        let (store, mut writer) = IndexedStore::new_store_and_writer(|_| String::new());
        let (mut triggers, policy) =
            (ReconcileTriggers::with_edit_priority(&self.queue), self.options.policy.clone());
        let cached = store.store.clone();
        let events = self.custom_resource_events::<EtcdCluster>(Required).map(move |event| {
            let event = event.modify(|cluster| policy.enforce_on_cluster(cluster));
            let before = writer.apply(&event);
            let is_deleted = matches!(event, Event::Delete(_));
            triggers.request_reconciles_for_event(&event, |after| {
                match before.filter(|_| !is_deleted) {
                    Some(before) if !needs_reconcile(&before, after) => Vec::new(),
                    // The temporary cluster of a drill (restore test) changes shards together with this cluster.
                    _ => once(cluster_key(after))
                        .chain(find_restore_drill_cluster(after, &cached))
                        .collect(),
                }
            });
        });
        self.streams.push(events.boxed());
        store
    }

    fn watch_users(&mut self) -> IndexedStore<EtcdUser> {
        let (store, mut writer) = IndexedStore::new_store_and_writer(cluster_name_of_user);
        let mut triggers = ReconcileTriggers::new(&self.queue);
        let events = self.custom_resource_events::<EtcdUser>(Optional).map(move |event| {
            let event = event.modify(trim::fill_empty_cluster_ref_from_status);
            writer.apply(&event);
            triggers.request_reconciles_for_event(&event, |user| {
                // A user that moves to another cluster affects both clusters.
                let left = user.status.as_ref().and_then(|status| status.cluster.clone());
                let namespace = user.namespace().unwrap_or_default();
                let names = [cluster_name_of_user(user)].into_iter().chain(left);
                names.map(move |name| (namespace.clone(), name))
            });
        });
        self.streams.push(events.boxed());
        store
    }

    fn watch_secret_versions(&mut self) -> SecretVersionTracker {
        let (versions, mut triggers) =
            (SecretVersionTracker::default(), ReconcileTriggers::new(&self.queue));
        let config =
            watcher::Config::default().page_size(METADATA_PAGE_SIZE).labels(MANAGED_BY_SELECTOR);
        let api = api_for_watched_namespace::<PartialObjectMeta<Secret>>(self.client, self.options);
        let writer = versions.clone();
        // The API server's cache answers this list. Otherwise it would read and decrypt every Secret in etcd.
        let config = config.any_semantic();
        let results = watch_events_and_errors(api, config, Shortcut, &self.options.metrics);
        let events = results.map(move |result| match result {
            Ok(event) => {
                writer.apply_secret_event(&event);
                triggers.request_reconciles_for_event(&event, owning_cluster);
            }
            Err(error) if is_denied(&error) => writer.mark_outdated(),
            Err(_) => {}
        });
        self.streams.push(events.boxed());
        versions
    }

    fn watch_namespaces(
        &mut self,
        clusters: &IndexedStore<EtcdCluster>,
    ) -> Option<Store<PartialObjectMeta<Namespace>>> {
        let selector = self.options.shard.as_ref()?.namespaces.as_ref()?;
        let config = watcher::Config::default().page_size(METADATA_PAGE_SIZE).labels_from(selector);
        let api = Api::<PartialObjectMeta<Namespace>>::all(self.client.clone());
        let ((store, mut writer), clusters) = (reflector::store(), clusters.clone());
        let mut triggers = ReconcileTriggers::new(&self.queue);
        let events = watch_events(api, config, Required, &self.options.metrics).map(move |event| {
            let event = event.modify(|it| {
                it.metadata = ObjectMeta { name: it.metadata.name.take(), ..ObjectMeta::default() };
            });
            writer.apply_watcher_event(&event);
            triggers.request_reconciles_for_event(&event, |namespace| {
                let clusters = clusters.objects_by_index_key(&namespace.name_any(), "");
                clusters.into_iter().map(|it| cluster_key(&it))
            });
        });
        self.streams.push(events.boxed());
        Some(store)
    }

    fn watch_and_cache_managed_objects<K: NamespacedResource + Send + Sync + 'static>(
        &mut self,
        requirement: WatchCacheImportance,
    ) -> Store<CompressedObject<K>> {
        let (store, mut writer) = reflector::store();
        self.watch_managed_objects(
            requirement,
            |_| (),
            move |event| writer.apply_watcher_event(event),
            drop,
        );
        store
    }

    /// Watches the objects of one built-in kind that the operator created. Passes each event to `update_cache`, and
    /// then each affected cluster to `on_change`.
    fn watch_managed_objects<K: NamespacedResource + Send + Sync + 'static>(
        &mut self,
        requirement: WatchCacheImportance,
        trim: fn(&mut K),
        mut update_cache: impl FnMut(&Event<CompressedObject<K>>) + Send + 'static,
        on_change: impl Fn(ClusterKey) + Send + 'static,
    ) {
        let (compressor, mut triggers) =
            (ObjectCompressor::default(), ReconcileTriggers::new(&self.queue));
        let config =
            paged_watcher_config().labels(&format!("{MANAGED_BY_SELECTOR},!{BACKUP_LABEL}"));
        let events = self.stream_of_watch_events::<K>(config, requirement).map(move |event| {
            let event = event.modify(|object| {
                object.managed_fields_mut().clear();
                trim(object);
            });
            update_cache(&compress_watch_event(&compressor, &event));
            let clusters = triggers.request_reconciles_for_event(&event, owning_cluster);
            clusters.into_iter().for_each(&on_change);
        });
        self.streams.push(events.boxed());
    }
}

fn find_restore_drill_cluster(
    cluster: &EtcdCluster,
    cached: &Store<EtcdCluster>,
) -> Option<ClusterKey> {
    let identity = cluster_identity(cluster, DEFAULT_DOMAIN).ok()?;
    let drill =
        reflector::ObjectRef::new(&identity.drill_cluster_name()).within(&identity.namespace);
    cached.get(&drill).map(|it| cluster_key(&it))
}

fn compress_watch_event<K: NamespacedResource>(
    compressor: &ObjectCompressor,
    event: &Event<K>,
) -> Event<CompressedObject<K>> {
    match event {
        Event::Apply(object) => Event::Apply(compressor.pack(object)),
        Event::Delete(object) => Event::Delete(compressor.pack(object)),
        Event::Init => Event::Init,
        Event::InitApply(object) => Event::InitApply(compressor.pack(object)),
        Event::InitDone => Event::InitDone,
    }
}
