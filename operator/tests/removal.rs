//! Checks that uninstalling the operator with the manifests that installed it deletes no etcd cluster: those manifests
//! contain no Namespace or CRD.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use serde_json::Value;

/// Kinds whose deletion cascades to EtcdCluster objects.
const CASCADING_KINDS: [&str; 2] = ["Namespace", "CustomResourceDefinition"];

fn repository_root() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("..")
}

fn read_file(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

fn yaml_documents(path: &Path) -> Vec<Value> {
    let text = read_file(path);
    let all = text.split("\n---\n").map(|document| {
        let document: Value = serde_saphyr::from_str(document).expect("YAML");
        document
    });
    all.filter(Value::is_object).collect()
}

/// Returns the objects that a kustomization lists, recursively.
fn kustomization_objects(folder: &Path) -> Vec<Value> {
    let kustomization = &yaml_documents(&folder.join("kustomization.yaml"))[0];
    let listed = kustomization["resources"].as_array().expect("resources");
    let listed = listed.iter().filter_map(Value::as_str);
    let objects = listed.flat_map(|name| {
        let path = folder.join(name);
        if path.is_dir() { kustomization_objects(&path) } else { yaml_documents(&path) }
    });
    objects.collect()
}

/// Generates the release manifests and returns the objects in `file`.
fn release_manifest_objects(file: &str) -> Vec<Value> {
    let folder = tempfile::tempdir().expect("a folder");
    let script = repository_root().join("kind-config/manifests");
    let mut command = Command::new(script);
    let command = command.args(["1.2.3", "registry.example.org/etcd-operator"]).arg(folder.path());
    assert!(command.status().expect("it starts").success());
    yaml_documents(&folder.path().join(file))
}

/// Returns the objects that a `kubectl` command applies or deletes.
fn command_objects(command: &str) -> Vec<Value> {
    let words: Vec<&str> = command.split_whitespace().collect();
    let after = |flag: &str| {
        let at = words.iter().position(|word| *word == flag)?;
        words.get(at + 1).copied()
    };
    match (after("-k"), after("-f")) {
        (Some(folder), None) => kustomization_objects(&repository_root().join(folder)),
        (None, Some(file)) => release_manifest_objects(file),
        _ => panic!("expected either -k or -f in: {command}"),
    }
}

fn object_kinds(objects: &[Value]) -> Vec<&str> {
    objects.iter().filter_map(|it| it["kind"].as_str()).collect()
}

/// Returns the commands in `docs/operator/install.md` that begin with `start`.
fn documented_commands(start: &str) -> Vec<String> {
    let page = read_file(&repository_root().join("docs/operator/install.md"));
    let lines = page.lines().map(|line| line.trim_start().trim_start_matches("$ "));
    let words = lines.flat_map(|line| line.split('`'));
    let commands = words.filter(|it| it.starts_with(start));
    commands.map(|it| it.split(" #").next().unwrap_or(it).trim().to_owned()).collect()
}

#[test]
fn the_documented_ways_to_remove_the_operator_delete_no_cluster() {
    let commands = documented_commands("kubectl delete -");
    assert_eq!(commands.len(), 3, "{commands:?}");
    for command in commands {
        let objects = command_objects(&command);
        let kinds = object_kinds(&objects);
        assert!(kinds.contains(&"Deployment"), "{command}: {kinds:?}");
        assert!(!kinds.iter().any(|kind| CASCADING_KINDS.contains(kind)), "{command}: {kinds:?}");
    }
}

#[test]
fn namespace_and_crds_are_installed_separately_from_the_operator() {
    let commands = documented_commands("kubectl apply --server-side ");
    let (mut operators, mut apart) = (0, Vec::new());
    for command in commands {
        let objects = command_objects(&command);
        let kinds = object_kinds(&objects);
        let deadly = kinds.iter().filter(|kind| CASCADING_KINDS.contains(kind)).count();
        if kinds.contains(&"Deployment") {
            assert_eq!(deadly, 0, "{command}: {kinds:?}");
            operators += 1;
        } else if deadly > 0 {
            assert_eq!(deadly, kinds.len(), "{command}: {kinds:?}");
            apart.push(kinds[0].to_owned());
        }
    }
    assert_eq!(operators, 3);
    assert!(CASCADING_KINDS.iter().all(|kind| apart.iter().any(|it| it == kind)), "{apart:?}");
}

#[test]
fn release_manifest_uses_the_release_image() {
    let objects = release_manifest_objects("install.yaml");
    let deployment = objects.iter().find(|it| it["kind"] == "Deployment").expect("one");
    let image = &deployment["spec"]["template"]["spec"]["containers"][0]["image"];
    assert_eq!(*image, "registry.example.org/etcd-operator:1.2.3");
}

#[test]
fn chart_templates_contain_no_namespace_or_crd() {
    let folder = repository_root().join("kind-config/chart/templates");
    for file in fs::read_dir(folder).expect("templates") {
        let text = read_file(&file.expect("a file").path());
        let deadly =
            |line: &str| CASCADING_KINDS.iter().any(|kind| line == format!("kind: {kind}"));
        assert!(!text.lines().any(deadly));
    }
}
