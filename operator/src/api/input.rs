//! Parses a spec leniently, using its schema as a guide.
//!
//! Unambiguous mistakes, such as `8GiB` or a field name in the wrong case, are corrected. Any other invalid value is
//! dropped and recorded as an error with a suggested fix.
//!
//! The CRDs deliberately accept invalid values, because `kubectl apply --force` deletes an object whose update is
//! rejected (see [`super::permissive_crd`]).
//!
//! Invariants: parsing never fails, so one invalid object cannot break the listing of the others.

use k8s_openapi::{
    apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition,
    apimachinery::pkg::api::resource::Quantity,
};
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};

use super::SpecError;
use crate::k8s::{quantity, spec_filter::OversizedSpec};

/// Fields that are not trimmed, because surrounding whitespace may be intentional.
const FIELDS_THAT_KEEP_WHITESPACE: [&str; 3] = ["key", "prefix", "subPath"];

/// Fields that users may set by giving a scalar to the parent object: `storage: 8Gi` means `storage: {size: 8Gi}`.
const FIELDS_WITH_SCALAR_SHORTHAND: [&str; 2] = ["name", "size"];

const MAX_TYPO_EDIT_DISTANCE: usize = 2;

pub(super) const QUANTITY_FORMAT: &str = "quantity";

/// The schema `format` that marks a field as a restore target: an etcd revision or a timestamp. The parser needs this
/// marker because it treats all other int-or-string fields as quantities.
pub(super) const RESTORE_TARGET_SCHEMA_FORMAT: &str = "restore-target";

pub(super) struct ParsedSpec {
    fields: Map<String, Value>,
    errors: Vec<SpecError>,
    /// The paths of the objects that are set to `false`.
    turned_off: Vec<String>,
}

/// Returns the schema of `spec` in a CRD, without descriptions.
pub(super) fn spec_schema(definition: &CustomResourceDefinition) -> Value {
    let schema = definition.spec.versions.first().and_then(|version| {
        let schema = version.schema.as_ref()?.open_api_v3_schema.as_ref()?;
        schema.properties.as_ref()?.get("spec")
    });
    let mut schema = json!(schema);
    strip_descriptions(&mut schema);
    schema
}

fn strip_descriptions(schema: &mut Value) {
    match schema {
        Value::Object(fields) => {
            fields.retain(|name, value| name != "description" || !value.is_string());
            fields.values_mut().for_each(strip_descriptions);
        }
        Value::Array(items) => items.iter_mut().for_each(strip_descriptions),
        _ => {}
    }
}

impl ParsedSpec {
    pub(super) fn parse(raw_spec: Value, schema: &Value) -> Self {
        if let Some(over_limit) = OversizedSpec::from_spec(&raw_spec) {
            let errors = vec![SpecError::for_spec_too_large_or_deep(&over_limit.message())];
            return Self { fields: Map::new(), errors, turned_off: Vec::new() };
        }
        let mut parser = SpecParser::default();
        let read = parser.parse_value(raw_spec, schema, "spec");
        let fields = if let Some(Value::Object(fields)) = read { fields } else { Map::new() };
        Self { fields, errors: parser.errors, turned_off: parser.turned_off }
    }

    /// Whether the spec gives the field at the dotted `path` a value, or sets it or a parent to `false`.
    pub(super) fn mentions(&self, path: &str) -> bool {
        let mut names = path.split('.');
        let top = names.next().and_then(|it| self.fields.get(it));
        let is_within = |parent: &str| {
            path.strip_prefix(parent).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
        };
        top.is_some_and(|top| names.try_fold(top, |value, name| value.get(name)).is_some())
            || self.turned_off.iter().filter_map(|it| it.strip_prefix("spec.")).any(is_within)
    }

    /// Removes and deserializes a field. Returns `None` if it is absent or invalid.
    pub(super) fn take_field<T: DeserializeOwned>(&mut self, field: &str) -> Option<T> {
        match serde_json::from_value(self.fields.remove(field)?) {
            Ok(value) => Some(value),
            Err(error) => {
                let path = format!("spec.{field}");
                let message = format!("{path} is invalid: {error}");
                SpecError::new(&path, &message).append_to_capped_list(&mut self.errors);
                None
            }
        }
    }

