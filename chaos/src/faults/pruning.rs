//! Imitates Argo CD, a GitOps tool, when it prunes objects that are not in git ("Resource Tracking" and "Sync Options"
//! in the Argo CD documentation).
//!
//! An object is deleted if its `app.kubernetes.io/instance` label is the cluster's name. Objects that have an owner
//! reference or the `Prune=false` sync option are spared.

use kube::{
    Api, ResourceExt,
    api::{ApiResource, DeleteParams, DynamicObject, GroupVersionKind, ListParams},
};

use super::repeat::repeat_during_fault;
use crate::world::{ActiveFault, WorldResult};

const SYNC_OPTIONS_ANNOTATION: &str = "argocd.argoproj.io/sync-options";

/// The group, version and kind of each resource that the operator creates.
const KINDS_CREATED_BY_OPERATOR: [(&str, &str, &str); 7] = [
    ("etcd.etcd.io", "v1alpha1", "EtcdBackup"),
    ("etcd.etcd.io", "v1alpha1", "EtcdUser"),
    ("apps", "v1", "StatefulSet"),
    ("", "v1", "PersistentVolumeClaim"),
    ("", "v1", "ConfigMap"),
    ("", "v1", "Secret"),
    ("", "v1", "Service"),
];

/// Keeps deleting the cluster's objects that Argo CD with `selfHeal` would prune, until the fault ends.
pub(super) fn start_gitops_pruning(fault: &ActiveFault) -> WorldResult {
    let kube = fault.world.kube();
    let (namespace, cluster) = (fault.namespace.clone(), fault.cluster.clone());
    repeat_during_fault(fault, move || {
        let (kube, namespace, cluster) = (kube.clone(), namespace.clone(), cluster.clone());
        async move {
            for kind in KINDS_CREATED_BY_OPERATOR {
                // Ignore errors: the next round retries.
                let _ = prune_objects_of_kind(&kube, &namespace, &cluster, kind).await;
            }
        }
    })
}

async fn prune_objects_of_kind(
    kube: &kube::Client,
    namespace: &str,
    cluster: &str,
    (group, version, kind): (&str, &str, &str),
) -> Result<(), kube::Error> {
    let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(group, version, kind));
    let api: Api<DynamicObject> = Api::namespaced_with(kube.clone(), namespace, &resource);
    let own = ListParams::default().labels(&format!("app.kubernetes.io/instance={cluster}"));
    for object in api.list(&own).await?.into_iter().filter(is_prunable_by_argo_cd) {
        api.delete(&object.name_any(), &DeleteParams::background()).await?;
    }
    Ok(())
}

fn is_prunable_by_argo_cd(object: &DynamicObject) -> bool {
    let options = object.annotations().get(SYNC_OPTIONS_ANNOTATION);
    let is_spared = options.is_some_and(|all| all.split(',').any(|it| it.trim() == "Prune=false"));
    object.owner_references().is_empty() && !is_spared
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn unowned_objects_are_pruned_unless_they_opt_out() {
        let pruned = |metadata: Value| {
            let object = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata});
            is_prunable_by_argo_cd(&serde_json::from_value(object).expect("an object"))
        };
        assert!(pruned(json!({"name": "a"})));
        let spared = json!({SYNC_OPTIONS_ANNOTATION: "Prune=false,Delete=false"});
        assert!(!pruned(json!({"name": "a", "annotations": spared})));
        let owner = json!({"apiVersion": "v1", "kind": "Pod", "name": "p", "uid": "u"});
        assert!(!pruned(json!({"name": "a", "ownerReferences": [owner]})));
    }
}
