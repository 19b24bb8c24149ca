//! Reads an EtcdCluster as untyped JSON, as any Kubernetes client would. Missing fields count as not yet reported.

use kube::{Api, Client, ResourceExt, api::DynamicObject};
use operator::cluster::identity::MAINTENANCE_ANNOTATION;
use serde_json::Value;

use super::{copied_settings, kubernetes_error, third_party};
use crate::{
    adapter::{Adapter, api_resource_for_cluster_kind},
    observation::{Condition, ObservedCluster},
    world::WorldOperationError,
};

/// Returns the API for the EtcdClusters of a namespace, or for the adapter's resource kind.
pub fn dynamic_api_for_clusters(
    kube: Client,
    namespace: &str,
    adapter: Option<&Adapter>,
) -> Api<DynamicObject> {
    Api::namespaced_with(kube, namespace, &api_resource_for_cluster_kind(adapter))
}

pub type ObservedClusterWithEndpoint = (ObservedCluster, Option<ClientEndpoint>);

/// The etcd client endpoint that a cluster's status advertises.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientEndpoint {
    /// The Service host name; empty if clients connect directly to pods.
    pub host: String,
    pub port: u16,
    /// The name of the client TLS Secret, if the endpoint uses TLS.
    pub secret: Option<String>,
}

pub async fn get_cluster(
    kube: Client,
    namespace: &str,
    name: &str,
    adapter: Option<&Adapter>,
) -> Result<Option<ObservedClusterWithEndpoint>, WorldOperationError> {
    let found = dynamic_api_for_clusters(kube, namespace, adapter).get_opt(name).await;
    let found = found.map_err(|error| kubernetes_error("read the EtcdCluster", error))?;
    Ok(found.as_ref().map(|object| self::parse_cluster(object, adapter)))
}

pub fn parse_cluster(
    object: &DynamicObject,
    adapter: Option<&Adapter>,
) -> ObservedClusterWithEndpoint {
    let Some(adapter) = adapter else {
        return (parse_etcd_cluster(object), parse_endpoint(&object.data));
    };
    let named = |pattern: &String| pattern.replace("${name}", &object.name_any());
    let namespace = object.namespace().unwrap_or_default();
    let host = adapter.service.as_ref().map(|it| format!("{}.{namespace}.svc", named(it)));
    let secret = adapter.secret.as_ref().map(named);
    let endpoint = ClientEndpoint { host: host.unwrap_or_default(), port: 2379, secret };
    let base = parse_etcd_cluster(object);
    (third_party::parse_third_party_cluster(adapter, object, base), Some(endpoint))
}

fn parse_etcd_cluster(object: &DynamicObject) -> ObservedCluster {
    let (metadata, spec, status) = (&object.metadata, &object.data["spec"], &object.data["status"]);
    let number = |value: &Value| value.as_u64().and_then(|it| u32::try_from(it).ok()).unwrap_or(0);
    let conditions = parse_conditions(status);
    let progressing = conditions.iter().find(|it| it.kind == "Progressing");
    let kept_volumes = status["keptVolumes"].as_array().into_iter().flatten();
    ObservedCluster {
        uid: metadata.uid.clone().unwrap_or_default(),
        created: metadata.creation_timestamp.as_ref().map(|at| at.0),
        annotations: metadata.annotations.clone().unwrap_or_default(),
        generation: metadata.generation.unwrap_or_default(),
        wanted: number(spec.get("size").unwrap_or(&status["replicas"])),
        // The version may have a leading `v`, like an image tag.
        version: string_or_empty(spec.get("version").unwrap_or(&status["version"]))
            .trim_start_matches('v')
            .to_owned(),
        memory_limit: optional_string(&spec["resources"]["limits"]["memory"]),
        storage_class: optional_string(&spec["storage"]["storageClassName"]),
        volume_size: optional_string(&spec["storage"]["size"]),
        copied_settings: copied_settings::of_cluster_spec(spec),
        observed_generation: status["observedGeneration"].as_i64(),
        ready: number(&status["readyReplicas"]),
        phase: string_or_empty(&status["phase"]),
        message: progressing.map(|it| it.message.clone()).unwrap_or_default(),
        conditions,
        drilled: optional_string(&status["backup"]["drill"]["ended"])
            .filter(|_| status["backup"]["drill"]["passed"] == true),
        restore_phase: serde_json::from_value(status["restore"]["phase"].clone()).ok(),
        restored_revision: status["restore"]["revision"].as_i64(),
        deleting: metadata.deletion_timestamp.is_some(),
        awaits_approval: spec["maintenance"].is_object()
            && spec["maintenance"]["windows"].as_array().is_none_or(Vec::is_empty)
            && !object.annotations().contains_key(MAINTENANCE_ANNOTATION),
        replaces_member_after: replacement_delay(spec),
        kept_volumes: kept_volumes.filter_map(optional_string).collect(),
        member_names: status["members"]
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(id_and_name)
            .collect(),
    }
}

