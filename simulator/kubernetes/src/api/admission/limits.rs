//! The LimitRanger admission plugin: default resources for containers, and bounds for pods and PVCs.
//!
//! Invariants: defaults never override a container's own requests or limits.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use crate::{
    api::{
        ApiError, ApiServer, Resource,
        admission::usage::{Amounts, amounts, requests_of_pod},
        metadata::fields,
        quantity::Amount,
        resource::LIMIT_RANGES,
    },
    object::Meta,
};

const ANNOTATION: &str = "kubernetes.io/limit-ranger";

/// Applies the LimitRange defaults to a pod's containers and records them in an annotation.
pub(crate) fn fill_in(api: &ApiServer, pod: &mut Value) {
    let (mut limits, mut requests) = (Map::new(), Map::new());
    for range in api.store.list(&LIMIT_RANGES.id, Some(pod.namespace())) {
        for limit in limits_of(range, "Container") {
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
    let mut said = Vec::new();
    for (list, whom) in [("containers", "container"), ("initContainers", "init container")] {
        let containers = pod["spec"].get_mut(list).and_then(Value::as_array_mut);
        for container in containers.into_iter().flatten() {
            let whom = format!("{whom} {}", container["name"].as_str().unwrap_or_default());
            for (part, what, defaults) in
                [("requests", "request", &requests), ("limits", "limit", &limits)]
            {
                if defaults.is_empty() {
                    continue;
                }
                let set = complete(&mut container["resources"][part], defaults);
                if !set.is_empty() {
                    said.push(format!("{} {what} for {whom}", set.join(", ")));
                }
            }
        }
    }
    if !said.is_empty() {
        let text = format!("LimitRanger plugin set: {}", said.join("; "));
        fields(&mut pod["metadata"]["annotations"]).insert(ANNOTATION.into(), text.into());
    }
}

/// Adds the defaults that `given` lacks and returns their resource names.
fn complete(given: &mut Value, defaults: &Map<String, Value>) -> Vec<String> {
    let missing = |name: &&String| given.get(name.as_str()).is_none();
    let missing: Vec<String> = defaults.keys().filter(missing).cloned().collect();
    for name in &missing {
        fields(given).insert(name.clone(), defaults[name].clone());
    }
    missing
}

fn limits_of<'a>(range: &'a Value, kind: &'a str) -> impl Iterator<Item = &'a Value> {
    let limits = range["spec"]["limits"].as_array().into_iter().flatten();
    limits.filter(move |limit| limit["type"] == kind)
}

impl ApiServer {
    /// Rejects a pod or PVC whose resources are outside the namespace's LimitRanges.
    pub(super) fn check_limits(&self, r: &Resource, object: &Value) -> Result<(), ApiError> {
        let Some(check) = r.rules.limits else {
            return Ok(());
        };
        for range in self.store.list(&LIMIT_RANGES.id, Some(object.namespace())) {
            let wrong = check(range, &object["spec"]);
            let why = match wrong.as_slice() {
                [] => continue,
                [one] => one.clone(),
                many => format!("[{}]", many.join(", ")),
            };
            return Err(ApiError::forbidden(r, object.name(), why));
        }
        Ok(())
    }
}

pub(crate) fn check_pod(range: &Value, spec: &Value) -> Vec<String> {
    let mut wrong = Vec::new();
    for limit in range["spec"]["limits"].as_array().into_iter().flatten() {
        let mut check = |requests: &Amounts, limits: &Amounts| {
            Check { limit, requests, limits }.add_to(&mut wrong);
        };
        match limit["type"].as_str() {
            Some("Container") => {
                let lists = ["containers", "initContainers"].into_iter();
                for container in lists.flat_map(|list| spec[list].as_array().into_iter().flatten())
                {
                    let resources = &container["resources"];
                    check(&amounts(&resources["requests"]), &amounts(&resources["limits"]));
                }
            }
            Some("Pod") => {
                check(&requests_of_pod(spec, "requests"), &requests_of_pod(spec, "limits"))
            }
            _ => {}
        }
    }
    wrong
}

/// Returns a PVC's violations of a LimitRange. PVCs have only requests, no limits.
pub(crate) fn check_claim(range: &Value, spec: &Value) -> Vec<String> {
    let requests = amounts(&spec["resources"]["requests"]);
    let mut wrong = Vec::new();
    for limit in limits_of(range, "PersistentVolumeClaim") {
        Check { limit, requests: &requests, limits: &requests }.add_to(&mut wrong);
    }
    wrong
}

/// One LimitRange item, with the requests and limits to check against it.
struct Check<'a> {
    limit: &'a Value,
    requests: &'a Amounts,
    limits: &'a Amounts,
}

impl Check<'_> {
    fn add_to(&self, wrong: &mut Vec<String>) {
        for (name, least) in amounts(&self.limit["min"]) {
            let too_little = |amount: &Amount| *amount < least;
            wrong.extend(self.problem("minimum", &name, least, too_little, "request"));
        }
        for (name, most) in amounts(&self.limit["max"]) {
            let too_much = |amount: &Amount| *amount > most;
            wrong.extend(self.problem("maximum", &name, most, too_much, "limit"));
        }
        if self.limit["maxLimitRequestRatio"].is_object() {
            wrong.push("not modelled: maxLimitRequestRatio of a LimitRange".to_owned());
        }
    }

    /// Returns the violation message if resource `name` breaks a bound, or lacks the required request or limit
    /// (`must`).
    fn problem(
        &self,
        bound: &str,
        name: &str,
        enforced: Amount,
        breaks: impl Fn(&Amount) -> bool,
        must: &str,
    ) -> Option<String> {
        let kind = self.limit["type"].as_str().unwrap_or_default();
        let rule = format!("{bound} {name} usage per {kind} is {enforced}");
        let claim = kind == "PersistentVolumeClaim";
        let must = if claim { "request" } else { must };
        let known = BTreeMap::from([("request", self.requests), ("limit", self.limits)]);
        if !known[must].contains_key(name) {
            return Some(format!("{rule}.  No {must} is specified"));
        }
        let others = known.keys().filter(|other| **other != must && !claim);
        let broken = [&must].into_iter().chain(others).find_map(|what| {
            let amount = known[*what].get(name).filter(|amount| breaks(amount))?;
            Some((*what, *amount))
        });
        broken.map(|(what, amount)| format!("{rule}, but {what} is {amount}"))
    }
}
