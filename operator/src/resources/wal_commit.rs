//! Adds the init container of a quorum recovery to the pod template. It runs `agent commit-wal`, and is not part of the
//! template hash.

use serde_json::{Value, json};

use super::{placement::remove_key, pod::push_to_optional_array};
use crate::cluster::identity::{CONFIG_MOUNT, DATA_MOUNT};

pub(crate) const COMMIT_WAL_CONTAINER: &str = "commit-wal";

/// The annotation of a StatefulSet and of a pod that have [`COMMIT_WAL_CONTAINER`].
pub(crate) const COMMITS_WAL_ANNOTATION: &str = "etcd.etcd.io/commits-wal";

/// The operator's own image, and its pull policy.
pub(crate) type AgentImage<'a> = (&'a str, Option<&'a str>);

/// Gives the pods of the StatefulSet `set` the init container, or removes it if there is no `image`.
pub(crate) fn set_wal_commit(set: &mut Value, image: Option<AgentImage<'_>>) {
    let template = &mut set["spec"]["template"];
    let is_ours = |it: &Value| it["name"] == COMMIT_WAL_CONTAINER;
    let is_present = template["metadata"]["annotations"].get(COMMITS_WAL_ANNOTATION).is_some();
    match image {
        Some(image) if !is_present => {
            let container = init_container(&template["spec"]["containers"][0], image);
            // Last, because the user's init containers may prepare the volume.
            push_to_optional_array(&mut template["spec"]["initContainers"], container);
            template["metadata"]["annotations"][COMMITS_WAL_ANNOTATION] = json!("true");
        }
        None if is_present => {
            let all = template["spec"]["initContainers"].as_array().cloned().unwrap_or_default();
            let others: Vec<Value> = all.into_iter().filter(|it| !is_ours(it)).collect();
            remove_key(&mut template["spec"], "initContainers");
            if !others.is_empty() {
                template["spec"]["initContainers"] = json!(others);
            }
            remove_key(&mut template["metadata"]["annotations"], COMMITS_WAL_ANNOTATION);
        }
        _ => {}
    }
    if image.is_some() {
        set["metadata"]["annotations"][COMMITS_WAL_ANNOTATION] = json!("true");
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
        "command": ["/operator", "agent", COMMIT_WAL_CONTAINER],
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
            (0..2).for_each(|_| set_wal_commit(&mut set, Some(("operator", None))));
            assert_eq!(set.to_string().matches("/operator").count(), 1, "{set}");
            set_wal_commit(&mut set, None);
            assert_eq!(set["spec"]["template"], template);
        }
    }
}
