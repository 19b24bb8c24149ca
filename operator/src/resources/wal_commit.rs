//! Adds the init container of a quorum recovery to the pod template. It runs `agent commit-wal`, and is not part of the
//! template hash.

use serde_json::{Value, json};

use super::placement::remove_key;
use crate::cluster::identity::{CONFIG_MOUNT, DATA_MOUNT};

pub(crate) const COMMIT_WAL_CONTAINER: &str = "etcd-operator-commit-wal";

/// The annotation of a StatefulSet and of a pod that have [`COMMIT_WAL_CONTAINER`], with its image.
pub(crate) const COMMITS_WAL_ANNOTATION: &str = "etcd.etcd.io/commits-wal";

/// The operator's own image, and its pull policy.
pub(crate) type AgentImage<'a> = (&'a str, Option<&'a str>);

/// Gives the pods of the StatefulSet `set` the init container, or removes it if there is no `image`.
pub(crate) fn set_wal_commit(set: &mut Value, image: Option<AgentImage<'_>>) {
    let wanted = image.map(|(image, _)| json!(image));
    if let Some(wanted) = &wanted {
        set["metadata"]["annotations"][COMMITS_WAL_ANNOTATION] = wanted.clone();
    }
    let template = &mut set["spec"]["template"];
    // A live container has the API server's defaults, so rendering it again would always be a change.
    if template["metadata"]["annotations"].get(COMMITS_WAL_ANNOTATION) == wanted.as_ref() {
        return;
    }
    let mut containers = template["spec"]["initContainers"].as_array().cloned().unwrap_or_default();
    containers.retain(|it| it["name"] != COMMIT_WAL_CONTAINER);
    // Last, because the user's init containers may prepare the volume.
    containers.extend(image.map(|it| init_container(&template["spec"]["containers"][0], it)));
    remove_key(&mut template["spec"], "initContainers");
    if !containers.is_empty() {
        template["spec"]["initContainers"] = json!(containers);
    }
    match wanted {
        Some(image) => template["metadata"]["annotations"][COMMITS_WAL_ANNOTATION] = image,
        None => remove_key(&mut template["metadata"]["annotations"], COMMITS_WAL_ANNOTATION),
    }
}

/// The container takes its user and resources from `etcd`, so it may write the data, and the pod fits where it did.
fn init_container(etcd: &Value, (image, pull_policy): AgentImage<'_>) -> Value {
    let items = |field: &str| etcd[field].as_array().into_iter().flatten();
    let is_needed =
        |it: &&Value| [CONFIG_MOUNT, DATA_MOUNT].iter().any(|path| it["mountPath"] == *path);
    let mut container = json!({
        "name": COMMIT_WAL_CONTAINER,
        "image": image,
        "command": ["/operator", "agent", "commit-wal"],
        "args": [format!("--config-file={CONFIG_MOUNT}/$(POD_NAME).yaml")],
        "env": items("env").filter(|it| it["name"] == "POD_NAME").collect::<Vec<_>>(),
        "volumeMounts": items("volumeMounts").filter(is_needed).collect::<Vec<_>>(),
        "terminationMessagePolicy": "FallbackToLogsOnError",
    });
    for field in ["resources", "securityContext"] {
        if let Some(value) = etcd.get(field) {
            container[field] = value.clone();
        }
    }
    if let Some(policy) = pull_policy {
        container["imagePullPolicy"] = json!(policy);
    }
    container
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_container_is_added_once_and_removed_without_touching_the_users() {
        let mut with_own = json!({"containers": [{"name": "etcd"}]});
        let without_own = with_own.clone();
        with_own["initContainers"] = json!([{"name": "chown"}]);
        for spec in [with_own, without_own] {
            let template = json!({"metadata": {"annotations": {}}, "spec": spec});
            let mut set = json!({"spec": {"template": template}});
            for image in ["typo", "operator", "operator"] {
                set_wal_commit(&mut set, Some((image, None)));
            }
            assert!(!set.to_string().contains("typo"), "{set}");
            assert_eq!(set.to_string().matches("/operator").count(), 1, "{set}");
            set_wal_commit(&mut set, None);
            assert_eq!(set["spec"]["template"], template);
        }
    }
}
