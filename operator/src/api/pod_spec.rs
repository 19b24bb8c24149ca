//! What users add to the pods of members, in the words of Kubernetes.
//!
//! Owns: which fields of a pod's spec may be said, and how they are put beside the operator's.
//! Always holds: what makes a pod a member stays as it is: its image, its command, its probes and its volumes.

use std::path::{Component, Path, PathBuf};

use k8s_openapi::api::core::v1::PodSpec;
use serde_json::{Map, Value, json};

use super::{PodTemplate, kubernetes::refusal};
use crate::mounts::{AUTHORITIES_MOUNT, CONFIG_MOUNT, DATA_MOUNT, TLS_MOUNT};

/// The container of the member.
const CONTAINER: &str = "etcd";
/// Volumes that it has anyway.
const VOLUMES: [&str; 3] = ["config", "tls", "authorities"];
/// Where they are mounted, and the member's own.
const MOUNTS: [&str; 4] = [DATA_MOUNT, CONFIG_MOUNT, TLS_MOUNT, AUTHORITIES_MOUNT];
/// The name by which the user's containers mount the data volume. Its real name contains the cluster's UID.
const DATA_ALIAS: &str = "data";

/// Fields that a pod template had before it had a whole spec.
const OF_THEIR_OWN: [&str; 7] = [
    "affinity",
    "imagePullSecrets",
    "nodeSelector",
    "priorityClassName",
    "securityContext",
    "tolerations",
    "topologySpreadConstraints",
];

/// Fields that a StatefulSet or the operator sets.
const OURS: [&str; 7] = [
    "activeDeadlineSeconds",
    "ephemeralContainers",
    "hostname",
    "nodeName",
    "restartPolicy",
    "schedulingGates",
    "subdomain",
];

/// What may be added to etcd's own container.
const ADDED: [&str; 5] = ["env", "envFrom", "lifecycle", "volumeDevices", "volumeMounts"];

impl PodTemplate {
    /// The same with fields of the spec that have one here as well.
    #[must_use]
    pub(crate) fn unfolded(&self) -> Self {
        if !OF_THEIR_OWN.iter().any(|field| self.spec.contains_key(*field)) {
            return self.clone();
        }
        let mut all = json!(self);
        let mut spec = self.spec.clone();
        for field in OF_THEIR_OWN {
            if let Some(value) = spec.remove(field) {
                all[field] = value;
            }
        }
        all["spec"] = Value::Object(spec);
        serde_json::from_value(all).unwrap_or_else(|_| self.clone())
    }

    /// What is wrong with the spec, each with its place.
    pub(super) fn broken(&self) -> Vec<String> {
        let place = "spec.podTemplate.spec";
        let mut broken = Vec::new();
        if let Some(field) = OURS.into_iter().find(|it| self.spec.contains_key(*it)) {
            broken.push(format!("{place}.{field} cannot be set: the operator needs it as it is"));
        }
        for container in items(&self.spec, "containers").filter(|it| it["name"] == CONTAINER) {
            let mut fields = container.as_object().into_iter().flat_map(Map::keys);
            let other = fields.find(|it| *it != "name" && !ADDED.contains(&it.as_str()));
            broken.extend(other.map(|field| {
                format!(
                    "{place}.containers: {field} of the container {CONTAINER} cannot be set there, only {}; see spec.image, spec.resources and spec.options",
                    ADDED.join(", ")
                )
            }));
            let mut variables = container["env"].as_array().into_iter().flatten();
            if variables.any(|it| it["name"].as_str().is_some_and(|it| it.starts_with("ETCD_"))) {
                broken.push(format!(
                    "{place}.containers: etcd reads no ETCD_ variables beside its configuration file: see spec.options"
                ));
            }
            let mounts = container["volumeMounts"].as_array().into_iter().flatten();
            let mut paths = mounts.filter_map(|it| it["mountPath"].as_str());
            let taken = paths.find(|path| is_in_operator_mount(path));
            broken.extend(taken.map(|path| {
                format!("{place}.containers: {path} is where the operator mounts something: choose another path")
            }));
        }
        let mut volumes = items(&self.spec, "volumes").filter_map(|it| it["name"].as_str());
        if let Some(name) = volumes.find(|name| VOLUMES.contains(name) || name.starts_with("data-"))
        {
            broken.push(format!(
                "{place}.volumes: the operator has a volume {name}: choose another name"
            ));
        }
        broken.extend(self.unreadable().map(|why| format!("{place}: {why}")));
        broken
    }

    fn unreadable(&self) -> Option<String> {
        let mut spec = json!(self.spec);
        if spec["containers"].is_null() {
            spec["containers"] = json!([]);
        }
        let mut others = items(&self.spec, "containers").filter(|it| it["name"] != CONTAINER);
        let lacks_image = others.any(|it| it["image"].is_null() || it["name"].is_null());
        let why =
            lacks_image.then(|| "every container but etcd's needs a name and an image".to_owned());
        why.or_else(|| refusal::<PodSpec>(&spec))
    }

