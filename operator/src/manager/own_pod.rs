//! Looks up the operator's own image, which backup and restore pods also run.

use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use kube::{Api, Client};
use tokio::time::sleep;
use tracing::warn;

use crate::error::error_chain_to_string;

/// Name of the operator's container in all manifests. Injected sidecars may come before it.
const OPERATOR_CONTAINER: &str = "operator";

const OWN_POD_LOOKUP_RETRY_DELAY: Duration = Duration::from_secs(1);

/// Returns the image of the operator's container, retrying on transient errors. `None` if the pod does not exist or
/// access is forbidden.
pub async fn fetch_operator_image(kube: &Client, namespace: &str, pod: &str) -> Option<String> {
    let pods: Api<Pod> = Api::namespaced(kube.clone(), namespace);
    let mut has_warned = false;
    loop {
        let failure = match pods.get(pod).await {
            Ok(pod) => return operator_image(pod),
            Err(failure) => failure,
        };
        let is_permanent =
            matches!(&failure, kube::Error::Api(it) if [403, 404].contains(&it.code));
        let why = error_chain_to_string(&failure);
        if is_permanent {
            warn!(
                error = why,
                "failed to determine the operator's own image. Backup pods need that image. Set \
                 --agent-image to enable backups"
            );
            return None;
        }
        if !has_warned {
            warn!(error = why, "failed to determine the operator's own image, retrying");
        }
        has_warned = true;
        sleep(OWN_POD_LOOKUP_RETRY_DELAY).await;
    }
}

fn operator_image(pod: Pod) -> Option<String> {
    let containers = pod.spec?.containers;
    let own = containers.iter().find(|it| it.name == OPERATOR_CONTAINER);
    own.or(containers.first())?.image.clone()
}

#[cfg(test)]
mod tests {
    use std::{
        convert::Infallible,
        sync::atomic::{AtomicU32, Ordering},
    };

    use http::{Request, Response, StatusCode};
    use kube::client::Body;
    use serde_json::json;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn lookup_retries_and_skips_sidecars() {
        static ASKED: AtomicU32 = AtomicU32::new(0);
        let pod = json!({
            "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "p"},
            "spec": {"containers": [
                {"name": "linkerd-proxy", "image": "proxy"},
                {"name": "operator", "image": "etcd-operator:1"},
            ]},
        });
        let server = tower::service_fn(move |_: Request<Body>| {
            let mut answer = Response::new(Body::from(pod.to_string().into_bytes()));
            if ASKED.fetch_add(1, Ordering::Relaxed) < 3 {
                *answer.status_mut() = StatusCode::SERVICE_UNAVAILABLE;
            }
            async move { Ok::<_, Infallible>(answer) }
        });
        let kube = Client::new(server, "n");
        let image = fetch_operator_image(&kube, "n", "p").await;
        assert_eq!(image.as_deref(), Some("etcd-operator:1"));
    }
}
