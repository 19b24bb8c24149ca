//! Finds out why admission rejects a member's pod or PVC, by creating it as a dry run.
//!
//! Quotas, limit ranges, priority classes, Pod Security and webhooks can reject these objects, and the StatefulSet
//! controller reports that only in an event. The dry-run pod is owned by the StatefulSet, because some policies reject
//! pods without an owner.

use k8s_openapi::{
    api::{
        apps::v1::StatefulSet,
        core::v1::{
            PersistentVolumeClaim, PersistentVolumeClaimVolumeSource, Pod, PodSpec, Volume,
        },
    },
    apimachinery::pkg::apis::meta::v1::OwnerReference,
};
use kube::{
    Api, Client, Resource,
    api::PostParams,
    core::{ObjectMeta, Status},
};

use crate::{
    cluster::identity::ClusterIdentity, error::status_if_permanently_rejected,
    k8s::object::NamespacedResource,
};

/// Creates the pod and PVC of member `ordinal` as a dry run, and returns the API server's rejection, if any. Skips the
/// PVC if it already exists (`has_claim`). Returns `None` if the objects are admitted, or if the dry run is
/// inconclusive, for example because the operator lacks permission.
pub(crate) async fn dry_run_pod_and_claim_admission(
    kube: &Client,
    identity: &ClusterIdentity,
    set: &StatefulSet,
    ordinal: u32,
    has_claim: bool,
) -> Option<Box<Status>> {
    if !has_claim {
        let claim = build_pvc_from_template(identity, set, ordinal)?;
        if let Some(answer) = rejection_from_dry_run_create(kube, identity, &claim).await {
            return Some(answer);
        }
    }
    rejection_from_dry_run_create(kube, identity, &build_pod_for_dry_run(identity, set, ordinal)?)
        .await
}

pub(super) fn pod_spec_in_template(set: &StatefulSet) -> Option<&PodSpec> {
    set.spec.as_ref()?.template.spec.as_ref()
}

/// Returns the spec that admission would give the next pod of member `ordinal`. `None` if the dry run fails.
pub(super) async fn admitted_pod_spec(
    kube: &Client,
    identity: &ClusterIdentity,
    set: &StatefulSet,
    ordinal: u32,
) -> Option<PodSpec> {
    let mut pod = build_pod_for_dry_run(identity, set, ordinal)?;
    // The API server returns no pod for a name that is taken.
    pod.metadata.generate_name = pod.metadata.name.take();
    let api: Api<Pod> = Api::namespaced(kube.clone(), &identity.namespace);
    api.create(&PostParams { dry_run: true, ..PostParams::default() }, &pod).await.ok()?.spec
}

/// Builds the PVC as the StatefulSet controller does (`getPersistentVolumeClaims` in its `stateful_set_utils.go`).
fn build_pvc_from_template(
    identity: &ClusterIdentity,
    set: &StatefulSet,
    ordinal: u32,
) -> Option<PersistentVolumeClaim> {
    let templates = set.spec.as_ref()?.volume_claim_templates.as_ref()?;
    let mut claim = templates.first()?.clone();
    claim.metadata.name = Some(identity.pvc_name(ordinal));
    Some(claim)
}

/// Builds a member's pod as the StatefulSet controller would, for a dry-run create. The dry run works even if the pod
/// already exists, because the API server runs all admission checks before it reports a name conflict.
fn build_pod_for_dry_run(
    identity: &ClusterIdentity,
    set: &StatefulSet,
    ordinal: u32,
) -> Option<Pod> {
    let template = set.spec.as_ref()?.template.clone();
    let mut spec = template.spec?;
    let claim_name = identity.pvc_name(ordinal);
    let source = PersistentVolumeClaimVolumeSource { claim_name, read_only: None };
    spec.volumes.get_or_insert_default().push(Volume {
        name: identity.data_volume_name(),
        persistent_volume_claim: Some(source),
        ..Volume::default()
    });
    let metadata = ObjectMeta {
        name: Some(identity.member_name(ordinal)),
        owner_references: Some(vec![owner_reference(set)?]),
        ..template.metadata.unwrap_or_default()
    };
    Some(Pod { metadata, spec: Some(spec), status: None })
}

