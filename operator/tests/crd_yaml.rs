//! The CRDs in `kind-config/` are those that this operator serves.

use std::{fs, path::Path};

use serde_json::{Value, json};
use sha2::{Digest, Sha256};

#[test]
fn the_committed_crds_are_what_the_operator_generates() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../kind-config");
    for crd in operator::api::crds() {
        let names = &crd.spec.names;
        let kind = names.singular.as_ref().expect("a name");
        let file = format!("{kind}-crd.yaml");
        let committed = fs::read_to_string(folder.join(&file)).expect("it is in kind-config");
        let generated = serde_saphyr::to_string(&crd).expect("a CRD prints as YAML");
        assert!(
            committed == generated,
            "{file} is stale: run `cargo run --bin operator -- crd {} > kind-config/{file}`",
            names.plural
        );
    }
}

/// An operator that starts replaces only definitions of a lower revision: without a higher one, a cluster would keep
/// those that lack the new fields, and the API server would refuse every status with one.
#[test]
fn a_changed_definition_has_a_higher_revision() {
    let all = operator::api::crds();
    let annotations = all[0].metadata.annotations.clone().unwrap_or_default();
    let revision = &annotations[operator::api::CRD_REVISION_ANNOTATION];
    let texts = all.map(|crd| serde_saphyr::to_string(&crd).expect("a CRD prints as YAML"));
    let text = texts.concat().replace(&format!("crd-revision: \"{revision}\""), "");
    let digest = Sha256::digest(text);
    let hash: String = digest.iter().map(|byte| format!("{byte:02x}")).collect();
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/crd-revision.txt");
    let recorded = fs::read_to_string(&file).unwrap_or_default();
    let (before, same) = recorded.trim().split_once(' ').unwrap_or_default();
    if hash == same {
        return;
    }
    assert_ne!(revision, before, "the definitions have changed: raise CRD_REVISION in src/api.rs");
    assert!(
        std::env::var_os("RECORD").is_some(),
        "RECORD=1 notes down what revision {revision} has"
    );
    fs::write(&file, format!("{revision} {hash}\n")).expect("to write the record");
}

/// What a schema refuses below `spec`, by place.
fn refusals(schema: &Value, place: &str, found: &mut Vec<String>) {
    let Some(fields) = schema.as_object() else {
        return;
    };
    let tame = |word: &String| {
        let told = [
            "default",
            "description",
            "items",
            "nullable",
            "properties",
            "additionalProperties",
            "type",
        ];
        told.contains(&word.as_str()) || word.starts_with("x-kubernetes-preserve")
    };
    let words = fields.keys().filter(|word| !tame(word));
    found.extend(words.map(|word| format!("{place}: {word}")));
    if let Some(kind) = fields.get("type").filter(|kind| *kind != "object") {
        found.push(format!("{place}: {kind}"));
    }
    for (name, schema) in fields.get("properties").and_then(Value::as_object).into_iter().flatten()
    {
        refusals(schema, &format!("{place}.{name}"), found);
    }
    for below in ["items", "additionalProperties"] {
        refusals(&schema[below], &format!("{place}.{below}"), found);
    }
}

/// The schemas of EtcdClusters, EtcdBackups and EtcdUsers.
fn schemas() -> [Value; 3] {
    operator::api::crds().map(|crd| {
        let mut crd = serde_json::to_value(crd).expect("a CRD is JSON");
        assert!(!crd.to_string().contains("uint"), "no format of Kubernetes");
        crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"].take()
    })
}

/// Tools that apply by force answer a refusal with a deletion.
#[test]
fn the_api_server_refuses_no_value_below_the_spec_of_a_cluster() {
    let [schema, ..] = schemas();
    let mut found = Vec::new();
    refusals(&schema["properties"]["spec"], "spec", &mut found);
    // The scale subresource wants a number there.
    found.retain(|it| it != "spec.size: \"integer\"");
    assert_eq!(found, [""; 0]);
    assert_eq!(schema["required"], Value::Null);
}

/// One that the release before cannot read would keep it from all others.
#[test]
fn backups_and_users_have_the_types_that_they_had() {
    let [_, backup, user] = schemas();
    for schema in [&backup, &user] {
        let spec = &schema["properties"]["spec"];
        assert_eq!(schema["required"], json!(["spec"]));
        assert_eq!(spec["required"], json!(["clusterRef"]));
        let cluster = &spec["properties"]["clusterRef"];
        assert_eq!(cluster["type"], "object");
        assert_eq!(cluster["required"], json!(["name"]));
        assert_eq!(cluster["properties"]["name"]["type"], "string");
    }
    let permissions = &user["properties"]["spec"]["properties"]["permissions"];
    assert_eq!(permissions["type"], "array");
    let access = &permissions["items"]["properties"]["access"];
    assert_eq!([&access["type"], &access["enum"]], [&json!("string"), &Value::Null]);
}

/// Kubernetes would put one beside the same field in other capitals.
#[test]
fn no_default_stands_where_a_field_may_be_typed_in_another_way() {
    fn defaults(schema: &Value, is_open: bool, place: &str, found: &mut Vec<String>) {
        let keeps = schema["x-kubernetes-preserve-unknown-fields"] == true;
        if is_open && schema.get("default").is_some() {
            found.push(place.to_owned());
        }
        let fields = schema["properties"].as_object();
        for (name, schema) in fields.into_iter().flatten() {
            defaults(schema, keeps, &format!("{place}.{name}"), found);
        }
    }
    let [cluster, ..] = schemas();
    let spec = &cluster["properties"]["spec"];
    let mut found = Vec::new();
    defaults(spec, false, "spec", &mut found);
    assert_eq!(found, [""; 0]);
}
