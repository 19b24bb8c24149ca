//! The Ingress and IngressClass kinds: the default class and validation.

use serde_json::Value;

use super::{
    KindDefinition, below_field, check_required, check_unchanged, discovered, ensure_object,
    object_field_mut, set_if_empty,
};
use crate::{
    api::{ApiResult, ApiServer, Resource, StatusCause, names},
    object::Meta,
};

pub(in crate::api) static INGRESSES: Resource = Resource::from_built_in_kind(&KindDefinition {
    missing_behavior: Some("route its traffic or give it an address"),
    generation: true,
    etcd_prefix: "ingress",
    admit: assign_default_class,
    validate,
    ..discovered::NETWORKING_V1_INGRESSES
});

pub(in crate::api) static INGRESS_CLASSES: Resource =
    Resource::from_built_in_kind(&KindDefinition {
        missing_behavior: Some("run an ingress controller"),
        generation: true,
        default: |class| {
            if let Some(parameters) =
                object_field_mut(ensure_object(&mut class["spec"]), "parameters")
            {
                set_if_empty(parameters, "scope", "Cluster");
            }
        },
        validate: |class| check_required(class, &["spec.controller"]),
        validate_update: |class, live| check_unchanged(class, live, &["spec.controller"]),
        ..discovered::NETWORKING_V1_INGRESSCLASSES
    });

const CLASS_ANNOTATION: &str = "kubernetes.io/ingress.class";

/// Gives an Ingress without a class the newest default class, as the DefaultIngressClass admission plugin does.
fn assign_default_class(api: &mut ApiServer, ingress: &mut Value) -> ApiResult {
    let mut classes = api.list(&INGRESS_CLASSES, None);
    classes
        .retain(|it| it.annotation("ingressclass.kubernetes.io/is-default-class") == Some("true"));
    let newest = classes.iter().rev().max_by_key(|it| it.created_at());
    if let (Some(class), None) = (newest, ingress.annotation(CLASS_ANNOTATION)) {
        set_if_empty(ensure_object(&mut ingress["spec"]), "ingressClassName", class.name());
    }
    Ok(())
}

fn validate(ingress: &Value) -> Vec<StatusCause> {
    let (spec, mut causes) = (&ingress["spec"], Vec::new());
    if spec["defaultBackend"].is_object() {
        causes
            .extend(below_field("spec.defaultBackend", validate_backend(&spec["defaultBackend"])));
    } else if spec["rules"].is_null() {
        let why = "either `defaultBackend` or `rules` must be specified";
        causes.push(StatusCause::invalid("spec", "null", why));
    }
    for (index, rule) in spec.items("/rules").iter().enumerate() {
        causes.extend(below_field(&format!("spec.rules[{index}]"), validate_rule(rule)));
    }
    // Only a new Ingress must not name two classes.
    if let Some(class) = ingress.annotation(CLASS_ANNOTATION)
        && spec["ingressClassName"].as_str().is_some_and(|it| it != class)
        && ingress.resource_version().is_empty()
    {
        let why = "must match `ingressClassName` when both are specified";
        causes.push(StatusCause::invalid_string_value(
            format!("annotations.{CLASS_ANNOTATION}"),
            class,
            why,
        ));
    }
    causes
}

fn validate_rule(rule: &Value) -> Vec<StatusCause> {
    let (host, mut causes) = (rule.text("/host"), Vec::new());
    let problem = names::find_host_name_problem(host.strip_prefix("*.").unwrap_or(host))
        .filter(|_| !host.is_empty());
    causes.extend(problem.map(|why| StatusCause::invalid_string_value("host", host, why)));
    if rule["http"].is_object() {
        causes.extend(check_required(rule, &["http.paths"]));
    }
    for (index, path) in rule.items("/http/paths").iter().enumerate() {
        let at = |field: &str| format!("http.paths[{index}].{field}");
        let text = path.text("/path");
        match path.text("/pathType") {
            "" => causes.push(StatusCause::required(at("pathType"), "pathType must be specified")),
            "ImplementationSpecific" if text.is_empty() => {}
            _ if text.starts_with('/') => {}
            _ => causes.push(StatusCause::invalid_string_value(
                at("path"),
                text,
                "must be an absolute path",
            )),
        }
        causes.extend(below_field(&at("backend"), validate_backend(&path["backend"])));
    }
    causes
}

fn validate_backend(backend: &Value) -> Vec<StatusCause> {
    let invalid = |why: &str| vec![StatusCause::invalid_string_value("", "", why)];
    let port = &backend["service"]["port"];
    match (backend["service"].is_object(), backend["resource"].is_object()) {
        (true, true) => invalid("cannot set both resource and service backends"),
        (false, false) => invalid("resource or service backend is required"),
        (false, true) => check_required(backend, &["resource.kind", "resource.name"]),
        _ if port["name"].is_string() && port["number"].is_number() => {
            invalid("cannot set both port name & port number")
        }
        _ if port["name"].is_null() && port["number"].is_null() => {
            vec![StatusCause::required("", "port name or number is required")]
        }
        (true, false) => check_required(backend, &["service.name"]),
    }
}
