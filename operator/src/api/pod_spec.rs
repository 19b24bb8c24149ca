//! Validates `spec.podTemplate.spec` and merges it into the member pod spec that the operator generates.
//!
//! Invariants: users cannot override the etcd container's image, command or probes, or the operator's volumes.

use std::{
    collections::BTreeMap,
    path::{Component, Path, PathBuf},
};

use k8s_openapi::api::core::v1::PodSpec;
use serde_json::{Map, Value, json};

use super::{
    PodTemplate,
    field_selector::select_fields,
    mounts::{
        CA_BUNDLE_MOUNT, CA_BUNDLE_VOLUME, CONFIG_MOUNT, CONFIG_VOLUME, DATA_MOUNT, TLS_MOUNT,
        TLS_VOLUME,
    },
    strict_decode::find_strict_decode_problem,
};

const ETCD_CONTAINER: &str = "etcd";
const RESERVED_VOLUMES: [&str; 3] = [CONFIG_VOLUME, TLS_VOLUME, CA_BUNDLE_VOLUME];
/// Mount paths of the operator's volumes, including the data volume.
const RESERVED_MOUNT_PATHS: [&str; 4] = [DATA_MOUNT, CONFIG_MOUNT, TLS_MOUNT, CA_BUNDLE_MOUNT];
/// The volume name that users write to mount the data volume. The volume's real name contains the cluster's UID.
const DATA_VOLUME_ALIAS: &str = "data";

/// The PodSpec fields that users may write in either of two places. For example, `podTemplate.spec.affinity` is
/// equivalent to the older `podTemplate.affinity`.
const TOP_LEVEL_POD_SPEC_FIELDS: [&str; 7] = [
    "affinity",
    "imagePullSecrets",
    "nodeSelector",
    "priorityClassName",
    "securityContext",
    "tolerations",
    "topologySpreadConstraints",
];

/// Pod spec fields that users cannot set, because the StatefulSet controller or the operator controls them.
const RESERVED_POD_FIELDS: [&str; 7] = [
    "activeDeadlineSeconds",
    "ephemeralContainers",
    "hostname",
    "nodeName",
    "restartPolicy",
    "schedulingGates",
    "subdomain",
];

const CUSTOMIZABLE_ETCD_CONTAINER_FIELDS: [&str; 5] =
    ["env", "envFrom", "lifecycle", "volumeDevices", "volumeMounts"];

impl PodTemplate {
    /// Returns a copy with `podTemplate.spec.affinity` moved to `podTemplate.affinity`, and likewise for every other
    /// field that users may write in either place.
    #[must_use]
    pub(crate) fn with_spec_fields_moved_to_top_level(&self) -> Self {
        if !TOP_LEVEL_POD_SPEC_FIELDS.iter().any(|field| self.spec.contains_key(*field)) {
            return self.clone();
        }
        let mut all = json!(self);
        let mut spec = self.spec.clone();
        for field in TOP_LEVEL_POD_SPEC_FIELDS {
            if let Some(value) = spec.remove(field) {
                all[field] = value;
            }
        }
        all["spec"] = Value::Object(spec);
        serde_json::from_value(all).unwrap_or_else(|_| self.clone())
    }

