//! Changes single fields of a pod template that otherwise stays as it is, because a spec edit is postponed.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use sha1::{Digest, Sha1};

use super::{
    drift,
    placement::{PREFERRED_PLACE_ANNOTATION, PreferredPlace, remove_key, set_preferred_place},
    pod::{ETCD_CONTAINER, TEMPLATE_HASH_ANNOTATION},
    wal_commit::{AgentImage, set_wal_commit},
};
use crate::tls::hex;

/// A part of the pod template whose edit may let a pod start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum TemplateRepair {
    Affinity,
    NodeSelector,
    Tolerations,
    TopologySpread,
    Priority,
    Resources,
    Image,
    ImagePullSecrets,
    /// A higher quota, in bytes. It is in the configuration files, so only the template's hash changes.
    Quota(i64),
}

/// The variables that the operator derives from the resource limits.
const GO_LIMIT_VARIABLES: [&str; 2] = ["GOMEMLIMIT", "GOMAXPROCS"];

/// Separates the hash of a repaired template from the hash that it had before.
const REPAIR_SEPARATOR: char = '+';

impl TemplateRepair {
    /// Returns the field's name, and the object in the pod `spec` that has it.
    fn locate(self, spec: &mut Value) -> Option<(&'static str, &mut Value)> {
        let field = match self {
            Self::Affinity => "affinity",
            Self::NodeSelector => "nodeSelector",
            Self::Tolerations => "tolerations",
            Self::TopologySpread => "topologySpreadConstraints",
            Self::Priority => "priorityClassName",
            Self::ImagePullSecrets => "imagePullSecrets",
            Self::Quota(_) => return None,
            Self::Resources => return Some(("resources", etcd_container(spec)?)),
            Self::Image => return Some(("image", etcd_container(spec)?)),
        };
        Some((field, spec))
    }
}

fn etcd_container(spec: &mut Value) -> Option<&mut Value> {
    spec["containers"].as_array_mut()?.iter_mut().find(|it| it["name"] == ETCD_CONTAINER)
}

/// Returns the hash that a template had before any repair.
pub(crate) fn hash_before_repairs(hash: &str) -> &str {
    hash.split(REPAIR_SEPARATOR).next().unwrap_or(hash)
}

fn quota_repair_suffix(quota: i64) -> String {
    format!("{REPAIR_SEPARATOR}quota-{quota}")
}

pub(crate) fn has_quota_repair(hash: &str, quota: i64) -> bool {
    hash.ends_with(&quota_repair_suffix(quota))
}

/// Returns the `rendered` StatefulSet with the pod template of `live`, changed only by `repairs`, `place` and the init
/// container of a recovery. Returns `None` if they change nothing.
pub(crate) fn with_kept_template(
    rendered: &Value,
    live: &Value,
    repairs: &BTreeSet<TemplateRepair>,
    place: &PreferredPlace,
    wal_commit: Option<AgentImage<'_>>,
) -> Option<Value> {
    let mut set = rendered.clone();
    set["spec"]["template"] = live["spec"]["template"].clone();
    if let Some(terms) = live["metadata"]["annotations"].get(PREFERRED_PLACE_ANNOTATION) {
        set["metadata"]["annotations"][PREFERRED_PLACE_ANNOTATION] = terms.clone();
    }
    set_preferred_place(&mut set, &PreferredPlace::default());
    repair_template(
        &mut set["spec"]["template"],
        rendered["spec"]["template"]["spec"].clone(),
        repairs,
    );
    set_preferred_place(&mut set, place);
    set_wal_commit(&mut set, wal_commit);
    (set["spec"]["template"] != live["spec"]["template"]).then_some(set)
}

