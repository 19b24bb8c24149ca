//! The definitions as Kubernetes gets them: what people type is never refused there.
//!
//! Owns: which rules of the types' schemas stay with the operator.
//! Always holds: below `spec` of an EtcdCluster nothing is refused, names that nobody knows included, but what Kubernetes
//! itself refuses (a `size` that is no number, which the scale subresource needs) and a bare value in place of a group of
//! fields. Flux with `force` and `kubectl apply --force` take a refusal for a field that cannot be changed, and delete the
//! object with all that it owns. Of the other kinds, what the release before cannot read is refused; see [`stays`].
//! Deliberately does not know: how a value is read; see [`super::input`].

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use serde_json::{Map, Value, json};

use super::input::{QUANTITY, RESTORE_TARGET};

/// Keywords by which a value is refused.
const REFUSING: [&str; 13] = [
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

/// An object with one of these fields may be written as a bare value: `tls: true`, `clusterRef: demo`.
const SHORT: [&str; 5] = ["clientsFrom", "mode", "name", "schedule", "size"];

/// Fields whose defaults Kubernetes fills in: `kubectl get` and `kubectl scale` want them.
const SHOWN: [&str; 2] = ["size", "version"];

/// Anything may stand there (Kubernetes documentation, "Specifying a structural schema").
const ANYTHING: &str = "x-kubernetes-preserve-unknown-fields";

/// Keywords that stay in one kind. A release that has the derived types reads all objects of a kind at once: after a way
/// back to it, a single one with `clusterRef: demo` would keep it from all others.
fn stays(kind: &str) -> &'static [&'static str] {
    match kind {
        // Whoever deletes one deletes no data, and the store knows it by its name when it is there again.
        "EtcdBackup" => &["type", "required", "enum"],
        // A deletion takes access away. The cluster, and that permissions are a list, are settled when the user is made,
        // and there is nothing to delete yet. The word for `access` is changed while somebody works with it: it stays
        // open.
        "EtcdUser" => &["type", "required"],
        // It has the data.
        _ => &[],
    }
}

pub(super) fn open(definition: CustomResourceDefinition) -> CustomResourceDefinition {
    let mut open = json!(definition);
    let stays = stays(&definition.spec.names.kind);
    for version in open["spec"]["versions"].as_array_mut().into_iter().flatten() {
        let scales = version["subresources"]["scale"].is_object();
        let schema = &mut version["schema"]["openAPIV3Schema"];
        known_formats(schema);
        if !stays.contains(&"required")
            && let Some(fields) = schema.as_object_mut()
        {
            fields.remove("required");
            // `spec:` with nothing below it is how people write that all is to be as it is by itself.
            fields["properties"]["spec"]["default"] = json!({});
        }
        // A status that is refused is never written, and whoever waits for it hears nothing.
        without_rules(&mut schema["properties"]["status"]);
        let spec = &mut schema["properties"]["spec"];
        open_schema(spec, stays);
        close(spec, "object");
        if !stays.contains(&"type") {
            spec[ANYTHING] = json!(true);
            let fields = spec["properties"].as_object_mut().into_iter().flatten();
            let fields = fields.filter(|(name, _)| !SHOWN.contains(&name.as_str()));
            fields.for_each(|(_, field)| forget_defaults(field));
        }
        if scales {
            close(&mut spec["properties"]["size"], "integer");
        }
    }
    serde_json::from_value(open).unwrap_or(definition)
}

fn without_rules(schema: &mut Value) {
    match schema {
        Value::Object(fields) => {
            for rule in ["maxLength", "minLength", "pattern", "x-kubernetes-validations"] {
                // A field may have such a name.
                if fields.get(rule).is_some_and(|it| it.get("type").is_none()) {
                    fields.remove(rule);
                }
            }
            fields.values_mut().for_each(without_rules);
        }
        Value::Array(items) => items.iter_mut().for_each(without_rules),
        _ => {}
    }
}

