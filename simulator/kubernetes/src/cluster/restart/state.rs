//! Takes snapshots of a cluster's objects and compares them. Values that vary between runs, such as UIDs, are masked.
//!
//! Invariants: objects are counted separately even if masking gives them the same name, such as `web-*****`.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    sync::LazyLock,
};

use regex::Regex;
use serde_json::Value;
use simulator_net::determinism::run_with_fixed_entropy;

use crate::{
    api::{
        API_SERVER_COMPONENT, ApiServer,
        resource::{EVENTS, LEASES},
    },
    controllers::NOT_MODELLED_REASON,
    object::Meta,
};

/// Stands in for the random suffix of a `generateName` name, so that names compare equal across runs.
const GENERATED_SUFFIX_PLACEHOLDER: &str = "*****";

/// Replaces the random suffix of a deleted object's generated name when runs are compared. It differs from the
/// placeholder for existing objects, so that the comparison can tell a dangling reference from a valid one.
const DELETED_OBJECT_SUFFIX_PLACEHOLDER: &str = "#####";

/// Fields whose values are not compared, because the API server, the scheduler or a kubelet assigns them.
const FIELDS_ASSIGNED_BY_KUBERNETES: [&str; 8] = [
    "containerID",
    "healthCheckNodePort",
    "hostIP",
    "hostIPs",
    "nodeName",
    "nodePort",
    "resourceVersion",
    "volume.kubernetes.io/selected-node",
];

/// Regexes for values that vary between runs (UIDs, times, IPs, token volume names), each with its replacement text.
static CLUSTER_ASSIGNED_VALUE_PATTERNS: LazyLock<[(Regex, &str); 4]> = LazyLock::new(|| {
    let patterns = [
        ("[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}", "<uid>"),
        (r"[0-9]{4}(-[0-9]{2}){2}[T ][0-9:]{8}(\.[0-9]+)?(Z| UTC|[+-][0-9:]{5})", "<time>"),
        (r"10\.(96|244)\.[0-9]+\.[0-9]+", "<ip>"),
        ("kube-api-access-[a-z0-9]{5}", "kube-api-access-*****"),
    ];
    let compile = |(pattern, text)| (Regex::new(pattern).expect("a valid pattern"), text);
    run_with_fixed_entropy(|| patterns.map(compile))
});

/// A flattened object: maps the JSON pointer of each leaf field to its value as JSON text.
type FlattenedObject = BTreeMap<String, String>;

/// A snapshot of all objects except Events and Leases, keyed by `KIND NAMESPACE/NAME`. Random `generateName` suffixes
/// are masked, so several objects can share a key.
pub(super) struct ObjectsSnapshot(BTreeMap<String, Vec<FlattenedObject>>);

/// Maps each object's UID to the test step that created the object. Comparing these steps reveals an object that only
/// one run deleted and recreated. The UIDs themselves cannot be compared, because they vary between runs.
#[derive(Default)]
pub(super) struct CreationStepByObjectUid(BTreeMap<String, String>);

impl CreationStepByObjectUid {
    /// Tags each object created since the last call with `step_label`, such as "by the setup" or "after step 1".
    pub(super) fn record_new_objects(&mut self, api: &ApiServer, step_label: &str) {
        for object in api.resources().iter().flat_map(|resource| api.list(resource, None)) {
            let step = self.0.entry(object.uid().to_owned());
            step.or_insert_with(|| format!("<created {step_label}>"));
        }
    }
}

pub(super) fn describe_test_step(number: usize) -> String {
    if number == 0 { "the setup".to_owned() } else { format!("step {number}") }
}

/// Returns the messages of the `NotModelled` Events of controllers and kubelets. A kind that is only stored does not
/// count, because the controller's writes to it can still be compared.
pub(super) fn unmodelled_features_from_events(api: &ApiServer) -> BTreeSet<String> {
    let events = api.list(&EVENTS, None);
    let unmodelled = events.iter().filter(|it| {
        it["reason"] == NOT_MODELLED_REASON && it["source"]["component"] != API_SERVER_COMPONENT
    });
    unmodelled.map(|it| it.text("/message").to_owned()).collect()
}

pub(super) fn is_resource_compared_between_runs(resource_id: &str) -> bool {
    resource_id != EVENTS.id && resource_id != LEASES.id
}

