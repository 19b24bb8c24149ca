//! Reads a cluster's Kubernetes objects, disks and backup store, for checks in randomly generated scenarios.

use std::collections::BTreeSet;

use bytes::Bytes;
use chaos::observation::ObservedPod;
use kube::api::ListParams;
use serde_json::{Value, json};

use super::{
    CONFIG_MAPS, DISRUPTION_BUDGETS, KubeErrorContext, SERVICES, STATEFUL_SETS, User, UserResult,
    manual_edits::{PODS, PVCS, ResourceType},
    object_fields::FlattenedObjectFields,
};

const NETWORK_POLICIES: ResourceType =
    ("networking.k8s.io", "v1", "NetworkPolicy", "networkpolicies");

impl User {
    /// Returns the distinct sizes that the PVCs of the EtcdCluster `name` request.
    pub(crate) async fn read_pvc_sizes(&self, name: &str) -> UserResult<BTreeSet<String>> {
        let params = ListParams::default().labels(&format!("app.kubernetes.io/instance={name}"));
        let claims = self.api_for(PVCS).list(&params).await.context("list PVCs")?;
        let sizes = claims.iter().map(|it| &it.data["spec"]["resources"]["requests"]["storage"]);
        Ok(sizes.map(Value::to_string).collect())
    }

    pub(crate) async fn read_pvc_names(&self, name: &str) -> UserResult<Vec<String>> {
        let params = ListParams::default().labels(&format!("app.kubernetes.io/instance={name}"));
        let claims = self.api_for(PVCS).list(&params).await.context("list PVCs")?;
        Ok(claims.into_iter().filter_map(|it| it.metadata.name).collect())
    }

    /// Reads an EtcdCluster's pods and owned objects, such as its StatefulSet and Services. Returns their field values,
    /// keyed by object and JSON path.
    pub(crate) async fn read_fields_of_owned_objects(
        &self,
        cluster: &Value,
    ) -> UserResult<FlattenedObjectFields> {
        let metadata = |field: &str| cluster["metadata"][field].as_str().unwrap_or_default();
        let (name, uid) = (metadata("name"), metadata("uid"));
        let mut objects = Vec::new();
        let kinds =
            [STATEFUL_SETS, SERVICES, CONFIG_MAPS, DISRUPTION_BUDGETS, NETWORK_POLICIES, PODS];
        for kind in kinds {
            let found = self.api_for(kind).list(&ListParams::default()).await;
            for object in found.context(&format!("list {}", kind.3))? {
                let mut owners = object.metadata.owner_references.iter().flatten();
                let is_owned = match kind {
                    PODS => owners.any(|it| it.kind == "StatefulSet" && it.name == name),
                    _ => owners.any(|it| it.uid == uid),
                };
                if is_owned {
                    let mut object = json!(object);
                    object["kind"] = kind.2.into();
                    objects.push(object);
                }
            }
        }
        Ok(FlattenedObjectFields::from_objects_masking_cluster_identity(&objects, name, uid))
    }

    /// Whether the pod has etcd data. True if its member answers, or if the pod is scheduled and its volume holds
    /// committed Raft entries.
    pub(crate) fn pod_has_etcd_data(&self, pod: &ObservedPod) -> bool {
        !self.member_ids_with_data(pod).is_empty()
    }

    /// Returns the IDs of the etcd members that have data in `pod`. A member counts if it answers requests, or if the
    /// pod's volumes hold committed Raft entries of that member.
    pub(crate) fn member_ids_with_data(&self, pod: &ObservedPod) -> Vec<u64> {
        let pods = self.world.pod_access().filter(|_| !pod.node.is_empty());
        let volumes = pods.into_iter().flat_map(|pods| pods.volumes_of_pod(&pod.name));
        let on_disk = volumes.flat_map(|it| it.data_dirs()).filter(|it| it.committed.index > 0);
        pod.member.iter().map(|it| it.id).chain(on_disk.map(|it| it.member)).collect()
    }

    /// Returns the IDs of the members that could start from the pod's volumes, with all that they have acknowledged.
    pub(crate) fn member_ids_with_intact_volume(&self, pod: &ObservedPod) -> Vec<u64> {
        let pods = self.world.pod_access().filter(|_| !pod.node.is_empty() && !pod.volume_going);
        let volumes = pods.into_iter().flat_map(|pods| pods.volumes_of_pod(&pod.name));
        let dirs = volumes.flat_map(|it| it.data_dirs());
        let intact = dirs.filter(|it| it.committed.index > 0 && !it.is_rolled_back);
        intact.map(|it| it.member).collect()
    }

    pub(crate) fn pod_has_bit_flip(&self, pod: &ObservedPod) -> bool {
        self.world.pod_access().is_some_and(|pods| {
            // A running member keeps its database open even after its PVC is force-deleted.
            pods.containers.serves_flipped_bit(&pod.name)
                || pods.volumes_of_pod(&pod.name).iter().any(|it| it.is_database_corrupt())
        })
    }

    /// Returns the files in the simulated S3 bucket and on the backup volume, by path.
    pub(crate) fn read_backup_store(&self) -> Vec<(String, Bytes)> {
        let mut objects = self.world.pod_access().map(|it| it.bucket_objects()).unwrap_or_default();
        if let Some((s3, _)) = self.world.relocated_s3() {
            objects.extend(s3.bucket().objects().map(|(key, it)| (key.to_owned(), it.clone())));
        }
        if let Some(volume) = self.backup_volume() {
            let files = volume.list_files().into_iter();
            objects
                .extend(files.filter_map(|(path, _)| volume.read_file(&path).map(|it| (path, it))));
        }
        objects
    }
}
