//! Observes and plans one cluster outside the controller, using list requests instead of watches.
//!
//! Invariants: uses the controller's own validation, observation and planning code, and writes nothing.

use std::sync::Arc;

use k8s_openapi::api::core::v1::Pod;
use kube::{
    Api, Client,
    api::ListParams,
    runtime::{
        reflector::{self, Lookup, Store},
        watcher,
    },
};

use super::{ExplainFailed, Explanation, certificates::add_server_certificates};
use crate::{
    api::{EtcdBackup, EtcdCluster, EtcdUser, TenantPolicy},
    backend::{Backend, BoxFuture},
    controller::{
        MANAGED_BY_SELECTOR, ReconcileFailed, corrected_member_config_if_changed,
        load_desired_state, read_current_certificates,
    },
    k8s::{
        indexed_store::IndexedStore, lookup::find_by_name, object::NamespacedResource,
        spec_filter::with_oversized_spec_filter,
    },
    observe::{
        ClusterIndexes, CompressedObject, ConnectionPool, CorruptionVerdict, KubernetesObserver,
        LatestBackupTracker, ObjectCaches, ObjectCompressor, Observed, cluster_name_of_backup_pod,
        detect_other_operator, observe_members_and_authorize_join,
    },
    plan::{LEARNER_NO_PROGRESS_TIMEOUT, plan},
    resources::backup::agent_pod::BACKUP_LABEL,
    tls::Certificates,
    validate::{CurrentMemberConfig, Desired, LastValidSpec, cluster_identity, resolve_valid_spec},
};

/// Observes one cluster and returns what the controller would do now.
pub async fn explain(
    backend: &Backend,
    domain: &str,
    namespace: &str,
    name: &str,
) -> Result<Explanation, ExplainFailed> {
    observe_and_explain_boxed(backend, domain, namespace, name).await
}

/// Boxes the future of [`explain`], so that its code is compiled once here and not in each calling crate.
#[inline(never)]
fn observe_and_explain_boxed<'a>(
    backend: &'a Backend,
    domain: &'a str,
    namespace: &'a str,
    name: &'a str,
) -> BoxFuture<'a, Result<Explanation, ExplainFailed>> {
    Box::pin(observe_and_explain(backend, domain, namespace, name))
}

async fn observe_and_explain(
    backend: &Backend,
    domain: &str,
    namespace: &str,
    name: &str,
) -> Result<Explanation, ExplainFailed> {
    let backend = &Backend { kube: with_oversized_spec_filter(&backend.kube), ..backend.clone() };
    let clusters: Api<EtcdCluster> = Api::namespaced(backend.kube.clone(), namespace);
    let cluster = find_by_name(&clusters, name).await;
    let cluster = cluster.map_err(wrap_read_error(format!("EtcdCluster {namespace}/{name}")))?;
    let cluster = cluster.ok_or_else(|| ExplainFailed::NoSuchCluster {
        namespace: namespace.to_owned(),
        name: name.to_owned(),
    })?;
    let stores = load_object_caches(&backend.kube, namespace).await?;
    let set = stores.stateful_set(name, namespace);
    if let Some(other) = detect_other_operator(&cluster, set.as_deref(), &stores.claims) {
        return Err(ExplainFailed::OtherOperator(other.describe(namespace, name)));
    }
    let index = ClusterIndexes::from_current_objects(&stores).claims;
    let claims = |it: &_| stores.member_claims(&index, it, &cluster);
    let valid = resolve_valid_spec(&cluster, set.as_deref(), claims, &Default::default())?;
    let identity = cluster_identity(&valid.cluster, domain)?;
    let certificates = read_current_certificates(&backend.kube, &identity).await;
    let certificates =
        certificates.map_err(wrap_read_error("the cluster's certificates".to_owned()))?;
    let drill = clusters.get_opt(&identity.drill_cluster_name()).await;
    let drill = drill.map_err(wrap_read_error("the drill's EtcdCluster".to_owned()))?;
    let clusters = store_from_objects(drill);
    let observer = ClusterObserver { backend, stores, clusters, valid, certificates };
    let setup = CurrentMemberConfig::from_status(&observer.valid.cluster, domain);
    let (mut desired, mut observed) = observer.observe_assuming_member_config(&setup).await?;
    if let Some(setup) =
        corrected_member_config_if_changed(&setup, &desired, &observed, backend.clock.now())
    {
        (desired, observed) = observer.observe_assuming_member_config(&setup).await?;
    }
    let plan = plan(&desired, &observed, backend.clock.now());
    let mut explanation = Explanation::from_plan(&desired, &observed, &plan);
    if let Some(client) = observer.certificates.as_ref().and_then(|it| it.client.as_ref()) {
        add_server_certificates(&mut explanation, backend, client, &desired, &observed).await;
    }
    Ok(explanation)
}

struct ClusterObserver<'a> {
    backend: &'a Backend,
    stores: ObjectCaches,
    clusters: Store<EtcdCluster>,
    valid: LastValidSpec<'a>,
    certificates: Option<Certificates>,
}