/// Returns the object's name if the API server generated it.
pub(super) fn name_if_generated(object: &Value) -> Option<String> {
    let (name, prefix) = (object.name(), object.text("/metadata/generateName"));
    let kept = name.get(..name.len().checked_sub(GENERATED_SUFFIX_PLACEHOLDER.len())?)?;
    // The API server truncates a prefix that would make the name longer than a DNS label.
    let is_generated = kept == prefix || (name.len() == 63 && prefix.starts_with(kept));
    (is_generated && !prefix.is_empty()).then(|| name.to_owned())
}

impl ObjectsSnapshot {
    /// Takes a snapshot of the cluster's objects, to compare with another run. `generated` holds the random names (from
    /// `generateName`) to mask, even of deleted objects. `ignored` holds the (kind, JSON pointer) of fields to omit.
    pub(super) fn capture(
        api: &ApiServer,
        generated: BTreeSet<String>,
        creation_steps: &CreationStepByObjectUid,
        ignored: &[(String, String)],
    ) -> Self {
        let resources = api.resources();
        let compared =
            resources.iter().filter(|resource| is_resource_compared_between_runs(&resource.id));
        let objects: Vec<_> = compared.map(|it| (it, api.list(it, None))).collect();
        let all = objects.iter().flat_map(|(_, objects)| objects);
        let live = all.filter_map(|object| name_if_generated(object));
        let deleted = generated.into_iter().map(|name| (name, DELETED_OBJECT_SUFFIX_PLACEHOLDER));
        let mut generated: BTreeMap<String, &str> = deleted.collect();
        generated.extend(live.map(|name| (name, GENERATED_SUFFIX_PLACEHOLDER)));
        let mut generated: Vec<(String, &str)> = generated.into_iter().collect();
        // A generated name can be the prefix of another one, as with a Job and its pods.
        generated.sort_by_key(|(name, _)| Reverse(name.len()));

        let mut state = BTreeMap::<String, Vec<FlattenedObject>>::new();
        for (resource, objects) in &objects {
            let kind: &str = &resource.kind;
            for object in objects {
                let normalizer =
                    ObjectNormalizer { generated: &generated, ages: creation_steps, object, kind };
                let place = format!("{}/{}", object.namespace(), object.name());
                let key = format!("{kind} {}", place.trim_start_matches('/'));
                let key = normalizer.mask_cluster_assigned_values(&key);
                state.entry(key).or_default().push(normalizer.normalized_fields(ignored));
            }
        }
        state.values_mut().for_each(|objects| objects.sort());
        Self(state)
    }
}

struct ObjectNormalizer<'a> {
    /// Pairs of (name from `generateName`, placeholder for its random suffix), such as `("web-x7k2p", "*****")`.
    generated: &'a [(String, &'a str)],
    ages: &'a CreationStepByObjectUid,
    object: &'a Value,
    kind: &'a str,
}

