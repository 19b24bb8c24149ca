//! Imitates third-party tools and administrators: GitOps syncs, object migration, pod quotas and label-based Services.
//! None of them relies on the operator's internals.

use std::sync::Arc;

use chaos::{observation::ForbiddenBehavior, world::WorldResult};
use kube::{
    ResourceExt,
    api::{DeleteParams, DynamicObject, ListParams, PostParams},
    runtime::wait::delete::delete_and_finalize,
};
use serde_json::{Value, json};

use super::{
    KubeErrorContext, User, UserResult,
    backups::create_if_absent,
    manual_edits::{ETCD_BACKUPS, PODS, RESOURCE_QUOTAS, SERVICES, merge_patch},
    resource::force_apply,
};

/// The name of the Service that the user creates with its own label selector.
pub(super) const USER_SERVICE_NAME: &str = "way-in-of-ours";
const LABEL_SELECTED_BY_USER_SERVICE: &str = "scenarios/way-in";

/// The name of the ResourceQuota that limits the pod count to the cluster size.
const POD_QUOTA_NAME: &str = "just-fits";

impl User {
    pub(crate) async fn delete_pod_quota(&self) -> WorldResult {
        self.delete_named(RESOURCE_QUOTAS, POD_QUOTA_NAME, "delete the ResourceQuota").await
    }

    pub(crate) async fn recreate_backup_objects(&self) -> WorldResult {
        let backups = self.api_for(ETCD_BACKUPS);
        let found = backups.list(&ListParams::default()).await.context("list the EtcdBackups")?;
        for backup in found {
            let (name, doing) = (backup.name_any(), "copy an EtcdBackup");
            let params = DeleteParams::default();
            delete_and_finalize(backups.clone(), &name, &params).await.context(doing)?;
            let copied = copy_without_server_fields(&backup).context(doing)?;
            backups.create(&PostParams::default(), &copied).await.context(doing)?;
        }
        Ok(())
    }

    /// Force-applies the cluster with a common mistake: the version written as an image tag, with a leading `v`.
    pub(crate) async fn force_apply_invalid_version(&self, cluster: &str) -> WorldResult {
        let clusters = self.clusters_api();
        let found = clusters.get(cluster).await.context("read the EtcdCluster")?;
        let mut mistaken =
            copy_without_server_fields(&found).context("build a manifest from the EtcdCluster")?;
        let version = mistaken.data["spec"]["version"].as_str().unwrap_or_default();
        let version = format!("v{}", version.trim_start_matches('v'));
        mistaken.data["spec"]["version"] = json!(version);
        force_apply(&clusters, &mistaken).await
    }

    pub(crate) async fn create_pod_quota(&self, cluster: &str) -> WorldResult {
        let found = self.clusters_api().get(cluster).await.context("read the EtcdCluster")?;
        let pods = found.data["spec"]["size"].to_string();
        let quota = json!({
            "apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": POD_QUOTA_NAME},
            "spec": {"hard": {"pods": pods}},
        });
        create_if_absent(&self.api_for(RESOURCE_QUOTAS), quota, "create the ResourceQuota").await
    }

    pub(crate) async fn create_user_service(&self, cluster: &str) -> WorldResult {
        let labels = json!({LABEL_SELECTED_BY_USER_SERVICE: "yes"});
        let service = json!({
            "apiVersion": "v1", "kind": "Service", "metadata": {"name": USER_SERVICE_NAME},
            "spec": {"selector": labels, "ports": [{"port": 2379}]},
        });
        create_if_absent(&self.api_for(SERVICES), service, "create a Service").await?;
        let patch = json!({"spec": {"podTemplate": {"metadata": {"labels": labels}}}});
        merge_patch(&self.clusters_api(), cluster, &patch).await.context("label the pods")?;
        *self.has_label_service.lock() = true;
        Ok(())
    }

    /// Checks that the user-created Service routes only to members of `cluster`. Returns a violation for every other
    /// ready pod that the Service selects.
    pub(super) async fn find_non_member_pods(
        &self,
        cluster: &str,
    ) -> UserResult<Vec<ForbiddenBehavior>> {
        if !*self.has_label_service.lock() {
            return Ok(Vec::new());
        }
        let pods = match self.read_simulated_objects(cluster) {
            Some(stored) => stored.pods,
            None => {
                let found = self.api_for(PODS).list(&ListParams::default()).await;
                let found = found.context("list the pods")?;
                let pods = found.items.into_iter().map(serde_json::to_value);
                pods.filter_map(|pod| pod.ok().map(Arc::new)).collect()
            }
        };
        let strays = pods.iter().filter(|pod| is_non_member_pod_behind_user_service(pod, cluster));
        let names = strays.filter_map(|pod| pod["metadata"]["name"].as_str());
        Ok(names.map(|name| ForbiddenBehavior::Stray(name.to_owned())).collect())
    }
}

/// Copies an object without its status and server-assigned metadata, as if exported from another API server.
fn copy_without_server_fields(object: &DynamicObject) -> Result<DynamicObject, serde_json::Error> {
    let object = serde_json::to_value(object)?;
    let metadata = &object["metadata"];
    serde_json::from_value(json!({
        "apiVersion": object["apiVersion"], "kind": object["kind"],
        "metadata": {
            "name": metadata["name"], "namespace": metadata["namespace"],
            "labels": metadata["labels"], "annotations": metadata["annotations"],
        },
        "spec": object["spec"],
    }))
}

fn is_non_member_pod_behind_user_service(pod: &Value, cluster: &str) -> bool {
    let name = pod["metadata"]["name"].as_str().unwrap_or_default();
    let ordinal = name.strip_prefix(cluster).and_then(|it| it.strip_prefix('-'));
    let is_member = ordinal.is_some_and(|it| it.parse::<u32>().is_ok());
    let conditions = pod["status"]["conditions"].as_array();
    let is_ready =
        conditions.into_iter().flatten().any(|it| it["type"] == "Ready" && it["status"] == "True");
    pod["metadata"]["labels"][LABEL_SELECTED_BY_USER_SERVICE] == "yes" && is_ready && !is_member
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ready_pod_with_the_label_is_a_member_or_a_stray() {
        let pod = |name: &str, label: &str| {
            json!({
                "metadata": {"name": name, "labels": {LABEL_SELECTED_BY_USER_SERVICE: label}},
                "status": {"conditions": [{"type": "Ready", "status": "True"}]},
            })
        };
        assert!(!is_non_member_pod_behind_user_service(&pod("demo-0", "yes"), "demo"));
        assert!(is_non_member_pod_behind_user_service(&pod("demo-drill-0", "yes"), "demo"));
        assert!(!is_non_member_pod_behind_user_service(&pod("demo-drill-0", "no"), "demo"));
    }

    #[test]
    fn copy_omits_status_and_server_metadata() {
        let object = json!({
            "apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdBackup",
            "metadata": {"name": "b", "uid": "u", "resourceVersion": "7", "annotations": {"a": "b"}},
            "spec": {"clusterRef": {"name": "demo"}}, "status": {"phase": "Completed"},
        });
        let object = serde_json::from_value(object).expect("an object");
        let copy = copy_without_server_fields(&object).expect("a copy");
        assert_eq!((copy.uid(), copy.resource_version()), (None, None));
        assert_eq!(copy.annotations().get("a").map(String::as_str), Some("b"));
        assert!(copy.data.get("status").is_none() && copy.data.get("spec").is_some());
    }
}
