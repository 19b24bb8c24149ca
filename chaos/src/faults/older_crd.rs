//! Replaces the EtcdCluster CRD with a random older revision, so that the API server prunes the newer fields.
//!
//! When the fault ends, the current CRD is applied again. The pruned spec fields are then reset to their values from
//! before the fault, as the documentation tells users to do. Edits made to those fields during the fault are lost.

use std::sync::Arc;

use kube::{
    Api, Client, ResourceExt,
    api::{ApiResource, DynamicObject, GroupVersionKind, ListParams, Patch, PatchParams},
};
use operator::api::CRD_REVISION_ANNOTATION;
use rand::seq::IndexedRandom;
use serde_json::{Value, json};

use crate::{
    inspect::{ignore_not_found_or_conflict, kubernetes_error},
    json_path,
    world::{ActiveFault, WorldResult, unsupported_error},
};

const CRD_NAME: &str = "etcdclusters.etcd.etcd.io";
const PRESERVE_UNKNOWN_FIELDS_KEY: &str = "x-kubernetes-preserve-unknown-fields";

/// The fields that the API server prunes while an older revision of `etcdcluster-crd.yaml` is installed. An entry `(n,
/// fields)` means that revision `n` and all earlier revisions lack `fields`. Fields that
/// `x-kubernetes-preserve-unknown-fields` protects from pruning are not listed.
const PRUNED_FIELDS_BY_REVISION: [(u32, &[&str]); 10] = [
    (4, &["spec.podTemplate.securityContext"]),
    (5, &["spec.backup", "spec.bootstrap", "status.backup"]),
    (7, &["spec.tls", "status.tls"]),
    (
        8,
        &[
            "spec.defragmentation",
            "spec.networkPolicy",
            "spec.options.compactHashCheck",
            "spec.tls.issuerRef",
        ],
    ),
    (
        10,
        &[
            "spec.backup.compression",
            "spec.backup.continuous",
            "spec.backup.encryption",
            "spec.backup.identitySecretRef",
            "spec.backup.store.s3.checksums",
            "spec.backup.store.s3.kmsKeyId",
            "spec.backup.store.s3.serverSideEncryption",
            "spec.bootstrap.restore.store.s3.checksums",
            "spec.bootstrap.restore.store.s3.kmsKeyId",
            "spec.bootstrap.restore.store.s3.serverSideEncryption",
            "spec.bootstrap.restore.to",
            "spec.networkPolicy.clientsFrom",
            "spec.storage.metadata",
            "spec.tls.trustIssuerForClients",
        ],
    ),
    (
        13,
        &[
            "spec.backup.store.azure.account",
            "spec.backup.store.azure.serviceAccountName",
            "spec.backup.store.gcs.serviceAccountName",
            "spec.backup.store.gcs.workloadIdentityProvider",
            "spec.backup.store.s3.serviceAccountName",
            "spec.bootstrap.join",
            "spec.bootstrap.restore.dataDir",
            "spec.bootstrap.restore.file",
            "spec.bootstrap.restore.identitySecretRef",
            "spec.bootstrap.restore.store.azure.account",
            "spec.bootstrap.restore.store.azure.serviceAccountName",
            "spec.bootstrap.restore.store.gcs.serviceAccountName",
            "spec.bootstrap.restore.store.gcs.workloadIdentityProvider",
            "spec.bootstrap.restore.store.s3.serviceAccountName",
            "spec.clientService",
            "spec.maintenance",
            "spec.options.flags",
            "spec.podTemplate.spec",
        ],
    ),
    (15, &["status.guest", "status.members.endpoints"]),
    (19, &["status.backup.continuous"]),
    (23, &["status.members.beganAgain"]),
    (
        43,
        &[
            "spec.commonMetadata",
            "spec.replaceMemberAfter",
            "spec.tls.clientSecretMetadata",
            "status.backup.continuous.uninterruptedSince",
            "status.deadline",
            "status.failureTolerance",
            "status.membershipChange",
            "status.nextSteps",
            "status.plannedRestart",
            "status.refusedVolumeSize",
        ],
    ),
];

