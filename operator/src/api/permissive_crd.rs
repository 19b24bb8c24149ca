//! Removes most validation from the installed CRDs. The operator validates specs itself ([`super::input`]).
//!
//! Validation by the API server is dangerous. When an update is rejected, `kubectl apply --force` and Flux with `force`
//! delete the object, along with everything that it owns.
//!
//! The API server still rejects a `spec` in these cases:
//! - An EtcdCluster's `size` is not an integer. The scale subresource needs one.
//! - An EtcdCluster has a scalar where an object is expected.
//! - The previous operator release could not parse the EtcdBackup or EtcdUser (see [`schema_keywords_kept_in_crd`]).

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use serde_json::{Map, Value, json};

use super::input::{QUANTITY_FORMAT, RESTORE_TARGET_SCHEMA_FORMAT};

/// Schema keywords that make the API server reject values.
const VALIDATION_KEYWORDS: [&str; 13] = [
    "anyOf",
    "enum",
    "format",
    "maxItems",
    "maxLength",
    "maxProperties",
    "maximum",
    "minItems",
    "minLength",
    "minimum",
    "pattern",
    "required",
    "x-kubernetes-validations",
];

/// An object that has one of these fields may also be written as a scalar. For example, `clusterRef: demo` is short for
/// `clusterRef: {name: demo}`.
const FIELDS_OF_OBJECTS_WITH_SHORTHAND: [&str; 6] =
    ["clientsFrom", "mode", "name", "recipients", "schedule", "size"];

/// The schema extension that disables pruning (Kubernetes documentation, "Specifying a structural schema").
const PRESERVE_UNKNOWN_FIELDS: &str = "x-kubernetes-preserve-unknown-fields";

/// Returns the validation keywords, such as `required`, that are not stripped from the CRD of `kind` when its
/// validation is relaxed for installation.
///
/// After a rollback, a single object that the older operator cannot parse would stop that operator from listing any
/// objects of the kind. The kept keywords make the API server reject such objects, for example one with the shorthand
/// `clusterRef: demo`.
fn schema_keywords_kept_in_crd(kind: &str) -> &'static [&'static str] {
    match kind {
        // Deleting an EtcdBackup deletes no data, and a recreated one finds its backup in the store by name.
        "EtcdBackup" => &["type", "required", "enum"],
        // Deleting an EtcdUser revokes access. The cluster reference and the type of `permissions` are fixed at
        // creation, when there is nothing to delete yet. `access` is edited on live users, so its enum is not enforced.
        "EtcdUser" => &["type", "required"],
        // Deleting an EtcdCluster can lose data, so no keyword is kept.
        _ => &[],
    }
}

pub(super) fn relax_crd_validation(
    definition: CustomResourceDefinition,
) -> CustomResourceDefinition {
    let mut relaxed = json!(definition);
    let retained = schema_keywords_kept_in_crd(&definition.spec.names.kind);
    for version in relaxed["spec"]["versions"].as_array_mut().into_iter().flatten() {
        let scales = version["subresources"]["scale"].is_object();
        let schema = &mut version["schema"]["openAPIV3Schema"];
        normalize_schema_formats(schema);
        if !retained.contains(&"required")
            && let Some(fields) = schema.as_object_mut()
        {
            fields.remove("required");
            // An empty `spec:` means that all defaults apply.
            fields["properties"]["spec"]["default"] = json!({});
        }
        // A rejected status is never written, so clients that wait for it would get no feedback.
        strip_validation_rules(&mut schema["properties"]["status"]);
        // Helm and Flux take an object without a status for ready.
        let status = &mut schema["properties"]["status"];
        if status["properties"]["observedGeneration"].is_object() {
            status["default"] = json!({"observedGeneration": -1});
        }
        let spec = &mut schema["properties"]["spec"];
        relax_schema(spec, retained);
        enforce_schema_type(spec, "object");
        if !retained.contains(&"type") {
            spec[PRESERVE_UNKNOWN_FIELDS] = json!(true);
            let fields = spec["properties"].as_object_mut().into_iter().flatten();
            fields.for_each(|(_, field)| strip_defaults(field));
        }
        if scales {
            enforce_schema_type(&mut spec["properties"]["size"], "integer");
        }
    }
    serde_json::from_value(relaxed).unwrap_or(definition)
}

fn strip_validation_rules(schema: &mut Value) {
    match schema {
        Value::Object(fields) => {
            for rule in ["maxLength", "minLength", "pattern", "x-kubernetes-validations"] {
                // Keep a property that is named like the keyword.
                if fields.get(rule).is_some_and(|it| it.get("type").is_none()) {
                    fields.remove(rule);
                }
            }
            fields.values_mut().for_each(strip_validation_rules);
        }
        Value::Array(items) => items.iter_mut().for_each(strip_validation_rules),
        _ => {}
    }
}

fn enforce_schema_type(schema: &mut Value, type_name: &str) {
    if let Some(schema) = schema.as_object_mut() {
        schema.remove(PRESERVE_UNKNOWN_FIELDS);
        schema.insert("type".to_owned(), json!(type_name));
    }
}

