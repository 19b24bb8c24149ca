//! Default values for pods and pod templates. Applying them is idempotent.

use serde_json::{Value, json};

use crate::api::{
    amounts::container_totals,
    kinds::{
        JsonFields, array_objects_mut, ensure_object, object_field_mut, set_if_empty, set_if_zero,
    },
};

pub(super) fn set_pod_defaults(object: &mut Value) {
    let spec = ensure_object(&mut object["spec"]);
    set_spec_defaults(spec);
    set_if_empty(spec, "enableServiceLinks", true);
    let uses_host_network = spec.contains_key("hostNetwork");
    for list in ["containers", "initContainers"] {
        for container in array_objects_mut(spec, list) {
            for port in array_objects_mut(container, "ports").filter(|_| uses_host_network) {
                let number = port.get("containerPort").cloned().unwrap_or_default();
                set_if_empty(port, "hostPort", number);
            }
            object_field_mut(container, "resources").into_iter().for_each(request_the_limits);
        }
    }
    if spec["terminationGracePeriodSeconds"].as_i64().is_some_and(i64::is_negative) {
        spec["terminationGracePeriodSeconds"] = 1.into();
    }
    if object["spec"]["resources"]["limits"].is_object() {
        let totals = container_totals(&object["spec"], "requests");
        let resources = &mut object["spec"]["resources"];
        for (name, total) in
            totals.iter().filter(|(name, _)| ["cpu", "memory"].contains(&name.as_str()))
        {
            set_if_empty(ensure_object(&mut resources["requests"]), name, total.to_string());
        }
        request_the_limits(ensure_object(resources));
    }
}

/// Sets each missing request to its limit.
fn request_the_limits(resources: &mut JsonFields) {
    let Some(limits) = resources.get("limits").and_then(Value::as_object).cloned() else { return };
    let requests = ensure_object(resources.entry("requests").or_insert(Value::Null));
    for (name, amount) in limits {
        requests.entry(name).or_insert(amount);
    }
}

pub(crate) fn set_template_defaults(object: &mut Value) {
    set_spec_defaults(ensure_object(&mut object["spec"]));
}

fn set_spec_defaults(spec: &mut JsonFields) {
    set_if_empty(spec, "restartPolicy", "Always");
    set_if_empty(spec, "dnsPolicy", "ClusterFirst");
    set_if_empty(spec, "terminationGracePeriodSeconds", 30);
    set_if_empty(spec, "schedulerName", "default-scheduler");
    set_if_empty(spec, "securityContext", json!({}));
    if let Some(account) = spec.get("serviceAccountName").or(spec.get("serviceAccount")).cloned() {
        spec.insert("serviceAccountName".to_owned(), account.clone());
        spec.insert("serviceAccount".to_owned(), account);
    }
    for list in ["initContainers", "containers"] {
        array_objects_mut(spec, list).for_each(set_container_defaults);
    }
    array_objects_mut(spec, "volumes").for_each(set_volume_defaults);
}

fn set_container_defaults(container: &mut JsonFields) {
    let image = container.get("image").and_then(Value::as_str).unwrap_or_default();
    let policy = if uses_latest_tag(image) { "Always" } else { "IfNotPresent" };
    set_if_empty(container, "imagePullPolicy", policy);
    set_if_empty(container, "terminationMessagePath", "/dev/termination-log");
    set_if_empty(container, "terminationMessagePolicy", "File");
    set_if_empty(container, "resources", json!({}));
    for port in array_objects_mut(container, "ports") {
        set_if_empty(port, "protocol", "TCP");
    }
    for variable in array_objects_mut(container, "env") {
        if let Some(source) = object_field_mut(variable, "valueFrom") {
            set_field_ref_defaults(source);
        }
    }
    for name in ["livenessProbe", "readinessProbe", "startupProbe"] {
        if let Some(found) = object_field_mut(container, name) {
            set_probe_defaults(found);
        }
    }
    if let Some(lifecycle) = object_field_mut(container, "lifecycle") {
        for name in ["postStart", "preStop"] {
            if let Some(handler) = object_field_mut(lifecycle, name) {
                set_http_get_defaults(handler);
            }
        }
    }
}

/// Whether `image` has the tag `latest`, or neither a tag nor a digest. An invalid reference has no tag.
fn uses_latest_tag(image: &str) -> bool {
    let (tagged, digest) = image.split_once('@').unwrap_or((image, ""));
    let last = tagged.rsplit('/').next().unwrap_or_default();
    let (name, tag) = last.split_once(':').unwrap_or((last, ""));
    let is_valid = !name.is_empty()
        && name.bytes().all(|it| matches!(it, b'a'..=b'z' | b'0'..=b'9' | b'.' | b'_' | b'-'));
    is_valid && (tag == "latest" || (tag.is_empty() && digest.is_empty()))
}