pub(super) async fn install_older_crd(fault: &ActiveFault) -> WorldResult {
    // A real cluster shares its CRDs with other users, and other operators have other CRDs.
    fault.kubernetes()?;
    if fault.world.adapter().is_some() {
        return Err(unsupported_error(
            " because the run uses --adapter. Remove this fault from the scenario",
        ));
    }
    let (kube, namespace) = (fault.world.kube(), fault.namespace.clone());
    let current = crd_api(&kube).get(CRD_NAME).await;
    let current = current.map_err(|error| kubernetes_error("read the CRD", error))?;
    let before = list_clusters(&kube, &namespace).await?;
    let (revision, _) = *PRUNED_FIELDS_BY_REVISION
        .choose(&mut fault.seed.stream("revision"))
        .unwrap_or(&PRUNED_FIELDS_BY_REVISION[0]);
    let mut older = current.clone();
    older.annotations_mut().insert(CRD_REVISION_ANNOTATION.to_owned(), revision.to_string());
    for version in older.data["spec"]["versions"].as_array_mut().into_iter().flatten() {
        downgrade_to_crd_revision(&mut version["schema"]["openAPIV3Schema"], revision);
    }
    let saved = Arc::new((current, before));
    fault.add_async_undo(move || {
        let (kube, namespace, saved) = (kube.clone(), namespace.clone(), Arc::clone(&saved));
        async move {
            apply_crd(&kube, &saved.0).await?;
            restore_pruned_fields(&kube, &namespace, &saved.1, revision).await
        }
    });
    let message = format!(
        "the test replaces the EtcdCluster CRD with an older one that lacks the newer fields \
         ({CRD_REVISION_ANNOTATION}={revision})"
    );
    fault.kubernetes()?.trace().record("fault", message);
    apply_crd(&fault.world.kube(), &older).await
}

fn crd_api(kube: &Client) -> Api<DynamicObject> {
    let kind = GroupVersionKind::gvk("apiextensions.k8s.io", "v1", "CustomResourceDefinition");
    Api::all_with(kube.clone(), &ApiResource::from_gvk(&kind))
}

fn cluster_api(kube: &Client, namespace: &str) -> Api<DynamicObject> {
    let kind = GroupVersionKind::gvk("etcd.etcd.io", "v1alpha1", "EtcdCluster");
    Api::namespaced_with(kube.clone(), namespace, &ApiResource::from_gvk(&kind))
}

async fn list_clusters(kube: &Client, namespace: &str) -> WorldResult<Vec<DynamicObject>> {
    let listed = cluster_api(kube, namespace).list(&ListParams::default()).await;
    listed.map(|list| list.items).map_err(|error| kubernetes_error("list the EtcdClusters", error))
}

async fn apply_crd(kube: &Client, crd: &DynamicObject) -> WorldResult {
    let patch = Patch::Merge(json!({
        "metadata": {"annotations": crd.annotations()},
        "spec": {"versions": crd.data["spec"]["versions"]},
    }));
    let patched = crd_api(kube).patch(CRD_NAME, &PatchParams::default(), &patch).await;
    patched.map(drop).map_err(|error| kubernetes_error("apply the CRD", error))
}

fn fields_missing_from(revision: u32) -> impl Iterator<Item = &'static str> {
    let later = PRUNED_FIELDS_BY_REVISION.into_iter().filter(move |(last, _)| *last >= revision);
    later.flat_map(|(_, fields)| fields.iter().copied())
}

fn downgrade_to_crd_revision(schema: &mut Value, revision: u32) {
    for field in fields_missing_from(revision) {
        let Some((path, name)) = field.rsplit_once('.') else { continue };
        // The parent is missing if this revision lacks it too.
        let parent = path.split('.').try_fold(&mut *schema, |schema, name| {
            let child = schema.get_mut("properties")?.get_mut(name)?;
            if child["type"] == "array" { child.get_mut("items") } else { Some(child) }
        });
        if let Some(parent) = parent.and_then(Value::as_object_mut) {
            parent.remove(PRESERVE_UNKNOWN_FIELDS_KEY);
            // Only a field that preserves unknown fields may omit its type.
            parent.insert("type".to_owned(), json!("object"));
            parent.get_mut("properties").and_then(Value::as_object_mut).map(|it| it.remove(name));
        }
    }
}

