//! The LimitRanger admission plugin: default resources for containers, and bounds for pods and PVCs.
//!
//! Invariants: defaults never override a container's own requests or limits.

use std::{cmp::Ordering, collections::BTreeMap};

use serde_json::{Map, Value};

use crate::{
    api::{
        ApiError, ApiResult, ApiServer, Resource,
        amounts::{ResourceAmounts, all_containers, effective_pod_resources, parse_resource_list},
        error::join_error_messages,
        metadata::ensure_object,
        quantity::ParsedQuantity,
        resource::LIMIT_RANGES,
    },
    object::Meta,
};

const LIMIT_RANGER_ANNOTATION: &str = "kubernetes.io/limit-ranger";

/// Applies the LimitRange defaults to a pod's containers and records them in an annotation.
pub(crate) fn apply_limit_defaults(api: &ApiServer, pod: &mut Value) {
    let (mut limits, mut requests) = (Map::new(), Map::new());
    for range in api.store.list(&LIMIT_RANGES.id, Some(pod.namespace())) {
        for limit in limits_of_type(range, "Container") {
            let given = |field: &str| limit[field].as_object().cloned().unwrap_or_default();
            // The first LimitRange that sets a default wins.
            for (name, amount) in given("default") {
                limits.entry(name).or_insert(amount);
            }
            for (name, amount) in given("defaultRequest") {
                requests.entry(name).or_insert(amount);
            }
        }
    }
    if limits.is_empty() && requests.is_empty() {
        return;
    }
    let parts = [("requests", "request", &requests), ("limits", "limit", &limits)];
    let mut applied = Vec::new();
    for (list, subject) in [("containers", "container"), ("initContainers", "init container")] {
        let containers = pod["spec"].get_mut(list).and_then(Value::as_array_mut);
        for container in containers.into_iter().flatten() {
            let subject = format!("{subject} {}", container["name"].as_str().unwrap_or_default());
            for (part, what, defaults) in parts {
                if defaults.is_empty() {
                    continue;
                }
                let set = add_missing_defaults(&mut container["resources"][part], defaults);
                if !set.is_empty() {
                    applied.push(format!("{} {what} for {subject}", set.join(", ")));
                }
            }
        }
    }
    if !applied.is_empty() {
        let text = format!("LimitRanger plugin set: {}", applied.join("; "));
        ensure_object(&mut pod["metadata"]["annotations"])
            .insert(LIMIT_RANGER_ANNOTATION.into(), text.into());
    }
}

/// Adds the entries of `defaults` that are missing from `amounts`, a container's requests or limits. Returns the names
/// of the added resources, such as `cpu`.
fn add_missing_defaults(amounts: &mut Value, defaults: &Map<String, Value>) -> Vec<String> {
    let missing = |name: &&String| amounts.get(name.as_str()).is_none();
    let missing: Vec<String> = defaults.keys().filter(missing).cloned().collect();
    for name in &missing {
        ensure_object(amounts).insert(name.clone(), defaults[name].clone());
    }
    missing
}

fn limits_of_type<'a>(range: &'a Value, kind: &'a str) -> impl Iterator<Item = &'a Value> {
    let limits = range["spec"]["limits"].as_array().into_iter().flatten();
    limits.filter(move |limit| limit["type"] == kind)
}

impl ApiServer {
    pub(super) fn check_limit_ranges(&self, resource: &Resource, object: &Value) -> ApiResult<()> {
        let Some(check) = resource.rules.limits else { return Ok(()) };
        for range in self.store.list(&LIMIT_RANGES.id, Some(object.namespace())) {
            let violations = check(range, &object["spec"]);
            if !violations.is_empty() {
                let why = join_error_messages(&violations);
                return Err(ApiError::forbidden(resource, object.name(), why));
            }
        }
        Ok(())
    }
}

pub(crate) fn pod_limit_range_violations(range: &Value, spec: &Value) -> Vec<String> {
    let mut violations = Vec::new();
    for limit in range["spec"]["limits"].as_array().into_iter().flatten() {
        let mut check = |requests: &ResourceAmounts, limits: &ResourceAmounts| {
            LimitRangeChecker { limit, requests, limits }.collect_violations(&mut violations);
        };
        match limit["type"].as_str() {
            Some("Container") => {
                for container in all_containers(spec) {
                    let amounts = |part: &str| parse_resource_list(&container["resources"][part]);
                    check(&amounts("requests"), &amounts("limits"));
                }
            }
            Some("Pod") => check(
                &effective_pod_resources(spec, "requests"),
                &effective_pod_resources(spec, "limits"),
            ),
            _ => {}
        }
    }
    violations
}

pub(crate) fn pvc_limit_range_violations(range: &Value, spec: &Value) -> Vec<String> {
    let requests = parse_resource_list(&spec["resources"]["requests"]);
    let mut violations = Vec::new();
    for limit in limits_of_type(range, "PersistentVolumeClaim") {
        // A PVC has no limits, so both bounds apply to its requests.
        LimitRangeChecker { limit, requests: &requests, limits: &requests }
            .collect_violations(&mut violations);
    }
    violations
}

struct LimitRangeChecker<'a> {
    limit: &'a Value,
    requests: &'a ResourceAmounts,
    limits: &'a ResourceAmounts,
}

impl LimitRangeChecker<'_> {
    fn collect_violations(&self, violations: &mut Vec<String>) {
        for (field, forbidden) in [("min", Ordering::Less), ("max", Ordering::Greater)] {
            for (name, bound) in parse_resource_list(&self.limit[field]) {
                violations.extend(self.find_violation(&name, bound, forbidden));
            }
        }
        if self.limit["maxLimitRequestRatio"].is_object() {
            let why =
                "not modelled: the simulator does not support maxLimitRequestRatio in a LimitRange";
            violations.push(why.to_owned());
        }
    }

    /// Checks the resource `name`, such as `cpu`, against one bound of a LimitRange. Returns a message on a violation.
    /// `forbidden` is `Less` for a minimum, which also requires a request, and `Greater` for a maximum, which requires
    /// a limit.
    fn find_violation(
        &self,
        name: &str,
        bound: ParsedQuantity,
        forbidden: Ordering,
    ) -> Option<String> {
        let (bound_name, required_field) =
            if forbidden.is_lt() { ("minimum", "request") } else { ("maximum", "limit") };
        let kind = self.limit["type"].as_str().unwrap_or_default();
        let rule = format!("{bound_name} {name} usage per {kind} is {bound}");
        let claim = kind == "PersistentVolumeClaim";
        let required_field = if claim { "request" } else { required_field };
        let known = BTreeMap::from([("request", self.requests), ("limit", self.limits)]);
        if !known[required_field].contains_key(name) {
            return Some(format!("{rule}.  No {required_field} is specified"));
        }
        let others = known.keys().filter(|other| **other != required_field && !claim);
        [&required_field].into_iter().chain(others).find_map(|what| {
            let amount: ParsedQuantity = *known[*what].get(name)?;
            (amount.cmp(&bound) == forbidden).then(|| format!("{rule}, but {what} is {amount}"))
        })
    }
}
