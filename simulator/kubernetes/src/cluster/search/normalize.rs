//! Masks the values that the cluster assigns, such as UIDs, and flattens an object into comparable fields.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    sync::LazyLock,
};

use regex::Regex;
use serde_json::{Map, Value};
use sha2::{Digest, Sha256};
use simulator_net::determinism::run_with_fixed_entropy;

use crate::{
    api::resource::{EVENTS, LEASES},
    object::Meta,
    schema::TypeSchema,
};

/// Stands in for the random suffix of a `generateName` name, so that names compare equal across runs.
const GENERATED_SUFFIX_PLACEHOLDER: &str = "*****";

/// Replaces the random suffix of a deleted object's generated name. It differs from the placeholder for existing
/// objects, so that the comparison can tell a dangling reference from a valid one.
const DELETED_OBJECT_SUFFIX_PLACEHOLDER: &str = "#####";

/// Marks a ConfigMap or Endpoints object that client-go used as a lock before there were Leases.
const LEADER_ANNOTATION: &str = "control-plane.alpha.kubernetes.io/leader";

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
        (r"[0-9]{4}(-[0-9]{2}){2}[T ][0-9:]{8}(\.[0-9]+)?(Z| UTC|[+-][0-9:]{5})?", "<time>"),
        (r"10\.(96|244)\.[0-9]+\.[0-9]+", "<ip>"),
        ("kube-api-access-[a-z0-9]{5}", "kube-api-access-*****"),
    ];
    let compile = |(pattern, text)| (Regex::new(pattern).expect("a valid pattern"), text);
    run_with_fixed_entropy(|| patterns.map(compile))
});

/// Maps the path of each leaf field to its value as JSON text. A path is a JSON pointer, except that an item of a list
/// with merge keys is named like `name=web`.
pub(super) type Fields = BTreeMap<String, String>;

/// Whether changes of this object matter. Events and locks for leader election differ in every run.
pub(super) fn is_compared(resource_id: &str, object: &Value) -> bool {
    resource_id != EVENTS.id
        && resource_id != LEASES.id
        && object.annotation(LEADER_ANNOTATION).is_none()
}

/// Returns `KIND NAMESPACE/NAME`, or `KIND NAME`.
pub(super) fn object_key(object: &Value) -> String {
    let place = format!("{}/{}", object.namespace(), object.name());
    format!("{} {}", object.text("/kind"), place.trim_start_matches('/'))
}

/// Returns the kind in the key of an object.
#[must_use]
pub fn kind_of(key: &str) -> &str {
    key.split(' ').next().unwrap_or_default()
}