/// Returns an owner reference to `set`. It omits `blockOwnerDeletion`, which needs permission on the StatefulSet's
/// finalizers (Kubernetes documentation, "Admission Control", `OwnerReferencesPermissionEnforcement`).
fn owner_reference(set: &StatefulSet) -> Option<OwnerReference> {
    let mut owner = set.controller_owner_ref(&())?;
    owner.block_owner_deletion = None;
    Some(owner)
}

/// Fragments of the API errors that mean that the dry run itself is forbidden or unsupported. Such an error does not
/// tell whether the API server would accept the object.
const DRY_RUN_UNAVAILABLE_ERRORS: [&str; 2] =
    ["cannot create resource", "does not support dry run"];

async fn rejection_from_dry_run_create<K: NamespacedResource>(
    kube: &Client,
    identity: &ClusterIdentity,
    object: &K,
) -> Option<Box<Status>> {
    let api: Api<K> = Api::namespaced(kube.clone(), &identity.namespace);
    let params = PostParams { dry_run: true, ..PostParams::default() };
    let error = api.create(&params, object).await.err()?;
    let answer = status_if_permanently_rejected(&error)?;
    let is_inconclusive =
        DRY_RUN_UNAVAILABLE_ERRORS.iter().any(|text| answer.message.contains(text));
    (!is_inconclusive).then(|| Box::new(answer.clone()))
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use http::{Request, Response, StatusCode};
    use http_body_util::BodyExt;
    use kube::client::Body;
    use serde_json::{Value, json};

    use super::*;

    /// Returns the rejection message for the next pod, from a mock API server that applies `rule`.
    async fn rejection_message(rule: fn(&Value) -> Option<(u16, &'static str)>) -> Option<String> {
        let server = tower::service_fn(move |request: Request<Body>| async move {
            let pod = request.into_body().collect().await.expect("a pod").to_bytes();
            let pod = serde_json::from_slice(&pod).expect("JSON");
            let failure =
                |code, message| json!({"status": "Failure", "code": code, "message": message});
            let answer = rule(&pod).map(|(code, message)| (code, failure(code, message)));
            let (code, answer) = answer.unwrap_or((201, pod));
            let mut response = Response::new(Body::from(answer.to_string().into_bytes()));
            *response.status_mut() = StatusCode::from_u16(code).expect("a code");
            Ok::<_, Infallible>(response)
        });
        let identity = ClusterIdentity::example();
        let set = serde_json::from_value(json!({
            "metadata": {"name": "demo", "uid": "s"},
            "spec": {"selector": {}, "serviceName": "demo", "template": {"spec": {"containers": []}}},
        }));
        let (set, kube) = (set.expect("a StatefulSet"), Client::new(server, "n"));
        let answer = dry_run_pod_and_claim_admission(&kube, &identity, &set, 0, true).await;
        answer.map(|answer| answer.message)
    }

    #[tokio::test]
    async fn a_rule_against_pods_without_an_owner_hides_no_other_reason() {
        let bare = |pod: &Value| {
            let owner = &pod["metadata"]["ownerReferences"][0];
            let is_owned = owner["kind"] == "StatefulSet" && owner["controller"] == true;
            let blocks = !owner["blockOwnerDeletion"].is_null();
            (!is_owned || blocks).then_some((403, "Bare Pods are not allowed"))
        };
        assert_eq!(rejection_message(bare).await, None);
        let quota = rejection_message(|_| Some((403, "exceeded quota: full"))).await;
        assert_eq!(quota.as_deref(), Some("exceeded quota: full"));
    }

    #[tokio::test]
    async fn webhook_without_dry_run_support_is_not_a_rejection() {
        let webhook = |_: &Value| {
            let text = "admission webhook \"w.example\" does not support dry run";
            Some((400, text))
        };
        assert_eq!(rejection_message(webhook).await, None);
    }
}
