//! Creates objects that may already exist.
//!
//! Invariants: an existing object is left unchanged. It is recognized by the error reason `AlreadyExists`, not by the
//! code 409. Kubernetes also returns 409, and creates nothing, when concurrent creates conflict on a ResourceQuota.

use k8s_openapi::api::core::v1::{Pod, ResourceRequirements};
use kube::{Api, api::PostParams};
use serde_json::Value;

use super::backup::tolerations::keep_off_failed_nodes;
use crate::{
    error::status_if_permanently_rejected,
    k8s::object::NamespacedResource,
    resources::{FIELD_MANAGER, backup::agent_pod::pod_with_given_requests},
};

/// Creates an object unless it exists, and returns `true` if it was created.
///
/// Checking the cache first is not enough. It may not yet show an object that the StatefulSet controller has just
/// created, or that the operator created just before a crash.
///
/// # Errors
/// Any API error other than `AlreadyExists`.
pub(crate) async fn create_if_missing<K: NamespacedResource>(
    objects: &Api<K>,
    object: &K,
) -> kube::Result<bool> {
    let params =
        PostParams { field_manager: Some(FIELD_MANAGER.to_owned()), ..PostParams::default() };
    match objects.create(&params, object).await {
        Ok(_) => Ok(true),
        Err(kube::Error::Api(answer)) if answer.reason == "AlreadyExists" => Ok(false),
        Err(error) => Err(error),
    }
}

pub(crate) async fn create_from_json_if_missing<K: NamespacedResource>(
    objects: &Api<K>,
    object: Value,
) -> kube::Result<bool> {
    let object = serde_json::from_value(object).map_err(kube::Error::SerdeError)?;
    create_if_missing(objects, &object).await
}

/// Creates a backup, restore or log archiver pod unless it exists.
///
/// If the API server rejects the pod, as a LimitRange may, retries with the CPU and memory requests in `given`, which the
/// user has chosen for this namespace.
pub(crate) async fn create_agent_pod_if_absent(
    pods: &Api<Pod>,
    mut pod: Value,
    given: &ResourceRequirements,
) -> kube::Result<bool> {
    keep_off_failed_nodes(pods.clone().into_client(), &mut pod).await;
    let other = pod_with_given_requests(&pod, given);
    let made = create_from_json_if_missing(pods, pod).await;
    let is_refused = |result: &kube::Result<bool>| {
        result.as_ref().is_err_and(|it| status_if_permanently_rejected(it).is_some())
    };
    let Some(other) = other.filter(|_| is_refused(&made)) else { return made };
    let retried = create_from_json_if_missing(pods, other).await;
    if is_refused(&retried) { made } else { retried }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use bytes::Bytes;
    use http::{Request, Response};
    use http_body_util::{BodyExt, Full};
    use k8s_openapi::api::core::v1::ConfigMap;
    use kube::{Client, client::Body};
    use serde_json::json;

    use super::*;

    /// Calls `create_if_missing` against a server that returns 409 with this reason.
    async fn create_with_conflict(reason: &'static str) -> kube::Result<bool> {
        let server = tower::service_fn(move |_: Request<Body>| async move {
            let answer = json!({"status": "Failure", "code": 409, "reason": reason, "message": ""});
            let mut response = Response::new(Full::new(Bytes::from(answer.to_string())));
            *response.status_mut() = http::StatusCode::CONFLICT;
            Ok::<_, Infallible>(response)
        });
        let objects: Api<ConfigMap> = Api::namespaced(Client::new(server, "n"), "n");
        create_if_missing(&objects, &ConfigMap::default()).await
    }

    #[tokio::test]
    async fn only_already_exists_means_the_object_exists() {
        assert!(matches!(create_with_conflict("AlreadyExists").await, Ok(false)));
        let conflict = create_with_conflict("Conflict").await;
        assert!(conflict.is_err(), "a conflict means that nothing was created");
    }

    /// Mock API server with a LimitRange whose minimum memory request is also its default.
    async fn limit_range_server(
        request: Request<Body>,
    ) -> Result<Response<Full<Bytes>>, Infallible> {
        let sent = request.into_body().collect().await;
        let sent = sent.map(|it| it.to_bytes()).unwrap_or_default();
        let pod: Value = serde_json::from_slice(&sent).unwrap_or_default();
        let asks = &pod["spec"]["containers"][0]["resources"]["requests"]["memory"];
        let is_refused = *asks == "128Mi";
        let refusal = json!({
            "status": "Failure", "code": 403, "reason": "Forbidden",
            "message": "minimum memory usage per Container is 256Mi, but request is 128Mi",
        });
        let answer = if is_refused { refusal } else { pod };
        let mut response = Response::new(Full::new(Bytes::from(answer.to_string())));
        if is_refused {
            *response.status_mut() = http::StatusCode::FORBIDDEN;
        }
        Ok(response)
    }

    #[tokio::test]
    async fn rejected_agent_pod_falls_back_to_member_resources() {
        let client = Client::new(tower::service_fn(limit_range_server), "n");
        let pods: Api<Pod> = Api::namespaced(client, "n");
        let requests = json!({"cpu": "100m", "memory": "128Mi"});
        let pod = json!({
            "metadata": {"name": "b"},
            "spec": {"containers": [{"name": "agent", "resources": {"requests": requests}}]},
        });
        let silent = ResourceRequirements::default();
        assert!(matches!(create_agent_pod_if_absent(&pods, pod.clone(), &silent).await, Ok(true)));
        let members = json!({"requests": requests});
        let members = serde_json::from_value(members).expect("resources");
        assert!(create_agent_pod_if_absent(&pods, pod.clone(), &members).await.is_err());
        let large =
            serde_json::from_value(json!({"limits": {"memory": "9Gi"}})).expect("resources");
        assert!(matches!(create_agent_pod_if_absent(&pods, pod, &large).await, Ok(true)));
    }
}