/// Whether `path` is `ancestor`, or a field below it.
fn is_at_or_below(path: &str, ancestor: &str) -> bool {
    path.strip_prefix(ancestor).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// The names that the API server has generated, each with the placeholder for its suffix.
pub(super) struct GeneratedNames(Vec<(String, &'static str)>);

impl GeneratedNames {
    pub(super) fn new(ever: &BTreeSet<String>, live: impl Iterator<Item = String>) -> Self {
        let deleted = ever.iter().map(|name| (name.clone(), DELETED_OBJECT_SUFFIX_PLACEHOLDER));
        let mut names: BTreeMap<String, &str> = deleted.collect();
        names.extend(live.map(|name| (name, GENERATED_SUFFIX_PLACEHOLDER)));
        let mut names: Vec<_> = names.into_iter().collect();
        // A generated name can be the prefix of another one, as with a Job and its pods.
        names.sort_by_key(|(name, _)| Reverse(name.len()));
        Self(names)
    }

    pub(super) fn name_if_generated(object: &Value) -> Option<String> {
        let (name, prefix) = (object.name(), object.text("/metadata/generateName"));
        let kept = name.get(..name.len().checked_sub(GENERATED_SUFFIX_PLACEHOLDER.len())?)?;
        // The API server truncates a prefix that would make the name longer than a DNS label.
        let is_generated = kept == prefix || (name.len() == 63 && prefix.starts_with(kept));
        (is_generated && !prefix.is_empty()).then(|| name.to_owned())
    }

    /// Masks the generated names, UIDs, times and addresses in `text`.
    pub(super) fn mask(&self, text: &str) -> String {
        let mut text = text.to_owned();
        for (name, suffix) in &self.0 {
            if text.contains(name) {
                let prefix = &name[..name.len() - GENERATED_SUFFIX_PLACEHOLDER.len()];
                text = text.replace(name, &format!("{prefix}{suffix}"));
            }
        }
        if text.contains(['-', '.']) {
            for (pattern, replacement) in CLUSTER_ASSIGNED_VALUE_PATTERNS.iter() {
                if pattern.is_match(&text) {
                    text = pattern.replace_all(&text, *replacement).into_owned();
                }
            }
        }
        text
    }

    /// Like [`Self::mask`], whether or not the named objects still exist.
    pub(super) fn mask_any_name(&self, text: &str) -> String {
        self.mask(text).replace(DELETED_OBJECT_SUFFIX_PLACEHOLDER, GENERATED_SUFFIX_PLACEHOLDER)
    }
}

/// Returns the comparable fields of `object`, without those at or below the `ignored` paths.
pub(super) fn normalize_object(
    object: &Value,
    schema: &TypeSchema,
    names: &GeneratedNames,
    ignored: &[&str],
) -> Fields {
    let mut plain = object.clone();
    if let Some(metadata) = plain["metadata"].as_object_mut() {
        metadata.remove("managedFields");
        metadata.remove("generation");
    }
    // A JSON pointer names the items of any list by their index.
    for pointer in ignored {
        let parent = pointer.rsplit_once('/').and_then(|(parent, field)| {
            Some((plain.pointer_mut(parent)?, field.replace("~1", "/").replace("~0", "~")))
        });
        match parent {
            Some((Value::Object(fields), field)) => drop(fields.remove(&field)),
            _ => plain.pointer_mut(pointer).into_iter().for_each(|it| *it = Value::Null),
        }
    }
    let is_endpoints = ["Endpoints", "EndpointSlice"].contains(&object.text("/kind"));
    let normalizer = Normalizer { names, generation: object.generation() };
    let normalized = normalizer.normalize(schema.lists_to_maps(plain), is_endpoints);
    let mut fields = Fields::new();
    flatten("", &normalized, &mut fields);
    // Depending on its kind of patch, a client leaves an empty field in a status or not.
    fields.retain(|path, value| {
        !is_at_or_below(path, "/status") || !["{}", "[]"].contains(&value.as_str())
    });
    fields.retain(|path, _| !ignored.iter().any(|it| is_at_or_below(path, it)));
    fields
}

struct Normalizer<'a> {
    names: &'a GeneratedNames,
    generation: i64,
}

impl Normalizer<'_> {
    /// With `sorts_lists`, the order of list items does not count.
    fn normalize(&self, value: Value, sorts_lists: bool) -> Value {
        match value {
            Value::String(text) => self.names.mask(&text).into(),
            Value::Array(items) => {
                let items = items.into_iter().map(|item| self.normalize(item, sorts_lists));
                let mut items: Vec<Value> = items.collect();
                if sorts_lists {
                    items.sort_by_cached_key(Value::to_string);
                }
                items.into()
            }
            Value::Object(fields) => self.normalize_fields(fields, sorts_lists).into(),
            other => other,
        }
    }

    fn normalize_fields(
        &self,
        fields: Map<String, Value>,
        sorts_lists: bool,
    ) -> Map<String, Value> {
        let masked = fields.into_iter().map(|(key, value)| {
            (self.names.mask(&key), self.normalize_field(&key, value, sorts_lists))
        });
        let mut fields: Vec<_> = masked.collect();
        fields.sort_by(|a, b| a.0.cmp(&b.0).then_with(|| a.1.to_string().cmp(&b.1.to_string())));
        let mut normalized = Map::new();
        for (mut key, value) in fields {
            // Keys that differ only in an assigned value must not overwrite each other.
            while normalized.contains_key(&key) {
                key.push('\'');
            }
            normalized.insert(key, value);
        }
        normalized
    }

    fn normalize_field(&self, key: &str, value: Value, sorts_lists: bool) -> Value {
        let is_current =
            || value.as_i64().or_else(|| value.as_str()?.parse().ok()) == Some(self.generation);
        match key {
            "observedGeneration" if is_current() => "<current>".into(),
            "observedGeneration" => "<outdated>".into(),
            // A CRD's schema can have tens of thousands of fields.
            "openAPIV3Schema" => {
                let hash = Sha256::digest(serde_json::to_vec(&value).unwrap_or_default());
                format!("<hash {:02x}{:02x}{:02x}{:02x}>", hash[0], hash[1], hash[2], hash[3])
                    .into()
            }
            _ if FIELDS_ASSIGNED_BY_KUBERNETES.contains(&key) => "<assigned>".into(),
            // A status lists things in the order in which they happened.
            _ => self.normalize(value, sorts_lists || key == "status"),
        }
    }
}

fn flatten(path: &str, value: &Value, fields: &mut Fields) {
    match value {
        Value::Object(map) if !map.is_empty() => {
            for (key, value) in map {
                let key = key.replace('~', "~0").replace('/', "~1");
                flatten(&format!("{path}/{key}"), value, fields);
            }
        }
        Value::Array(items) if !items.is_empty() => {
            for (index, value) in items.iter().enumerate() {
                flatten(&format!("{path}/{index}"), value, fields);
            }
        }
        _ => drop(fields.insert(path.to_owned(), value.to_string())),
    }
}