impl ObjectNormalizer<'_> {
    fn normalized_fields(&self, ignored: &[(String, String)]) -> FlattenedObject {
        let mut object = self.object.clone();
        if let Some(metadata) = object["metadata"].as_object_mut() {
            metadata.remove("managedFields");
            metadata.remove("generation");
        }
        let mut fields = FlattenedObject::new();
        flatten_to_json_pointers("", &self.normalize_value(&object), &mut fields);
        let created = self.ages.0.get(object.uid());
        fields.extend(created.map(|it| ("/metadata/uid".to_owned(), it.clone())));
        for (_, pointer) in ignored.iter().filter(|(kind, _)| kind == self.kind) {
            let below = format!("{pointer}/");
            fields.retain(|path, _| path != pointer && !path.starts_with(&below));
        }
        fields
    }

    fn normalize_value(&self, value: &Value) -> Value {
        match value {
            Value::String(text) => self.mask_cluster_assigned_values(text).into(),
            Value::Array(items) => {
                let mut items: Vec<Value> =
                    items.iter().map(|item| self.normalize_value(item)).collect();
                // Endpoints are ordered by assigned addresses and names.
                if ["Endpoints", "EndpointSlice"].contains(&self.kind) {
                    items.sort_by_cached_key(Value::to_string);
                }
                items.into()
            }
            Value::Object(fields) => {
                let mut normalized = serde_json::Map::new();
                let masked = fields.iter().map(|(key, it)| {
                    (self.mask_cluster_assigned_values(key), self.normalize_field(key, it))
                });
                let mut fields: Vec<_> = masked.collect();
                fields.sort_by(|a, b| {
                    a.0.cmp(&b.0).then_with(|| a.1.to_string().cmp(&b.1.to_string()))
                });
                for (mut key, value) in fields {
                    // Keys that differ only in an assigned value must not overwrite each other.
                    while normalized.contains_key(&key) {
                        key.push('\'');
                    }
                    normalized.insert(key, value);
                }
                normalized.into()
            }
            other => other.clone(),
        }
    }

    fn normalize_field(&self, key: &str, value: &Value) -> Value {
        match key {
            "observedGeneration" if *value == self.object.generation() => "<current>".into(),
            "observedGeneration" => "<outdated>".into(),
            _ if FIELDS_ASSIGNED_BY_KUBERNETES.contains(&key) => "<assigned>".into(),
            _ => self.normalize_value(value),
        }
    }

    fn mask_cluster_assigned_values(&self, text: &str) -> String {
        let mut text = text.to_owned();
        for (name, suffix) in self.generated {
            if text.contains(name) {
                let prefix = &name[..name.len() - GENERATED_SUFFIX_PLACEHOLDER.len()];
                text = text.replace(name, &format!("{prefix}{suffix}"));
            }
        }
        for (pattern, replacement) in CLUSTER_ASSIGNED_VALUE_PATTERNS.iter() {
            text = pattern.replace_all(&text, *replacement).into_owned();
        }
        text
    }
}

fn flatten_to_json_pointers(path: &str, value: &Value, fields: &mut FlattenedObject) {
    match value {
        Value::Object(map) if !map.is_empty() => {
            for (key, value) in map {
                let key = key.replace('~', "~0").replace('/', "~1");
                flatten_to_json_pointers(&format!("{path}/{key}"), value, fields);
            }
        }
        Value::Array(items) if !items.is_empty() => {
            for (index, value) in items.iter().enumerate() {
                flatten_to_json_pointers(&format!("{path}/{index}"), value, fields);
            }
        }
        _ => drop(fields.insert(path.to_owned(), value.to_string())),
    }
}

/// Compares the cluster states of two runs after the setup and after each step, and describes the first mismatch.
pub(super) fn describe_first_mismatch(
    expected: &[ObjectsSnapshot],
    actual: &[ObjectsSnapshot],
) -> Option<String> {
    expected.iter().zip(actual).enumerate().find_map(|(step, (expected, actual))| {
        let keys: BTreeSet<&String> = expected.0.keys().chain(actual.0.keys()).collect();
        let lines = keys.into_iter().flat_map(|key| {
            let [expected, actual] =
                [expected, actual].map(|it| it.0.get(key).map_or(&[][..], |it| it));
            diff_objects(key, expected, actual)
        });
        let lines: Vec<String> = lines.collect();
        let when = describe_test_step(step);
        (!lines.is_empty()).then(|| format!("after {when}:\n{}", lines.join("\n")))
    })
}

fn diff_objects(
    key: &str,
    expected: &[FlattenedObject],
    actual: &[FlattenedObject],
) -> Vec<String> {
    match (expected.len(), actual.len()) {
        (1, 0) => return vec![format!("- {key}")],
        (0, 1) => return vec![format!("+ {key}")],
        (before, after) if before != after => {
            return vec![format!("  {key}\n-   count: {before}\n+   count: {after}")];
        }
        _ => {}
    }
    let mut lines = Vec::new();
    for (expected, actual) in expected.iter().zip(actual).filter(|(a, b)| a != b) {
        lines.push(format!("  {key}"));
        let paths: BTreeSet<&String> = expected.keys().chain(actual.keys()).collect();
        for path in paths.into_iter().filter(|path| expected.get(*path) != actual.get(*path)) {
            lines.extend(expected.get(path).map(|value| format!("-   {path}: {value}")));
            lines.extend(actual.get(path).map(|value| format!("+   {path}: {value}")));
        }
    }
    lines
}