async fn restore_pruned_fields(
    kube: &Client,
    namespace: &str,
    before: &[DynamicObject],
    revision: u32,
) -> WorldResult {
    for cluster in list_clusters(kube, namespace).await? {
        let earlier = before.iter().find(|it| it.uid() == cluster.uid());
        let patch = earlier.and_then(|it| restoring_patch(&it.data, &cluster.data, revision));
        let Some(patch) = patch.map(Patch::Merge) else { continue };
        let (name, params) = (cluster.name_any(), PatchParams::default());
        let patched = cluster_api(kube, namespace).patch(&name, &params, &patch).await;
        ignore_not_found_or_conflict(patched.map(drop)).map_err(|error| {
            kubernetes_error(&format!("restore the spec of EtcdCluster {name}"), error)
        })?;
    }
    Ok(())
}

/// Returns a merge patch that restores the spec fields that `current` lost while CRD `revision` was installed. The
/// values are copied from `before`. Returns `None` if there is nothing to restore.
fn restoring_patch(before: &Value, current: &Value, revision: u32) -> Option<Value> {
    let mut patch = Value::Null;
    for field in fields_missing_from(revision).filter(|field| field.starts_with("spec.")) {
        let pointer = format!("/{}", field.replace('.', "/"));
        // A missing parent is restored as a whole if it was pruned. Otherwise the user removed it.
        let has_parent =
            pointer.rsplit_once('/').is_some_and(|(it, _)| current.pointer(it).is_some());
        if has_parent
            && let (Some(value), None) = (before.pointer(&pointer), current.pointer(&pointer))
        {
            json_path::set(&mut patch, field, value.clone());
        }
    }
    (!patch.is_null()).then_some(patch)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn current_schema() -> Value {
        let crd = operator::api::crds().into_iter().find(|crd| crd.name_any() == CRD_NAME);
        json!(crd)["spec"]["versions"][0]["schema"]["openAPIV3Schema"].take()
    }

    #[test]
    fn every_listed_field_is_in_the_current_crd_and_not_in_the_oldest() {
        let current = current_schema();
        let mut oldest = current.clone();
        downgrade_to_crd_revision(&mut oldest, PRUNED_FIELDS_BY_REVISION[0].0);
        for field in fields_missing_from(0) {
            let pointer = format!("/properties/{}", field.replace('.', "/properties/"));
            let pointer = pointer.replace("/members/", "/members/items/");
            assert!(current.pointer(&pointer).is_some(), "{field}");
            assert!(oldest.pointer(&pointer).is_none(), "{field}");
        }
        assert!(oldest["properties"]["spec"].get(PRESERVE_UNKNOWN_FIELDS_KEY).is_none());
    }

    fn is_structural(schema: &Value) -> bool {
        let mut children = schema["properties"].as_object().into_iter().flat_map(|it| it.values());
        let is_untyped = |key| schema[key] == true;
        (schema["type"].is_string()
            || is_untyped(PRESERVE_UNKNOWN_FIELDS_KEY)
            || is_untyped("x-kubernetes-int-or-string"))
            && children.all(is_structural)
    }

    #[test]
    fn every_revision_has_a_structural_schema() {
        for (revision, _) in PRUNED_FIELDS_BY_REVISION {
            let mut schema = current_schema();
            downgrade_to_crd_revision(&mut schema, revision);
            assert!(is_structural(&schema), "{revision}");
        }
    }

    #[test]
    fn a_nested_field_is_pruned_and_is_restored_only_into_its_parent() {
        let before = json!({"spec": {"tls": {"issuerRef": {"name": "a"}}}});
        let now = json!({"spec": {"tls": {}}});
        assert_eq!(restoring_patch(&before, &now, 8), Some(before.clone()));
        assert_eq!(restoring_patch(&before, &now, 10), None);
        assert_eq!(restoring_patch(&before, &json!({"spec": {}}), 8), None);
        assert_eq!(restoring_patch(&before, &json!({"spec": {}}), 7), Some(before));
    }

    #[test]
    fn only_fields_that_the_revision_pruned_are_written_again() {
        let before = json!({"spec": {"size": 3, "tls": {}, "options": {"flags": {"a": "b"}}}});
        let now = json!({"spec": {"options": {}}});
        let flags = json!({"spec": {"options": {"flags": {"a": "b"}}}});
        assert_eq!(restoring_patch(&before, &now, 13), Some(flags));
        assert_eq!(restoring_patch(&before, &now, 15), None);
        assert_eq!(restoring_patch(&before, &before, 4), None);
    }
}
