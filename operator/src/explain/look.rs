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

use super::{ExplainFailed, Explanation, certificates};
use crate::{
    api::{EtcdBackup, EtcdCluster, EtcdUser},
    backend::Backend,
    controller::{
        MANAGED_BY_SELECTOR, ReconcileFailed, Surroundings, in_force, other_setup, wanted,
    },
    object::Namespaced,
    observe::{
        Connections, Corruption, LatestBackups, Observed, Packed, Packer, Stores, observe,
        other_operator,
    },
    plan::plan,
    resources::agent_pod::BACKUP_LABEL,
    tls::Certificates,
    validate::{Desired, Followed, MemberSetup, followed, identity},
};

/// Observes one cluster and returns what the controller would do now.
///
/// # Errors
/// See [`ExplainFailed`].
pub async fn explain(
    backend: &Backend,
    domain: &str,
    namespace: &str,
    name: &str,
) -> Result<Explanation, ExplainFailed> {
    let clusters: Api<EtcdCluster> = Api::namespaced(backend.kube.clone(), namespace);
    let cluster = clusters.get_opt(name).await;
    let cluster = cluster.map_err(failed_to_read(format!("EtcdCluster {namespace}/{name}")))?;
    let cluster = cluster.ok_or_else(|| ExplainFailed::NoSuchCluster {
        namespace: namespace.to_owned(),
        name: name.to_owned(),
    })?;
    let stores = stores(&backend.kube, namespace).await?;
    let set = stores.stateful_set(name, namespace);
    if let Some(other) = other_operator(&cluster, set.as_deref(), &stores.claims) {
        return Err(ExplainFailed::OtherOperator(other.in_words(namespace, name)));
    }
    let followed = followed(&cluster, set.as_deref())?;
    let identity = identity(&followed.cluster, domain)?;
    let certificates = in_force(&backend.kube, &identity).await;
    let certificates =
        certificates.map_err(failed_to_read("the cluster's certificates".to_owned()))?;
    let drill = clusters.get_opt(&identity.drill()).await;
    let drill = drill.map_err(failed_to_read("the drill's EtcdCluster".to_owned()))?;
    let look = Look { backend, stores, clusters: filled(drill), followed, certificates };
    let setup = MemberSetup::recorded(&look.followed.cluster, domain);
    let (mut desired, mut observed) = look.at(&setup).await?;
    if let Some(setup) = other_setup(&setup, &desired, &observed, backend.clock.now()) {
        (desired, observed) = look.at(&setup).await?;
    }
    let plan = plan(&desired, &observed, backend.clock.now());
    let mut explanation = Explanation::of(&desired, &observed, &plan);
    if let Some(client) = look.certificates.as_ref().and_then(|it| it.client.as_ref()) {
        certificates::greet(&mut explanation, backend, client, &desired, &observed).await;
    }
    Ok(explanation)
}

struct Look<'a> {
    backend: &'a Backend,
    stores: Stores,
    clusters: Store<EtcdCluster>,
    followed: Followed<'a>,
    /// `None` if the cluster has no certificates yet.
    certificates: Option<Certificates>,
}

impl Look<'_> {
    /// Returns the desired and observed state, assuming that the members are configured as in `setup`.
    async fn at(&self, setup: &MemberSetup) -> Result<(Desired, Observed), ExplainFailed> {
        let (backend, certificates) = (self.backend, self.certificates.as_ref());
        let wanted = wanted(&backend.kube, &self.stores, &self.followed, setup, certificates);
        let (desired, mut objects) = wanted.await?;
        let surroundings = Surroundings {
            backend,
            stores: &self.stores,
            clusters: &self.clusters,
            cluster: &self.followed.cluster,
            desired: &desired,
            // Assumed, because only the running operator knows its image.
            has_image: true,
            is_ours: &|_| false,
        };
        if !desired.deleting {
            let looked = surroundings.look(&mut objects).await;
            looked.map_err(failed_to_read("the objects of the cluster".to_owned()))?;
        }
        // Skip the corruption check, which would make every member hash all its keys on each `explain`.
        objects.observed.corruption = Corruption::Unclear;
        let client = certificates.and_then(|it| it.client.clone());
        let connections = Connections::default().over_tls(client, desired.serves_plain());
        let (dial, identity) = (backend.etcd.as_ref(), &desired.identity);
        let observed = observe(identity, objects.observed, dial, &connections).await;
        Ok((desired, observed))
    }
}

fn failed_to_read(what: String) -> impl FnOnce(kube::Error) -> ExplainFailed {
    move |source| ExplainFailed::Kubernetes { what, source }
}

impl From<ReconcileFailed> for ExplainFailed {
    fn from(failed: ReconcileFailed) -> Self {
        match failed {
            ReconcileFailed::Invalid(invalid) => Self::Invalid(invalid),
            other => Self::Look(other),
        }
    }
}

async fn stores(client: &Client, namespace: &str) -> Result<Stores, ExplainFailed> {
    Ok(Stores {
        pods: store(client, namespace).await?,
        claims: store(client, namespace).await?,
        stateful_sets: store(client, namespace).await?,
        config_maps: store(client, namespace).await?,
        services: store(client, namespace).await?,
        budgets: store(client, namespace).await?,
        policies: store(client, namespace).await.unwrap_or_else(|_| reflector::store().0),
        users: users(client, namespace).await,
        latest_backups: backups(client, namespace).await,
        changed: Arc::default(),
    })
}

/// Lists the namespace's EtcdUsers. On failure, such as a missing CRD or permission, returns an unsynced store, as the
/// operator would have.
async fn users(client: &Client, namespace: &str) -> Store<EtcdUser> {
    let api: Api<EtcdUser> = Api::namespaced(client.clone(), namespace);
    match api.list(&ListParams::default()).await {
        Ok(list) => filled(list.items),
        Err(_) => reflector::store().0,
    }
}

/// Lists the namespace's EtcdBackups and backup pods. Failures are treated as empty lists.
async fn backups(client: &Client, namespace: &str) -> LatestBackups {
    let latest = LatestBackups::default();
    let backups: Api<EtcdBackup> = Api::namespaced(client.clone(), namespace);
    let known = backups.list(&ListParams::default()).await;
    known.iter().flat_map(|list| &list.items).for_each(|backup| latest.see(backup));
    let pods: Api<Pod> = Api::namespaced(client.clone(), namespace);
    let pods = pods.list(&ListParams::default().labels(BACKUP_LABEL)).await;
    latest.look_at(filled(pods.map_or_else(|_| Vec::new(), |list| list.items)));
    latest
}

async fn store<K>(client: &Client, namespace: &str) -> Result<Store<Packed<K>>, ExplainFailed>
where
    K: Namespaced + 'static,
{
    let api: Api<K> = Api::namespaced(client.clone(), namespace);
    let list = api.list(&ListParams::default().labels(MANAGED_BY_SELECTOR)).await;
    let list = list.map_err(failed_to_read(format!("{} in {namespace}", K::plural(&()))))?;
    let packer = Packer::default();
    Ok(filled(list.items.iter().map(|it| packer.pack(it))))
}

fn filled<K>(objects: impl IntoIterator<Item = K>) -> Store<K>
where
    K: Lookup<DynamicType = ()> + Clone + 'static,
{
    let (store, mut writer) = reflector::store();
    writer.apply_watcher_event(&watcher::Event::Init);
    for object in objects {
        writer.apply_watcher_event(&watcher::Event::InitApply(object));
    }
    writer.apply_watcher_event(&watcher::Event::InitDone);
    store
}