fn relax_schema(schema: &mut Value, kept_keywords: &[&str]) {
    let Some(schema) = schema.as_object_mut() else { return };
    let has = |name: &&str| schema.get("properties").is_some_and(|it| it.get(*name).is_some());
    let is_group = schema.get("type") == Some(&json!("object"));
    let is_type_removed = !kept_keywords.contains(&"type")
        && (!is_group || FIELDS_OF_OBJECTS_WITH_SHORTHAND.iter().any(has));
    append_type_hint_to_description(schema, is_type_removed);
    let dropped = VALIDATION_KEYWORDS.iter().filter(|keyword| !kept_keywords.contains(keyword));
    dropped.for_each(|keyword| drop(schema.remove(*keyword)));
    if is_type_removed {
        schema.remove("type");
        schema.remove("x-kubernetes-int-or-string");
    }
    // `kubectl apply --force` also deletes an object that is rejected for an unknown field.
    if !kept_keywords.contains(&"type") && schema.get("additionalProperties").is_none() {
        schema.insert(PRESERVE_UNKNOWN_FIELDS.to_owned(), json!(true));
    }
    let fields = schema.get_mut("properties").and_then(Value::as_object_mut);
    for field in fields.into_iter().flat_map(Map::values_mut) {
        relax_schema(field, kept_keywords);
        if field.get(PRESERVE_UNKNOWN_FIELDS).is_some() && field.get("properties").is_some() {
            strip_defaults(field);
        }
    }
    for below in ["items", "additionalProperties"] {
        let below = schema.get_mut(below).into_iter();
        below.for_each(|below| relax_schema(below, kept_keywords));
    }
}

/// Removes all defaults from `schema`, recursively. The operator applies them itself when it parses the spec.
///
/// Defaults in the CRD would conflict with miscapitalized fields. Given `Size: 100Gi`, the API server would treat
/// `size` as unset and add `size: 1Gi`.
fn strip_defaults(schema: &mut Value) {
    let Some(schema) = schema.as_object_mut() else { return };
    schema.remove("default");
    let fields = schema.get_mut("properties").and_then(Value::as_object_mut);
    fields.into_iter().flat_map(Map::values_mut).for_each(strip_defaults);
}

/// Appends a type hint, such as "A number.", to the description of a CRD field.
///
/// `is_type_removed` says that the permissive CRD omits this field's `type`, so that `kubectl explain` shows only
/// `<Object>`. In that case the hint is added even if the field has no description.
fn append_type_hint_to_description(schema: &mut Map<String, Value>, is_type_removed: bool) {
    let kind = schema.get("type").and_then(Value::as_str);
    let values = schema.get("enum").and_then(Value::as_array);
    let values = values.map(|all| all.iter().filter_map(Value::as_str).collect::<Vec<_>>());
    let is_int_or_string = schema.contains_key("x-kubernetes-int-or-string");
    let hint = match (values, kind) {
        (Some(values), _) => format!("One of {}.", values.join(", ")),
        (None, Some("boolean")) => "Either true or false.".to_owned(),
        (None, Some("object")) if is_type_removed => "An object.".to_owned(),
        (None, Some("integer" | "number")) => "A number.".to_owned(),
        (None, Some("string")) => "A string.".to_owned(),
        (None, Some("array")) => "A list.".to_owned(),
        _ if is_int_or_string => "A string or a number.".to_owned(),
        _ => return,
    };
    if let Some(Value::String(description)) = schema.get_mut("description") {
        description.push(' ');
        description.push_str(&hint);
    } else if is_type_removed {
        schema.insert("description".to_owned(), json!(hint));
    }
}

/// Replaces or removes `format` values that Kubernetes does not know and would warn about.
fn normalize_schema_formats(schema: &mut Value) {
    match schema {
        Value::Object(fields) => {
            match fields.get("format").and_then(Value::as_str) {
                Some("uint32" | "uint64") => drop(fields.insert("format".into(), json!("int64"))),
                Some(QUANTITY_FORMAT | RESTORE_TARGET_SCHEMA_FORMAT) => {
                    drop(fields.remove("format"))
                }
                _ => {}
            }
            fields.values_mut().for_each(normalize_schema_formats);
        }
        Value::Array(items) => items.iter_mut().for_each(normalize_schema_formats),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_field_without_a_schema_type_states_its_type() {
        let crd = json!(crate::api::crds()[0]);
        let spec = &crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"];
        let run_as_user = "/properties/podTemplate/properties/securityContext/properties/runAsUser";
        for (field, ending) in [
            ("/properties/version", "A string."),
            ("/properties/backup/properties/schedule", "A string."),
            ("/properties/tls/properties/dnsNames", "A list."),
            ("/properties/tls", "An object."),
            (run_as_user, "A number."),
        ] {
            let description = spec.pointer(field).and_then(|it| it["description"].as_str());
            assert!(description.is_some_and(|it| it.ends_with(ending)), "{field}: {description:?}");
        }
    }

    #[test]
    fn every_field_without_a_schema_type_has_a_type_hint() {
        fn check(schema: &Value, path: &str) {
            let description = schema["description"].as_str().unwrap_or_default();
            let endings = ["A string.", "A list.", "An object.", " number.", "true or false."];
            let has_hint = description.contains("One of ")
                || endings.iter().any(|it| description.ends_with(it));
            assert!(schema["type"].is_string() || has_hint, "{path}: {description:?}");
            for (name, field) in schema["properties"].as_object().into_iter().flatten() {
                check(field, &format!("{path}.{name}"));
            }
        }
        for crd in crate::api::crds().map(|crd| json!(crd)) {
            let schema = &crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
            check(&schema["properties"]["spec"], "spec");
        }
    }
}
