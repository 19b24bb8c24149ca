//! Reads and writes the Kubernetes objects that hold certificates.
//!
//! Invariants: objects that the operator does not own are never used or modified, except to take over those of a cluster
//! whose PVCs were adopted. Every update has the observed UID and `resourceVersion` as preconditions.
//! Nothing is written for an outdated spec.

use std::borrow::Cow;

use k8s_openapi::api::core::v1::Secret;
use kube::{
    Api, Resource, ResourceExt,
    api::{Patch, PatchParams},
};
use serde_json::{Value, json};

use super::{CertificateError, CertificateReconciler};
use crate::{
    api::EtcdCluster,
    cluster::identity::ClusterIdentity,
    error::status_if_permanently_rejected,
    execute::create_from_json_if_missing,
    k8s::{lookup::find_by_name, object::NamespacedResource},
    observe::{approved_predecessor_uid, is_owned_by, uid_of_cluster_that_left},
    resources::{
        FIELD_MANAGER, owner_reference,
        user_metadata::{metadata_for_object, patch_to_update_user_metadata},
    },
};

/// Whether `secret` has every entry of the `rendered` Secret. Entries that a user or a tool has added do not count,
/// because the operator's merge patch never removes them.
pub(super) fn has_rendered_entries(secret: &Secret, rendered: &Value) -> bool {
    let live = json!(secret.data);
    rendered["data"].as_object().into_iter().flatten().all(|(key, value)| live[key] == *value)
}