    /// Returns the errors found during parsing. If there were none, runs `validate` and returns its errors.
    pub(super) fn parse_errors_or_validate(
        self,
        validate: impl FnOnce() -> Vec<SpecError>,
    ) -> Vec<SpecError> {
        if self.errors.is_empty() {
            SpecError::truncate_and_count_omitted(validate())
        } else {
            self.errors
        }
    }
}

/// Walks a value and its schema together, normalizing the value and collecting errors.
#[derive(Default)]
struct SpecParser {
    errors: Vec<SpecError>,
    turned_off: Vec<String>,
}

impl SpecParser {
    fn record_error(&mut self, path: &str, message: String) -> Option<Value> {
        SpecError::new(path, &message).append_to_capped_list(&mut self.errors);
        None
    }

    fn parse_value(&mut self, value: Value, schema: &Value, path: &str) -> Option<Value> {
        if value.is_null() {
            return None;
        }
        if !schema.is_object() {
            return Some(value);
        }
        match schema["type"].as_str() {
            Some("object") => self.parse_object(value, schema, path),
            Some("array") => self.parse_array(value, schema, path),
            Some("integer") => self.parse_integer(&value, schema, path),
            Some("boolean") => self.parse_bool(&value, path),
            _ if schema["format"] == RESTORE_TARGET_SCHEMA_FORMAT => {
                self.parse_string(as_integer(&value).map_or(value, Value::from), schema, path)
            }
            _ if schema["x-kubernetes-int-or-string"] == true => self.parse_quantity(&value, path),
            _ if schema["format"] == QUANTITY_FORMAT => self.parse_quantity(&value, path),
            _ => self.parse_string(value, schema, path),
        }
    }

    fn parse_object(&mut self, value: Value, schema: &Value, path: &str) -> Option<Value> {
        let known = schema["properties"].as_object();
        let has = |name: &str| known.is_some_and(|known| known.contains_key(name));
        let written = match value {
            Value::Object(fields) => fields,
            Value::Bool(false) if has("mode") => {
                Map::from_iter([("mode".into(), "Disabled".into())])
            }
            Value::Bool(false) => {
                self.turned_off.push(path.to_owned());
                return None;
            }
            Value::Bool(true) => Map::new(),
            bare => {
                let shorthand = FIELDS_WITH_SCALAR_SHORTHAND.into_iter().find(|name| has(name));
                let Some(name) = shorthand.filter(|_| is_scalar_shorthand_allowed(&bare, path))
                else {
                    let names: Vec<_> = known.into_iter().flat_map(Map::keys).cloned().collect();
                    let names = names.join(", ");
                    let message = format!("{path} is {bare}: expected an object (fields: {names})");
                    return self.record_error(path, message);
                };
                Map::from_iter([(name.to_owned(), bare)])
            }
        };
        let before = SpecError::total_error_count(&self.errors);
        let mut read = Map::new();
        for (name, value) in drop_defaults_of_miscapitalized_fields(written, schema) {
            let Some((name, schema)) = self.resolve_field_name_and_schema(name, schema, path)
            else {
                continue;
            };
            let path = format!("{path}.{name}");
            // String values in maps, such as labels and annotations, are kept verbatim.
            let is_verbatim = !has(&name) && value.is_string() && schema["type"] == "string";
            let value =
                if is_verbatim { Some(value) } else { self.parse_value(value, schema, &path) };
            read.extend(value.map(|value| (name, value)));
        }
        let required = schema["required"].as_array().into_iter().flatten();
        let mut missing = required.filter_map(Value::as_str).filter(|it| !read.contains_key(*it));
        match missing.next() {
            Some(_) if SpecError::total_error_count(&self.errors) > before => None,
            Some(name) => self.record_error(path, format!("{path}.{name} is missing")),
            None => Some(Value::Object(read)),
        }
    }

