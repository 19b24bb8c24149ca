//! Validates Services.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::{is_reachable_from_outside, needs_health_check};
use crate::{
    api::{
        StatusCause,
        kinds::{
            array_items, below_field, check_value_is_one_of,
            metadata_validation::check_labels,
            type_rules::{check_each_text, find_cidr_problem, find_ip_problem},
        },
        names,
    },
    object::Meta,
};

const SERVICE_TYPES: [&str; 4] = ["ClusterIP", "ExternalName", "LoadBalancer", "NodePort"];

pub(super) fn validate(service: &Value) -> Vec<StatusCause> {
    let spec = &service["spec"];
    let kind = spec["type"].as_str().unwrap_or_default();
    let mut causes = Vec::new();
    let ports: Vec<&Value> = array_items(&spec["ports"]).collect();
    let headless = spec["clusterIP"] == "None";
    if ports.is_empty() && !headless && kind != "ExternalName" {
        causes.push(StatusCause::required("spec.ports", ""));
    }
    let mut seen = BTreeSet::new();
    for (index, port) in ports.iter().enumerate() {
        let at = format!("spec.ports[{index}]");
        check_port(port, &at, ports.len() > 1, &mut causes);
        let name = port["name"].as_str().unwrap_or_default();
        if !name.is_empty() && !seen.insert(name) {
            causes.push(StatusCause::duplicate(format!("{at}.name"), format!("{name:?}")));
        }
    }
    let (affinity, affinities) = (&spec["sessionAffinity"], ["ClientIP", "None"]);
    check_value_is_one_of(affinity, "spec.sessionAffinity", &affinities, &mut causes);
    check_value_is_one_of(&spec["type"], "spec.type", &SERVICE_TYPES, &mut causes);
    if kind == "ExternalName" && spec["externalName"].as_str().is_none_or(str::is_empty) {
        causes.push(StatusCause::required("spec.externalName", ""));
    }
    check_labels(&spec["selector"], "spec.selector", &mut causes);
    check_ports_differ(&ports, &mut causes);
    check_fields_fit_type(spec, &mut causes);
    check_addresses(spec, &mut causes);
    causes
}

fn check_port(port: &Value, field_path: &str, requires_name: bool, causes: &mut Vec<StatusCause>) {
    let name = port["name"].as_str().unwrap_or_default();
    if name.is_empty() && requires_name {
        causes.push(StatusCause::required(format!("{field_path}.name"), ""));
    } else if let Some(why) = names::check_dns_label(name).filter(|_| !name.is_empty()) {
        causes.push(StatusCause::invalid_string_value(format!("{field_path}.name"), name, why));
    }
    for field in ["port", "targetPort"] {
        let number = if port[field].is_null() { Some(0) } else { port[field].as_i64() };
        if let Some(number) = number.filter(|number| !(1..=65535).contains(number)) {
            let why = "must be between 1 and 65535, inclusive";
            causes.push(StatusCause::invalid(format!("{field_path}.{field}"), number, why));
        }
    }
}

fn check_ports_differ(ports: &[&Value], causes: &mut Vec<StatusCause>) {
    let mut seen = BTreeSet::new();
    for (index, port) in ports.iter().enumerate() {
        let (protocol, number) = (&port["protocol"], &port["port"]);
        let key = format!(
            r#"{{"Name":"","Protocol":{protocol},"AppProtocol":null,"Port":{number},"TargetPort":0,"NodePort":0}}"#
        );
        if !seen.insert(key.clone()) {
            causes.push(StatusCause::duplicate(format!("spec.ports[{index}]"), key));
        }
    }
}

