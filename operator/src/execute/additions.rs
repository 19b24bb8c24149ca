//! Removes fields and list items that were added manually to the pod template or to a Service's ports.
//!
//! Server-side apply removes only what it applied earlier and cannot declare a field absent (Kubernetes documentation,
//! "Server-Side Apply"), so these are removed with a merge patch. Fields added by the API server or by admission
//! webhooks are kept; a dry-run create identifies them. Metadata is ignored, because `kubectl rollout restart` and
//! other tools write annotations there.

use k8s_openapi::api::apps::v1::StatefulSet;
use kube::{
    ResourceExt,
    api::{Patch, PatchParams, PostParams},
};
use serde_json::{Map, Value, json};

use super::{Executor, WriteFailed};
use crate::{
    object::Namespaced,
    resources::{FIELD_MANAGER, drift, pod::TEMPLATE_HASH},
};

/// Defaults that the API server fills in. A default missing from this list only costs an unnecessary dry run.
const DEFAULTS: [(&str, &str); 14] = [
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

/// Returns the part of an object that only the operator may extend: the pod spec, or the ports of a Service.
fn part(object: &Value) -> Value {
    match &object["spec"]["template"]["spec"] {
        Value::Null => json!({"ports": object["spec"]["ports"]}),
        pod => pod.clone(),
    }
}

impl Executor<'_> {
    /// Removes manual additions from an object that otherwise matches `wanted`. Returns `true` if there is nothing to
    /// remove, or if a webhook adds them back.
    pub(super) async fn take_out_additions<K>(
        &self,
        live: &K,
        wanted: &Value,
    ) -> Result<bool, WriteFailed>
    where
        K: Namespaced,
    {
        let has = part(&json!(live));
        let (name, revision) = (live.name_any(), live.resource_version().unwrap_or_default());
        let object = format!("{} {name}", K::kind(&()));
        if !says_more(&has, &part(wanted))
            || self.memory.is_added_by_rule(self.cluster, &object, &has)
            || self.is_past::<K>(&name, &revision)
        {
            return Ok(true);
        }
        let Some(usual) = self.as_made::<K>(wanted).await.map(|made| part(&made)) else {
            return Ok(true);
        };
        let is_template = !wanted["spec"]["template"].is_null();
        // For Services, remove only extra ports: other controllers may add fields to the operator's ports.
        let without = if is_template { without_additions } else { drift::without_added_items };
        let Some(change) = change(&has, &without(&has, &usual)) else {
            return Ok(true);
        };
        if !self.is_latest().await? {
            return Ok(false);
        }
        let change = if is_template { json!({"template": {"spec": change}}) } else { change };
        let change = json!({
            "metadata": {"uid": live.uid(), "resourceVersion": revision},
            "spec": change,
        });
        let Ok(patched) = self.change::<K>(name, Patch::Merge, change, "the object").await? else {
            return Ok(false);
        };
        let patched = part(&json!(patched));
        self.note_taken_out(&has, &patched, is_template);
        // If the additions survived the patch, a webhook adds them on every write. Remember that to avoid a hot loop.
        let is_by_rule = without(&patched, &usual) != patched;
        if is_by_rule {
            self.memory.adds_by_rule(self.cluster, object, &patched);
        }
        Ok(is_by_rule)
    }

    /// Replaces the Service's ports or the template's containers with a merge patch. Needed after a port number was
    /// edited manually: an apply would keep that port and be rejected for its duplicate name.
    pub(super) async fn write_ports<K>(&self, live: &K, wanted: &Value) -> kube::Result<K>
    where
        K: Namespaced,
    {
        let change = match &wanted["spec"]["template"]["spec"]["containers"] {
            Value::Null => json!({"ports": wanted["spec"]["ports"]}),
            containers => json!({"template": {"spec": {"containers": containers}}}),
        };
        let patch = Patch::Merge(json!({"metadata": {"uid": live.uid()}, "spec": change}));
        let (name, params) = (live.name_any(), PatchParams::apply(FIELD_MANAGER));
        self.objects::<K>().patch(&name, &params, &patch).await
    }

    /// Records the `nodeSelector` keys that an apply removes, since it replaces the whole map. If the template hash is
    /// unchanged, those keys were added manually.
    pub(super) fn note_nodes(&self, live: &StatefulSet, wanted: &Value) {
        let live = json!(live);
        let hash = |set: &Value| {
            let annotations = &set["spec"]["template"]["metadata"]["annotations"];
            annotations[TEMPLATE_HASH].clone()
        };
        if hash(&live) == hash(wanted) {
            let nodes = |set: &Value| json!({"nodeSelector": part(set)["nodeSelector"]});
            self.note_taken_out(&nodes(&live), &nodes(wanted), true);
        }
    }

    fn note_taken_out(&self, before: &Value, now: &Value, is_template: bool) {
        let mut gone = Vec::new();
        removed(before, now, "", &mut gone);
        if is_template && !gone.is_empty() {
            // A cluster has one StatefulSet, changed once per reconcile, so the cell is set at most once.
            let _ = self.taken_out.set(gone);
        }
    }

    /// Returns the object as the API server would create it, using a dry run. `None` if the request fails.
    async fn as_made<K: Namespaced>(&self, wanted: &Value) -> Option<Value> {
        let mut another = wanted.clone();
        let metadata = another["metadata"].as_object_mut()?;
        let name = metadata.remove("name")?;
        metadata.insert("generateName".to_owned(), name);
        let another: K = serde_json::from_value(another).ok()?;
        let params = PostParams { dry_run: true, field_manager: Some(FIELD_MANAGER.to_owned()) };
        let made = self.objects::<K>().create(&params, &another).await;
        made.ok().map(|made| json!(made))
    }
}