fn set_probe_defaults(probe: &mut JsonFields) {
    for (name, value) in [
        ("timeoutSeconds", 1),
        ("periodSeconds", 10),
        ("successThreshold", 1),
        ("failureThreshold", 3),
    ] {
        set_if_zero(probe, name, value);
    }
    set_http_get_defaults(probe);
    if let Some(grpc) = object_field_mut(probe, "grpc") {
        grpc.entry("service").or_insert_with(|| "".into());
    }
}

fn set_http_get_defaults(handler: &mut JsonFields) {
    if let Some(get) = object_field_mut(handler, "httpGet") {
        set_if_empty(get, "path", "/");
        set_if_empty(get, "scheme", "HTTP");
    }
}

fn set_volume_defaults(volume: &mut JsonFields) {
    if volume.keys().all(|name| name == "name") {
        volume.insert("emptyDir".to_owned(), json!({}));
    }
    for source in ["configMap", "secret", "projected", "downwardAPI"] {
        if let Some(found) = object_field_mut(volume, source) {
            set_if_empty(found, "defaultMode", 420);
        }
    }
    let claim =
        volume.get_mut("ephemeral").and_then(|it| it.pointer_mut("/volumeClaimTemplate/spec"));
    if let Some(claim) = claim {
        set_if_empty(ensure_object(claim), "volumeMode", "Filesystem");
    }
    if let Some(path) = object_field_mut(volume, "hostPath") {
        path.entry("type").or_insert_with(|| "".into());
    }
    set_downward_api_defaults(volume);
    let Some(projected) = object_field_mut(volume, "projected") else { return };
    for source in array_objects_mut(projected, "sources") {
        if let Some(token) = object_field_mut(source, "serviceAccountToken") {
            set_if_empty(token, "expirationSeconds", 3600);
        }
        set_downward_api_defaults(source);
    }
}

fn set_downward_api_defaults(source: &mut JsonFields) {
    let Some(downward) = object_field_mut(source, "downwardAPI") else { return };
    array_objects_mut(downward, "items").for_each(set_field_ref_defaults);
}

fn set_field_ref_defaults(source: &mut JsonFields) {
    if let Some(reference) = object_field_mut(source, "fieldRef") {
        set_if_empty(reference, "apiVersion", "v1");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pod_defaults_match_a_real_server() {
        let mut pod = json!({"spec": {
            "containers": [{
                "name": "c", "image": "x", "ports": [{"containerPort": 1}],
                "env": [{"name": "A", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}}],
                "livenessProbe": {"httpGet": {"port": 1}},
                "readinessProbe": {"grpc": {"port": 1}},
                "resources": {"limits": {"cpu": "1"}},
            }],
            "volumes": [{"name": "v"}, {"name": "w", "configMap": {"name": "x"}}],
        }});
        super::set_pod_defaults(&mut pod);
        // Output of a real 1.34 API server.
        let expected = json!({"spec": {
            "volumes": [{"name": "v", "emptyDir": {}}, {"name": "w", "configMap": {"name": "x", "defaultMode": 420}}],
            "containers": [{
                "name": "c", "image": "x", "ports": [{"containerPort": 1, "protocol": "TCP"}],
                "env": [{"name": "A", "valueFrom": {"fieldRef": {"apiVersion": "v1", "fieldPath": "metadata.name"}}}],
                "resources": {"limits": {"cpu": "1"}, "requests": {"cpu": "1"}},
                "livenessProbe": {"httpGet": {"path": "/", "port": 1, "scheme": "HTTP"}, "timeoutSeconds": 1, "periodSeconds": 10, "successThreshold": 1, "failureThreshold": 3},
                "readinessProbe": {"grpc": {"port": 1, "service": ""}, "timeoutSeconds": 1, "periodSeconds": 10, "successThreshold": 1, "failureThreshold": 3},
                "terminationMessagePath": "/dev/termination-log", "terminationMessagePolicy": "File", "imagePullPolicy": "Always",
            }],
            "restartPolicy": "Always", "dnsPolicy": "ClusterFirst", "terminationGracePeriodSeconds": 30,
            "schedulerName": "default-scheduler", "securityContext": {}, "enableServiceLinks": true,
        }});
        assert_eq!(pod, expected);
        super::set_pod_defaults(&mut pod);
        assert_eq!(pod, expected);
    }

    #[test]
    fn an_image_without_a_tag_is_always_pulled() {
        for (image, latest) in [
            ("etcd", true),
            ("etcd:latest", true),
            ("host:5000/etcd", true),
            ("host:5000/etcd:v3", false),
            ("etcd@sha256:0", false),
        ] {
            assert_eq!(uses_latest_tag(image), latest, "{image}");
        }
    }
}
