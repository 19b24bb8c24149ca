//! Imitates Velero: backs up a cluster's objects, deletes them, and recreates them on the same PersistentVolumes.

use chaos::world::WorldResult;
use k8s_openapi::api::core::v1::PersistentVolume;
use kube::{
    Api, ResourceExt,
    api::{DeleteParams, DynamicObject, ListParams, Patch, PatchParams, PostParams},
    runtime::wait::{await_condition, conditions::is_deleted},
};
use serde_json::{Value, json};

use super::{
    KubeErrorContext, User, UserResult,
    manual_edits::{
        CONFIG_MAPS, DISRUPTION_BUDGETS, ETCD_BACKUPS, ETCD_CLUSTERS, PODS, PVCS, ResourceType,
        SECRETS, SERVICES, STATEFUL_SETS,
    },
};

/// Velero restores the kinds that pods need first, and the others in alphabetical order.
const KINDS_IN_RESTORE_ORDER: [ResourceType; 11] = [
    PVCS,
    SECRETS,
    CONFIG_MAPS,
    PODS,
    SERVICES,
    ETCD_BACKUPS,
    ETCD_CLUSTERS,
    ("etcd.etcd.io", "v1alpha1", "EtcdUser", "etcdusers"),
    ("networking.k8s.io", "v1", "NetworkPolicy", "networkpolicies"),
    DISRUPTION_BUDGETS,
    STATEFUL_SETS,
];

impl User {
    pub(crate) async fn restore_namespace_as_velero(&self, cluster: &str) -> WorldResult {
        let objects = self.list_objects_of_cluster(cluster).await?;
        let volumes: Api<PersistentVolume> = Api::all(self.world.kube());
        let patch_volume = async |name: &str, spec: Value| {
            let patch = Patch::Merge(json!({"spec": spec}));
            volumes.patch(name, &PatchParams::default(), &patch).await.context("patch a volume")
        };
        let mut policies = Vec::new();
        for name in objects.iter().filter_map(|(_, it)| it.data["spec"]["volumeName"].as_str()) {
            let spec = volumes.get(name).await.context("read a volume")?.spec;
            policies.push((name, spec.and_then(|it| it.persistent_volume_reclaim_policy)));
            patch_volume(name, json!({"persistentVolumeReclaimPolicy": "Retain"})).await?;
        }
        self.delete_cluster(cluster).await?;
        for (kind, object) in objects.iter().rev() {
            self.delete_and_wait(*kind, object).await?;
        }
        for (name, policy) in policies {
            // Velero keeps the name of the PVC, so that no other PVC binds the volume (`resetVolumeBindingInfo`).
            let claim = json!({"uid": null, "resourceVersion": null});
            patch_volume(name, json!({"claimRef": claim, "persistentVolumeReclaimPolicy": policy}))
                .await?;
        }
        for (kind, object) in &objects {
            if !object.labels().contains_key("velero.io/exclude-from-backup") {
                let (api, restored) = (self.api_for(*kind), copy_as_velero_restores(object));
                match api.create(&PostParams::default(), &restored).await {
                    // Velero goes on if a policy rejects a pod without an owner.
                    Err(kube::Error::Api(_)) if *kind == PODS => {}
                    created => created.map(drop).context("restore an object")?,
                }
            }
        }
        Ok(())
    }

    /// Lists only the objects of `cluster`, because a real namespace may be shared with other workloads.
    async fn list_objects_of_cluster(
        &self,
        cluster: &str,
    ) -> UserResult<Vec<(ResourceType, DynamicObject)>> {
        let mut objects = Vec::new();
        for kind in KINDS_IN_RESTORE_ORDER {
            let listed = self.api_for(kind).list(&ListParams::default()).await;
            let found = listed.context("back up the namespace")?.into_iter().filter(|it| {
                it.labels().get("app.kubernetes.io/instance").is_some_and(|it| it == cluster)
                    || it.data["spec"]["clusterRef"]["name"] == cluster
                    || kind == ETCD_CLUSTERS && it.name_any() == cluster
            });
            objects.extend(found.map(|it| (kind, it)));
        }
        Ok(objects)
    }

    async fn delete_and_wait(&self, kind: ResourceType, object: &DynamicObject) -> WorldResult {
        let (api, doing) = (self.api_for(kind), "delete the namespace's objects");
        let (name, uid) = (object.name_any(), object.uid().unwrap_or_default());
        match api.delete(&name, &DeleteParams::background()).await {
            Err(kube::Error::Api(status)) if status.code == 404 => return Ok(()),
            deleted => deleted.map(drop).context(doing)?,
        }
        await_condition(api, &name, is_deleted(&uid)).await.map(drop).context(doing)
    }
}

/// Copies `object` without its UID, owners and status, and without what Kubernetes has assigned to it.
fn copy_as_velero_restores(object: &DynamicObject) -> DynamicObject {
    let mut copy = DynamicObject { metadata: Default::default(), ..object.clone() };
    copy.metadata.name = Some(object.name_any());
    copy.labels_mut().clone_from(object.labels());
    copy.labels_mut().insert("velero.io/restore-name".to_owned(), "restore".to_owned());
    copy.annotations_mut().clone_from(object.annotations());
    copy.annotations_mut().retain(|key, _| !key.starts_with("pv.kubernetes.io/"));
    if let Some(fields) = copy.data.as_object_mut() {
        fields.remove("status");
    }
    if let Some(spec) = copy.data.get_mut("spec").and_then(Value::as_object_mut) {
        let is_headless = spec.get("clusterIP").is_some_and(|it| it == "None");
        spec.retain(|key, _| key != "nodeName" && (is_headless || !key.starts_with("clusterIP")));
    }
    copy
}
