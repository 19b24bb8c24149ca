//! Configures cloud workload identity for agent pods whose backup store uses a ServiceAccount instead of static
//! credentials.
//!
//! Invariants: the pod uses the ServiceAccount that the user named for the store, and gets no token for the Kubernetes
//! API.

use serde_json::{Value, json};

use super::agent_template::AGENT_CONTAINER;
use crate::{
    api::{STORE_TOKEN_FILE_ENV_VAR, Store, google_token_audiences},
    resources::pod::push_to_array,
};

/// The mount path of the projected ServiceAccount token for Google Cloud.
const GCP_TOKEN_MOUNT_PATH: &str = "/identity";
const TOKEN_FILE_NAME: &str = "token";

/// The label that a pod needs for the Azure Workload ID webhook to process it.
const AZURE_WORKLOAD_IDENTITY_LABEL: &str = "azure.workload.identity/use";

/// Makes `pod` run under the backup store's ServiceAccount. For Google Cloud, also adds a token and its environment
/// variable. For AWS and Azure, the cloud's own admission webhook adds those.
pub(super) fn with_workload_identity(mut pod: Value, store: &Store) -> Value {
    let Some(name) = store.service_account_name() else { return pod };
    pod["spec"]["serviceAccountName"] = json!(name.trim());
    if store.azure.is_some() {
        pod["metadata"]["labels"][AZURE_WORKLOAD_IDENTITY_LABEL] = json!("true");
    }
    let provider = store.gcs.as_ref().and_then(|it| it.workload_identity_provider.as_deref());
    if let Some(audiences) = provider.and_then(google_token_audiences) {
        let token = json!({"audience": audiences.of_token, "expirationSeconds": 3600, "path": TOKEN_FILE_NAME});
        let sources = json!([{"serviceAccountToken": token}]);
        let volume = json!({"name": "identity", "projected": {"sources": sources}});
        push_to_array(&mut pod["spec"]["volumes"], volume);
        let path = format!("{GCP_TOKEN_MOUNT_PATH}/{TOKEN_FILE_NAME}");
        let variable = json!({"name": STORE_TOKEN_FILE_ENV_VAR, "value": path});
        let mount =
            json!({"name": "identity", "mountPath": GCP_TOKEN_MOUNT_PATH, "readOnly": true});
        for field in ["initContainers", "containers"] {
            let containers = pod["spec"][field].as_array_mut().into_iter().flatten();
            for container in containers.filter(|it| it["name"] == AGENT_CONTAINER) {
                push_to_array(&mut container["volumeMounts"], mount.clone());
                push_to_array(&mut container["env"], variable.clone());
            }
        }
    }
    pod
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pod_for_store(store: Value) -> Value {
        let container = |name: &str| json!({"name": name, "volumeMounts": [], "env": []});
        let pod = json!({"metadata": {"labels": {}}, "spec": {
            "volumes": [], "initContainers": [container(AGENT_CONTAINER)], "containers": [container("restore")],
        }});
        with_workload_identity(pod, &serde_json::from_value(store).expect("a store"))
    }

    #[test]
    fn configures_identity_for_each_cloud() {
        let amazon =
            pod_for_store(json!({"s3": {"bucket": "b", "serviceAccountName": "backups\n"}}));
        assert_eq!(amazon["spec"]["serviceAccountName"], "backups");
        assert_eq!(amazon["metadata"]["labels"], json!({}));
        let azure = json!({"container": "c", "account": "a", "serviceAccountName": "backups"});
        let azure = pod_for_store(json!({"azure": azure}));
        assert_eq!(azure["metadata"]["labels"], json!({AZURE_WORKLOAD_IDENTITY_LABEL: "true"}));
        let google = pod_for_store(json!({"gcs": {
            "bucket": "b", "serviceAccountName": "backups",
            "workloadIdentityProvider": "projects/shop/locations/europe-west1/clusters/prod",
        }}));
        let token = &google["spec"]["volumes"][0]["projected"]["sources"][0]["serviceAccountToken"];
        assert_eq!(token["audience"], "shop.svc.id.goog");
        let mounts =
            |field: &str| google["spec"][field][0]["volumeMounts"].as_array().map(Vec::len);
        assert_eq!((mounts("initContainers"), mounts("containers")), (Some(1), Some(0)));
        let keys =
            pod_for_store(json!({"s3": {"bucket": "b", "credentialsSecretRef": {"name": "keys"}}}));
        assert_eq!(keys["spec"]["serviceAccountName"], Value::Null);
    }
}