impl CertificateReconciler<'_> {
    pub(super) fn namespaced_api<K: NamespacedResource>(&self) -> Api<K> {
        let namespace = &self.desired.identity.namespace;
        Api::namespaced(self.context.backend.kube.clone(), namespace)
    }

    /// Gets an object if it exists. Fails if the cluster does not own it.
    pub(super) async fn get_object_owned_by_cluster<K: NamespacedResource>(
        &self,
        name: &str,
    ) -> Result<Option<K>, CertificateError> {
        let ClusterIdentity { name: cluster, uid, .. } = &self.desired.identity;
        self.get_owned_object(name, EtcdCluster::kind(&()), cluster, uid).await
    }

    /// Gets an object if it exists. Fails if it does not belong to the given owner.
    pub(super) async fn get_owned_object<K: NamespacedResource>(
        &self,
        name: &str,
        owner_kind: Cow<'_, str>,
        owner: &str,
        uid: &str,
    ) -> Result<Option<K>, CertificateError> {
        let Some(found) = find_by_name(&self.namespaced_api::<K>(), name).await? else {
            return Ok(None);
        };
        if is_owned_by(&found, uid) {
            return Ok(Some(self.update_user_metadata(found).await?));
        }
        let identity = &self.desired.identity;
        let left_by = uid_of_cluster_that_left(&found, identity);
        if left_by.is_some() && left_by == approved_predecessor_uid(self.cluster, identity) {
            return Ok(Some(self.take_over_object(found, &owner_kind, owner, uid).await?));
        }
        let kind = K::kind(&());
        let mut owners = found.owner_references().iter();
        if owners.any(|it| it.kind == owner_kind && it.name == owner) {
            // It belongs to an earlier owner of the same name, so garbage collection is about to delete it.
            return Err(CertificateError::Changed(format!("{kind} {name}")));
        }
        Err(CertificateError::Refused(format!(
            "{kind} {name} already exists and is not owned by the operator. Rename or delete it"
        )))
    }

    /// The content of these objects is rarely written, so their metadata is updated when they are read.
    async fn update_user_metadata<K: NamespacedResource>(&self, object: K) -> kube::Result<K> {
        let wanted = metadata_for_object(self.desired, &object.name_any());
        let patch = patch_to_update_user_metadata(&json!(object.meta()), &wanted);
        let Some(mut patch) = patch.filter(|_| !self.desired.paused) else { return Ok(object) };
        patch["uid"] = json!(object.uid());
        let (patch, params) =
            (Patch::Merge(json!({"metadata": patch})), PatchParams::apply(FIELD_MANAGER));
        match self.namespaced_api::<K>().patch(&object.name_any(), &params, &patch).await {
            // A policy that rejects a label must not stop the renewal of certificates.
            Err(error) if status_if_permanently_rejected(&error).is_some() => {
                tracing::warn!(%error, "failed to update the labels and annotations of {}", object.name_any());
                Ok(object)
            }
            patched => patched,
        }
    }

    /// Gives `object` the cluster's labels and an owner, and keeps its content, so that clients keep their CA.
    async fn take_over_object<K: NamespacedResource>(
        &self,
        object: K,
        owner_kind: &str,
        owner: &str,
        uid: &str,
    ) -> kube::Result<K> {
        if self.desired.paused {
            return Ok(object);
        }
        let mut reference = owner_reference(self.desired);
        // Setting `blockOwnerDeletion` requires a permission that the operator has only for EtcdClusters.
        reference["blockOwnerDeletion"] = json!(reference["kind"] == owner_kind);
        for (field, value) in [("kind", owner_kind), ("name", owner), ("uid", uid)] {
            reference[field] = json!(value);
        }
        let change = Patch::Merge(json!({"metadata": {
            "uid": object.uid(),
            "resourceVersion": object.resource_version(),
            "labels": self.desired.identity.labels(),
            "ownerReferences": [reference],
        }}));
        let params = PatchParams::apply(FIELD_MANAGER);
        self.namespaced_api::<K>().patch(&object.name_any(), &params, &change).await
    }

    /// Creates `rendered` if no object was observed (`seen` is `None`). Otherwise patches the observed version.
    pub(super) async fn create_or_patch_object<K: NamespacedResource>(
        &self,
        seen: Option<&K>,
        rendered: Value,
    ) -> Result<(), CertificateError> {
        let object = format!("{} {}", K::kind(&()), rendered["metadata"]["name"]);
        if !self.is_spec_same_as_on_api_server().await? {
            return Err(CertificateError::Changed(object));
        }
        let Some(seen) = seen else {
            let is_created =
                create_from_json_if_missing::<K>(&self.namespaced_api(), rendered).await?;
            return if is_created { Ok(()) } else { Err(CertificateError::Changed(object)) };
        };
        let mut change = rendered;
        change["metadata"]["uid"] = json!(seen.uid());
        change["metadata"]["resourceVersion"] = json!(seen.resource_version());
        let (objects, params) = (self.namespaced_api::<K>(), PatchParams::apply(FIELD_MANAGER));
        objects.patch(&seen.name_any(), &params, &Patch::Merge(change)).await?;
        Ok(())
    }

    /// Whether the cached EtcdCluster has the same spec as the one on the API server. With an outdated spec, the
    /// operator could ignore a pause, or keep trusting a CA that the user no longer trusts.
    async fn is_spec_same_as_on_api_server(&self) -> kube::Result<bool> {
        let memory = &self.context.memory;
        if memory.is_cached_spec_current(self.cluster) {
            return Ok(true);
        }
        let live =
            self.namespaced_api::<EtcdCluster>().get_opt(&self.desired.identity.name).await?;
        Ok(live.is_some_and(|live| memory.record_live_and_check_cached_spec(self.cluster, &live)))
    }

    /// Returns whether the Secret had to be written. The inner error says why the API server rejected the write.
    pub(super) async fn write_secret_if_changed(
        &self,
        seen: Option<&Secret>,
        rendered: Value,
    ) -> Result<Result<bool, String>, CertificateError> {
        if seen.is_some_and(|secret| has_rendered_entries(secret, &rendered)) {
            return Ok(Ok(false));
        }
        let object = format!("Secret {}", rendered["metadata"]["name"]);
        match self.create_or_patch_object(seen, rendered).await {
            Ok(()) => Ok(Ok(true)),
            Err(error) => error.into_rejection_message(&object).map(Err),
        }
    }
}