/// Whether `has` contains fields or list items that are neither in `wanted` nor known defaults.
fn says_more(has: &Value, wanted: &Value) -> bool {
    match (has, wanted) {
        (Value::Object(has), Value::Object(wanted)) => has.iter().any(|(key, value)| match wanted
            .get(key)
            .filter(|wanted| !wanted.is_null())
        {
            Some(wanted) => says_more(value, wanted),
            None => !is_default(key, value),
        }),
        (Value::Array(has), Value::Array(wanted)) => {
            let mut pairs = has.iter().zip(wanted);
            has.len() > wanted.len() || pairs.any(|(has, wanted)| says_more(has, wanted))
        }
        _ => false,
    }
}

fn is_default(key: &str, value: &Value) -> bool {
    let text = value.to_string();
    DEFAULTS.iter().any(|(name, default)| *name == key && *default == text)
}

/// Returns `has` without the fields and keyed list items that `usual` lacks.
fn without_additions(has: &Value, usual: &Value) -> Value {
    match (has, usual) {
        (Value::Object(has), Value::Object(usual)) => {
            let kept = has.iter().filter_map(|(key, value)| {
                let usual = usual.get(key)?;
                let value = match drift::matched(key, value, usual) {
                    Some(pairs) => pairs
                        .into_iter()
                        .map(|(has, usual)| without_additions(has, usual))
                        .collect(),
                    None => without_additions(value, usual),
                };
                Some((key.clone(), value))
            });
            Value::Object(kept.collect())
        }
        (Value::Array(has), Value::Array(usual)) if has.len() == usual.len() => {
            let pairs = has.iter().zip(usual);
            pairs.map(|(has, usual)| without_additions(has, usual)).collect()
        }
        _ => has.clone(),
    }
}

/// Appends to `gone` the paths that are in `has` but not in `kept`, such as `tolerations` or
/// `containers.etcd.env.DEBUG`.
fn removed(has: &Value, kept: &Value, place: &str, gone: &mut Vec<String>) {
    let name = |item: &Value| {
        let keys = ["name", "mountPath", "ip", "containerPort", "topologyKey"];
        let key = keys.iter().find_map(|key| item.get(key));
        key.map(|key| key.as_str().map_or_else(|| key.to_string(), str::to_owned))
    };
    let mut compare = |key: &str, has: &Value, kept: Option<&Value>| {
        let place = format!("{place}{key}");
        match kept {
            Some(kept) => removed(has, kept, &format!("{place}."), gone),
            None => gone.push(place),
        }
    };
    match (has, kept) {
        (Value::Object(has), Value::Object(kept)) => {
            for (key, has) in has {
                compare(key, has, kept.get(key));
            }
        }
        (Value::Array(has), Value::Array(kept)) => {
            for item in has {
                let Some(key) = name(item) else { continue };
                let same = kept.iter().find(|it| name(it).as_ref() == Some(&key));
                compare(&key, item, same);
            }
        }
        _ => {}
    }
}

/// Returns the JSON merge patch (RFC 7386) from `from` to `to`, or `None` if they are equal. Lists are replaced whole.
fn change(from: &Value, to: &Value) -> Option<Value> {
    match (from, to) {
        _ if from == to => None,
        (Value::Object(from), Value::Object(to)) => {
            let changes = from.iter().filter_map(|(key, value)| {
                let change = match to.get(key) {
                    Some(to) => change(value, to)?,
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
    fn what_was_added_by_hand_is_removed_by_name_and_what_is_usual_stays() {
        let wanted = json!({"containers": [{"name": "etcd"}]});
        let usual = json!({
            "containers": [{"name": "etcd", "imagePullPolicy": "IfNotPresent"}, {"name": "proxy"}],
            "dnsPolicy": "ClusterFirst", "hostAliases": [{"ip": "10.0.0.1"}],
        });
        assert!(says_more(&usual, &wanted), "fields added by a webhook count as extra");
        assert_eq!(change(&usual, &without_additions(&usual, &usual)), None);
        let mut edited = usual.clone();
        edited["hostNetwork"] = json!(true);
        edited["containers"][0]["stdin"] = json!(true);
        let undone = change(&edited, &without_additions(&edited, &usual));
        let expected = json!({"hostNetwork": null, "containers": usual["containers"]});
        assert_eq!(undone, Some(expected));
        edited["containers"] =
            json!([{"name": "mine"}, edited["containers"][0], {"name": "proxy"}]);
        edited["containers"][1]["env"] = json!([{"name": "A"}]);
        let kept = without_additions(&edited, &usual);
        assert_eq!(kept, usual);
        let mut gone = Vec::new();
        removed(&edited, &kept, "", &mut gone);
        let all =
            ["containers.mine", "containers.etcd.env", "containers.etcd.stdin", "hostNetwork"];
        assert_eq!(gone, all);
    }

    #[test]
    fn the_usual_defaults_are_no_reason_to_ask() {
        let wanted = json!({"containers": [{"name": "etcd"}], "volumes": null});
        let mut has = json!({
            "containers": [{"name": "etcd", "terminationMessagePath": "/dev/termination-log"}],
            "restartPolicy": "Always", "schedulerName": "default-scheduler",
        });
        assert!(!says_more(&has, &wanted));
        has["schedulerName"] = json!("mine");
        assert!(says_more(&has, &wanted));
    }

    #[test]
    fn a_value_is_a_default_only_of_its_own_field() {
        assert!(is_default("failureThreshold", &json!(3)));
        assert!(!is_default("replicas", &json!(3)));
    }
}
