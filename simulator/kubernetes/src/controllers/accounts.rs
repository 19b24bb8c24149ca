//! Creates the `default` ServiceAccount and the `kube-root-ca.crt` ConfigMap in every namespace.
//!
//! Both are recreated after deletion, unless the namespace is terminating. Tokens and the CA bundle are not modelled.

use serde_json::{Value, json};

use super::{
    client::{ApiResult, ControllerClient},
    object::{Meta, ObjectKey},
    queue::{Controller, Requeue},
};
use crate::api::{
    ApiServer, ObjectChange, Resource,
    resource::{CONFIG_MAPS, NAMESPACES, SERVICE_ACCOUNTS},
};

const DEFAULT_SERVICE_ACCOUNT: &str = "default";
const ROOT_CA_CONFIG_MAP: &str = "kube-root-ca.crt";

/// The controller that creates each namespace's `default` ServiceAccount and root CA ConfigMap.
#[derive(Debug, Default)]
pub(crate) struct ServiceAccountController;

impl Controller for ServiceAccountController {
    fn name(&self) -> &'static str {
        "service-account-controller"
    }

    fn affected(&mut self, change: &ObjectChange, _: &ApiServer) -> Vec<ObjectKey> {
        let object = &change.object;
        let lost = |resource: &Resource, name: &str| {
            change.deleted && change.is_for_resource(resource) && object.name() == name
        };
        if change.is_for_resource(&NAMESPACES) && !change.deleted {
            vec![ObjectKey::from_object(object)]
        } else if lost(&SERVICE_ACCOUNTS, DEFAULT_SERVICE_ACCOUNT)
            || lost(&CONFIG_MAPS, ROOT_CA_CONFIG_MAP)
        {
            vec![ObjectKey::new("", object.namespace())]
        } else {
            Vec::new()
        }
    }

    fn reconcile(&mut self, cluster: &mut ControllerClient, key: &ObjectKey) -> ApiResult<Requeue> {
        let namespace = &key.name;
        if cluster.get(&NAMESPACES, "", namespace).is_some_and(|found| !found.is_terminating()) {
            let account =
                json!({"metadata": {"name": DEFAULT_SERVICE_ACCOUNT, "namespace": namespace}});
            ensure_exists(cluster, &SERVICE_ACCOUNTS, account)?;
            let certificate = json!({
                "metadata": {"name": ROOT_CA_CONFIG_MAP, "namespace": namespace, "annotations": {
                    "kubernetes.io/description": "Contains a CA bundle that can be used to verify the kube-apiserver when using internal endpoints such as the internal service IP or kubernetes.default.svc. No other usage is guaranteed across distributions of Kubernetes clusters.",
                }},
                "data": {"ca.crt": ""},
            });
            ensure_exists(cluster, &CONFIG_MAPS, certificate)?;
        }
        Ok(Requeue::No)
    }
}

fn ensure_exists(cluster: &mut ControllerClient, resource: &Resource, object: Value) -> ApiResult {
    let key = ObjectKey::from_object(&object);
    if cluster.get_by_key(resource, &key).is_none() {
        cluster.create(resource, object)?;
    }
    Ok(())
}