    pub(super) fn validation_errors(&self) -> Vec<String> {
        let prefix = "spec.podTemplate.spec";
        let mut errors = Vec::new();
        if let Some(field) = RESERVED_POD_FIELDS.into_iter().find(|it| self.spec.contains_key(*it))
        {
            errors.push(format!(
                "{prefix}.{field} cannot be set, because the field is managed by \
                the operator: remove the field"
            ));
        }
        let containers = array_items(&self.spec, "containers");
        for container in containers.filter(|it| it["name"] == ETCD_CONTAINER) {
            let mut fields = container.as_object().into_iter().flat_map(Map::keys);
            let other = fields.find(|it| {
                *it != "name" && !CUSTOMIZABLE_ETCD_CONTAINER_FIELDS.contains(&it.as_str())
            });
            errors.extend(other.map(|field| {
                format!(
                    "{prefix}.containers: {field} cannot be set on the {ETCD_CONTAINER} \
                     container. The allowed fields are {}. For other settings, use spec.image, \
                     spec.resources or spec.options",
                    CUSTOMIZABLE_ETCD_CONTAINER_FIELDS.join(", ")
                )
            }));
            let mut variables = container["env"].as_array().into_iter().flatten();
            if variables.any(|it| it["name"].as_str().is_some_and(|it| it.starts_with("ETCD_"))) {
                errors.push(format!(
                    "{prefix}.containers sets ETCD_* variables, which etcd ignores because it uses \
                     a configuration file: use spec.options instead"
                ));
            }
            let mounts = container["volumeMounts"].as_array().into_iter().flatten();
            let mut paths = mounts.filter_map(|it| it["mountPath"].as_str());
            if let Some(path) = paths.find(|path| is_under_reserved_mount_path(path)) {
                errors.push(format!(
                    "{prefix}.containers: the etcd container's mountPath {path} overlaps a volume that \
                     the operator mounts. Choose another path"
                ));
            }
        }
        let mut volumes = array_items(&self.spec, "volumes").filter_map(|it| it["name"].as_str());
        let reserved = volumes.find(|it| RESERVED_VOLUMES.contains(it) || it.starts_with("data-"));
        if let Some(name) = reserved {
            errors.push(format!(
                "{prefix}.volumes defines the volume {name}, whose name is reserved by the operator: \
                 choose another name"
            ));
        }
        errors.extend(self.find_pod_spec_problem().map(|why| format!("{prefix}: {why}")));
        errors
    }

    fn find_pod_spec_problem(&self) -> Option<String> {
        let mut spec = json!(self.spec);
        if spec["containers"].is_null() {
            spec["containers"] = json!([]);
        }
        if self.sidecars().any(|it| it["image"].is_null() || it["name"].is_null()) {
            return Some("every sidecar container needs a name and an image".to_owned());
        }
        find_strict_decode_problem::<PodSpec>(&spec)
    }

    fn sidecars(&self) -> impl Iterator<Item = &Value> {
        array_items(&self.spec, "containers").filter(|it| it["name"] != ETCD_CONTAINER)
    }

    /// Returns the template's regular, init and ephemeral containers, each with its field path.
    pub(super) fn all_containers(&self) -> impl Iterator<Item = (String, &Map<String, Value>)> {
        let lists = ["containers[]", "initContainers[]", "ephemeralContainers[]"].into_iter();
        let found =
            lists.flat_map(move |it| select_fields(&self.spec, "spec.podTemplate.spec", it));
        found.filter_map(|(path, container)| Some((path, container.as_object()?)))
    }

    /// Whether the template adds sidecars (including native sidecars) or readiness gates. These can make a pod unready
    /// while etcd itself is ready.
    pub(crate) fn has_sidecars_or_readiness_gates(&self) -> bool {
        let mut init_containers = array_items(&self.spec, "initContainers");
        self.sidecars().next().is_some()
            || init_containers.any(|it| it["restartPolicy"] == "Always")
            || array_items(&self.spec, "readinessGates").next().is_some()
    }

