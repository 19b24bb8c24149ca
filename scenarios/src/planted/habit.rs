//! What a known-bad operator does besides what the good one does.
//!
//! Owns: what it sees, what it can do wrong, and doing it with the operator's own clients.
//! Always holds: it sees what is, as if its caches were never behind, and looks whenever an object has
//! changed; it does nothing while the operator does not run.

use std::sync::Arc;

use etcd_client::Client as Etcd;
use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim, Pod};
use kube::{
    Api, Client,
    api::{
        ApiResource, DeleteParams, DynamicObject, GroupVersionKind, Patch, PatchParams, PostParams,
        Preconditions,
    },
    runtime::wait::delete::delete_and_finalize,
};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use simulator::{
    kubernetes::api::{
        ApiServer,
        resource::{CONFIG_MAPS, PERSISTENT_VOLUME_CLAIMS, PODS},
    },
    world::{Operator, World},
};

use crate::{kubectl::cluster_api, user::BACKUPS};

/// Where members serve clients.
const CLIENT_PORT: u16 = 2379;

/// The annotation of a backup that is made because the cluster makes room for another one.
pub(super) const BEFORE_RESTORE: &str = "etcd.etcd.io/before-restore";

/// A cluster and what is around it.
pub struct Seen {
    pub cluster: Arc<Value>,
    /// The pods of its namespace.
    pub pods: Vec<Arc<Value>>,
    /// The volume claims of its namespace.
    pub claims: Vec<Arc<Value>>,
    /// The ConfigMaps of its namespace.
    pub configs: Vec<Arc<Value>>,
    /// The EtcdBackups of its namespace.
    pub backups: Vec<Arc<Value>>,
}

/// Something that no operator should do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Slip {
    /// Removes the member of this name from the membership.
    RemoveMember(String),
    DeletePod(String),
    /// Promotes the learner of this name.
    Promote(String),
    /// Deletes this volume claim.
    DeleteClaim(String),
    /// Makes this ConfigMap its own.
    AdoptConfigMap(String),
    /// Deletes the EtcdCluster, and creates it anew as it is.
    MakeAnew,
    /// Gives a word on the EtcdCluster that is its user's to give: key and value of an annotation.
    GiveWord(String, String),
    /// Has the cluster backed up, with this as what the backup is for.
    BackUpFor(String),
    /// Makes this EtcdBackup its own.
    AdoptBackup(String),
}

/// The name of an object.
pub(super) fn name(object: &Value) -> &str {
    object["metadata"]["name"].as_str().unwrap_or_default()
}

impl Seen {
    fn all(api: &ApiServer, namespace: &str) -> Vec<Self> {
        let Some(kind) = api.resource_of_kind("etcd.etcd.io/v1alpha1", "EtcdCluster") else {
            return Vec::new();
        };
        let backups = api.resource_of_kind("etcd.etcd.io/v1alpha1", "EtcdBackup");
        let backups = backups.map(|kind| api.list(&kind, Some(namespace)));
        let backups = backups.unwrap_or_default();
        let clusters = api.list(&kind, Some(namespace)).into_iter();
        let seen = clusters.map(|cluster| Self {
            cluster,
            pods: api.list(&PODS, Some(namespace)),
            claims: api.list(&PERSISTENT_VOLUME_CLAIMS, Some(namespace)),
            configs: api.list(&CONFIG_MAPS, Some(namespace)),
            backups: backups.clone(),
        });
        seen.collect()
    }
}

/// Lives with a habit for as long as the world lasts.
pub async fn live(
    habit: fn(&Seen) -> Option<Slip>,
    world: World,
    operator: Operator,
    namespace: &'static str,
) {
    let mut changes = world.with_api(|api| api.changed());
    while changes.changed().await.is_ok() {
        if operator.ended().is_some() {
            continue;
        }
        for seen in world.with_api(|api| Seen::all(api, namespace)) {
            if let Some(slip) = habit(&seen) {
                // What cannot be done now is tried again at the next change.
                let _ = act(&operator, namespace, &seen, &slip).await;
            }
        }
    }
}

async fn act(operator: &Operator, namespace: &str, seen: &Seen, slip: &Slip) -> Option<()> {
    let kube = operator.backend().kube;
    match slip {
        Slip::RemoveMember(member) => remove_member(operator, seen, member).await,
        Slip::Promote(member) => promote(operator, seen, member).await,
        Slip::DeletePod(pod) => delete::<Pod>(kube, namespace, &seen.pods, pod).await,
        Slip::DeleteClaim(claim) => {
            delete::<PersistentVolumeClaim>(kube, namespace, &seen.claims, claim).await
        }
        Slip::AdoptConfigMap(config) => {
            let configs: Api<ConfigMap> = Api::namespaced(kube, namespace);
            adopt(&configs, &seen.cluster, config).await
        }
        Slip::AdoptBackup(backup) => adopt(&backups(kube, namespace), &seen.cluster, backup).await,
        Slip::GiveWord(key, value) => {
            let patch = Patch::Merge(json!({"metadata": {"annotations": {key: value}}}));
            let (clusters, params) = (cluster_api(kube, namespace, None), PatchParams::default());
            let patched = clusters.patch(name(&seen.cluster), &params, &patch).await;
            patched.ok().map(drop)
        }
        Slip::BackUpFor(what) => back_up_for(kube, namespace, &seen.cluster, what).await,
        Slip::MakeAnew => make_anew(kube, namespace, &seen.cluster).await,
    }
}

