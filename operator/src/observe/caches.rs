//! What is cached of Kubernetes, and the picture of one cluster in it.
//!
//! Owns: the caches, and what in them belongs to a cluster.
//! Always holds: nothing is read before every cache has been filled once: absent would mean unknown.

use std::{borrow::Cow, collections::BTreeMap, sync::Arc};

use futures::{
    FutureExt,
    future::{BoxFuture, Shared},
};
use k8s_openapi::api::{
    apps::v1::StatefulSet,
    core::v1::{ConfigMap, PersistentVolumeClaim, Pod, Service},
    networking::v1::NetworkPolicy,
    policy::v1::PodDisruptionBudget,
};
use kube::{
    Api, Client, ResourceExt,
    runtime::reflector::{ObjectRef, Store},
};
use tokio::sync::Notify;

use super::{
    AgentPod, AgentState, Follower, LatestBackups, LiveObjects, Observed, Packed, PodView,
    agent_pod,
    kept_claims::{is_of_another, volumes_of},
    seeds::seeds,
    strangers, views,
};
use crate::{
    api::{EtcdCluster, EtcdUser},
    identity::{Identity, START_EMPTY_ANNOTATION, USE_VOLUMES_ANNOTATION},
    object::Namespaced,
    resources::{
        agent_pod::{PEER_URL, restore_pod_name},
        follow_pod::follow_pod_name,
        tls,
    },
};

/// Caches of everything the operator owns, each fed by one watch.
#[derive(Clone)]
pub struct Stores {
    /// Pods.
    pub pods: Store<Packed<Pod>>,
    /// Volume claims.
    pub claims: Store<Packed<PersistentVolumeClaim>>,
    /// StatefulSets.
    pub stateful_sets: Store<Packed<StatefulSet>>,
    /// ConfigMaps.
    pub config_maps: Store<Packed<ConfigMap>>,
    /// Services.
    pub services: Store<Packed<Service>>,
    /// Disruption budgets.
    pub budgets: Store<Packed<PodDisruptionBudget>>,
    /// NetworkPolicies. Nobody waits for this cache either: the role of an earlier release does not allow it.
    pub policies: Store<Packed<NetworkPolicy>>,
    /// Users. Nor for this one: before it has been filled, nothing is known of them.
    pub users: Store<EtcdUser>,
    /// The latest backup of each cluster.
    pub latest_backups: LatestBackups,
    /// Told whenever something in them has changed.
    pub changed: Arc<Notify>,
}

/// The picture of Kubernetes alone.
pub struct Objects {
    /// For the planner.
    pub observed: Observed,
    /// For comparing with what should be.
    pub live: LiveObjects,
}

/// The caches will never be filled: the watches behind them have ended.
#[derive(Clone, Debug, thiserror::Error)]
#[error("the watches have ended")]
pub struct CachesClosed;

/// See [`Stores::filled`]. It fails when the operator is shutting down.
pub type CachesSynced = Shared<BoxFuture<'static, Result<(), CachesClosed>>>;

impl Stores {
    /// Completes once every cache has been filled; before that, absent means unknown. All who wait
    /// have to wait for clones of one such future: of several tasks that wait for the same cache,
    /// kube wakes only the last.
    pub fn filled(&self) -> CachesSynced {
        let stores = self.clone();
        let filled = async move {
            let all = futures::try_join!(
                stores.pods.wait_until_ready(),
                stores.claims.wait_until_ready(),
                stores.stateful_sets.wait_until_ready(),
                stores.config_maps.wait_until_ready(),
                stores.services.wait_until_ready(),
                stores.budgets.wait_until_ready(),
            );
            all.map(drop).map_err(|_| CachesClosed)
        };
        filled.boxed().shared()
    }