    /// Looks up the field `name` in `schema`, ignoring case. Returns its correct name and schema, or records an error.
    fn resolve_field_name_and_schema<'s>(
        &mut self,
        name: String,
        schema: &'s Value,
        path: &str,
    ) -> Option<(String, &'s Value)> {
        let Some(known) = schema["properties"].as_object() else {
            return Some((name, &schema["additionalProperties"]));
        };
        if let Some(schema) = known.get(&name) {
            return Some((name, schema));
        }
        if path == "spec" && name.eq_ignore_ascii_case("replicas") && known.contains_key("size") {
            let message = format!("spec.{name} is not a valid field: did you mean spec.size?");
            self.record_error("spec.size", message);
            return None;
        }
        let Some((meant, schema)) = known.iter().find(|(it, _)| is_similar_name(&name, it)) else {
            let names = known.keys().cloned().collect::<Vec<_>>().join(", ");
            let message = format!("{path}.{name} is not a valid field: expected one of {names}");
            self.record_error(&format!("{path}.{name}"), message);
            return None;
        };
        if meant.eq_ignore_ascii_case(&name) {
            return Some((meant.clone(), schema));
        }
        let message = format!("{path}.{name} is not a valid field: did you mean {meant}?");
        self.record_error(&format!("{path}.{meant}"), message);
        None
    }

    fn parse_array(&mut self, value: Value, schema: &Value, path: &str) -> Option<Value> {
        let items = match value {
            Value::Array(items) => items,
            one => vec![one],
        };
        if schema["maxItems"].as_u64().is_some_and(|max| items.len() as u64 > max) {
            let max = &schema["maxItems"];
            let message = format!("{path} has {} items: the maximum is {max}", items.len());
            return self.record_error(path, message);
        }
        let items = items.into_iter().enumerate().filter_map(|(at, item)| {
            self.parse_value(item, &schema["items"], &format!("{path}[{at}]"))
        });
        Some(Value::Array(items.collect()))
    }

    fn parse_integer(&mut self, value: &Value, schema: &Value, path: &str) -> Option<Value> {
        let [min, max] = [&schema["minimum"], &schema["maximum"]].map(as_integer);
        let expected = match (min, max) {
            (Some(min), Some(max)) => format!("a number from {min} to {max}"),
            _ => "a whole number".to_owned(),
        };
        let number = match value {
            Value::String(text) => parse_number_with_unit(text.trim(), path),
            other => as_integer(other),
        };
        let fits = |it: &i64| min.is_none_or(|min| *it >= min) && max.is_none_or(|max| *it <= max);
        match number.filter(fits) {
            Some(number) => Some(json!(number)),
            None => self.record_error(path, format!("{path} is {value}: write {expected}")),
        }
    }

    fn parse_quantity(&mut self, value: &Value, path: &str) -> Option<Value> {
        let text =
            value.as_str().map_or_else(|| value.to_string(), quantity::normalize_quantity_spelling);
        if quantity::to_thousandths(&Quantity(text.clone())).is_some() {
            return Some(Value::String(text));
        }
        self.record_error(path, format!("{path} is {value}: write a quantity such as 8Gi"))
    }

    fn parse_bool(&mut self, value: &Value, path: &str) -> Option<Value> {
        let text = value.as_str().unwrap_or_default().trim().to_ascii_lowercase();
        match (value, text.as_str()) {
            (Value::Bool(_), _) => Some(value.clone()),
            (_, "true" | "yes" | "on") => Some(json!(true)),
            (_, "false" | "no" | "off") => Some(json!(false)),
            _ => self.record_error(path, format!("{path} is {value}: write true or false")),
        }
    }

    fn parse_string(&mut self, value: Value, schema: &Value, path: &str) -> Option<Value> {
        let choices = schema["enum"].as_array();
        let is_verbatim =
            FIELDS_THAT_KEEP_WHITESPACE.iter().any(|it| path.ends_with(&format!(".{it}")));
        let text = match value {
            // YAML parses `off` and `no` as `false`.
            Value::Bool(false) if choices.is_some() => "Disabled".to_owned(),
            Value::String(text) if is_verbatim => text,
            Value::String(text) => text.trim().to_owned(),
            Value::Bool(_) | Value::Number(_) => value.to_string(),
            other => {
                return self.record_error(path, format!("{path} is {other}: expected a string"));
            }
        };
        if let Some(choices) = choices {
            let mut known = choices.iter().filter_map(Value::as_str);
            if let Some(choice) = known.clone().find(|choice| choice.eq_ignore_ascii_case(&text)) {
                return Some(json!(choice));
            }
            let last = known.next_back().unwrap_or_default();
            let rest = known.collect::<Vec<_>>().join(", ");
            return self.record_error(path, format!("{path} is {text:?}: write {rest} or {last}"));
        }
        let length = text.chars().count() as u64;
        if schema["minLength"].as_u64().is_some_and(|min| length < min) {
            return self.record_error(path, format!("{path} is empty"));
        }
        if let Some(max) = schema["maxLength"].as_u64().filter(|max| length > *max) {
            let message = format!("{path} has {length} characters: the maximum is {max}");
            return self.record_error(path, message);
        }
        Some(Value::String(text))
    }
}