    /// Whether a pod may be kept from clients by something else than etcd.
    pub(crate) fn has_more_to_get_ready(&self) -> bool {
        let others = items(&self.spec, "containers").any(|it| it["name"] != CONTAINER);
        let mut init_containers = items(&self.spec, "initContainers");
        let has_native_sidecar = init_containers.any(|it| it["restartPolicy"] == "Always");
        others || has_native_sidecar || items(&self.spec, "readinessGates").next().is_some()
    }

    /// Puts it beside what the operator says of a pod.
    pub(crate) fn add_to(&self, pod: &mut Value, data_volume: &str) {
        let mut spec = json!(self.spec);
        leave_out_defaults(&mut spec);
        if !items(&self.spec, "volumes").any(|it| it["name"] == DATA_ALIAS) {
            resolve_data_alias(&mut spec, data_volume);
        }
        if spec["hostNetwork"] == true && spec["dnsPolicy"].is_null() {
            // The node's own names members do not.
            spec["dnsPolicy"] = json!("ClusterFirstWithHostNet");
        }
        for (field, value) in spec.as_object().into_iter().flatten() {
            match (field.as_str(), value.as_array()) {
                ("containers", Some(containers)) => {
                    for container in containers {
                        if container["name"] == CONTAINER {
                            add_to_etcd(&mut pod["containers"][0], container);
                        } else {
                            push(&mut pod["containers"], container.clone());
                        }
                    }
                }
                ("volumes" | "initContainers", Some(items)) => {
                    items.iter().for_each(|item| push(&mut pod[field], item.clone()));
                }
                _ => pod[field] = value.clone(),
            }
        }
    }
}

/// Whether `path` is a directory that the operator mounts, or lies below one.
fn is_in_operator_mount(path: &str) -> bool {
    let mut cleaned = PathBuf::new();
    for component in Path::new(path).components() {
        if component == Component::ParentDir {
            cleaned.pop();
        } else {
            cleaned.push(component);
        }
    }
    MOUNTS.iter().any(|mount| cleaned.starts_with(mount))
}

/// Points every mount of [`DATA_ALIAS`] at the data volume.
fn resolve_data_alias(spec: &mut Value, data_volume: &str) {
    fn items_mut<'a>(
        object: &'a mut Value,
        field: &'static str,
    ) -> impl Iterator<Item = &'a mut Value> {
        object.get_mut(field).and_then(Value::as_array_mut).into_iter().flatten()
    }
    for field in ["containers", "initContainers"] {
        let mounts = items_mut(spec, field).flat_map(|it| items_mut(it, "volumeMounts"));
        for mount in mounts.filter(|it| it["name"] == DATA_ALIAS) {
            mount["name"] = json!(data_volume);
        }
    }
}

/// The API server leaves these out, and what is written would never look as it is wanted.
fn leave_out_defaults(value: &mut Value) {
    const NO: [&str; 7] =
        ["hostIPC", "hostNetwork", "hostPID", "readOnly", "stdin", "stdinOnce", "tty"];
    match value {
        Value::Object(fields) => {
            fields.retain(|name, value| {
                *value != "" && !(*value == false && NO.contains(&name.as_str()))
            });
            fields.values_mut().for_each(leave_out_defaults);
        }
        Value::Array(items) => items.iter_mut().for_each(leave_out_defaults),
        _ => {}
    }
}

fn items<'a>(spec: &'a Map<String, Value>, field: &str) -> impl Iterator<Item = &'a Value> + Clone {
    spec.get(field).and_then(Value::as_array).into_iter().flatten()
}

/// A variable that is there already gets the user's value.
fn add_to_etcd(etcd: &mut Value, container: &Value) {
    for field in ADDED {
        match (field, &container[field]) {
            (_, Value::Null) => {}
            ("env", Value::Array(variables)) => {
                for variable in variables.iter().filter(|it| it["name"] != "POD_NAME") {
                    let known = etcd["env"].as_array_mut().into_iter().flatten();
                    match known.into_iter().find(|it| it["name"] == variable["name"]) {
                        Some(known) => *known = variable.clone(),
                        None => push(&mut etcd["env"], variable.clone()),
                    }
                }
            }
            (_, Value::Array(items)) => {
                items.iter().for_each(|item| push(&mut etcd[field], item.clone()));
            }
            (_, value) => etcd[field] = value.clone(),
        }
    }
}

