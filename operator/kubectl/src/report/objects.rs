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
    causes::chain,
    identity::CLUSTER_UID,
};
use serde_json::Value;

use crate::{Session, status::is_about};

/// The way to find the objects of one kind that belong to the cluster.
enum Of {
    Label,
    Reference,
    Event,
}

pub(super) async fn of(session: &Session, cluster: &EtcdCluster) -> Vec<(String, String)> {
    let kinds = [
        (kind::<EtcdBackup>(), Of::Reference),
        (kind::<EtcdUser>(), Of::Reference),
        (kind::<StatefulSet>(), Of::Label),
        (kind::<Pod>(), Of::Label),
        (kind::<PersistentVolumeClaim>(), Of::Label),
        (kind::<Service>(), Of::Label),
        (kind::<ConfigMap>(), Of::Label),
        (kind::<PodDisruptionBudget>(), Of::Label),
        (kind::<Event>(), Of::Event),
    ];
    let own = serde_json::to_value(cluster).unwrap_or_default();
    let mut parts = vec![("EtcdCluster".to_owned(), yaml(own))];
    for (kind, of) in kinds {
        parts.push((kind.kind.clone(), listed(session, cluster, &kind, &of).await));
    }
    parts
}

fn kind<K: Resource<DynamicType = ()>>() -> ApiResource {
    ApiResource::erase::<K>(&())
}

async fn listed(session: &Session, cluster: &EtcdCluster, kind: &ApiResource, of: &Of) -> String {
    let api: Api<DynamicObject> =
        Api::namespaced_with(session.backend.kube.clone(), &session.namespace, kind);
    let label = format!("{CLUSTER_UID}={}", cluster.uid().unwrap_or_default());
    let which = match of {
        Of::Label => ListParams::default().labels(&label),
        Of::Reference | Of::Event => ListParams::default(),
    };
    let list = match api.list(&which).await {
        Ok(list) => list.items,
        Err(failure) => return format!("failed to read: {}\n", chain(&failure)),
    };
    let name = cluster.name_any();
    let belongs = |it: &DynamicObject| match of {
        Of::Label => true,
        Of::Reference => it.data["spec"]["clusterRef"]["name"] == name.as_str(),
        Of::Event => {
            it.data["involvedObject"]["name"].as_str().is_some_and(|it| is_about(it, &name))
        }
    };
    let found = list.into_iter().filter(belongs);
    let found: Vec<String> =
        found.map(|it| yaml(serde_json::to_value(it).unwrap_or_default())).collect();
    if found.is_empty() { "none\n".to_owned() } else { found.join("---\n") }
}

fn yaml(mut object: Value) -> String {
    without_secrets(&mut object);
    serde_saphyr::to_string(&object)
        .unwrap_or_else(|failure| format!("failed to serialize: {failure}\n"))
}

/// Domains of the annotations that are kept. Other tools may store whole manifests in theirs.
const KNOWN: [&str; 2] = ["etcd.etcd.io/", "kubernetes.io/"];

/// Container fields that may contain passwords. For the etcd container, only `env` is redacted.
const PRIVATE: [&str; 4] = ["args", "command", "env", "httpHeaders"];

/// Redacts possible secrets, including those in JSON stored as a string, and removes `managedFields`.
fn without_secrets(object: &mut Value) {
    match object {
        Value::Object(fields) => {
            fields.remove("managedFields");
            if let Some(Value::Object(annotations)) = fields.get_mut("annotations") {
                annotations.retain(|key, _| KNOWN.iter().any(|known| key.contains(known)));
                annotations.remove("kubectl.kubernetes.io/last-applied-configuration");
            }
            let is_etcd = fields.get("name").is_some_and(|name| name == "etcd");
            for (key, value) in fields.iter_mut() {
                let is_private = PRIVATE.contains(&key.as_str()) && !(is_etcd && key != "env");
                if is_private { blank(value) } else { without_secrets(value) }
            }
        }
        Value::Array(items) => items.iter_mut().for_each(without_secrets),
        Value::String(text) if text.starts_with('{') => {
            if let Ok(mut noted) = serde_json::from_str::<Value>(text) {
                without_secrets(&mut noted);
                *text = noted.to_string();
            }
        }
        _ => {}
    }
}

/// Replaces every value with a placeholder, except for `name` and `valueFrom`.
fn blank(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(blank),
        Value::Object(fields) => {
            for (key, value) in fields.iter_mut() {
                if !["name", "valueFrom"].contains(&key.as_str()) {
                    blank(value);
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
    fn values_of_variables_are_left_out_wherever_they_stand() {
        let text = yaml(json!({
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