impl ClusterObserver<'_> {
    /// Returns the desired and observed state, assuming that the members are configured as in `setup`.
    async fn observe_assuming_member_config(
        &self,
        setup: &CurrentMemberConfig,
    ) -> Result<(Desired, Observed), ExplainFailed> {
        let Self { stores, clusters, valid, .. } = self;
        let (backend, certificates) = (self.backend, self.certificates.as_ref());
        let indexes = ClusterIndexes::from_current_objects(stores);
        let (desired, mut objects) =
            load_desired_state(&backend.kube, stores, &indexes, valid, setup, certificates, |_| ())
                .await?;
        let kubernetes = KubernetesObserver {
            backend,
            stores,
            clusters,
            cluster: &valid.cluster,
            desired: &desired,
            // Assumed, because only the running operator knows its image.
            has_image: true,
            learner_timeout: LEARNER_NO_PROGRESS_TIMEOUT,
            is_ours: &|_| false,
        };
        if !desired.deleting {
            let result = kubernetes.add_uncached_state(&mut objects).await;
            result.map_err(wrap_read_error("the objects of the cluster".to_owned()))?;
        }
        // Skip the corruption check, which would make every member hash all its keys on each `explain`.
        objects.observed.corruption = CorruptionVerdict::Unclear;
        let certificates = certificates.cloned().unwrap_or_default();
        let connections = ConnectionPool::default().with_cluster_credentials(
            &valid.cluster,
            &desired,
            &certificates,
        );
        // Only the running operator knows its policy.
        let (policy, observed) = (TenantPolicy::default(), objects.observed);
        let observed =
            observe_members_and_authorize_join(backend, &policy, &desired, observed, &connections)
                .await;
        Ok((desired, observed))
    }
}

fn wrap_read_error(description: String) -> impl FnOnce(kube::Error) -> ExplainFailed {
    move |source| ExplainFailed::Kubernetes { what: description, source }
}

impl From<ReconcileFailed> for ExplainFailed {
    fn from(failed: ReconcileFailed) -> Self {
        match failed {
            ReconcileFailed::Invalid(invalid) => Self::Invalid(invalid),
            other => Self::Look(other),
        }
    }
}

async fn load_object_caches(
    client: &Client,
    namespace: &str,
) -> Result<ObjectCaches, ExplainFailed> {
    Ok(ObjectCaches {
        pods: list_into_store(client, namespace).await?,
        claims: list_into_store(client, namespace).await?,
        stateful_sets: list_into_store(client, namespace).await?,
        config_maps: list_into_store(client, namespace).await?,
        services: list_into_store(client, namespace).await?,
        budgets: list_into_store(client, namespace).await?,
        policies: list_into_store(client, namespace).await.unwrap_or_else(|_| reflector::store().0),
        users: load_users(client, namespace).await,
        latest_backups: load_backups(client, namespace).await,
        changed: Arc::default(),
    })
}

/// Lists the namespace's EtcdUsers. If that fails, for example because the CRD or a permission is missing, returns an
/// empty store that never becomes ready. The running operator's cache would be in the same state.
async fn load_users(client: &Client, namespace: &str) -> Store<EtcdUser> {
    let api: Api<EtcdUser> = Api::namespaced(client.clone(), namespace);
    let users = api.list(&ListParams::default()).await;
    users.map_or_else(|_| reflector::store().0, |list| store_from_objects(list.items))
}

/// Lists the namespace's EtcdBackups and backup pods. Failures are treated as empty lists.
async fn load_backups(client: &Client, namespace: &str) -> LatestBackupTracker {
    let latest = LatestBackupTracker::default();
    let backups: Api<EtcdBackup> = Api::namespaced(client.clone(), namespace);
    let known = backups.list(&ListParams::default()).await;
    known.iter().flat_map(|list| &list.items).for_each(|backup| latest.record_backup(backup));
    let pods: Api<Pod> = Api::namespaced(client.clone(), namespace);
    let pods = pods.list(&ListParams::default().labels(BACKUP_LABEL)).await;
    let pods = store_from_objects(pods.map_or_else(|_| Vec::new(), |list| list.items));
    latest.set_pod_cache(IndexedStore::from_current_objects(&pods, cluster_name_of_backup_pod));
    latest
}

async fn list_into_store<K: NamespacedResource + 'static>(
    client: &Client,
    namespace: &str,
) -> Result<Store<CompressedObject<K>>, ExplainFailed> {
    let api: Api<K> = Api::namespaced(client.clone(), namespace);
    let list = api.list(&ListParams::default().labels(MANAGED_BY_SELECTOR)).await;
    let list = list.map_err(wrap_read_error(format!("{} in {namespace}", K::plural(&()))))?;
    let packer = ObjectCompressor::default();
    Ok(store_from_objects(list.items.iter().map(|it| packer.pack(it))))
}

fn store_from_objects<K: Lookup<DynamicType = ()> + Clone + 'static>(
    objects: impl IntoIterator<Item = K>,
) -> Store<K> {
    let (store, mut writer) = reflector::store();
    writer.apply_watcher_event(&watcher::Event::Init);
    for object in objects {
        writer.apply_watcher_event(&watcher::Event::InitApply(object));
    }
    writer.apply_watcher_event(&watcher::Event::InitDone);
    store
}