/// Removes each default value that would override a field that the user wrote in the wrong case.
///
/// For example, the user writes `Size: 5`. With an older CRD, the API server finds no `size` and adds the default
/// `size: 3`. This function removes `size: 3`, so that the user's value applies.
fn drop_defaults_of_miscapitalized_fields(
    mut fields: Map<String, Value>,
    schema: &Value,
) -> Map<String, Value> {
    let Some(known) = schema["properties"].as_object() else { return fields };
    let is_shadowing = |name: &&String| {
        fields.get(*name) == known[*name].get("default")
            && fields.keys().any(|it| it != *name && it.eq_ignore_ascii_case(name))
    };
    let filled: Vec<&String> = known.keys().filter(is_shadowing).collect();
    for name in filled {
        fields.remove(name);
    }
    fields
}

/// Whether the scalar `value` may stand in for the object at `path`. For example, `storage: 8Gi` is short for
/// `storage: {size: 8Gi}`. The top-level `spec` has no shorthand.
fn is_scalar_shorthand_allowed(value: &Value, path: &str) -> bool {
    !value.is_array() && path.contains('.')
}

/// Returns the value as an integer if it has no fractional part, as in `3` or `3.0`.
fn as_integer(value: &Value) -> Option<i64> {
    let exact = value.as_f64().filter(|it| it.fract() == 0.0 && it.abs() < 9e15);
    #[expect(clippy::cast_possible_truncation, reason = "the value is an exact integer")]
    value.as_i64().or(exact.map(|it| it as i64))
}

/// Parses an integer that may have a unit. If `path` ends in `Ms`, parses a duration such as `2s` into milliseconds.
/// Otherwise parses a quantity such as `2Gi`.
fn parse_number_with_unit(text: &str, path: &str) -> Option<i64> {
    if path.ends_with("Ms") {
        let (number, scale) = match text.strip_suffix("ms") {
            Some(number) => (number, 1),
            None => text.strip_suffix('s').map_or((text, 1), |it| (it, 1000)),
        };
        return number.trim().parse::<i64>().ok()?.checked_mul(scale);
    }
    let text = quantity::normalize_quantity_spelling(&text.replace('_', ""));
    let amount = quantity::to_thousandths(&Quantity(text))?;
    i64::try_from(amount / 1000).ok().filter(|_| amount % 1000 == 0)
}

/// Whether `name` is `known_name` or a likely misspelling of it. Ignores case, and allows an edit distance of at most 2
/// (less for short names).
pub(super) fn is_similar_name(name: &str, known_name: &str) -> bool {
    if name.len().abs_diff(known_name.len()) > MAX_TYPO_EDIT_DISTANCE {
        return false;
    }
    let (name, known_name) = (name.to_ascii_lowercase(), known_name.to_ascii_lowercase());
    let mut row: Vec<usize> = (0..=known_name.len()).collect();
    for (at, letter) in name.bytes().enumerate() {
        let mut diagonal = std::mem::replace(&mut row[0], at + 1);
        for (to, other) in known_name.bytes().enumerate() {
            let changed = diagonal + usize::from(letter != other);
            diagonal = row[to + 1];
            row[to + 1] = changed.min(diagonal + 1).min(row[to] + 1);
        }
    }
    let distance = row.last().copied().unwrap_or_default();
    distance <= MAX_TYPO_EDIT_DISTANCE && distance * 2 < known_name.len()
}

#[cfg(test)]
mod tests {
    use crate::api::{EtcdBackupSpec, EtcdClusterSpec, EtcdUserSpec, TlsMode};

    use super::*;

    fn parse_cluster_spec(spec: Value) -> EtcdClusterSpec {
        serde_json::from_value(spec).expect("reading never fails")
    }

