//! Checks that the simulator's generated tables match a real API server. Set `RECORD=1` to generate them again.

use std::{env, fs, path::PathBuf};

use serde_json::{Value, json};

use crate::real::Server;

/// The collections that a new API server fills, and the label selector that tells its objects from those of the tests.
const INITIAL_COLLECTIONS: [(&str, &str); 7] = [
    ("rbac.authorization.k8s.io/v1/clusterroles", RBAC_DEFAULTS),
    ("rbac.authorization.k8s.io/v1/clusterrolebindings", RBAC_DEFAULTS),
    ("rbac.authorization.k8s.io/v1/roles", RBAC_DEFAULTS),
    ("rbac.authorization.k8s.io/v1/rolebindings", RBAC_DEFAULTS),
    ("flowcontrol.apiserver.k8s.io/v1/flowschemas", "!test"),
    ("flowcontrol.apiserver.k8s.io/v1/prioritylevelconfigurations", "!test"),
    ("apiregistration.k8s.io/v1/apiservices", "kube-aggregator.kubernetes.io/automanaged=onstart"),
];
const RBAC_DEFAULTS: &str = "kubernetes.io/bootstrapping=rbac-defaults";

/// Compares a file below `simulator/kubernetes/src` with the text that `generate` makes from a real server.
pub(crate) fn check_or_record(file: &str, generate: impl FnOnce(&Server) -> String) {
    let Some(server) = Server::asked_for(false) else {
        crate::skipped::report_skipped(crate::HOW);
        return;
    };
    let file = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("kubernetes/src").join(file);
    let generated = generate(&server);
    if env::var_os("RECORD").is_some() {
        fs::write(&file, &generated).expect("written");
    }
    let known = fs::read_to_string(&file).expect("the table is readable");
    assert_eq!(generated.lines().zip(known.lines()).find(|(real, known)| real != known), None);
    assert_eq!(generated.lines().count(), known.lines().count());
}

/// Returns the URL prefix of each stable built-in API version, such as `/apis/apps/v1`.
pub(crate) fn stable_api_paths(server: &Server) -> Vec<String> {
    let groups = server.document("/apis");
    let is_built_in = |name: &str| name.ends_with(".k8s.io") || !name.contains('.');
    let groups = items(&groups["groups"]).filter(|group| is_built_in(text(&group["name"])));
    let versions = groups.flat_map(|group| items(&group["versions"]));
    let stable = versions.filter(|it| text(&it["version"])[1..].parse::<u32>().is_ok());
    let mut paths: Vec<String> =
        stable.map(|it| format!("/apis/{}", text(&it["groupVersion"]))).collect();
    paths.push("/api/v1".to_owned());
    paths.sort();
    paths
}

#[test]
fn the_built_in_resources_are_those_of_a_real_server() {
    check_or_record("api/kinds/discovered.rs", |server| {
        let mut source = "//! The names, verbs and subresources of each stable built-in resource. Generated from a real API \
                          server's discovery\n//! documents by `simulator/tests/kubernetes/tables.rs`. Do not edit.\n\n\
                          use std::borrow::Cow::Borrowed;\n\nuse super::KindDefinition;\n\n"
            .to_owned();
        for path in stable_api_paths(server) {
            let list = server.document(&path);
            for resource in items(&list["resources"]).filter(|it| !text(&it["name"]).contains('/'))
            {
                source += &resource_constant(&list, resource);
            }
        }
        source
    });
}

/// Returns the Rust constant for one `resource` of the `APIResourceList` `list`.
fn resource_constant(list: &Value, resource: &Value) -> String {
    let api_version = text(&list["groupVersion"]);
    let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
    let [plural, singular, kind] = ["name", "singularName", "kind"].map(|it| text(&resource[it]));
    let (mut flags, mut subresources) = (String::new(), Vec::new());
    for other in items(&list["resources"]) {
        match text(&other["name"]).strip_prefix(plural).and_then(|it| it.strip_prefix('/')) {
            Some(name @ ("status" | "scale")) => flags += &format!("{name}: true, "),
            Some(name) => {
                let or_own = |field: &str, own| other[field].as_str().unwrap_or(own);
                let gvk =
                    [or_own("group", group), or_own("version", version), text(&other["kind"])];
                subresources.push(format!("({name:?}, {gvk:?}, &{})", other["verbs"]));
            }
            None => {}
        }
    }
    let borrowed = |field: &str| {
        items(&resource[field]).map(|it| format!("Borrowed({it})")).collect::<Vec<_>>().join(", ")
    };
    let short_group = group.split('.').next().filter(|it| !it.is_empty()).unwrap_or("core");
    let mut verbs: Vec<&str> = items(&resource["verbs"]).map(text).collect();
    verbs.sort_unstable();
    format!(
        "pub(super) const {}: KindDefinition = KindDefinition {{ id: {:?}, api: {:?}, names: {:?}, \
         short_names: &[{}], categories: &[{}], namespaced: {}, verbs: &{verbs:?}, {flags}\
         subresources: &[{}], ..KindDefinition::DEFAULTS }};\n",
        format!("{short_group}_{version}_{plural}").to_uppercase(),
        format!("{plural}.{group}").trim_end_matches('.'),
        (group, version),
        [plural, singular, kind],
        borrowed("shortNames"),
        borrowed("categories"),
        resource["namespaced"],
        subresources.join(", "),
    )
}

#[test]
fn the_initial_objects_are_those_of_a_real_server() {
    check_or_record("api/initial_objects.jsonl", |server| {
        let mut lines = String::new();
        for (path, selector) in INITIAL_COLLECTIONS {
            let list = server.document(&format!("/apis/{path}?labelSelector={selector}"));
            for mut object in items(&list["items"]).cloned() {
                object["apiVersion"] = list["apiVersion"].clone();
                object["kind"] = json!(text(&list["kind"]).strip_suffix("List"));
                remove_volatile_fields(&mut object);
                lines += &format!("{object}\n");
            }
        }
        lines
    });
}

fn remove_volatile_fields(value: &mut Value) {
    let volatile =
        ["uid", "resourceVersion", "creationTimestamp", "managedFields", "lastTransitionTime"];
    match value {
        Value::Object(fields) => {
            fields.retain(|name, value| !volatile.contains(&name.as_str()) && !value.is_null());
            fields.values_mut().for_each(remove_volatile_fields);
        }
        Value::Array(items) => items.iter_mut().for_each(remove_volatile_fields),
        _ => {}
    }
}

fn items(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