    /// Merges the user's pod spec into `pod`, the pod spec that the operator generated.
    pub(crate) fn merge_into_pod(&self, pod: &mut Value, data_volume: &str) {
        let mut spec = json!(self.spec);
        strip_empty_and_false_fields(&mut spec);
        if !array_items(&self.spec, "volumes").any(|it| it["name"] == DATA_VOLUME_ALIAS) {
            resolve_data_volume_alias(&mut spec, data_volume);
        }
        if spec["hostNetwork"] == true && spec["dnsPolicy"].is_null() {
            // The node's DNS resolver cannot resolve member names.
            spec["dnsPolicy"] = json!("ClusterFirstWithHostNet");
        }
        for (field, value) in spec.as_object().into_iter().flatten() {
            match (field.as_str(), value.as_array()) {
                ("containers", Some(containers)) => {
                    for container in containers {
                        if container["name"] == ETCD_CONTAINER {
                            merge_etcd_container(&mut pod["containers"][0], container);
                        } else {
                            push_json_item(&mut pod["containers"], container.clone());
                        }
                    }
                }
                ("volumes" | "initContainers", Some(items)) => {
                    items.iter().for_each(|item| push_json_item(&mut pod[field], item.clone()));
                }
                _ => pod[field] = value.clone(),
            }
        }
        let etcd = pod.pointer_mut("/containers/0").filter(|it| it["name"] == ETCD_CONTAINER);
        if let Some(Value::Array(variables)) = etcd.and_then(|it| it.get_mut("env")) {
            deduplicate_env_vars(variables);
        }
    }
}

fn is_under_reserved_mount_path(path: &str) -> bool {
    let mut cleaned = PathBuf::new();
    for component in Path::new(path).components() {
        if component == Component::ParentDir {
            cleaned.pop();
        } else {
            cleaned.push(component);
        }
    }
    RESERVED_MOUNT_PATHS.iter().any(|mount| cleaned.starts_with(mount))
}

fn resolve_data_volume_alias(spec: &mut Value, data_volume: &str) {
    fn array_items_mut<'a>(
        object: &'a mut Value,
        field: &'static str,
    ) -> impl Iterator<Item = &'a mut Value> {
        object.get_mut(field).and_then(Value::as_array_mut).into_iter().flatten()
    }
    for field in ["containers", "initContainers"] {
        let mounts =
            array_items_mut(spec, field).flat_map(|it| array_items_mut(it, "volumeMounts"));
        for mount in mounts.filter(|it| it["name"] == DATA_VOLUME_ALIAS) {
            mount["name"] = json!(data_volume);
        }
    }
}

/// Removes the empty strings and `false` values that the API server omits when it stores a pod spec. Otherwise the
/// desired spec would never equal the stored one.
fn strip_empty_and_false_fields(value: &mut Value) {
    const FIELDS_OMITTED_WHEN_FALSE: [&str; 7] =
        ["hostIPC", "hostNetwork", "hostPID", "readOnly", "stdin", "stdinOnce", "tty"];
    match value {
        Value::Object(fields) => {
            fields.retain(|name, value| {
                *value != ""
                    && !(*value == false && FIELDS_OMITTED_WHEN_FALSE.contains(&name.as_str()))
            });
            fields.values_mut().for_each(strip_empty_and_false_fields);
        }
        Value::Array(items) => items.iter_mut().for_each(strip_empty_and_false_fields),
        _ => {}
    }
}

fn array_items<'a>(spec: &'a Map<String, Value>, field: &str) -> impl Iterator<Item = &'a Value> {
    spec.get(field).and_then(Value::as_array).into_iter().flatten()
}

/// Merges the user's settings for the `etcd` container into the container that the operator generated. Lists such as
/// `env` are appended to. The user cannot override the `POD_NAME` variable.
fn merge_etcd_container(generated: &mut Value, overrides: &Value) {
    for field in CUSTOMIZABLE_ETCD_CONTAINER_FIELDS {
        match (field, &overrides[field]) {
            (_, Value::Null) => {}
            ("env", Value::Array(variables)) => {
                for variable in variables.iter().filter(|it| it["name"] != "POD_NAME") {
                    push_json_item(&mut generated["env"], variable.clone());
                }
            }
            (_, Value::Array(items)) => {
                items.iter().for_each(|item| push_json_item(&mut generated[field], item.clone()));
            }
            (_, value) => generated[field] = value.clone(),
        }
    }
}

