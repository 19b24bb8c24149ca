//! Removes fields and list items that were added manually to the pod template or to a Service's ports.
//!
//! The removal uses a merge patch, because server-side apply can remove only fields that it applied earlier (Kubernetes
//! documentation, "Server-Side Apply"). Fields that the API server or an admission webhook adds are kept. A dry-run
//! create shows which fields those are. Metadata is ignored, because `kubectl rollout restart` and other tools write
//! annotations there.

use k8s_openapi::api::apps::v1::StatefulSet;
use kube::{
    ResourceExt,
    api::{Patch, PatchParams, PostParams},
};
use serde_json::{Map, Value, json};

use super::{Executor, WriteFailed};
use crate::{
    k8s::object::NamespacedResource,
    resources::{FIELD_MANAGER, drift, pod::TEMPLATE_HASH_ANNOTATION},
};

/// Default field values that the API server adds, listed so that the operator does not remove them as manual edits. The
/// list need not be complete, because a dry run detects any other default.
const API_SERVER_DEFAULTS: [(&str, &str); 14] = [
    ("apiVersion", r#""v1""#),
    ("defaultMode", "420"),
    ("dnsPolicy", r#""ClusterFirst""#),
    ("failureThreshold", "3"),
    ("imagePullPolicy", r#""IfNotPresent""#),
    ("periodSeconds", "10"),
    ("protocol", r#""TCP""#),
    ("restartPolicy", r#""Always""#),
    ("schedulerName", r#""default-scheduler""#),
    ("scheme", r#""HTTP""#),
    ("successThreshold", "1"),
    ("terminationMessagePath", r#""/dev/termination-log""#),
    ("timeoutSeconds", "1"),
    ("resources", "{}"),
];

/// Returns a StatefulSet's pod spec or a Service's ports. Only these parts are checked for manually added fields.
fn pod_spec_or_service_ports(object: &Value) -> Value {
    match &object["spec"]["template"]["spec"] {
        Value::Null => json!({"ports": object["spec"]["ports"]}),
        pod => pod.clone(),
    }
}

impl Executor<'_> {
    /// Removes the fields and list items that someone added to `live` by hand, and keeps those that a webhook added.
    ///
    /// Returns `true` if the caller can treat `live` as up to date: no manual additions were found, or a webhook put
    /// the removed fields back. Returns `false` if fields were just removed, or their removal was deferred.
    pub(super) async fn remove_manually_added_fields<K: NamespacedResource>(
        &self,
        live: &K,
        desired: &Value,
    ) -> Result<bool, WriteFailed> {
        let has = pod_spec_or_service_ports(&json!(live));
        let (name, version) = (live.name_any(), live.resource_version().unwrap_or_default());
        let object = format!("{} {name}", K::kind(&()));
        if !has_extra_fields(&has, &pod_spec_or_service_ports(desired))
            || self.memory.are_extra_fields_from_webhook(self.cluster, &object, &has)
            || self.is_cached_object_stale::<K>(&name, &version)
        {
            return Ok(true);
        }
        let is_template = !desired["spec"]["template"].is_null();
        let usual = match self.dry_run_create::<K>(desired).await {
            Ok(made) => pod_spec_or_service_ports(&made),
            Err(_) if is_template => return Ok(true),
            // A quota or a policy may reject a second Service. The API server adds no ports.
            Err(_) => pod_spec_or_service_ports(desired),
        };
        // For Services, remove only extra ports: other controllers may add fields to the operator's ports.
        let without =
            if is_template { without_extra_fields } else { drift::without_extra_list_items };
        let Some(change) = merge_patch_for_existing_fields(&has, &without(&has, &usual)) else {
            return Ok(true);
        };
        if !self.is_spec_current().await? {
            return Ok(false);
        }
        let change = if is_template { json!({"template": {"spec": change}}) } else { change };
        let change = json!({
            "metadata": {"uid": live.uid(), "resourceVersion": version},
            "spec": change,
        });
        let patched =
            self.patch_if_unchanged::<K>(name, Patch::Merge, change, "the object").await?;
        let Ok(patched) = patched else { return Ok(false) };
        let patched = pod_spec_or_service_ports(&json!(patched));
        self.record_removed_fields(&has, &patched, is_template);
        // If the additions survived the patch, a webhook adds them on every write. Remember that to avoid a hot loop.
        let is_from_webhook = without(&patched, &usual) != patched;
        if is_from_webhook {
            self.memory.record_fields_added_by_webhook(self.cluster, object, &patched);
        }
        Ok(is_from_webhook)
    }

    /// Undoes a manual edit of a port number, by overwriting a Service's ports or a pod template's containers with a
    /// merge patch. Server-side apply cannot do this: it would keep both ports, and fail because they share a name.
    pub(super) async fn restore_desired_ports<K: NamespacedResource>(
        &self,
        live: &K,
        desired: &Value,
    ) -> kube::Result<K> {
        let change = match &desired["spec"]["template"]["spec"]["containers"] {
            Value::Null => json!({"ports": desired["spec"]["ports"]}),
            containers => json!({"template": {"spec": {"containers": containers}}}),
        };
        let patch = Patch::Merge(json!({"metadata": {"uid": live.uid()}, "spec": change}));
        let (name, params) = (live.name_any(), PatchParams::apply(FIELD_MANAGER));
        self.namespaced_api::<K>().patch(&name, &params, &patch).await
    }

    /// Records the `nodeSelector` keys that someone added to the StatefulSet by hand. Applying `desired` replaces the
    /// whole map, so these keys are lost, and a warning event lists them.
    pub(super) fn record_removed_node_selectors(&self, live: &StatefulSet, desired: &Value) {
        let live = json!(live);
        let hash = |set: &Value| {
            let annotations = &set["spec"]["template"]["metadata"]["annotations"];
            annotations[TEMPLATE_HASH_ANNOTATION].clone()
        };
        // If the template hash has changed, extra keys may come from an earlier spec instead of a manual edit.
        if hash(&live) == hash(desired) {
            let nodes = |set: &Value| json!({"nodeSelector": pod_spec_or_service_ports(set)["nodeSelector"]});
            self.record_removed_fields(&nodes(&live), &nodes(desired), true);
        }
    }

    fn record_removed_fields(&self, before: &Value, after: &Value, is_template: bool) {
        let mut gone = Vec::new();
        collect_removed_paths(before, after, "", &mut gone);
        if is_template && !gone.is_empty() {
            // A cluster has one StatefulSet, changed once per reconcile, so the cell is set at most once.
            let _ = self.taken_out.set(gone);
        }
    }

    /// Creates `desired` as a dry run, and returns the object as the API server and its webhooks would store it.
    pub(super) async fn dry_run_create<K: NamespacedResource>(
        &self,
        desired: &Value,
    ) -> kube::Result<Value> {
        let mut another: K =
            serde_json::from_value(desired.clone()).map_err(kube::Error::SerdeError)?;
        let metadata = another.meta_mut();
        // A generated name avoids a conflict with the existing object.
        metadata.generate_name = metadata.name.take();
        let params = PostParams { dry_run: true, field_manager: Some(FIELD_MANAGER.to_owned()) };
        let made = self.namespaced_api::<K>().create(&params, &another).await;
        made.map(|made| json!(made))
    }
}

/// Whether `actual` contains a field or list item that `desired` lacks. Fields with API server defaults are ignored.
fn has_extra_fields(actual: &Value, desired: &Value) -> bool {
    match (actual, desired) {
        (Value::Object(actual), Value::Object(desired)) => {
            actual.iter().any(|(key, value)| match desired.get(key) {
                None | Some(Value::Null) => !is_api_server_default(key, value),
                Some(desired) => has_extra_fields(value, desired),
            })
        }
        (Value::Array(actual), Value::Array(desired)) => {
            let mut pairs = actual.iter().zip(desired);
            actual.len() > desired.len()
                || pairs.any(|(actual, desired)| has_extra_fields(actual, desired))
        }
        _ => false,
    }
}

fn is_api_server_default(key: &str, value: &Value) -> bool {
    let text = value.to_string();
    API_SERVER_DEFAULTS.iter().any(|(name, default)| *name == key && *default == text)
}

/// Returns a copy of `actual` without the fields and list items that `expected` lacks. Items are matched by merge key.
fn without_extra_fields(actual: &Value, expected: &Value) -> Value {
    let trim_item = |(actual, expected): (&Value, &Value)| without_extra_fields(actual, expected);
    match (actual, expected) {
        (Value::Object(actual), Value::Object(expected)) => {
            let kept = actual.iter().filter_map(|(key, value)| {
                let expected = expected.get(key)?;
                let value = match drift::pair_by_merge_key(key, value, expected) {
                    Some(pairs) => pairs.into_iter().map(trim_item).collect(),
                    None => without_extra_fields(value, expected),
                };
                Some((key.clone(), value))
            });
            Value::Object(kept.collect())
        }
        (Value::Array(actual), Value::Array(expected)) if actual.len() == expected.len() => {
            actual.iter().zip(expected).map(trim_item).collect()
        }
        _ => actual.clone(),
    }
}

/// Compares two JSON values, and appends to `removed` the path of each field or list item that is in `actual` but not
/// in `kept`. Each path starts with `prefix`. Examples: `tolerations`, `containers.etcd.env.DEBUG`.
fn collect_removed_paths(actual: &Value, kept: &Value, prefix: &str, removed: &mut Vec<String>) {
    let name = |item: &Value| {
        let keys = ["name", "mountPath", "ip", "containerPort", "topologyKey"];
        let key = keys.iter().find_map(|key| item.get(key));
        key.map(|key| key.as_str().map_or_else(|| key.to_string(), str::to_owned))
    };
    let mut compare = |key: &str, actual: &Value, kept: Option<&Value>| {
        let path = format!("{prefix}{key}");
        match kept {
            Some(kept) => collect_removed_paths(actual, kept, &format!("{path}."), removed),
            None => removed.push(path),
        }
    };
    match (actual, kept) {
        (Value::Object(actual), Value::Object(kept)) => {
            for (key, actual) in actual {
                compare(key, actual, kept.get(key));
            }
        }
        (Value::Array(actual), Value::Array(kept)) => {
            for item in actual {
                let Some(key) = name(item) else { continue };
                let same = kept.iter().find(|it| name(it).as_ref() == Some(&key));
                compare(&key, item, same);
            }
        }
        _ => {}
    }
}

/// Returns the JSON merge patch (RFC 7386) that changes or removes the keys of `from` to match `to`, or `None` if the
/// two are equal. Keys that exist only in `to` are ignored. Lists are replaced whole.
fn merge_patch_for_existing_fields(from: &Value, to: &Value) -> Option<Value> {
    match (from, to) {
        _ if from == to => None,
        (Value::Object(from), Value::Object(to)) => {
            let changes = from.iter().filter_map(|(key, value)| {
                let change = match to.get(key) {
                    Some(to) => merge_patch_for_existing_fields(value, to)?,
                    None => Value::Null,
                };
                Some((key.clone(), change))
            });
            Some(Value::Object(changes.collect::<Map<_, _>>()))
        }
        _ => Some(to.clone()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn manual_additions_are_removed_and_server_additions_kept() {
        let desired = json!({"containers": [{"name": "etcd"}]});
        let usual = json!({
            "containers": [{"name": "etcd", "imagePullPolicy": "IfNotPresent"}, {"name": "proxy"}],
            "dnsPolicy": "ClusterFirst", "hostAliases": [{"ip": "10.0.0.1"}],
        });
        assert!(has_extra_fields(&usual, &desired), "fields added by a webhook count as extra");
        let unchanged = without_extra_fields(&usual, &usual);
        assert_eq!(merge_patch_for_existing_fields(&usual, &unchanged), None);
        let mut edited = usual.clone();
        edited["hostNetwork"] = json!(true);
        edited["containers"][0]["stdin"] = json!(true);
        let undone =
            merge_patch_for_existing_fields(&edited, &without_extra_fields(&edited, &usual));
        let expected = json!({"hostNetwork": null, "containers": usual["containers"]});
        assert_eq!(undone, Some(expected));
        edited["containers"] =
            json!([{"name": "mine"}, edited["containers"][0], {"name": "proxy"}]);
        edited["containers"][1]["env"] = json!([{"name": "A"}]);
        let kept = without_extra_fields(&edited, &usual);
        assert_eq!(kept, usual);
        let mut gone = Vec::new();
        collect_removed_paths(&edited, &kept, "", &mut gone);
        let all =
            ["containers.mine", "containers.etcd.env", "containers.etcd.stdin", "hostNetwork"];
        assert_eq!(gone, all);
    }

    #[test]
    fn known_defaults_need_no_dry_run() {
        let desired = json!({"containers": [{"name": "etcd"}], "volumes": null});
        let mut has = json!({
            "containers": [{"name": "etcd", "terminationMessagePath": "/dev/termination-log"}],
            "restartPolicy": "Always", "schedulerName": "default-scheduler",
        });
        assert!(!has_extra_fields(&has, &desired));
        has["schedulerName"] = json!("mine");
        assert!(has_extra_fields(&has, &desired));
    }

    #[test]
    fn a_value_is_a_default_only_of_its_own_field() {
        assert!(is_api_server_default("failureThreshold", &json!(3)));
        assert!(!is_api_server_default("replicas", &json!(3)));
    }
}
