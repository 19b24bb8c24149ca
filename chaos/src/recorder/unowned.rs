//! Detects Kubernetes objects that no EtcdCluster owns, even if they are named like the objects of a cluster.
//!
//! An object counts as owned in any of these cases:
//!
//! - It has an owner reference to a cluster.
//! - It is labelled with the UID of a cluster, or of an earlier cluster whose volumes were adopted.
//! - It is a PVC named after the StatefulSet's volume claim template. Such PVCs lack the reference and the label.

use std::sync::Arc;

use operator::cluster::identity::{CLUSTER_UID_LABEL, USE_VOLUMES_ANNOTATION};
use serde_json::Value;
use simulator::kubernetes::api::{ApiServer, resource::STATEFUL_SETS};

use super::{
    call_target::CallTarget,
    data_copies::{list_clusters, object_name},
};

pub(super) const CONFLICT_PRONE_RESOURCES: [&str; 8] = [
    "configmaps",
    "networkpolicies",
    "services",
    "poddisruptionbudgets",
    "statefulsets",
    "pods",
    "persistentvolumeclaims",
    "secrets",
];

pub(super) fn find_unowned_target(api: &ApiServer, target: CallTarget<'_>) -> Option<Arc<Value>> {
    let object = CONFLICT_PRONE_RESOURCES
        .contains(&target.plural)
        .then(|| target.get_targeted_object(api))??;
    let clusters = list_clusters(api, target.namespace);
    let is_ours = has_operator_managed_owner(&object)
        || clusters.iter().any(|cluster| has_cluster_uid_label(&object, cluster))
        || target.plural == "persistentvolumeclaims" && is_stateful_set_claim(api, target);
    (!is_ours).then_some(object)
}

/// Whether `patch` to the PVC `claim` may be a late write, from a reconcile that began before the PVC's EtcdCluster was
/// deleted. Returns `false` if the patch contains the UID of an existing EtcdCluster, because that cluster is then
/// adopting the PVC.
pub(super) fn is_pvc_patch_from_deleted_cluster(
    api: &ApiServer,
    target: CallTarget<'_>,
    claim: &Value,
    patch: &[u8],
) -> bool {
    let (patch, clusters) = (String::from_utf8_lossy(patch), list_clusters(api, target.namespace));
    let mut uids = clusters.iter().filter_map(|it| it["metadata"]["uid"].as_str());
    claim["metadata"]["labels"][CLUSTER_UID_LABEL].is_string() && !uids.any(|it| patch.contains(it))
}

/// Whether only the user has written `object`, according to its `managedFields`. Status updates are ignored.
///
/// Tests of third-party operators use this to recognize the user's objects, because the harness does not know how those
/// operators mark their own.
pub(super) fn is_managed_by_user(object: &Value) -> bool {
    let managers = object["metadata"]["managedFields"].as_array();
    let is_users = |it: &Value| it["manager"] == "user" || it["subresource"] == "status";
    managers.is_some_and(|all| all.iter().all(is_users))
}

fn has_operator_managed_owner(object: &Value) -> bool {
    let mut owners = object["metadata"]["ownerReferences"].as_array().into_iter().flatten();
    let ours = ["EtcdCluster", "EtcdBackup", "EtcdUser", "StatefulSet"];
    owners.any(|owner| ours.iter().any(|kind| owner["kind"] == *kind))
}

fn has_cluster_uid_label(object: &Value, cluster: &Value) -> bool {
    let labels = object["metadata"]["labels"].as_object();
    let mut values = labels.into_iter().flat_map(|labels| labels.values());
    let given = &cluster["metadata"]["annotations"][USE_VOLUMES_ANNOTATION];
    values.any(|value| *value == cluster["metadata"]["uid"] || value == given)
}

fn is_stateful_set_claim(api: &ApiServer, claim: CallTarget<'_>) -> bool {
    let sets = api.list(&STATEFUL_SETS, Some(claim.namespace));
    sets.iter().filter(|set| has_operator_managed_owner(set)).any(|set| {
        let mut templates = set["spec"]["volumeClaimTemplates"].as_array().into_iter().flatten();
        templates.any(|template| {
            let front = format!("{}-{}-", object_name(template), object_name(set));
            claim.name.starts_with(&front)
        })
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use simulator::kubernetes::api::resource::{CONFIG_MAPS, PERSISTENT_VOLUME_CLAIMS};

    use super::*;

    #[test]
    fn a_restored_object_is_ours_only_after_its_cluster_was_approved() {
        let object = json!({"metadata": {"labels": {CLUSTER_UID_LABEL: "old"}}});
        for (approval, expected) in [(None, false), (Some("older"), false), (Some("old"), true)] {
            let annotations = json!({USE_VOLUMES_ANNOTATION: approval});
            let cluster = json!({"metadata": {"uid": "new", "annotations": annotations}});
            assert_eq!(has_cluster_uid_label(&object, &cluster), expected, "{approval:?}");
        }
    }

    #[test]
    fn distinguishes_unowned_from_cluster_objects() {
        let mut api = ApiServer::new(1);
        let mut make = |resource, object| {
            api.create(jiff::Timestamp::UNIX_EPOCH, "kubectl", resource, object).expect("valid");
        };
        let owner = json!([{"apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdCluster",
            "name": "demo", "uid": "u"}]);
        let named = |name: &str| json!({"name": name, "namespace": "default"});
        make(&CONFIG_MAPS, json!({"metadata": named("theirs")}));
        let mut ours = named("ours");
        ours["ownerReferences"] = owner;
        make(&CONFIG_MAPS, json!({"metadata": ours}));
        let claim = json!({"accessModes": ["ReadWriteOnce"],
            "resources": {"requests": {"storage": "1Gi"}}});
        make(&PERSISTENT_VOLUME_CLAIMS, json!({"metadata": named("data-demo-0"), "spec": claim}));
        let is_unowned = |plural, name| {
            find_unowned_target(&api, CallTarget { namespace: "default", plural, name }).is_some()
        };
        assert!(is_unowned("configmaps", "theirs"));
        assert!(!is_unowned("configmaps", "ours"));
        assert!(!is_unowned("configmaps", "nowhere"));
        let is_claim_unowned = is_unowned("persistentvolumeclaims", "data-demo-0");
        assert!(is_claim_unowned, "no StatefulSet has a template for it");
    }
}