/// Removes duplicate environment variables. Each variable keeps the position of its first definition and the value of
/// its last.
fn deduplicate_env_vars(variables: &mut Vec<Value>) {
    let mut positions = BTreeMap::new();
    for variable in std::mem::take(variables) {
        let at = *positions.entry(variable["name"].to_string()).or_insert(variables.len());
        match variables.get_mut(at) {
            Some(earlier) => *earlier = variable,
            None => variables.push(variable),
        }
    }
}

fn push_json_item(list: &mut Value, item: Value) {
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
    fn sidecars_env_and_volumes_are_merged() {
        let template = template(json!({
            "serviceAccountName": "etcd",
            "volumes": [{"name": "jwt", "secret": {"secretName": "jwt"}}],
            "containers": [
                {"name": "etcd", "env": [{"name": "GOGC", "value": "50"}, {"name": "GOMAXPROCS", "value": "4"}],
                 "volumeMounts": [{"name": "jwt", "mountPath": "/jwt"}]},
                {"name": "proxy", "image": "proxy:1"},
            ],
        }));
        assert_eq!(template.validation_errors(), Vec::<String>::new());
        let mut pod = json!({
            "volumes": [{"name": "config"}],
            "containers": [{"name": "etcd", "image": "etcd:1", "env": [{"name": "GOMAXPROCS", "value": "2"}],
                "volumeMounts": [{"name": "config"}]}],
        });
        template.merge_into_pod(&mut pod, "data-0f48f0d5");
        let expected = json!({
            "serviceAccountName": "etcd",
            "volumes": [{"name": "config"}, {"name": "jwt", "secret": {"secretName": "jwt"}}],
            "containers": [
                {"name": "etcd", "image": "etcd:1",
                 "env": [{"name": "GOMAXPROCS", "value": "4"}, {"name": "GOGC", "value": "50"}],
                 "volumeMounts": [{"name": "config"}, {"name": "jwt", "mountPath": "/jwt"}]},
                {"name": "proxy", "image": "proxy:1"},
            ],
        });
        assert_eq!(pod, expected);
    }

    #[test]
    fn operator_managed_fields_are_rejected() {
        let why = |spec: Value| template(spec).validation_errors().join("; ");
        assert!(why(json!({"restartPolicy": "Never"})).contains("restartPolicy"));
        let etcd = |mut container: Value| {
            container["name"] = json!("etcd");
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
    fn top_level_fields_are_also_accepted_under_spec() {
        let template =
            template(json!({"priorityClassName": "high", "nodeSelector": {"disk": "ssd"}}));
        let normalized = template.with_spec_fields_moved_to_top_level();
        assert_eq!(normalized.priority_class_name.as_deref(), Some("high"));
        assert_eq!(normalized.node_selector["disk"], "ssd");
        assert!(normalized.spec.is_empty());
    }

    #[test]
    fn mount_paths_are_compared_by_component() {
        let is_accepted = |path: &str| {
            let mounts = json!([{"name": "x", "mountPath": path}]);
            let spec = json!({"containers": [{"name": "etcd", "volumeMounts": mounts}]});
            template(spec).validation_errors().is_empty()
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
            template(spec).merge_into_pod(&mut pod, "data-0f48f0d5");
            ["initContainers", "containers"].map(|it| pod[it][0]["volumeMounts"][0]["name"].clone())
        };
        assert_eq!(mounted(json!([])), ["data-0f48f0d5"; 2]);
        assert_eq!(mounted(json!([{"name": "data", "emptyDir": {}}])), ["data"; 2]);
    }

    #[test]
    fn a_native_sidecar_counts_for_readiness() {
        let mut container = json!({"name": "proxy", "image": "proxy:1"});
        assert!(
            !template(json!({"initContainers": [container]})).has_sidecars_or_readiness_gates()
        );
        container["restartPolicy"] = json!("Always");
        assert!(template(json!({"initContainers": [container]})).has_sidecars_or_readiness_gates());
    }
}