fn push(list: &mut Value, item: Value) {
    match list.as_array_mut() {
        Some(list) => list.push(item),
        None => *list = json!([item]),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn template(spec: Value) -> PodTemplate {
        serde_json::from_value(json!({"spec": spec})).expect("a template")
    }

    #[test]
    fn a_sidecar_a_variable_and_a_volume_come_beside_etcds() {
        let template = template(json!({
            "serviceAccountName": "etcd",
            "volumes": [{"name": "jwt", "secret": {"secretName": "jwt"}}],
            "containers": [
                {"name": "etcd", "env": [{"name": "GOGC", "value": "50"}, {"name": "GOMAXPROCS", "value": "4"}],
                 "volumeMounts": [{"name": "jwt", "mountPath": "/jwt"}]},
                {"name": "proxy", "image": "proxy:1"},
            ],
        }));
        assert_eq!(template.broken(), Vec::<String>::new());
        let mut pod = json!({
            "volumes": [{"name": "config"}],
            "containers": [{"name": "etcd", "image": "etcd:1", "env": [{"name": "GOMAXPROCS", "value": "2"}],
                "volumeMounts": [{"name": "config"}]}],
        });
        template.add_to(&mut pod, "data-0f48f0d5");
        assert_eq!(
            pod,
            json!({
                "serviceAccountName": "etcd",
                "volumes": [{"name": "config"}, {"name": "jwt", "secret": {"secretName": "jwt"}}],
                "containers": [
                    {"name": "etcd", "image": "etcd:1",
                     "env": [{"name": "GOMAXPROCS", "value": "4"}, {"name": "GOGC", "value": "50"}],
                     "volumeMounts": [{"name": "config"}, {"name": "jwt", "mountPath": "/jwt"}]},
                    {"name": "proxy", "image": "proxy:1"},
                ],
            })
        );
    }

    #[test]
    fn what_makes_a_pod_a_member_cannot_be_changed() {
        let why = |spec: Value| template(spec).broken().join("; ");
        assert!(why(json!({"restartPolicy": "Never"})).contains("restartPolicy"));
        let etcd = |more: Value| {
            let mut container = json!({"name": "etcd"});
            container
                .as_object_mut()
                .expect("an object")
                .extend(more.as_object().expect("an object").clone());
            why(json!({"containers": [container]}))
        };
        assert!(etcd(json!({"image": "x"})).contains("spec.image"));
        let mounts = json!({"volumeMounts": [{"name": "x", "mountPath": "/var/lib/etcd/x"}]});
        assert!(etcd(mounts).contains("/var/lib/etcd/x"));
        assert!(why(json!({"containers": [{"name": "proxy"}]})).contains("a name and an image"));
        assert!(why(json!({"volumes": [{"name": "tls", "emptyDir": {}}]})).contains("volume tls"));
        assert!(why(json!({"hostAliases": "x"})).contains("invalid type"));
    }

    #[test]
    fn a_field_counts_in_both_places() {
        let template =
            template(json!({"priorityClassName": "high", "nodeSelector": {"disk": "ssd"}}));
        let unfolded = template.unfolded();
        assert_eq!(unfolded.priority_class_name.as_deref(), Some("high"));
        assert_eq!(unfolded.node_selector["disk"], "ssd");
        assert!(unfolded.spec.is_empty());
    }

    #[test]
    fn mount_paths_are_compared_by_component() {
        let is_accepted = |path: &str| {
            let mounts = json!([{"name": "x", "mountPath": path}]);
            template(json!({"containers": [{"name": "etcd", "volumeMounts": mounts}]}))
                .broken()
                .is_empty()
        };
        for path in ["/etc/etcd-secret", "/var/lib/etcd-backup", "/etc/etcd-tls-old"] {
            assert!(is_accepted(path), "{path}");
        }
        for path in ["/etc/etcd/", "/etc/etcd-tls", "/etc/etcd-authorities/x", "/etc//x/../etcd"] {
            assert!(!is_accepted(path), "{path}");
        }
    }

    #[test]
    fn data_names_the_data_volume_unless_the_user_has_a_volume_of_that_name() {
        let mounted = |volumes: Value| {
            let mounts = json!([{"name": "data", "mountPath": "/data"}]);
            let container =
                |name: &str| json!({"name": name, "image": "busybox", "volumeMounts": mounts});
            let (init, sidecar) = (container("owner"), container("sidecar"));
            let spec =
                json!({"initContainers": [init], "containers": [sidecar], "volumes": volumes});
            let mut pod = json!({});
            template(spec).add_to(&mut pod, "data-0f48f0d5");
            ["initContainers", "containers"].map(|it| pod[it][0]["volumeMounts"][0]["name"].clone())
        };
        assert_eq!(mounted(json!([])), ["data-0f48f0d5"; 2]);
        assert_eq!(mounted(json!([{"name": "data", "emptyDir": {}}])), ["data"; 2]);
    }

    #[test]
    fn a_native_sidecar_counts_for_readiness() {
        let mut container = json!({"name": "proxy", "image": "proxy:1"});
        assert!(!template(json!({"initContainers": [container]})).has_more_to_get_ready());
        container["restartPolicy"] = json!("Always");
        assert!(template(json!({"initContainers": [container]})).has_more_to_get_ready());
    }
}
