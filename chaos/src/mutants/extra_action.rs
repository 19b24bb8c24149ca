//! Implements the planted (deliberately injected) bugs that make the operator take an extra, harmful action.
//!
//! The action is sent through the operator's own clients, and never while the operator is down. To decide when to act,
//! this module reads objects directly from the simulated API server after every change, so its data is never stale.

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

use crate::{inspect::cluster_api, world::BACKUP_PVC_NAME};

const CLIENT_PORT: u16 = 2379;

pub(super) const BEFORE_RESTORE_ANNOTATION: &str = "etcd.etcd.io/before-restore";

/// An EtcdCluster and all pods, PVCs, ConfigMaps and EtcdBackups in its namespace.
pub struct ClusterAndNamespaceObjects {
    pub cluster: Arc<Value>,
    pub pods: Vec<Arc<Value>>,
    pub claims: Vec<Arc<Value>>,
    pub configs: Vec<Arc<Value>>,
    pub backups: Vec<Arc<Value>>,
}

/// A harmful action that a planted bug performs on the operator's behalf.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HarmfulAction {
    RemoveMember(String),
    DeletePod(String),
    Promote(String),
    DeleteClaim(String),
    /// Sets the EtcdCluster as owner of the named ConfigMap.
    AdoptConfigMap(String),
    /// Deletes the EtcdCluster and recreates it with the same spec.
    MakeAnew,
    /// Forges the user's approval by setting an annotation (key, value) on the EtcdCluster.
    GiveWord(String, String),
    /// Fakes a pre-restore backup when the restore is already done. This action runs twice: first it creates the
    /// EtcdBackup `CLUSTER-late`, then it annotates that backup as taken before the restore. The string identifies the
    /// restore as `CLUSTER-ID/BACKUP`.
    BackUpFor(String),
    /// Sets the EtcdCluster as owner of the named EtcdBackup.
    AdoptBackup(String),
}

pub(super) fn object_name(object: &Value) -> &str {
    object["metadata"]["name"].as_str().unwrap_or_default()
}

