//! Reads the settings that a member's pod copies from the spec, on both sides.

use k8s_openapi::api::core::v1::PodSpec;
use serde_json::Value;

use crate::{json_path, observation::CopiedSettings};

const REQUESTS: &str = "resources.requests";
const LIMITS: &str = "resources.limits";
const NODE_SELECTOR: &str = "podTemplate.nodeSelector";
const PRIORITY_CLASS: &str = "podTemplate.priorityClassName";

pub(super) fn of_cluster_spec(spec: &Value) -> CopiedSettings {
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let mut settings = CopiedSettings::new();
    for path in [REQUESTS, LIMITS, NODE_SELECTOR] {
        let entries = json_path::get(spec, path).and_then(Value::as_object).into_iter().flatten();
        let entries = entries.filter(|(_, value)| !value.is_null());
        settings.extend(entries.map(|(key, value)| (format!("{path}.{key}"), text(value))));
    }
    let class = json_path::get(spec, PRIORITY_CLASS).and_then(Value::as_str);
    let class = class.filter(|it| !it.is_empty());
    settings.extend(class.map(|it| (PRIORITY_CLASS.to_owned(), it.to_owned())));
    settings
}

pub(super) fn of_pod_spec(pod: &PodSpec) -> CopiedSettings {
    let mut settings = CopiedSettings::new();
    let etcd = pod.containers.iter().find(|it| it.name == "etcd");
    if let Some(resources) = etcd.and_then(|it| it.resources.as_ref()) {
        for (path, amounts) in [(REQUESTS, &resources.requests), (LIMITS, &resources.limits)] {
            let amounts = amounts.iter().flatten();
            settings.extend(amounts.map(|(key, it)| (format!("{path}.{key}"), it.0.clone())));
        }
    }
    let labels = pod.node_selector.iter().flatten();
    settings.extend(labels.map(|(key, it)| (format!("{NODE_SELECTOR}.{key}"), it.clone())));
    settings.extend(pod.priority_class_name.clone().map(|it| (PRIORITY_CLASS.to_owned(), it)));
    settings
}
