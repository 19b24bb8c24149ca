//! Compares the Kubernetes objects of two clusters, ignoring names, UIDs and other identifiers.

use std::collections::BTreeMap;

use serde_json::{Value, json};

/// The flattened field values of a cluster's Kubernetes objects, keyed by `Kind/name` and JSON path.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct FlattenedObjectFields(BTreeMap<String, String>);

/// Labels and annotations whose keys have these prefixes are ignored when two clusters' objects are compared. They hold
/// hashes, revisions, or the bookkeeping of the operator and of the user's tools.
const IGNORED_METADATA_KEY_PREFIXES: [&str; 4] =
    ["etcd.etcd.io/", "controller-revision-hash", "kubectl.kubernetes.io/", "velero.io/"];

/// Fields that are ignored when two clusters' objects are compared, because Kubernetes assigns them or they are
/// immutable.
const FIELDS_IGNORED_IN_COMPARISON: [&str; 6] = [
    "clusterIP",
    "clusterIPs",
    "nodePort",
    "nodeName",
    "healthCheckNodePort",
    "volumeClaimTemplates",
];

/// Prefixes of the etcd config lines to ignore when comparing clusters. They vary with member ID and join history.
const IGNORED_CONFIG_PREFIXES: [&str; 4] = ["name:", "data-dir:", "initial-cluster", "#"];

impl FlattenedObjectFields {
    pub(crate) fn from_objects_masking_cluster_identity(
        objects: &[Value],
        cluster_name: &str,
        cluster_uid: &str,
    ) -> Self {
        let mut settings = BTreeMap::new();
        for object in objects {
            let metadata = &object["metadata"];
            let (kind, own_name) = (str_or_empty(&object["kind"]), str_or_empty(&metadata["name"]));
            let data = parse_member_configs(&object["data"]);
            // The other ConfigMaps are CA bundles, and old ones remain after a rotation.
            if kind == "ConfigMap" && data == json!({}) {
                continue;
            }
            let comparable = json!({
                "labels": metadata["labels"], "annotations": metadata["annotations"],
                "spec": without_preferred_place(&object["spec"]), "data": data,
                "exists": true,
            });
            flatten_json_into(&comparable, &format!("{kind}/{own_name}"), &mut settings);
        }
        let anonymous = |text: String| mask_cluster_name_and_ids(&text, cluster_name, cluster_uid);
        Self(settings.into_iter().map(|(path, it)| (anonymous(path), anonymous(it))).collect())
    }

    /// Returns the first differing field as `[path, value in self, value in other]`.
    pub(crate) fn first_differing_path_and_values<'a>(
        &'a self,
        other: &'a Self,
    ) -> Option<[&'a str; 3]> {
        let mut paths = self.0.keys().chain(other.0.keys());
        let path = paths.find(|path| self.0.get(*path) != other.0.get(*path))?;
        let value = |of: &'a Self| of.0.get(path).map_or("absent", String::as_str);
        Some([path, value(self), value(other)])
    }
}

/// Removes from a pod's `spec` the preferences with which the operator steers a new member. They differ by design
/// between a cluster that has grown and a new one.
fn without_preferred_place(spec: &Value) -> Value {
    let mut spec = spec.clone();
    let path = "/affinity/nodeAffinity/preferredDuringSchedulingIgnoredDuringExecution";
    if let Some(terms) = spec.pointer_mut(path).and_then(Value::as_array_mut) {
        terms.retain(|it| {
            it["preference"]["matchFields"].is_null()
                && it["preference"]["matchExpressions"][0]["key"] != "topology.kubernetes.io/zone"
        });
    }
    let path = "/affinity/podAntiAffinity/preferredDuringSchedulingIgnoredDuringExecution";
    if let Some(terms) = spec.pointer_mut(path).and_then(Value::as_array_mut) {
        terms.retain(|it| {
            let key = &it["podAffinityTerm"]["labelSelector"]["matchExpressions"][0]["key"];
            key != "statefulset.kubernetes.io/pod-name"
        });
    }
    spec
}