    #[test]
    #[expect(clippy::too_many_lines, reason = "a table, one row for each form")]
    fn unambiguous_variants_parse_like_the_canonical_form() {
        for (written, clean) in [
            (json!({"version": "v3.6.17"}), json!({"version": "3.6.17"})),
            (json!({"version": " 3.6.17\n"}), json!({"version": "3.6.17"})),
            (json!({"size": 3.0}), json!({"size": 3})),
            (
                json!({"podTemplate": {"spec": {"imagePullSecrets": [{"name": "a"}], "securityContext": {"runAsUser": 7}}}}),
                json!({"podTemplate": {"imagePullSecrets": [{"name": "a"}], "securityContext": {"runAsUser": 7}}}),
            ),
            (json!({"storage": "8GiB"}), json!({"storage": {"size": "8Gi"}})),
            (
                json!({"storage": {"retentionPolicy": "delete", "storageclassname": "fast"}}),
                json!({"storage": {"retentionPolicy": "Delete", "storageClassName": "fast"}}),
            ),
            (
                json!({"options": {"quotaBackendBytes": "2Gi", "heartbeatIntervalMs": "100ms"}}),
                json!({"options": {"quotaBackendBytes": 2_147_483_648_i64, "heartbeatIntervalMs": 100}}),
            ),
            (
                json!({"options": {"electionTimeoutMs": "2s", "compactHashCheck": "off", "logLevel": "WARN"}}),
                json!({"options": {"electionTimeoutMs": 2000, "compactHashCheck": false, "logLevel": "warn"}}),
            ),
            (
                json!({"options": {"autoCompactionRetention": 1}}),
                json!({"options": {"autoCompactionRetention": "1"}}),
            ),
            (json!({"defragmentation": false}), json!({"defragmentation": "Disabled"})),
            (json!({"tls": true}), json!({"tls": {}})),
            (
                json!({"tls": {"dnsNames": "etcd.example.org", "secretRef": "own"}}),
                json!({"tls": {"dnsNames": ["etcd.example.org"], "secretRef": {"name": "own"}}}),
            ),
            (
                json!({"resources": {"limits": {"cpu": 0.5, "memory": "1 GiB"}}}),
                json!({"resources": {"limits": {"cpu": "0.5", "memory": "1Gi"}}}),
            ),
            (
                json!({"podTemplate": {"metadata": {"labels": {"team": 5, "note": " as it is "}}}}),
                json!({"podTemplate": {"metadata": {"labels": {"team": "5", "note": " as it is "}}}}),
            ),
            (
                json!({"podTemplate": {"spec": {"tolerations": [{"key": "a"}], "nodeSelector": {"b": "c"}}}}),
                json!({"podTemplate": {"tolerations": [{"key": "a"}], "nodeSelector": {"b": "c"}}}),
            ),
            (json!({"backup": null, "tls": null}), json!({})),
            // Defaults filled in by the CRD of an earlier release.
            (
                json!({"storage": {"Size": "100Gi", "size": "1Gi", "retentionPolicy": "Retain"}}),
                json!({"storage": {"size": "100Gi"}}),
            ),
            (
                json!({"tls": {"Mode": "Preferred", "mode": "Required"}}),
                json!({"tls": {"mode": "Preferred"}}),
            ),
            (
                json!({"backup": {
                    "store": {"volume": {"claimName": "b"}}, "Keep": {"last": 100},
                    "keep": {"last": 8, "daily": 7, "weekly": 4},
                }}),
                json!({"backup": {"store": {"volume": {"claimName": "b"}}, "keep": {"last": 100}}}),
            ),
            (
                json!({"storage": {"Size": "100Gi", "size": "50Gi"}}),
                json!({"storage": {"size": "50Gi"}}),
            ),
            (json!(null), json!({})),
        ] {
            let read = parse_cluster_spec(written.clone());
            assert_eq!(read.refused, [], "{written}");
            assert_eq!(read, parse_cluster_spec(clean), "{written}");
        }
        let off = parse_cluster_spec(json!({"tls": false})).tls.map(|tls| tls.mode);
        assert_eq!(off, Some(TlsMode::Disabled));
    }

