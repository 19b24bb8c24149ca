//! One watch for each kind, feeding both a cache and the controller's queue.
//!
//! Owns: which objects are watched, what is kept of them, and whose cluster they belong to.
//! Always holds: only objects with our label are watched; managed fields are dropped on arrival,
//! since they are half of an object and nobody reads them, and so is what the kubelet needs of a pod.
//! Deliberately does not know: what is done with the caches.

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
    api::{EtcdBackup, EtcdBackupStatus, EtcdCluster, EtcdUser, SpecVersion},
    object::Namespaced,
    observe::{LatestBackups, Packed, Packer, Stores},
    resources::agent_pod::{BACKUP_LABEL, CLUSTER_LABEL},
};

/// Selects what the operator made.
pub(crate) const MANAGED_BY_SELECTOR: &str = "app.kubernetes.io/managed-by=etcd-operator";
const INSTANCE: &str = "app.kubernetes.io/instance";

/// Which object changed; its content is in the caches.
pub(super) type Touched = PartialObjectMeta<EtcdCluster>;

/// Every watch, started when the streams are polled.
pub(super) struct Watches {
    pub(super) clusters: BoxStream<'static, Result<EtcdCluster, watcher::Error>>,
    pub(super) cluster_store: Store<EtcdCluster>,
    pub(super) owned: Vec<BoxStream<'static, Result<Touched, watcher::Error>>>,
    pub(super) stores: Stores,
    /// Clusters whose pods have changed.
    pub(super) touched: UnboundedReceiver<ObjectRef<EtcdCluster>>,
}

/// What EtcdBackups are looked after with.
pub(super) struct BackupWatches {
    pub(super) backups: BoxStream<'static, Result<EtcdBackup, watcher::Error>>,
    pub(super) store: Store<EtcdBackup>,
    /// Their pods.
    pub(super) pods: BoxStream<'static, Result<Pod, watcher::Error>>,
    pub(super) pod_store: Store<Pod>,
}

/// Watches backups, and tells of each to whoever asks for the latest one of a cluster.
pub(super) fn backups(client: &Client, options: &Options, latest: &LatestBackups) -> BackupWatches {
    let (store, writer) = reflector::store();
    let hears = latest.clone();
    let guarded = api::<DeserializeGuard<EtcdBackup>>(client, options);
    let backups = watcher::watcher(guarded, in_pages())
        .try_filter_map(async |event| Ok(readable(event)))
        .inspect_ok(move |event| hears.hear(event))
        .backoff(Again::default())
        .modify(move |backup| {
            backup.managed_fields_mut().clear();
            only_what_is_left_to_do(backup);
        })
        .reflect(writer)
        .applied_objects();
    let (pod_store, writer) = reflector::store();
    latest.look_at(pod_store.clone());
    let pods = watcher::watcher(api::<Pod>(client, options), in_pages().labels(BACKUP_LABEL))
        .backoff(Again::default())
        .modify(|pod| {
            pod.managed_fields_mut().clear();
            only_node_and_image(pod);
        })
        .reflect(writer)
        .touched_objects();
    BackupWatches {
        backups: undisturbed(backups).boxed(),
        store,
        pods: undisturbed(pods).boxed(),
        pod_store,
    }
}

pub(super) fn start(client: &Client, options: &Options) -> Watches {
    let (cluster_store, writer) = reflector::store();
    let guarded = api::<DeserializeGuard<EtcdCluster>>(client, options);
    let clusters = watcher::watcher(guarded, in_pages())
        .try_filter_map(async |event| Ok(readable(event)))
        .backoff(Again::default())
        .modify(|cluster| cluster.managed_fields_mut().clear())
        .reflect(writer)
        .applied_objects()
        .predicate_filter(reconcile_trigger, PredicateConfig::default());
    let clusters = undisturbed(clusters).boxed();
    let mut owned = Vec::new();
    let changed = Arc::<Notify>::default();
    let pods = watch(client, options, only_node_and_image, &mut owned);
    let (touch, touched) = unbounded_channel();
    let telling = |stream: BoxStream<'static, Result<Touched, watcher::Error>>| {
        let touch = touch.clone();
        let tell = move |pod: &Result<Touched, watcher::Error>| {
            // Whoever listens lives as long as the watches.
            let cluster = pod.as_ref().ok().and_then(cluster_of);
            let _ = cluster.map(|cluster| touch.send(cluster));
        };
        stream.inspect(tell).boxed()
    };
    let mut owned = owned.into_iter().map(telling).collect();
    let stores = Stores {
        pods,
        claims: watch(client, options, |_| (), &mut owned),
        stateful_sets: watch(client, options, |_| (), &mut owned),
        config_maps: watch(client, options, |_| (), &mut owned),
        services: watch(client, options, |_| (), &mut owned),
        budgets: watch(client, options, |_| (), &mut owned),
        policies: watch(client, options, |_| (), &mut owned),
        users: users(client, options, &mut owned),
        latest_backups: LatestBackups::default(),
        changed: Arc::clone(&changed),
    };
    let telling = |stream: BoxStream<'static, _>| {
        let changed = Arc::clone(&changed);
        stream.inspect(move |_| changed.notify_waiters()).boxed()
    };
    let owned = owned.into_iter().map(telling).collect();
    Watches { clusters, cluster_store, owned, stores, touched }
}

