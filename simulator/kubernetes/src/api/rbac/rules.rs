//! Matches RBAC policy rules against requests, and finds the permissions that a set of rules lacks.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::{RequestAttributes, ResourceAttributes};

/// Returns the strings of a JSON array. A missing array is empty.
pub(crate) fn string_items(list: &Value) -> impl Iterator<Item = &str> + Clone {
    list.as_array().into_iter().flatten().filter_map(Value::as_str)
}

pub(super) fn rule_allows_request(rule: &Value, request: &RequestAttributes) -> bool {
    let lists =
        |field: &str, item: &str| string_items(&rule[field]).any(|it| it == "*" || it == item);
    match request {
        RequestAttributes::Resource(request) => {
            lists("apiGroups", &request.group)
                && lists("verbs", &request.verb)
                && string_items(&rule["resources"]).any(|it| matches_resource(it, request))
                && rule_covers_object_name(rule, &request.name)
        }
        RequestAttributes::NonResource { verb, path } => {
            let matches_path = |url: &str| {
                url == path || (url.ends_with('*') && path.starts_with(url.trim_end_matches('*')))
            };
            lists("verbs", verb) && string_items(&rule["nonResourceURLs"]).any(matches_path)
        }
    }
}

/// Whether `pattern`, an entry in an RBAC rule's `resources`, matches the request.
///
/// `*/scale` matches the `scale` subresource of any resource. The `*` in `pods/*` is not a wildcard.
fn matches_resource(pattern: &str, request: &ResourceAttributes) -> bool {
    match pattern.split_once('/') {
        // An access review may name the subresource as part of the resource.
        _ if request.subresource.is_empty() => pattern == "*" || pattern == request.resource,
        None => pattern == "*",
        Some((resource, subresource)) => {
            (resource == "*" || resource == request.resource) && subresource == request.subresource
        }
    }
}

fn rule_covers_object_name(rule: &Value, name: &str) -> bool {
    let mut names = string_items(&rule["resourceNames"]).peekable();
    names.peek().is_none() || names.any(|it| it == name)
}

/// Describes the permissions in `requested` that no rule in `held` grants, in kube-apiserver's format and order.
pub(super) fn missing_permissions(held: &[&Value], requested: &[&Value]) -> BTreeSet<String> {
    let mut missing = BTreeSet::new();
    let mut verbs_by_target: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for permission in requested.iter().flat_map(|rule| split_into_permissions(rule)) {
        if held.iter().any(|rule| rule_allows_request(rule, &permission)) {
            continue;
        }
        match permission {
            RequestAttributes::NonResource { verb, path } => {
                missing.insert(format!("{{NonResourceURLs:[{path:?}], Verbs:[{verb:?}]}}"));
            }
            RequestAttributes::Resource(it) => {
                let resource = it.resource_with_subresource();
                let mut target = format!("APIGroups:[{:?}], Resources:[{resource:?}]", it.group);
                if !it.name.is_empty() {
                    target = format!("{target}, ResourceNames:[{:?}]", it.name);
                }
                verbs_by_target.entry(target).or_default().push(it.verb);
            }
        }
    }
    let describe = |(target, verbs): (String, Vec<String>)| {
        format!("{{{target}, Verbs:{}}}", format_as_go_string_slice(&verbs))
    };
    missing.extend(verbs_by_target.into_iter().map(describe));
    missing
}

/// Formats a list as Go's `%q` does.
pub(super) fn format_as_go_string_slice(list: &[String]) -> String {
    let quoted: Vec<String> = list.iter().map(|item| format!("{item:?}")).collect();
    format!("[{}]", quoted.join(" "))
}

/// Splits an RBAC rule into single permissions, each with one verb and one resource or URL.
///
/// A wildcard stays one permission. The escalation check therefore lets a user grant `*` only if the user holds `*`.
fn split_into_permissions(rule: &Value) -> Vec<RequestAttributes> {
    let mut names: Vec<&str> = string_items(&rule["resourceNames"]).collect();
    if names.is_empty() {
        names.push("");
    }
    let mut permissions = Vec::new();
    for verb in string_items(&rule["verbs"]) {
        for group in string_items(&rule["apiGroups"]) {
            for resource in string_items(&rule["resources"]) {
                let (resource, subresource) = resource.split_once('/').unwrap_or((resource, ""));
                permissions.extend(names.iter().map(|name| {
                    RequestAttributes::Resource(ResourceAttributes {
                        verb: verb.to_owned(),
                        group: group.to_owned(),
                        resource: resource.to_owned(),
                        subresource: subresource.to_owned(),
                        namespace: String::new(),
                        name: (*name).to_owned(),
                    })
                }));
            }
        }
        permissions.extend(string_items(&rule["nonResourceURLs"]).map(|path| {
            RequestAttributes::NonResource { verb: verb.to_owned(), path: path.to_owned() }
        }));
    }
    permissions
}