    #[test]
    fn invalid_values_are_reported_with_path_and_fix() {
        let with_max_age = |store: Value| json!({"backup": {"store": store, "maxAge": "old"}});
        for (written, expected) in [
            (json!({"size": 11}), "spec.size is 11: write a number from 0 to 9"),
            (json!({"size": -1}), "spec.size"),
            (json!({"size": "many"}), "spec.size"),
            (json!({"storage": {"retentionPolicy": "Keep"}}), "write Retain or Delete"),
            (json!({"storage": {"size": "big"}}), "a quantity such as 8Gi"),
            (
                json!({"storage": {"sizes": "8Gi"}}),
                "spec.storage.sizes is not a valid field: did you mean size?",
            ),
            (json!({"options": {"snapshotCount": 5}}), "from 100 to 1000000"),
            (json!({"options": {"compactHashCheck": "maybe"}}), "write true or false"),
            (json!({"options": {"autoCompactionRetention": "a day"}}), "such as 30m or 12h"),
            (
                json!({"options": {"autoCompactionMode": "revision", "autoCompactionRetention": "1h"}}),
                "a number of revisions",
            ),
            (
                json!({"tls": {"enabled": false}}),
                "spec.tls.enabled is not a valid field: expected one of",
            ),
            (json!({"replicas": 3}), "spec.replicas is not a valid field: did you mean spec.size?"),
            (json!({"colour": "blue"}), "spec.colour is not a valid field"),
            (json!({"options": []}), "expected an object"),
            (json!({"image": ""}), "spec.image is empty"),
            (json!({"image": ["a"]}), "expected a string"),
            (json!({"backup": true}), "spec.backup.store is missing"),
            (json!({"backup": {"store": {}}}), "exactly one of s3, gcs, azure and volume"),
            (with_max_age(json!({"volume": "b"})), "spec.backup.store.volume"),
            (with_max_age(json!({"volume": {"claimName": "b"}})), "such as 13h or 90m"),
            (
                json!({"bootstrap": {"restore": {}}}),
                "exactly one source: backupRef, cluster, file or dataDir",
            ),
            (json!({"tls": {"secretRef": "a", "issuerRef": "b"}}), "set one of them"),
            (
                json!({"podTemplate": {"tolerations": [{"tolerationSeconds": "long"}]}}),
                "tolerations[0]",
            ),
            (json!("demo"), "spec is"),
        ] {
            let errors = parse_cluster_spec(written.clone()).refused.join("; ");
            assert!(errors.contains(expected), "{written}: {errors}");
        }
    }

    #[test]
    fn backups_and_users_accept_shorthand_and_always_parse() {
        let backup: EtcdBackupSpec =
            serde_json::from_value(json!({"clusterRef": "demo "})).expect("a backup");
        assert_eq!((backup.cluster_ref.name.as_str(), backup.refused.len()), ("demo", 0));
        let permissions = json!({"prefix": "/shop/ ", "access": "read"});
        let user = json!({"clusterRef": {"name": "demo"}, "permissions": permissions});
        let user: EtcdUserSpec = serde_json::from_value(user).expect("a user");
        assert_eq!(user.permissions[0].prefix.as_deref(), Some("/shop/ "), "keys are not trimmed");
        assert_eq!(user.refused, []);
        for spec in [json!({}), json!({"clusterRef": 5, "permissions": [{}]}), json!([])] {
            let user: EtcdUserSpec = serde_json::from_value(spec.clone()).expect("a user");
            assert!(!user.refused.is_empty(), "{spec}");
        }
    }

    #[test]
    fn a_restore_target_is_a_revision_or_a_time() {
        let target = |to: Value| {
            let store = json!({"volume": {"claimName": "b"}});
            let restore = json!({"cluster": "shop/demo", "store": store, "to": to});
            let spec = parse_cluster_spec(json!({"bootstrap": {"restore": restore}}));
            assert!(spec.refused.is_empty(), "{to}: {:?}", spec.refused);
            let target = spec.bootstrap.expect("a bootstrap").restore.parse_restore_target();
            target.map(|it| it.expect("a target").to_string())
        };
        let utc = "2026-12-20T10:03:00Z";
        for time in [utc, " 2026-12-20T11:03:00+01:00", "2026-12-20 10:03:00 UTC"] {
            assert_eq!(target(json!(time)).as_deref(), Ok(utc));
        }
        for revision in [json!(812_344), json!(812_344.0), json!("812344")] {
            assert_eq!(target(revision).as_deref(), Ok("812344"));
        }
        assert!(target(json!("8Gi")).is_err_and(|why| why.contains("neither an etcd revision")));
    }

    #[test]
    fn a_spec_over_the_limit_has_only_that_error() {
        for mentions_encryption in [false, true] {
            let measured = json!({"bytes": 900, "depth": 125, "values": 125, "mentions_encryption": mentions_encryption});
            let marker = json!({"etcd.etcd.io/over-limit": measured});
            let expected = "spec is nested 125 levels deep: the maximum is 64";
            let cluster = parse_cluster_spec(marker.clone());
            assert_eq!(cluster.refused.join("; "), expected);
            assert!(cluster.refused[0].affects_backups());
            assert_eq!(cluster.encryption_unclear, mentions_encryption);
            let user: EtcdUserSpec = serde_json::from_value(marker).expect("a user");
            assert_eq!(user.refused.join("; "), expected);
        }
    }
}