fn check_fields_fit_type(spec: &Value, causes: &mut Vec<StatusCause>) {
    let kind = spec.text("/type");
    if spec["clusterIP"] == "None" && matches!(kind, "LoadBalancer" | "NodePort") {
        let why = format!("may not be set to 'None' for {kind} services");
        causes.push(StatusCause::invalid_string_value("spec.clusterIPs[0]", "None", why));
    }
    for (index, port) in array_items(&spec["ports"]).enumerate() {
        if kind == "ClusterIP" && port["nodePort"].is_number() {
            causes.push(StatusCause::forbidden(
                format!("spec.ports[{index}].nodePort"),
                "may not be used when `type` is 'ClusterIP'",
            ));
        }
    }
    for (field, shown) in [
        ("loadBalancerSourceRanges", "LoadBalancerSourceRanges"),
        ("loadBalancerClass", "loadBalancerClass"),
    ] {
        if kind != "LoadBalancer" && !spec[field].is_null() {
            causes.push(StatusCause::forbidden(
                format!("spec.{shown}"),
                "may only be used when `type` is 'LoadBalancer'",
            ));
        }
    }
    if spec["healthCheckNodePort"].is_number() && !needs_health_check(spec) {
        let why =
            "may only be set when `type` is 'LoadBalancer' and `externalTrafficPolicy` is 'Local'";
        causes.push(StatusCause::invalid(
            "spec.healthCheckNodePort",
            &spec["healthCheckNodePort"],
            why,
        ));
    }
    if spec["externalTrafficPolicy"].is_string() && !is_reachable_from_outside(spec) {
        let why = "may only be set for externally-accessible services";
        causes.push(StatusCause::invalid(
            "spec.externalTrafficPolicy",
            &spec["externalTrafficPolicy"],
            why,
        ));
    }
}

fn check_addresses(spec: &Value, causes: &mut Vec<StatusCause>) {
    causes.extend(below_field("spec", check_each_text(spec, "externalIPs", find_ip_problem)));
    for (index, range) in array_items(&spec["loadBalancerSourceRanges"]).enumerate() {
        let at = format!("spec.LoadBalancerSourceRanges[{index}]");
        causes.extend(
            find_cidr_problem(range.text("").trim())
                .map(|why| StatusCause::invalid(at, range, why)),
        );
    }
    // Only a headless Service without a selector may name a family that the cluster lacks.
    if spec["type"] == "ExternalName" || (spec["clusterIP"] == "None" && spec["selector"].is_null())
    {
        return;
    }
    if spec["ipFamilyPolicy"] == "RequireDualStack" {
        let why = "this cluster is not configured for dual-stack services";
        causes.push(StatusCause::invalid("spec.ipFamilyPolicy", &spec["ipFamilyPolicy"], why));
    } else if let Some(index) = array_items(&spec["ipFamilies"]).position(|it| it == "IPv6") {
        causes.push(StatusCause::invalid_string_value(
            format!("spec.ipFamilies[{index}]"),
            "IPv6",
            "not configured on this cluster",
        ));
    }
}

pub(super) fn validate_status(service: &Value) -> Vec<StatusCause> {
    let is_misused = service["spec"]["type"] != "LoadBalancer"
        && service["status"]["loadBalancer"]["ingress"].is_array();
    let why = "may only be used when `spec.type` is 'LoadBalancer'";
    if is_misused {
        return vec![StatusCause::forbidden("status.loadBalancer.ingress", why)];
    }
    let mut causes = Vec::new();
    for (index, address) in service.items("/status/loadBalancer/ingress").iter().enumerate() {
        let problems = [
            ("ip", address["ip"].as_str().and_then(find_ip_problem)),
            ("hostname", address["hostname"].as_str().and_then(names::find_host_name_problem)),
        ];
        causes.extend(problems.into_iter().filter_map(|(field, why)| {
            let at = format!("status.loadBalancer.ingress[{index}].{field}");
            Some(StatusCause::invalid(at, &address[field], why?))
        }));
    }
    causes
}

pub(super) fn validate_update(service: &Value, live: &Value) -> Vec<StatusCause> {
    let types = [service, live].map(|it| it.text("/spec/type"));
    let (new, old) = (service.text("/spec/clusterIP"), live.text("/spec/clusterIP"));
    let (class, why) = (&service["spec"]["loadBalancerClass"], "may not change once set");
    let mut causes = Vec::new();
    if !types.contains(&"ExternalName") && !old.is_empty() && new != old {
        causes.push(StatusCause::invalid("spec.clusterIPs[0]", json!([new]), why));
    }
    if types == ["LoadBalancer"; 2] && *class != live["spec"]["loadBalancerClass"] {
        causes.push(StatusCause::invalid("spec.loadBalancerClass", class, why));
    }
    causes
}
