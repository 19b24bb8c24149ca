//! Tests that the example manifests are valid and contain no unknown fields.

use std::{fs, path::PathBuf};

use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod, Secret, Service};
use operator::{
    EtcdCluster,
    api::{EtcdBackup, EtcdUser},
    validate::validate,
};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::Value;

fn repository_root() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// Loads every example object, with the name of its file.
fn example_objects() -> Vec<(String, Value)> {
    let files = fs::read_dir(repository_root().join("examples")).expect("the folder");
    let mut paths: Vec<PathBuf> = files.map(|file| file.expect("a file").path()).collect();
    paths.push(repository_root().join("kind-config/sample.yaml"));
    paths.retain(|path| path.extension().is_some_and(|it| it == "yaml"));
    let mut objects = Vec::new();
    for path in paths {
        let name = path.file_name().expect("a name").to_string_lossy().into_owned();
        for document in fs::read_to_string(&path).expect("a text").split("\n---\n") {
            let object: Value = serde_saphyr::from_str(document).expect("YAML");
            objects.push((name.clone(), object));
        }
    }
    objects
}

/// Returns the paths of the fields in `object` that the type `T` does not have.
fn unknown_fields<T: DeserializeOwned + Serialize>(object: &Value) -> Vec<String> {
    let typed: T = serde_json::from_value(object.clone()).expect("an object of its type");
    missing_paths(object, &serde_json::to_value(typed).expect("JSON"), "")
}

fn missing_paths(written: &Value, kept: &Value, path: &str) -> Vec<String> {
    match written {
        Value::Object(fields) => {
            let fields = fields.iter();
            fields
                .flat_map(|(name, it)| missing_paths(it, &kept[name], &format!("{path}.{name}")))
                .collect()
        }
        Value::Array(items) => {
            let items = items.iter().enumerate();
            items
                .flat_map(|(at, it)| missing_paths(it, &kept[at], &format!("{path}[{at}]")))
                .collect()
        }
        _ if kept.is_null() => vec![path.to_owned()],
        _ => Vec::new(),
    }
}

#[test]
fn every_example_is_valid() {
    let mut clusters = 0;
    for (file, object) in example_objects() {
        let dropped = match object["kind"].as_str() {
            Some("EtcdCluster") => {
                clusters += 1;
                // Examples use a placeholder key. With a real one, users could create backups that they cannot decrypt.
                let key = "age1e45hc039urec5smhyzpam4lqa44uz9sdfxtj4ezmwcr7ujmmkytq66kywn";
                let text = object.to_string().replace("YOUR-PUBLIC-KEY", key);
                let mut cluster: EtcdCluster = serde_json::from_str(&text).expect("a cluster");
                // Set the metadata that the API server would set.
                cluster.metadata.uid = Some("u".to_owned());
                cluster.metadata.namespace.get_or_insert_with(|| "default".to_owned());
                if let Err(refused) = validate(&cluster, "cluster.local") {
                    panic!("{file}: {refused}");
                }
                continue;
            }
            Some("EtcdBackup") => unknown_fields::<EtcdBackup>(&object),
            Some("EtcdUser") => unknown_fields::<EtcdUser>(&object),
            Some("PersistentVolumeClaim") => unknown_fields::<PersistentVolumeClaim>(&object),
            Some("Pod") => unknown_fields::<Pod>(&object),
            Some("Secret") => unknown_fields::<Secret>(&object),
            Some("Service") => unknown_fields::<Service>(&object),
            // Skip other projects' resources and Helm values files.
            Some("Issuer" | "Certificate" | "DataStore") | None => continue,
            Some(other) => panic!("{file}: this test has no check for kind {other}"),
        };
        assert_eq!(dropped, [""; 0], "{file}");
    }
    assert!(clusters > 8);
}

#[test]
fn the_list_of_examples_has_every_file() {
    let page = fs::read_to_string(repository_root().join("examples/README.md")).expect("the list");
    for (file, _) in example_objects().into_iter().filter(|(file, _)| file != "sample.yaml") {
        assert!(page.contains(&format!("({file})")), "{file}");
    }
}
