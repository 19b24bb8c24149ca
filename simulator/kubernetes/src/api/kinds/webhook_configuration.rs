//! The MutatingWebhookConfiguration and ValidatingWebhookConfiguration kinds. The `webhooks` module calls the webhooks.

use std::collections::BTreeSet;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::{
    JsonFields, KindDefinition, age, array_objects_mut, below_field, check_required, discovered,
    ensure_object, object_field_mut, set_if_empty,
};
use crate::{
    api::{Resource, StatusCause, names},
    object::Meta,
    schema::CelCondition,
};

pub(crate) static MUTATING_WEBHOOK_CONFIGURATIONS: Resource = Resource::from_built_in_kind(
    &configuration_kind(discovered::ADMISSIONREGISTRATION_V1_MUTATINGWEBHOOKCONFIGURATIONS),
);

pub(crate) static VALIDATING_WEBHOOK_CONFIGURATIONS: Resource = Resource::from_built_in_kind(
    &configuration_kind(discovered::ADMISSIONREGISTRATION_V1_VALIDATINGWEBHOOKCONFIGURATIONS),
);

const fn configuration_kind(discovered: KindDefinition) -> KindDefinition {
    KindDefinition {
        generation: true,
        unconditional_update: false,
        default: set_defaults,
        validate,
        columns: &[("Name", 0), ("Webhooks", 0), ("Age", 0)],
        cells: table_cells,
        ..discovered
    }
}

fn set_defaults(configuration: &mut Value) {
    let is_mutating = configuration["kind"] == *MUTATING_WEBHOOK_CONFIGURATIONS.kind;
    for webhook in array_objects_mut(ensure_object(configuration), "webhooks") {
        set_if_empty(webhook, "failurePolicy", "Fail");
        set_if_empty(webhook, "timeoutSeconds", 10);
        if is_mutating {
            set_if_empty(webhook, "reinvocationPolicy", "Never");
        }
        set_match_defaults(webhook, &["rules"]);
        set_client_config_defaults(webhook);
    }
}

/// Sets the defaults of the fields that select requests. `rule_lists` names the fields that hold rules.
pub(super) fn set_match_defaults(matcher: &mut JsonFields, rule_lists: &[&str]) {
    set_if_empty(matcher, "matchPolicy", "Equivalent");
    set_if_empty(matcher, "namespaceSelector", json!({}));
    set_if_empty(matcher, "objectSelector", json!({}));
    for list in rule_lists {
        array_objects_mut(matcher, list).for_each(|rule| set_if_empty(rule, "scope", "*"));
    }
}

pub(super) fn set_client_config_defaults(webhook: &mut JsonFields) {
    let config = object_field_mut(webhook, "clientConfig");
    if let Some(service) = config.and_then(|it| object_field_mut(it, "service")) {
        set_if_empty(service, "port", 443);
    }
}

fn validate(configuration: &Value) -> Vec<StatusCause> {
    let (mut causes, mut seen) = (Vec::new(), BTreeSet::new());
    for (index, webhook) in configuration.items("/webhooks").iter().enumerate() {
        let mut found = validate_webhook(webhook);
        if !seen.insert(webhook.text("/name")) {
            found.push(StatusCause::duplicate("name", &webhook["name"]));
        }
        causes.extend(below_field(&format!("webhooks[{index}]"), found));
    }
    causes
}

fn validate_webhook(webhook: &Value) -> Vec<StatusCause> {
    let (name, mut causes) = (webhook.text("/name"), check_required(webhook, &["name"]));
    let too_short = (name.split('.').count() < 3)
        .then(|| "should be a domain with at least three segments separated by dots".to_owned());
    let problem =
        names::find_dns_subdomain_problem(name).or(too_short).filter(|_| !name.is_empty());
    causes.extend(problem.map(|why| StatusCause::invalid_string_value("name", name, why)));
    for (index, rule) in webhook.items("/rules").iter().enumerate() {
        causes.extend(below_field(&format!("rules[{index}]"), validate_rule(rule)));
    }
    match webhook["sideEffects"].as_str() {
        None => causes
            .push(StatusCause::required("sideEffects", "must specify one of None, NoneOnDryRun")),
        Some("None" | "NoneOnDryRun") => {}
        Some(other) => {
            causes.push(StatusCause::unsupported("sideEffects", other, &["None", "NoneOnDryRun"]))
        }
    }
    let timeout = &webhook["timeoutSeconds"];
    if !(1..=30).contains(&timeout.as_i64().unwrap_or(0)) {
        let why = "the timeout value must be between 1 and 30 seconds";
        causes.push(StatusCause::invalid("timeoutSeconds", timeout, why));
    }
    causes.extend(validate_client_config(webhook));
    causes.extend(validate_path(webhook.text("/clientConfig/service/path")));
    for (index, condition) in webhook.items("/matchConditions").iter().enumerate() {
        if let Err(why) = CelCondition::compile(condition.text("/expression")) {
            let at = format!("matchConditions[{index}].expression");
            causes.push(StatusCause::invalid(at, &condition["expression"], why));
        }
    }
    causes.extend(validate_review_versions(webhook, "admissionReviewVersions"));
    causes
}