    /// Everything in the caches that belongs to the cluster. What a deleted cluster of the same name
    /// has left stays in sight as an object, to be put right or waited for, but says nothing about
    /// this cluster: its pods' members and its configuration are another's.
    #[must_use]
    pub fn objects(&self, identity: &Identity, cluster: &EtcdCluster) -> Objects {
        let is_new = !cluster.has_begun();
        let given = cluster.annotations().get(USE_VOLUMES_ANNOTATION).filter(|_| is_new);
        let live = self.live_with(identity, given);
        let may_begin = cluster.annotations().get(START_EMPTY_ANNOTATION);
        let earlier = strangers::earlier_clusters;
        let earlier = if is_new { earlier(&self.claims, identity) } else { Vec::new() };
        let mut earlier = earlier.into_iter();
        let seen = |claims: &BTreeMap<u32, PersistentVolumeClaim>| {
            let seen = claims.iter().map(|(o, claim)| (*o, views::claim(claim, identity)));
            seen.collect()
        };
        let given = given.is_some_and(|_| !live.left.is_empty());
        let observed = Observed {
            earlier: earlier
                .next()
                .filter(|it| !given && may_begin.map(|it| it.trim()) != Some(&it.uid)),
            still_earlier: earlier.collect(),
            pods: self.pods_of(identity),
            seeds: seeds(identity, |name| read(&self.pods, name, &identity.namespace)),
            claims: seen(&live.claims),
            left: live.left.iter().map(|(o, claim)| (*o, views::left(claim, identity))).collect(),
            stateful_set: live.stateful_set.as_ref().map(|set| views::stateful_set(set, identity)),
            config: live
                .config_map
                .as_ref()
                .filter(|config| views::owned(*config, identity))
                .map(|config| config.data.clone().unwrap_or_default()),
            status: cluster.status.clone().unwrap_or_default(),
            ..Observed::default()
        };
        Objects { observed, live }
    }

    /// A pod of the cluster that is no member's.
    #[must_use]
    pub fn agent_pod(&self, name: &str, identity: &Identity) -> Option<AgentPod> {
        let pod = read(&self.pods, name, &identity.namespace)?;
        views::owned(&*pod, identity).then(|| agent_pod(&pod))
    }

    /// The restore pod. If `spec.tls` has changed the peer URL since, no member can use its result, and it counts as failed.
    pub(crate) fn restore_pod(&self, identity: &Identity) -> Option<AgentPod> {
        let pod = read(&self.pods, &restore_pod_name(identity), &identity.namespace)?;
        let mut view = views::owned(&*pod, identity).then(|| agent_pod(&pod))?;
        if pod.annotations().get(PEER_URL).is_some_and(|url| *url != identity.peer_url(0)) {
            let message =
                "spec.tls changed the peer URL during the restore; the operator retries it"
                    .to_owned();
            view.state = AgentState::Failed { message, finished: None };
        }
        Some(view)
    }

    /// The pod that stores every write of the cluster.
    pub(crate) fn follower(&self, identity: &Identity) -> Option<Follower> {
        let pod = read(&self.pods, &follow_pod_name(identity), &identity.namespace)?;
        views::owned(&*pod, identity).then(|| Follower::of(&pod))
    }

    /// The StatefulSet of that name, whoever owns it.
    pub(crate) fn stateful_set(&self, name: &str, namespace: &str) -> Option<Arc<StatefulSet>> {
        read(&self.stateful_sets, name, namespace)
    }

    /// Whether a pod reads a snapshot of the cluster, or stores one.
    #[must_use]
    pub fn is_backed_up(&self, identity: &Identity) -> bool {
        self.latest_backups.is_read(identity)
    }

    /// The objects under the names that the cluster gives them, whoever owns them.
    pub(crate) fn live(&self, identity: &Identity) -> LiveObjects {
        self.live_with(identity, None)
    }

    /// The same for a cluster to which its user has given the volumes of this one.
    fn live_with(&self, identity: &Identity, given: Option<&String>) -> LiveObjects {
        let namespace = identity.namespace.as_str();
        let stateful_set = get(&self.stateful_sets, &identity.name, namespace);
        let volumes = self.volumes(identity, stateful_set.as_ref(), given);
        let named = Identity { volumes: volumes.clone(), ..identity.clone() };
        let claims = (0..=crate::api::MAX_SIZE)
            .filter_map(|o| Some((o, get(&self.claims, &named.claim(o), namespace)?)));
        let (claims, left) = claims.partition(|(_, claim)| !is_of_another(claim, identity));
        LiveObjects {
            config_map: get(&self.config_maps, &identity.config_map(), namespace),
            stateful_set,
            services: [identity.peer_service(), identity.client_service()]
                .into_iter()
                .filter_map(|name| Some((name.clone(), get(&self.services, &name, namespace)?)))
                .collect(),
            budget: get(&self.budgets, &identity.name, namespace),
            policy: self.policy(identity),
            claims,
            left,
            volumes,
        }
    }