fn close(schema: &mut Value, kind: &str) {
    if let Some(schema) = schema.as_object_mut() {
        schema.remove(ANYTHING);
        schema.insert("type".to_owned(), json!(kind));
    }
}

fn open_schema(schema: &mut Value, stays: &[&str]) {
    let Some(schema) = schema.as_object_mut() else {
        return;
    };
    tell_what_is_meant(schema);
    let goes = REFUSING.iter().filter(|word| !stays.contains(word));
    goes.for_each(|word| drop(schema.remove(*word)));
    let has = |name: &&str| schema.get("properties").is_some_and(|it| it.get(*name).is_some());
    let is_group = schema.get("type") == Some(&json!("object"));
    if !stays.contains(&"type") && (!is_group || SHORT.iter().any(has)) {
        schema.remove("type");
        schema.remove("x-kubernetes-int-or-string");
    }
    // kubectl answers the refusal of a name that nobody knows with a deletion, too.
    if !stays.contains(&"type") && schema.get("additionalProperties").is_none() {
        schema.insert(ANYTHING.to_owned(), json!(true));
    }
    let fields = schema.get_mut("properties").and_then(Value::as_object_mut);
    for field in fields.into_iter().flat_map(Map::values_mut) {
        open_schema(field, stays);
        if field.get(ANYTHING).is_some() && field.get("properties").is_some() {
            forget_defaults(field);
        }
    }
    for below in ["items", "additionalProperties"] {
        let below = schema.get_mut(below).into_iter();
        below.for_each(|below| open_schema(below, stays));
    }
}

/// Kubernetes would put `size: 1Gi` beside the `Size: 100Gi` that somebody has typed. The operator has the same defaults
/// when it reads.
fn forget_defaults(schema: &mut Value) {
    let Some(schema) = schema.as_object_mut() else {
        return;
    };
    schema.remove("default");
    let fields = schema.get_mut("properties").and_then(Value::as_object_mut);
    fields.into_iter().flat_map(Map::values_mut).for_each(forget_defaults);
}

/// `kubectl explain` shows no type for such a field, so its description says it.
fn tell_what_is_meant(schema: &mut Map<String, Value>) {
    let kind = schema.get("type").and_then(Value::as_str);
    let words = schema.get("enum").and_then(Value::as_array);
    let words = words.map(|all| all.iter().filter_map(Value::as_str).collect::<Vec<_>>());
    let meant = match (words, kind) {
        (Some(words), _) => format!("One of {}.", words.join(", ")),
        (None, Some("boolean")) => "true or false.".to_owned(),
        (None, Some("integer")) => "A number.".to_owned(),
        (None, Some("string")) => "A string.".to_owned(),
        (None, Some("array")) => "A list.".to_owned(),
        _ if schema.contains_key("x-kubernetes-int-or-string") => {
            "A string or a number.".to_owned()
        }
        _ => return,
    };
    if let Some(Value::String(prose)) = schema.get_mut("description") {
        prose.push(' ');
        prose.push_str(&meant);
    }
}

/// Kubernetes warns of formats that it does not know.
fn known_formats(schema: &mut Value) {
    match schema {
        Value::Object(fields) => {
            match fields.get("format").and_then(Value::as_str) {
                Some("uint32" | "uint64") => drop(fields.insert("format".into(), json!("int64"))),
                Some(QUANTITY | RESTORE_TARGET) => drop(fields.remove("format")),
                _ => {}
            }
            fields.values_mut().for_each(known_formats);
        }
        Value::Array(items) => items.iter_mut().for_each(known_formats),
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
        for (field, ending) in [
            ("/properties/version", "A string."),
            ("/properties/backup/properties/schedule", "A string."),
            ("/properties/tls/properties/dnsNames", "A list."),
        ] {
            let description = spec.pointer(field).and_then(|it| it["description"].as_str());
            assert!(description.is_some_and(|it| it.ends_with(ending)), "{field}: {description:?}");
        }
    }
}