/// Users are made by users, so they have no label of ours.
fn users(
    client: &Client,
    options: &Options,
    streams: &mut Vec<BoxStream<'static, Result<Touched, watcher::Error>>>,
) -> Store<EtcdUser> {
    let (store, writer) = reflector::store();
    let guarded = api::<DeserializeGuard<EtcdUser>>(client, options);
    let stream = watcher::watcher(guarded, in_pages())
        .try_filter_map(async |event| Ok(readable(event)))
        .backoff(Again::default())
        .modify(|user| {
            user.managed_fields_mut().clear();
            stays_where_it_was(user);
        })
        .reflect(writer)
        .touched_objects();
    let stream = undisturbed(stream).map_ok(|user| {
        // One that goes over to another cluster matters to both.
        let left = user.status.and_then(|status| status.cluster);
        let clusters = [Some(user.spec.cluster_ref.name), left];
        let touched = clusters.into_iter().flatten().map(move |cluster| {
            let mut metadata = user.metadata.clone();
            metadata.labels = Some([(INSTANCE.to_owned(), cluster)].into());
            Ok(touch(metadata))
        });
        futures::stream::iter(touched)
    });
    streams.push(stream.try_flatten().boxed());
    store
}

/// There are many more backups that have come to their end than others. Of those, what they are and whose is
/// enough.
fn only_what_is_left_to_do(backup: &mut EtcdBackup) {
    let status = backup.status.as_mut();
    if let Some(status) = status.filter(|status| status.phase.is_final()) {
        *status = EtcdBackupStatus {
            phase: status.phase,
            attempts: status.attempts,
            ..EtcdBackupStatus::default()
        };
    }
}

/// Whose cluster is typed wrongly keeps the access that he has.
fn stays_where_it_was(user: &mut EtcdUser) {
    let named = &mut user.spec.cluster_ref.name;
    if let Some(known) = user.status.as_ref().and_then(|it| it.cluster.as_ref())
        && named.is_empty()
    {
        named.clone_from(known);
    }
}

/// One object that cannot be read, as after a rollback of the operator, must not hide the others. It is left
/// as it was known last.
fn readable<K>(event: Event<DeserializeGuard<K>>) -> Option<Event<K>>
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
                "cannot read an {}, it is left as it is: was it made for a newer operator?",
                K::kind(&())
            );
            None
        }
    };
    Some(match event {
        Event::Apply(object) => Event::Apply(read(object)?),
        Event::InitApply(object) => Event::InitApply(read(object)?),
        // Whatever it says, it is gone.
        Event::Delete(DeserializeGuard(Ok(object))) => Event::Delete(object),
        Event::Delete(DeserializeGuard(Err(unread))) => Event::Delete(bare(&unread.metadata)?),
        Event::Init => Event::Init,
        Event::InitDone => Event::InitDone,
    })
}

/// An object of which only the metadata is known. Every spec can be read, also an empty one.
fn bare<K>(metadata: &ObjectMeta) -> Option<K>
where
    K: Resource<DynamicType = ()> + DeserializeOwned,
{
    let object = serde_json::json!({
        "apiVersion": K::api_version(&()),
        "kind": K::kind(&()),
        "metadata": metadata,
        "spec": {},
    });
    serde_json::from_value(object).ok()
}

/// Lists come in pages, each of which is in memory twice: as it was sent, and read. They set the most
/// memory that an operator ever takes, since it lists all kinds at once when it begins.
fn in_pages() -> watcher::Config {
    watcher::Config::default().page_size(50)
}

/// What makes a reconcile necessary: everything but the status, which is the operator's own word. Two
/// operators that see different things would answer each other for ever.
fn reconcile_trigger(cluster: &EtcdCluster) -> Option<u64> {
    let mut hasher = DefaultHasher::new();
    (SpecVersion::of(cluster), cluster.annotations()).hash(&mut hasher);
    Some(hasher.finish())
}

pub(super) fn api<K>(client: &Client, options: &Options) -> Api<K>
where
    K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>,
{
    match &options.namespace {
        Some(namespace) => Api::namespaced(client.clone(), namespace),
        None => Api::all(client.clone()),
    }
}