    /// What the volumes of a cluster are called: as its StatefulSet says, or as those are that it has taken over, or is to.
    fn volumes(
        &self,
        identity: &Identity,
        set: Option<&StatefulSet>,
        given: Option<&String>,
    ) -> Option<String> {
        match set.filter(|set| views::owned(*set, identity)) {
            Some(set) => {
                let templates = set.spec.as_ref()?.volume_claim_templates.as_ref()?;
                templates.first()?.metadata.name.clone()
            }
            None => {
                let of = |uid| volumes_of(&self.claims, identity, uid);
                of(&identity.uid).or_else(|| of(given?.trim()))
            }
        }
    }

    /// The cluster's NetworkPolicy, if it has one; None while that is unknown.
    fn policy(&self, identity: &Identity) -> Option<Option<NetworkPolicy>> {
        self.policies.wait_until_ready().now_or_never()?.ok()?;
        Some(get(&self.policies, &identity.name, &identity.namespace))
    }

    /// The users of a cluster, by name; None while that is unknown.
    #[must_use]
    pub fn users_of(&self, identity: &Identity) -> Option<Vec<Arc<EtcdUser>>> {
        self.users.wait_until_ready().now_or_never()?.ok()?;
        let is_theirs = |user: &Arc<EtcdUser>| {
            user.spec.cluster_ref.name == identity.name
                && user.metadata.namespace.as_ref() == Some(&identity.namespace)
                && user.metadata.deletion_timestamp.is_none()
        };
        let mut users = self.users.state();
        users.retain(is_theirs);
        users.sort_by_key(|user| user.name_any());
        Some(users)
    }

    /// Name of the list of authorities with which members will start.
    pub(crate) fn accepted(&self, identity: &Identity) -> Option<String> {
        let set = get(&self.stateful_sets, &identity.name, &identity.namespace)?;
        let annotations = set.spec?.template.metadata?.annotations?;
        annotations.get(tls::ACCEPTED).cloned()
    }

    /// The members' pods, by ordinal.
    #[must_use]
    pub fn pods_of(&self, identity: &Identity) -> BTreeMap<u32, PodView> {
        let namespace = identity.namespace.as_str();
        views::pods(identity, |name| read(&self.pods, name, namespace))
    }
}

/// The same objects, and where a cluster has begun and the caches show neither those that tell how, these from the API
/// server.
///
/// # Errors
/// When it does not say.
pub(crate) async fn with_unseen<'a>(
    live: &'a LiveObjects,
    cluster: &EtcdCluster,
    identity: &Identity,
    kube: &Client,
) -> kube::Result<Cow<'a, LiveObjects>> {
    if live.stateful_set.is_some() || live.config_map.is_some() || !cluster.has_begun() {
        return Ok(Cow::Borrowed(live));
    }
    let sets = Api::namespaced(kube.clone(), &identity.namespace);
    let configs = Api::namespaced(kube.clone(), &identity.namespace);
    Ok(Cow::Owned(LiveObjects {
        stateful_set: sets.get_opt(&identity.name).await?,
        config_map: configs.get_opt(&identity.config_map()).await?,
        ..live.clone()
    }))
}

fn get<K>(store: &Store<Packed<K>>, name: &str, namespace: &str) -> Option<K>
where
    K: Namespaced + Send + Sync + 'static,
{
    read(store, name, namespace).map(Arc::unwrap_or_clone)
}

/// The same for who only looks at it.
fn read<K>(store: &Store<Packed<K>>, name: &str, namespace: &str) -> Option<Arc<K>>
where
    K: Namespaced + Send + Sync + 'static,
{
    store.get(&ObjectRef::new(name).within(namespace)).map(|found| found.read())
}