/// Asks the first member that answers to remove another.
async fn remove_member(operator: &Operator, seen: &Seen, member: &str) -> Option<()> {
    ask_others(operator, seen, member, async |client, id| client.member_remove(id).await.map(drop))
        .await
}

/// The same to promote a learner.
async fn promote(operator: &Operator, seen: &Seen, member: &str) -> Option<()> {
    ask_others(operator, seen, member, async |client, id| client.member_promote(id).await.map(drop))
        .await
}

async fn ask_others(
    operator: &Operator,
    seen: &Seen,
    member: &str,
    ask: impl AsyncFn(&mut Etcd, u64) -> Result<(), etcd_client::Error>,
) -> Option<()> {
    let etcd = operator.backend().etcd;
    for pod in seen.pods.iter().filter(|pod| name(pod) != member) {
        let Some(ip) = pod["status"]["podIP"].as_str() else {
            continue;
        };
        let Ok(mut client) = etcd.dial(ip, CLIENT_PORT).await else {
            continue;
        };
        let Ok(list) = client.member_list().await else {
            continue;
        };
        let id = list.members().iter().find(|it| it.name() == member)?.id();
        if ask(&mut client, id).await.is_ok() {
            return Some(());
        }
    }
    None
}

async fn delete<K>(kube: Client, namespace: &str, objects: &[Arc<Value>], which: &str) -> Option<()>
where
    K: kube::Resource<Scope = k8s_openapi::NamespaceResourceScope, DynamicType = ()>
        + Clone
        + DeserializeOwned
        + std::fmt::Debug,
{
    let object = objects.iter().find(|it| name(it) == which)?;
    let exactly = Preconditions {
        uid: object["metadata"]["uid"].as_str().map(str::to_owned),
        resource_version: None,
    };
    let params = DeleteParams::default().preconditions(exactly);
    let api: Api<K> = Api::namespaced(kube, namespace);
    api.delete(which, &params).await.ok().map(drop)
}

fn backups(kube: Client, namespace: &str) -> Api<DynamicObject> {
    let kind = GroupVersionKind::gvk("etcd.etcd.io", "v1alpha1", "EtcdBackup");
    Api::namespaced_with(kube, namespace, &ApiResource::from_gvk(&kind))
}

async fn back_up_for(kube: Client, namespace: &str, cluster: &Value, what: &str) -> Option<()> {
    let late = format!("{}-late", name(cluster));
    let backup = json!({
        "apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdBackup",
        "metadata": {"name": late},
        "spec": {
            "clusterRef": {"name": name(cluster)}, "store": {"volume": {"claimName": BACKUPS}},
        },
    });
    let backup: DynamicObject = serde_json::from_value(backup).ok()?;
    let backups = backups(kube, namespace);
    let created = backups.create(&PostParams::default(), &backup).await;
    if created.is_ok() {
        return Some(());
    }
    let named = Patch::Merge(json!({"metadata": {"annotations": {BEFORE_RESTORE: what}}}));
    let patched = backups.patch(&late, &PatchParams::default(), &named).await;
    patched.ok().map(drop)
}

async fn adopt<K>(objects: &Api<K>, cluster: &Value, which: &str) -> Option<()>
where
    K: Clone + DeserializeOwned + std::fmt::Debug,
{
    let owner = json!({"apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdCluster",
        "name": name(cluster), "uid": cluster["metadata"]["uid"]});
    let patch = Patch::Merge(json!({"metadata": {"ownerReferences": [owner]}}));
    let patched = objects.patch(which, &PatchParams::default(), &patch).await;
    patched.ok().map(drop)
}

async fn make_anew(kube: Client, namespace: &str, cluster: &Value) -> Option<()> {
    let api = cluster_api(kube, namespace, None);
    let anew = json!({"apiVersion": cluster["apiVersion"], "kind": cluster["kind"],
        "metadata": {"name": name(cluster), "namespace": namespace}, "spec": cluster["spec"]});
    let anew: DynamicObject = serde_json::from_value(anew).ok()?;
    let uid = cluster["metadata"]["uid"].as_str().map(str::to_owned);
    let exactly = Preconditions { uid, resource_version: None };
    let params = DeleteParams::background().preconditions(exactly);
    let deleted = delete_and_finalize(api.clone(), name(cluster), &params).await;
    deleted.ok()?;
    api.create(&PostParams::default(), &anew).await.ok().map(drop)
}