fn watch<K>(
    client: &Client,
    options: &Options,
    strip: fn(&mut K),
    streams: &mut Vec<BoxStream<'static, Result<Touched, watcher::Error>>>,
) -> Store<Packed<K>>
where
    K: Namespaced + Send + Sync + 'static,
{
    let (store, writer) = reflector::store();
    let packer = Packer::default();
    let config = in_pages().labels(&format!("{MANAGED_BY_SELECTOR},!{BACKUP_LABEL}"));
    let stream = watcher::watcher(api::<K>(client, options), config)
        .backoff(Again::default())
        .modify(move |object| {
            object.managed_fields_mut().clear();
            strip(object);
        })
        .map_ok(move |event| packed(&packer, event));
    streams.push(touched(reflector(writer, stream).touched_objects()));
    store
}

fn packed<K>(packer: &Packer, event: watcher::Event<K>) -> watcher::Event<Packed<K>>
where
    K: Resource<DynamicType = ()> + Serialize,
{
    match event {
        Event::Apply(object) => Event::Apply(packer.pack(&object)),
        Event::Delete(object) => Event::Delete(packer.pack(&object)),
        Event::Init => Event::Init,
        Event::InitApply(object) => Event::InitApply(packer.pack(&object)),
        Event::InitDone => Event::InitDone,
    }
}

/// Of what a pod should be, no more is read: its template's hash tells the rest.
fn only_node_and_image(pod: &mut Pod) {
    let spec = pod.spec.take().unwrap_or_default();
    let containers = spec.containers.into_iter().map(|it| Container {
        name: it.name,
        image: it.image,
        ..Container::default()
    });
    pod.spec = Some(PodSpec {
        node_name: spec.node_name,
        containers: containers.collect(),
        ..PodSpec::default()
    });
}

/// When a watch that broke is tried again.
///
/// `kube`'s own pauses grow to half a minute. An operator that is blind for so long after an API
/// server came back leaves a status as it was for as long, so here they end where its looks do.
#[derive(Default)]
struct Again(DefaultBackoff);

/// The longest pause.
const AGAIN_AFTER: Duration = Duration::from_secs(8);

impl Iterator for Again {
    type Item = Duration;

    fn next(&mut self) -> Option<Duration> {
        self.0.next().map(|pause| pause.min(AGAIN_AFTER))
    }
}

impl Backoff for Again {
    fn reset(&mut self) {
        self.0.reset();
    }
}

fn touched<K>(
    stream: impl Stream<Item = Result<Packed<K>, watcher::Error>> + Send + 'static,
) -> BoxStream<'static, Result<Touched, watcher::Error>>
where
    K: Resource<DynamicType = ()> + Serialize + DeserializeOwned + Send + Sync + 'static,
{
    undisturbed(stream).map_ok(|object| touch(object.read().meta().clone())).boxed()
}

fn touch(metadata: ObjectMeta) -> Touched {
    PartialObjectMeta { types: None, metadata, _phantom: std::marker::PhantomData }
}

/// Keeps a watch's errors to itself. Each watch waits before it tries again; the controller would
/// make all of them wait for every single error on top, which adds up to minutes of blindness when
/// the API server restarts and all watches break at once.
fn undisturbed<K: Send + 'static>(
    stream: impl Stream<Item = Result<K, watcher::Error>> + Send + 'static,
) -> impl Stream<Item = Result<K, watcher::Error>> + Send + 'static {
    stream.filter_map(|event| {
        let event = event.inspect_err(|error| debug!(%error, "a watch broke; it is tried again"));
        std::future::ready(event.ok().map(Ok))
    })
}

/// The cluster that an object belongs to, by its label: claims and pods are owned by others.
pub(super) fn cluster_of(object: &Touched) -> Option<ObjectRef<EtcdCluster>> {
    // The pod of the continuous backup has no instance label, so that no Service of the user selects it.
    let cluster = object.labels().get(INSTANCE).or_else(|| object.labels().get(CLUSTER_LABEL))?;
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
        assert!(readable(Event::InitApply(event("Running"))).is_some());
        assert!(readable(Event::InitApply(event("Dancing"))).is_none());
        let gone = readable(Event::Delete(event("Dancing")));
        assert!(matches!(gone, Some(Event::Delete(it)) if it.name_any() == "demo"));
    }

    #[test]
    fn a_watch_that_breaks_again_and_again_is_tried_every_eight_seconds() {
        let pauses: Vec<Duration> = Again::default().take(12).collect();
        assert!(pauses[0] < Duration::from_secs(2), "{pauses:?}");
        assert!(pauses.iter().all(|pause| *pause <= AGAIN_AFTER));
        assert_eq!(pauses.last(), Some(&AGAIN_AFTER));
    }
}