fn validate_rule(rule: &Value) -> Vec<StatusCause> {
    let mut causes = check_required(rule, &["operations", "apiGroups", "apiVersions", "resources"]);
    for (field, what) in
        [("operations", "operations"), ("apiGroups", "API groups"), ("apiVersions", "API versions")]
    {
        if rule[field].as_array().is_some_and(|it| it.len() > 1 && it.contains(&"*".into())) {
            let why = format!("if '*' is present, must not specify other {what}");
            causes.push(StatusCause::invalid(field, &rule[field], why));
        }
    }
    causes
}

fn validate_path(path: &str) -> Vec<StatusCause> {
    let segment_problem = |(index, segment)| match segment {
        "" => Some(format!("segment[{index}] may not be empty")),
        _ => {
            names::find_dns_subdomain_problem(segment).map(|why| format!("segment[{index}]: {why}"))
        }
    };
    let problems = match path.strip_prefix('/') {
        _ if path.is_empty() => Vec::new(),
        None => vec!["must start with a '/'".to_owned()],
        Some(rest) => rest.split_terminator('/').enumerate().filter_map(segment_problem).collect(),
    };
    let cause = |why| StatusCause::invalid_string_value("clientConfig.service.path", path, why);
    problems.into_iter().map(cause).collect()
}

pub(super) fn validate_review_versions(webhook: &Value, field: &str) -> Option<StatusCause> {
    let Some(versions) = webhook[field].as_array().filter(|it| !it.is_empty()) else {
        return Some(StatusCause::required(field, "must specify one of v1, v1beta1"));
    };
    let is_supported = versions.iter().any(|it| it == "v1" || it == "v1beta1");
    let why = "must include at least one of v1, v1beta1";
    (!is_supported).then(|| StatusCause::invalid(field, &webhook[field], why))
}

/// Validates the `clientConfig` of an admission or conversion webhook.
pub(super) fn validate_client_config(webhook: &Value) -> Vec<StatusCause> {
    let config = &webhook["clientConfig"];
    match (config["url"].as_str(), config["service"].is_object()) {
        (Some(url), false) => {
            Vec::from_iter(find_url_problem(url).map(|(part, why)| {
                StatusCause::invalid_string_value("clientConfig.url", part, why)
            }))
        }
        (None, true) => check_required(
            webhook,
            &["clientConfig.service.name", "clientConfig.service.namespace"],
        ),
        _ => {
            vec![StatusCause::required("clientConfig", "exactly one of url or service is required")]
        }
    }
}

/// Returns the part of a webhook's URL that is not allowed, and the reason.
fn find_url_problem(url: &str) -> Option<(&str, String)> {
    let form = "; desired format: https://host[/path]";
    let (scheme, rest) = url.split_once("://").unwrap_or_default();
    let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
    let after = |separator: char| rest.split_once(separator).map(|(_, it)| it);
    if scheme != "https" {
        Some((scheme, format!("'https' is the only allowed URL scheme{form}")))
    } else if authority.is_empty() {
        Some(("", format!("host must be specified{form}")))
    } else if let Some((user, _)) = authority.split_once('@') {
        Some((user, "user information is not permitted in the URL".to_owned()))
    } else if let Some(fragment) = after('#') {
        Some((fragment, "fragments are not permitted in the URL".to_owned()))
    } else {
        after('?').map(|query| (query, "query parameters are not permitted in the URL".to_owned()))
    }
}

fn table_cells(now: Timestamp, configuration: &Value) -> Vec<Value> {
    let count = configuration.items("/webhooks").len();
    vec![configuration.name().into(), count.into(), age::age_cell(now, configuration)]
}