fn id_and_name(member: &Value) -> Option<(u64, String)> {
    let id = u64::from_str_radix(member["id"].as_str()?, 16).ok()?;
    Some((id, optional_string(&member["name"]).filter(|it| !it.is_empty())?))
}

fn string_or_empty(value: &Value) -> String {
    optional_string(value).unwrap_or_default()
}

fn optional_string(value: &Value) -> Option<String> {
    value.as_str().map(str::to_owned)
}

fn parse_conditions(status: &Value) -> Vec<Condition> {
    let conditions = status["conditions"].as_array().into_iter().flatten();
    let parse = |condition: &Value| Condition {
        kind: string_or_empty(&condition["type"]),
        holds: match condition["status"].as_str() {
            Some("True") => Some(true),
            Some("False") => Some(false),
            _ => None,
        },
        reason: string_or_empty(&condition["reason"]),
        message: string_or_empty(&condition["message"]),
    };
    conditions.map(parse).collect()
}

fn parse_endpoint(data: &Value) -> Option<ClientEndpoint> {
    let url = data["status"]["endpoints"][0].as_str()?;
    let (scheme, rest) = url.split_once("://").unwrap_or(("http", url));
    let (host, port) = rest.rsplit_once(':')?;
    let secret = optional_string(&data["status"]["tls"]["clientSecretName"]);
    Some(ClientEndpoint {
        host: host.to_owned(),
        port: port.trim_end_matches('/').parse().ok()?,
        secret: secret.filter(|_| scheme == "https"),
    })
}

/// Reads `spec.replaceMemberAfter`. An invalid value leaves the last valid one in effect, which is at least a minute.
fn replacement_delay(spec: &Value) -> Option<std::time::Duration> {
    let default = Ok(Some(operator::api::DEFAULT_REPLACE_MEMBER_AFTER));
    let text = spec["replaceMemberAfter"].as_str();
    let delay = text.map_or(default, operator::api::parse_replace_member_after);
    delay.unwrap_or(Some(jiff::SignedDuration::from_mins(1))).map(|it| it.unsigned_abs())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_endpoint_is_read_from_the_status() {
        let data = json!({"status": {"endpoints": ["http://demo-client.default.svc:2379"]}});
        let host = "demo-client.default.svc".to_owned();
        assert_eq!(parse_endpoint(&data), Some(ClientEndpoint { host, port: 2379, secret: None }));
        assert_eq!(parse_endpoint(&json!({"status": {}})), None);
    }

    #[test]
    fn a_missing_status_is_read_as_defaults() {
        let object: DynamicObject = serde_json::from_value(json!({
            "apiVersion": "etcd.etcd.io/v1alpha1",
            "kind": "EtcdCluster",
            "metadata": {"name": "demo", "uid": "u", "generation": 2},
            "spec": {"size": 3},
        }))
        .expect("an object");
        let read = parse_etcd_cluster(&object);
        assert_eq!((read.wanted, read.ready, read.observed_generation), (3, 0, None));
    }
}