fn str_or_empty(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Parses the etcd configuration files in a ConfigMap's `data` into individual settings, so that two clusters can be
/// compared. Other entries, such as certificates, are dropped because they always differ between clusters.
fn parse_member_configs(data: &Value) -> Value {
    let files = data.as_object().into_iter().flatten().filter(|(name, _)| name.ends_with(".yaml"));
    let files = files.map(|(name, content)| {
        let lines = str_or_empty(content).lines();
        let lines =
            lines.filter(|line| !IGNORED_CONFIG_PREFIXES.iter().any(|it| line.starts_with(it)));
        let mut settings: BTreeMap<&str, String> = BTreeMap::new();
        for (key, value) in lines.map(|line| line.split_once(':').unwrap_or((line, ""))) {
            settings.entry(key.trim()).or_default().push_str(value);
        }
        (name.clone(), json!(settings))
    });
    Value::Object(files.collect())
}

fn flatten_json_into(value: &Value, path: &str, settings: &mut BTreeMap<String, String>) {
    match value {
        Value::Null => {}
        Value::Object(fields) => {
            for (key, value) in fields {
                let is_ignored = FIELDS_IGNORED_IN_COMPARISON.contains(&key.as_str())
                    || IGNORED_METADATA_KEY_PREFIXES.iter().any(|it| key.starts_with(it));
                if !is_ignored {
                    flatten_json_into(value, &format!("{path}.{key}"), settings);
                }
            }
        }
        Value::Array(items) => {
            for (index, item) in items.iter().enumerate() {
                flatten_json_into(item, &format!("{path}[{index}]"), settings);
            }
        }
        scalar => drop(settings.insert(path.to_owned(), scalar.to_string())),
    }
}

/// Masks the cluster's name and UID in `text`, and the hash suffixes of object names.
fn mask_cluster_name_and_ids(text: &str, name: &str, uid: &str) -> String {
    const MIN_HASH_SUFFIX_LEN: usize = 8;
    let text = text.replace(uid, "UID").replace(name, "NAME");
    let words = text.split_inclusive(|it: char| !it.is_ascii_alphanumeric());
    let mut after_dash = false;
    let words = words.map(|word| {
        let letters = word.trim_end_matches(|it: char| !it.is_ascii_alphanumeric());
        let is_hash = std::mem::replace(&mut after_dash, word.ends_with('-'))
            && letters.len() >= MIN_HASH_SUFFIX_LEN
            && letters.chars().all(|it| it.is_ascii_hexdigit());
        if is_hash { word.replace(letters, "HASH") } else { word.to_owned() }
    });
    words.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample_objects(name: &str, hash: &str, quota: u64) -> FlattenedObjectFields {
        let file = format!("name: {name}-0\ndata-dir: /{hash}\nquota-backend-bytes: {quota}\n");
        let objects = [
            json!({"kind": "ConfigMap", "metadata": {"name": name}, "data": {format!("{name}-0.yaml"): file}}),
            json!({
                "kind": "Pod",
                "metadata": {"name": format!("{name}-0"), "annotations": {"etcd.etcd.io/hash": hash}},
                "spec": {"nodeName": hash, "volumes": [{"name": format!("data-{hash}")}]},
            }),
        ];
        FlattenedObjectFields::from_objects_masking_cluster_identity(&objects, name, "uid")
    }

    #[test]
    fn clusters_differ_by_their_settings_and_not_by_their_identity() {
        let first = sample_objects("demo", "0123abcd", 134_217_728);
        let renamed = sample_objects("other", "9999ffff", 134_217_728);
        assert_eq!(first.first_differing_path_and_values(&renamed), None);
        let larger = sample_objects("other", "9999ffff", 268_435_456);
        let [path, ..] = first.first_differing_path_and_values(&larger).expect("the quota differs");
        assert_eq!(path, "ConfigMap/NAME.data.NAME-0.yaml.quota-backend-bytes");
        assert!(FlattenedObjectFields::default().first_differing_path_and_values(&first).is_some());
    }
}
