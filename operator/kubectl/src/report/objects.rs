//! Collects a cluster's Kubernetes objects as redacted YAML for the report.

use k8s_openapi::api::{
    apps::v1::StatefulSet,
    core::v1::{ConfigMap, Event, PersistentVolumeClaim, Pod, Service},
    policy::v1::PodDisruptionBudget,
};
use kube::{
    Api, Resource, ResourceExt,
    api::{ApiResource, DynamicObject, ListParams},
};
use operator::{
    EtcdCluster,
    api::{EtcdBackup, EtcdUser},
    cluster::identity::CLUSTER_UID_LABEL,
};
use serde_json::Value;

use super::format_read_error;
use crate::{Session, status::names_cluster_or_its_pod_or_pvc};

enum ClusterRelation {
    Label,
    Reference,
    Event,
}

pub(super) async fn collect_cluster_objects_as_yaml(
    session: &Session,
    cluster: &EtcdCluster,
) -> Vec<(String, String)> {
    let kinds = [
        (api_resource::<EtcdBackup>(), ClusterRelation::Reference),
        (api_resource::<EtcdUser>(), ClusterRelation::Reference),
        (api_resource::<StatefulSet>(), ClusterRelation::Label),
        (api_resource::<Pod>(), ClusterRelation::Label),
        (api_resource::<PersistentVolumeClaim>(), ClusterRelation::Label),
        (api_resource::<Service>(), ClusterRelation::Label),
        (api_resource::<ConfigMap>(), ClusterRelation::Label),
        (api_resource::<PodDisruptionBudget>(), ClusterRelation::Label),
        (api_resource::<Event>(), ClusterRelation::Event),
    ];
    let own = serde_json::to_value(cluster).unwrap_or_default();
    let mut parts = vec![("EtcdCluster".to_owned(), to_redacted_yaml(own))];
    for (kind, of) in kinds {
        let yaml = list_cluster_objects_as_yaml(session, cluster, &kind, &of).await;
        parts.push((kind.kind, yaml));
    }
    parts
}

fn api_resource<K: Resource<DynamicType = ()>>() -> ApiResource {
    ApiResource::erase::<K>(&())
}

async fn list_cluster_objects_as_yaml(
    session: &Session,
    cluster: &EtcdCluster,
    kind: &ApiResource,
    match_rule: &ClusterRelation,
) -> String {
    let api: Api<DynamicObject> =
        Api::namespaced_with(session.backend.kube.clone(), &session.namespace, kind);
    let label = format!("{CLUSTER_UID_LABEL}={}", cluster.uid().unwrap_or_default());
    let params = match match_rule {
        ClusterRelation::Label => ListParams::default().labels(&label),
        ClusterRelation::Reference | ClusterRelation::Event => ListParams::default(),
    };
    let list = match api.list(&params).await {
        Ok(list) => list.items,
        Err(failure) => return format_read_error(&failure),
    };
    let name = cluster.name_any();
    let belongs = |it: &DynamicObject| match match_rule {
        ClusterRelation::Label => true,
        ClusterRelation::Reference => it.data["spec"]["clusterRef"]["name"] == name.as_str(),
        ClusterRelation::Event => it.data["involvedObject"]["name"]
            .as_str()
            .is_some_and(|it| names_cluster_or_its_pod_or_pvc(it, &name)),
    };
    let found = list.into_iter().filter(belongs);
    let found: Vec<String> =
        found.map(|it| to_redacted_yaml(serde_json::to_value(it).unwrap_or_default())).collect();
    if found.is_empty() { "none\n".to_owned() } else { found.join("---\n") }
}

fn to_redacted_yaml(mut object: Value) -> String {
    redact_object(&mut object);
    serde_saphyr::to_string(&object)
        .unwrap_or_else(|failure| format!("failed to serialize: {failure}\n"))
}

/// The domains whose annotations appear in the diagnostic report. All other annotations are left out, because other
/// tools may store whole manifests in them.
const REPORTED_ANNOTATION_DOMAINS: [&str; 2] = ["etcd.etcd.io/", "kubernetes.io/"];

/// The container fields that may hold passwords, and are therefore redacted in the diagnostic report. In the etcd
/// container, only `env` is redacted.
const SENSITIVE_FIELDS: [&str; 4] = ["args", "command", "env", "httpHeaders"];

/// Redacts possible secrets, including those in JSON stored as a string, and removes `managedFields`.
fn redact_object(object: &mut Value) {
    match object {
        Value::Object(fields) => {
            fields.remove("managedFields");
            if let Some(Value::Object(annotations)) = fields.get_mut("annotations") {
                let is_kept =
                    |key: &str| REPORTED_ANNOTATION_DOMAINS.iter().any(|it| key.contains(it));
                annotations.retain(|key, _| is_kept(key));
                annotations.remove("kubectl.kubernetes.io/last-applied-configuration");
            }
            let is_etcd = fields.get("name").is_some_and(|name| name == "etcd");
            for (key, value) in fields.iter_mut() {
                let is_private =
                    SENSITIVE_FIELDS.contains(&key.as_str()) && !(is_etcd && key != "env");
                if is_private { redact_values(value) } else { redact_object(value) }
            }
        }
        Value::Array(items) => items.iter_mut().for_each(redact_object),
        Value::String(text) if text.starts_with('{') => {
            if let Ok(mut embedded) = serde_json::from_str::<Value>(text) {
                redact_object(&mut embedded);
                *text = embedded.to_string();
            }
        }
        _ => {}
    }
}

/// Replaces every scalar in a JSON tree with a placeholder. Keeps `name` and `valueFrom` fields, so that the report
/// still shows which environment variables are set and where they come from.
fn redact_values(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(redact_values),
        Value::Object(fields) => {
            for (key, value) in fields.iter_mut() {
                if !["name", "valueFrom"].contains(&key.as_str()) {
                    redact_values(value);
                }
            }
        }
        _ => *value = Value::from("(left out)"),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn environment_values_are_redacted_everywhere() {
        let text = to_redacted_yaml(json!({
            "metadata": {"annotations": {
                "kubectl.kubernetes.io/last-applied-configuration": "hunter2",
                "example.org/noted": "hunter2",
                "etcd.etcd.io/followed-spec": r#"{"env": [{"name": "PASSWORD", "value": "hunter2"}]}"#,
            }},
            "spec": {"podTemplate": {"spec": {"containers": [
                {"name": "etcd", "args": ["--config-file=demo-0.yaml"]},
                {"name": "map", "env": {"PASSWORD": "hunter2"}, "args": ["--password=hunter2"]},
                {"name": "proxy", "env": [{"name": "PASSWORD", "value": "hunter2"}, {"name": "NODE", "valueFrom": {}}]},
            ]}}},
        }));
        assert!(!text.contains("hunter2"), "{text}");
        assert!(text.contains("PASSWORD") && text.contains("NODE"), "{text}");
        assert!(text.contains("config-file"), "{text}");
    }
}