/// Copies the fields that differ from the pod spec `wanted`. The template then gets a new hash, which makes the broken
/// pod outdated, and which shows that the repair was made even if a webhook changes the fields again.
fn repair_template(template: &mut Value, mut wanted: Value, repairs: &BTreeSet<TemplateRepair>) {
    let (mut spec, mut copied) = (template["spec"].clone(), Vec::new());
    for repair in repairs {
        let Some(((field, to), (_, from))) =
            repair.locate(&mut spec).zip(repair.locate(&mut wanted))
        else {
            continue;
        };
        let only = |it: &Value| json!({field: it[field]});
        if drift::is_in_sync(&only(to), &only(from)) && drift::is_in_sync(&only(from), &only(to)) {
            continue;
        }
        match from.get(field) {
            Some(value) => to[field] = value.clone(),
            None => remove_key(to, field),
        }
        if *repair == TemplateRepair::Resources {
            copy_go_limits(from, to);
        }
        copied.push(only(from));
    }
    let digest = hex::encode(&Sha1::digest(json!(copied).to_string())[..4]);
    let hash = &mut template["metadata"]["annotations"][TEMPLATE_HASH_ANNOTATION];
    let old = hash.as_str().unwrap_or_default();
    let new = format!("{}{REPAIR_SEPARATOR}{digest}", hash_before_repairs(old));
    let is_repaired = !copied.is_empty() && !old.starts_with(&new);
    let mut new = if is_repaired { new } else { old.to_owned() };
    if let Some(TemplateRepair::Quota(quota)) = repairs.last()
        && !has_quota_repair(&new, *quota)
    {
        new += &quota_repair_suffix(*quota);
    }
    if new != old {
        *hash = json!(new);
    }
    if is_repaired {
        template["spec"] = spec;
    }
}

fn copy_go_limits(from: &Value, to: &mut Value) {
    let variables = |container: &Value, are_limits: bool| {
        let all = container["env"].as_array().cloned().unwrap_or_default().into_iter();
        all.filter(move |it| {
            GO_LIMIT_VARIABLES.iter().any(|name| it["name"] == *name) == are_limits
        })
    };
    to["env"] = variables(to, false).chain(variables(from, true)).collect();
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stateful_set(hash: &str, memory: &str, tolerations: Value) -> Value {
        let env =
            json!([{"name": "GOMEMLIMIT", "value": memory}, {"name": "OTHER", "value": hash}]);
        let etcd = json!({"name": ETCD_CONTAINER, "resources": {"limits": {"memory": memory}}, "env": env});
        let mut spec = json!({"containers": [etcd], "tolerations": tolerations});
        drift::remove_unset_fields(&mut spec);
        let metadata = json!({"annotations": {TEMPLATE_HASH_ANNOTATION: hash}});
        json!({"metadata": {"annotations": {}}, "spec": {"template": {"metadata": metadata, "spec": spec}}})
    }

    fn repaired(rendered: &Value, live: &Value, repair: TemplateRepair) -> Option<Value> {
        with_kept_template(rendered, live, &[repair].into(), &PreferredPlace::default(), None)
    }

    #[test]
    fn only_the_repair_is_copied_and_only_once() {
        let live = stateful_set("old", "64Gi", Value::Null);
        let rendered = stateful_set("new", "1Gi", json!([{"operator": "Exists"}]));
        let set = repaired(&rendered, &live, TemplateRepair::Resources).expect("a change");
        let text = set.to_string();
        assert!(
            !text.contains("64Gi") && !text.contains("Exists") && !text.contains("new"),
            "{text}"
        );
        assert!(text.contains("\"old+"), "{text}");
        assert_eq!(repaired(&rendered, &set, TemplateRepair::Resources), None);
        assert_eq!(repaired(&rendered, &live, TemplateRepair::NodeSelector), None);
    }

    #[test]
    fn adding_and_removing_a_field_are_both_repairs() {
        let without = stateful_set("a", "1Gi", Value::Null);
        let with = stateful_set("b", "1Gi", json!([{"operator": "Exists"}]));
        for (rendered, live) in [(&without, &with), (&with, &without)] {
            let set = repaired(rendered, live, TemplateRepair::Tolerations).expect("a change");
            let path = "/spec/template/spec/tolerations";
            assert_eq!(set.pointer(path), rendered.pointer(path));
        }
    }
}