impl ClusterAndNamespaceObjects {
    fn collect_per_etcd_cluster(api: &ApiServer, namespace: &str) -> Vec<Self> {
        let Some(kind) = api.resource_of_kind("etcd.etcd.io/v1alpha1", "EtcdCluster") else {
            return Vec::new();
        };
        let backups = api.resource_of_kind("etcd.etcd.io/v1alpha1", "EtcdBackup");
        let backups = backups.map(|kind| api.list(&kind, Some(namespace))).unwrap_or_default();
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

/// Runs a deliberately injected operator bug until the simulation ends. After each change in the API server, calls
/// `rule` for every cluster. If `rule` returns an action, performs it with the operator's clients.
pub async fn inject_harmful_actions(
    rule: fn(&ClusterAndNamespaceObjects) -> Option<HarmfulAction>,
    world: World,
    operator: Operator,
    namespace: &'static str,
) {
    let mut changes = world.with_api_server_state(|api| api.subscribe_to_resource_version());
    while changes.changed().await.is_ok() {
        if operator.exit_status().is_some() {
            continue;
        }
        let list = |api: &mut ApiServer| {
            ClusterAndNamespaceObjects::collect_per_etcd_cluster(api, namespace)
        };
        for seen in world.with_api_server_state(list) {
            if let Some(action) = rule(&seen) {
                // A failed action is retried on the next change.
                let _ = perform_action(&operator, namespace, &seen, &action).await;
            }
        }
    }
}

async fn perform_action(
    operator: &Operator,
    namespace: &str,
    seen: &ClusterAndNamespaceObjects,
    action: &HarmfulAction,
) -> Option<()> {
    use HarmfulAction::*;
    let (kube, cluster) = (operator.create_api_clients().kube, &seen.cluster);
    match action {
        RemoveMember(member) => {
            let remove = async |etcd: &mut Etcd, id: u64| etcd.member_remove(id).await.map(drop);
            send_via_other_member(operator, seen, member, remove).await
        }
        Promote(member) => {
            let promote = async |etcd: &mut Etcd, id: u64| etcd.member_promote(id).await.map(drop);
            send_via_other_member(operator, seen, member, promote).await
        }
        DeletePod(pod) => delete_named_object::<Pod>(kube, namespace, &seen.pods, pod).await,
        DeleteClaim(claim) => {
            delete_named_object::<PersistentVolumeClaim>(kube, namespace, &seen.claims, claim).await
        }
        AdoptConfigMap(config) => {
            let configs: Api<ConfigMap> = Api::namespaced(kube, namespace);
            set_cluster_as_owner(&configs, cluster, config).await
        }
        AdoptBackup(backup) => {
            set_cluster_as_owner(&backup_api(kube, namespace), cluster, backup).await
        }
        GiveWord(key, value) => {
            let patch = Patch::Merge(json!({"metadata": {"annotations": {key: value}}}));
            let (clusters, params) = (cluster_api(kube, namespace, None), PatchParams::default());
            clusters.patch(object_name(cluster), &params, &patch).await.ok().map(drop)
        }
        BackUpFor(what) => fake_pre_restore_backup(kube, namespace, cluster, what).await,
        MakeAnew => recreate_cluster(kube, namespace, cluster).await,
    }
}

/// Sends a request that targets `member`, such as `MemberRemove`, to each other member in turn until one succeeds.
/// `send` is given a connected client and the ID of `member`, and sends the request.
async fn send_via_other_member(
    operator: &Operator,
    seen: &ClusterAndNamespaceObjects,
    member: &str,
    send: impl AsyncFn(&mut Etcd, u64) -> Result<(), etcd_client::Error>,
) -> Option<()> {
    let etcd = operator.create_api_clients().etcd;
    for pod in seen.pods.iter().filter(|pod| object_name(pod) != member) {
        let Some(ip) = pod["status"]["podIP"].as_str() else { continue };
        let Ok(mut client) = etcd.dial(ip, CLIENT_PORT).await else { continue };
        let Ok(list) = client.member_list().await else { continue };
        let id = list.members().iter().find(|it| it.name() == member)?.id();
        if send(&mut client, id).await.is_ok() {
            return Some(());
        }
    }
    None
}

async fn delete_named_object<K>(
    kube: Client,
    namespace: &str,
    objects: &[Arc<Value>],
    name: &str,
) -> Option<()>
where
    K: kube::Resource<Scope = k8s_openapi::NamespaceResourceScope, DynamicType = ()>
        + Clone
        + DeserializeOwned
        + std::fmt::Debug,
{
    let object = objects.iter().find(|it| object_name(it) == name)?;
    let params = DeleteParams::default().preconditions(uid_precondition(object));
    let api: Api<K> = Api::namespaced(kube, namespace);
    api.delete(name, &params).await.ok().map(drop)
}

fn uid_precondition(object: &Value) -> Preconditions {
    let uid = object["metadata"]["uid"].as_str().map(str::to_owned);
    Preconditions { uid, resource_version: None }
}

fn backup_api(kube: Client, namespace: &str) -> Api<DynamicObject> {
    let kind = GroupVersionKind::gvk("etcd.etcd.io", "v1alpha1", "EtcdBackup");
    Api::namespaced_with(kube, namespace, &ApiResource::from_gvk(&kind))
}

async fn fake_pre_restore_backup(
    kube: Client,
    namespace: &str,
    cluster: &Value,
    restore_request: &str,
) -> Option<()> {
    let late = format!("{}-late", object_name(cluster));
    let backup = json!({
        "apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdBackup",
        "metadata": {"name": late},
        "spec": {
            "clusterRef": {"name": object_name(cluster)}, "store": {"volume": {"claimName": BACKUP_PVC_NAME}},
        },
    });
    let backup: DynamicObject = serde_json::from_value(backup).ok()?;
    let backups = backup_api(kube, namespace);
    if backups.create(&PostParams::default(), &backup).await.is_ok() {
        return Some(());
    }
    let metadata = json!({"annotations": {BEFORE_RESTORE_ANNOTATION: restore_request}});
    let named = Patch::Merge(json!({"metadata": metadata}));
    backups.patch(&late, &PatchParams::default(), &named).await.ok().map(drop)
}

async fn set_cluster_as_owner<K>(objects: &Api<K>, cluster: &Value, name: &str) -> Option<()>
where
    K: Clone + DeserializeOwned + std::fmt::Debug,
{
    let owner = json!({"apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdCluster",
        "name": object_name(cluster), "uid": cluster["metadata"]["uid"]});
    let patch = Patch::Merge(json!({"metadata": {"ownerReferences": [owner]}}));
    objects.patch(name, &PatchParams::default(), &patch).await.ok().map(drop)
}

async fn recreate_cluster(kube: Client, namespace: &str, cluster: &Value) -> Option<()> {
    let api = cluster_api(kube, namespace, None);
    let copy = json!({"apiVersion": cluster["apiVersion"], "kind": cluster["kind"],
        "metadata": {"name": object_name(cluster), "namespace": namespace}, "spec": cluster["spec"]});
    let copy: DynamicObject = serde_json::from_value(copy).ok()?;
    let params = DeleteParams::background().preconditions(uid_precondition(cluster));
    delete_and_finalize(api.clone(), object_name(cluster), &params).await.ok()?;
    api.create(&PostParams::default(), &copy).await.ok().map(drop)
}
