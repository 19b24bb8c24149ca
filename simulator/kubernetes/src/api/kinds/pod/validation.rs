//! Validates pod specs and pod updates. Errors are listed in the same order as by a real API server.

use std::collections::BTreeSet;

use serde_json::Value;

use super::placement;
use crate::api::{
    StatusCause,
    amounts::{container_totals, parse_resource_list},
    kinds::{array_items, check_not_negative, check_value_is_one_of},
    names, quantity,
};

const VALID_PORTS: std::ops::RangeInclusive<i64> = 1..=65535;
const PROBE_HANDLERS: [&str; 4] = ["exec", "httpGet", "tcpSocket", "grpc"];
const IMMUTABLE_SPEC_MESSAGE: &str = "pod updates may not change fields other than `spec.containers[*].image`,`spec.initContainers[*].image`,`spec.activeDeadlineSeconds`,`spec.tolerations` (only additions to existing tolerations),`spec.terminationGracePeriodSeconds` (allow it to be set to 1 if it was previously negative)";

/// Validates a pod. Unlike a template, a pod may not have spaces around an image.
pub(super) fn validate_pod(pod: &Value) -> Vec<StatusCause> {
    let mut causes = validate(&pod["spec"], "spec");
    for list in ["containers", "initContainers"] {
        for (index, container) in array_items(&pod["spec"][list]).enumerate() {
            if let Some(image) = container["image"].as_str().filter(|it| it.trim() != *it) {
                let why = "must not have leading or trailing whitespace";
                causes.push(StatusCause::invalid_string_value(
                    format!("spec.{list}[{index}].image"),
                    image,
                    why,
                ));
            }
        }
    }
    causes
}

/// Validates a pod spec. Errors name their fields under `field_path`, such as `spec.template.spec`.
pub(crate) fn validate(spec: &Value, field_path: &str) -> Vec<StatusCause> {
    let at = |field: &str| format!("{field_path}.{field}");
    let mut causes = Vec::new();
    let volumes = check_volumes_and_collect_names(spec, field_path, &mut causes);
    if array_items(&spec["containers"]).next().is_none() {
        causes.push(StatusCause::required(at("containers"), ""));
    }
    let mut seen = BTreeSet::new();
    for list in ["containers", "initContainers"] {
        for (index, container) in array_items(&spec[list]).enumerate() {
            let field_path = format!("{field_path}.{list}[{index}]");
            check_container(container, &field_path, &volumes, &mut seen, &mut causes);
            check_sleep_hooks(container, spec, &field_path, &mut causes);
        }
    }
    if spec["resources"].is_object() {
        check_pod_resources(spec, field_path, &mut causes);
    }
    let policies = ["Always", "OnFailure", "Never"];
    check_value_is_one_of(&spec["restartPolicy"], &at("restartPolicy"), &policies, &mut causes);
    let policies = ["ClusterFirstWithHostNet", "ClusterFirst", "Default", "None"];
    check_value_is_one_of(&spec["dnsPolicy"], &at("dnsPolicy"), &policies, &mut causes);
    for field in ["hostname", "subdomain"] {
        if let Some(name) = spec[field].as_str().filter(|name| !name.is_empty()) {
            check_dns_label(name, &at(field), &mut causes);
        }
    }
    causes
}

fn check_volumes_and_collect_names<'a>(
    spec: &'a Value,
    field_path: &str,
    causes: &mut Vec<StatusCause>,
) -> BTreeSet<&'a str> {
    let mut known = BTreeSet::new();
    for (index, volume) in array_items(&spec["volumes"]).enumerate() {
        let field_path = format!("{field_path}.volumes[{index}]");
        let fields = volume.as_object().into_iter().flatten();
        for (extra, _) in fields.filter(|(field, _)| *field != "name").skip(1) {
            let why = "may not specify more than 1 volume type";
            causes.push(StatusCause::forbidden(format!("{field_path}.{extra}"), why));
        }
        let name = volume["name"].as_str().unwrap_or_default();
        check_dns_label(name, &format!("{field_path}.name"), causes);
        if !known.insert(name) {
            causes.push(StatusCause::duplicate(format!("{field_path}.name"), format!("{name:?}")));
        }
    }
    known
}

fn check_dns_label(name: &str, field_path: &str, causes: &mut Vec<StatusCause>) {
    if name.is_empty() {
        causes.push(StatusCause::required(field_path, ""));
    } else if let Some(why) = names::check_dns_label(name) {
        causes.push(StatusCause::invalid_string_value(field_path, name, why));
    }
}

fn check_container<'a>(
    container: &'a Value,
    field_path: &str,
    volumes: &BTreeSet<&str>,
    seen_names: &mut BTreeSet<&'a str>,
    causes: &mut Vec<StatusCause>,
) {
    let name = container["name"].as_str().unwrap_or_default();
    check_dns_label(name, &format!("{field_path}.name"), causes);
    if !name.is_empty() && !seen_names.insert(name) {
        causes.push(StatusCause::duplicate(format!("{field_path}.name"), format!("{name:?}")));
    }
    if container["image"].as_str().is_none_or(str::is_empty) {
        causes.push(StatusCause::required(format!("{field_path}.image"), ""));
    }
    check_ports(container, field_path, causes);
    check_env_vars(container, field_path, causes);
    check_mounts(container, field_path, volumes, causes);
    check_resources(&container["resources"], field_path, causes);
    let (policy, policies) = (&container["imagePullPolicy"], ["Always", "IfNotPresent", "Never"]);
    check_value_is_one_of(policy, &format!("{field_path}.imagePullPolicy"), &policies, causes);
    for name in ["livenessProbe", "readinessProbe", "startupProbe"] {
        if container[name].is_object() {
            check_probe(&container[name], &format!("{field_path}.{name}"), name, causes);
        }
    }
}

fn check_sleep_hooks(
    container: &Value,
    spec: &Value,
    field_path: &str,
    causes: &mut Vec<StatusCause>,
) {
    let Some(grace) = spec["terminationGracePeriodSeconds"].as_i64() else { return };
    for hook in ["postStart", "preStop"] {
        let seconds = container["lifecycle"][hook]["sleep"]["seconds"].as_i64();
        if let Some(seconds) = seconds.filter(|it| !(0..=grace).contains(it)) {
            let why = format!(
                "must be non-negative and less than terminationGracePeriodSeconds ({grace})"
            );
            causes.push(StatusCause::invalid(
                format!("{field_path}.lifecycle.{hook}.sleep"),
                seconds,
                why,
            ));
        }
    }
}

fn check_pod_resources(spec: &Value, field_path: &str, causes: &mut Vec<StatusCause>) {
    check_resources(&spec["resources"], field_path, causes);
    let totals = container_totals(spec, "requests");
    for (name, request) in parse_resource_list(&spec["resources"]["requests"]) {
        if let Some(total) = totals.get(&name).filter(|it| **it > request) {
            let why =
                format!("must be greater than or equal to aggregate container requests of {total}");
            let at = format!("{field_path}.resources.requests[{name}]");
            causes.push(StatusCause::invalid_string_value(at, &request.to_string(), why));
        }
    }
}

/// Checks that requests and limits are not negative, and that no request exceeds its limit.
fn check_resources(resources: &Value, field_path: &str, causes: &mut Vec<StatusCause>) {
    let amount = |value: &Value| quantity::parse_quantity_as_nanos(value.as_str()?);
    for kind in ["limits", "requests"] {
        let amounts = resources[kind].as_object().into_iter().flatten();
        for (name, value) in amounts.filter(|(_, value)| amount(value) < Some(0)) {
            let at = format!("{field_path}.resources.{kind}[{name}]");
            causes.push(StatusCause::invalid(at, value, "must be greater than or equal to 0"));
        }
    }
    for (name, request) in resources["requests"].as_object().into_iter().flatten() {
        let limit = &resources["limits"][name];
        if let (Some(requested), Some(most)) = (amount(request), amount(limit))
            && requested > most
        {
            let limit = limit.as_str().unwrap_or_default();
            let why = format!("must be less than or equal to {name} limit of {limit}");
            let at = format!("{field_path}.resources.requests");
            causes.push(StatusCause::invalid(at, request, why));
        }
    }
}

fn check_ports(container: &Value, field_path: &str, causes: &mut Vec<StatusCause>) {
    let mut seen = BTreeSet::new();
    for (index, port) in array_items(&container["ports"]).enumerate() {
        let field_path = format!("{field_path}.ports[{index}]");
        if let Some(name) = port["name"].as_str().filter(|name| !name.is_empty())
            && !seen.insert(name)
        {
            causes.push(StatusCause::duplicate(format!("{field_path}.name"), format!("{name:?}")));
        }
        let number = port["containerPort"].as_i64().unwrap_or(0);
        if number == 0 {
            causes.push(StatusCause::required(format!("{field_path}.containerPort"), ""));
        } else if !VALID_PORTS.contains(&number) {
            let why = "must be between 1 and 65535, inclusive";
            causes.push(StatusCause::invalid(format!("{field_path}.containerPort"), number, why));
        }
    }
}

fn check_env_vars(container: &Value, field_path: &str, causes: &mut Vec<StatusCause>) {
    for (index, variable) in array_items(&container["env"]).enumerate() {
        let field_path = format!("{field_path}.env[{index}]");
        let name = variable["name"].as_str().unwrap_or_default();
        let printable = |c: char| (' '..='~').contains(&c) && c != '=';
        if name.is_empty() {
            causes.push(StatusCause::required(format!("{field_path}.name"), ""));
        } else if !name.chars().all(printable) {
            let why = "a valid environment variable name must consist only of printable ASCII characters other than '='";
            causes.push(StatusCause::invalid_string_value(format!("{field_path}.name"), name, why));
        }
        let valued = variable["value"].as_str().is_some_and(|value| !value.is_empty());
        if valued && variable["valueFrom"].is_object() {
            let why = "may not be specified when `value` is not empty";
            causes.push(StatusCause::invalid(format!("{field_path}.valueFrom"), "\"\"", why));
        }
    }
}

fn check_mounts(
    container: &Value,
    field_path: &str,
    volumes: &BTreeSet<&str>,
    causes: &mut Vec<StatusCause>,
) {
    let mut seen = BTreeSet::new();
    for (index, mount) in array_items(&container["volumeMounts"]).enumerate() {
        let at = |field: &str| format!("{field_path}.volumeMounts[{index}].{field}");
        let name = mount["name"].as_str().unwrap_or_default();
        if name.is_empty() {
            causes.push(StatusCause::required(at("name"), ""));
        } else if !volumes.contains(name) {
            let message = format!("Not found: {name:?}");
            causes.push(StatusCause::new("FieldValueNotFound", at("name"), message));
        }
        let path = mount["mountPath"].as_str().unwrap_or_default();
        if path.is_empty() {
            causes.push(StatusCause::required(at("mountPath"), ""));
        } else if !seen.insert(path) {
            causes.push(StatusCause::invalid_string_value(at("mountPath"), path, "must be unique"));
        }
    }
}

fn check_probe(probe: &Value, field_path: &str, probe_field: &str, causes: &mut Vec<StatusCause>) {
    if !PROBE_HANDLERS.iter().any(|handler| probe[*handler].is_object()) {
        causes.push(StatusCause::required(field_path, "must specify a handler type"));
    }
    let timings = [
        "initialDelaySeconds",
        "timeoutSeconds",
        "periodSeconds",
        "successThreshold",
        "failureThreshold",
    ];
    for field in timings {
        check_not_negative(&probe[field], &format!("{field_path}.{field}"), causes);
    }
    let successes = probe["successThreshold"].as_i64().unwrap_or(1);
    if probe_field != "readinessProbe" && successes != 1 {
        let at = format!("{field_path}.successThreshold");
        causes.push(StatusCause::invalid(at, successes, "must be 1"));
    }
}

/// Validates a pod update. Only images, tolerations and `activeDeadlineSeconds` may change.
pub(super) fn validate_update(pod: &Value, live: &Value) -> Vec<StatusCause> {
    let tolerations = check_tolerations_update(&pod["spec"], &live["spec"]);
    let immutable = (spec_with_mutable_fields_reverted(pod, live) != live["spec"])
        .then(|| immutable_spec_error(pod, live));
    let [new, old] = [pod, live].map(|it| &it["spec"]["activeDeadlineSeconds"]);
    let is_later = old.as_i64().is_some_and(|old| new.as_i64().is_some_and(|new| new > old));
    let why = "must be less than or equal to previous value";
    let deadline = is_later.then(|| StatusCause::invalid("spec.activeDeadlineSeconds", new, why));
    let is_gated = live["spec"]["schedulingGates"].is_array();
    let gated = is_gated.then(|| placement::check_gated_update(&pod["spec"], &live["spec"]));
    deadline
        .into_iter()
        .chain(tolerations)
        .chain(gated.into_iter().flatten())
        .chain(immutable)
        .collect()
}

/// Checks that an update only adds tolerations or changes their `tolerationSeconds`.
fn check_tolerations_update(spec: &Value, live: &Value) -> Option<StatusCause> {
    let identity = |toleration: &Value| {
        let mut identity = toleration.clone();
        if let Some(identity) = identity.as_object_mut() {
            identity.remove("tolerationSeconds");
        }
        identity
    };
    let kept = |before: &Value| {
        array_items(&spec["tolerations"]).any(|it| identity(it) == identity(before))
    };
    let why = "existing toleration can not be modified except its tolerationSeconds";
    let all_kept = array_items(&live["tolerations"]).all(kept);
    (!all_kept).then(|| StatusCause::forbidden("spec.tolerations", why))
}

fn immutable_spec_error(pod: &Value, live: &Value) -> StatusCause {
    let count = |pod: &Value, list: &str| pod["spec"][list].as_array().map_or(0, Vec::len);
    let mut lists = ["containers", "initContainers"].into_iter();
    if let Some(list) = lists.find(|list| count(pod, list) != count(live, list)) {
        let why = "pod updates may not add or remove containers";
        return StatusCause::forbidden(format!("spec.{list}"), why);
    }
    StatusCause::forbidden("spec", IMMUTABLE_SPEC_MESSAGE)
}

/// Returns the spec of the updated `pod`, with mutable fields such as images reset to their values in `live`.
///
/// If the result still differs from the spec of `live`, the update changed an immutable field.
fn spec_with_mutable_fields_reverted(pod: &Value, live: &Value) -> Value {
    let mut spec = pod["spec"].clone();
    for list in ["containers", "initContainers"] {
        let before = &live["spec"][list];
        let containers = spec.get_mut(list).and_then(Value::as_array_mut).into_iter().flatten();
        for (container, before) in containers.zip(array_items(before)) {
            if container["name"] == before["name"] && container["image"].is_string() {
                container["image"] = before["image"].clone();
            }
        }
    }
    if let Some(spec) = spec.as_object_mut() {
        let live = &live["spec"];
        // `check_gated_update` checks these fields, until the pod's last scheduling gate is removed.
        let is_gated = live["schedulingGates"].is_array();
        let keeps = |it: &str| pod["spec"]["affinity"][it] == live["affinity"][it];
        let gated: &[&str] = match is_gated && keeps("podAffinity") && keeps("podAntiAffinity") {
            true => &["schedulingGates", "nodeSelector", "affinity"],
            false => &[],
        };
        for field in ["activeDeadlineSeconds", "tolerations"].iter().chain(gated).copied() {
            crate::api::metadata::set_or_remove(spec, field, live.get(field).cloned());
        }
        // Go treats an absent list and an empty one as equal.
        spec.retain(|field, value| live.get(field).is_some() || *value != Value::Array(Vec::new()));
    }
    spec
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn validation_messages(spec: &Value) -> Vec<String> {
        let causes = validate(spec, "spec");
        causes.iter().map(|cause| format!("{}: {}", cause.field, cause.message)).collect()
    }

    #[test]
    fn errors_match_real_server_text_and_order() {
        let spec = json!({
            "restartPolicy": "Foo", "dnsPolicy": "Bar",
            "containers": [
                {
                    "name": "a", "image": "", "imagePullPolicy": "X",
                    "ports": [{"containerPort": 0}, {"containerPort": 70000, "name": "x"}, {"containerPort": 5, "name": "x"}],
                    "volumeMounts": [{"name": "z", "mountPath": "/a"}, {"name": "v", "mountPath": ""}],
                    "env": [{"name": "a=b"}, {"name": ""}],
                    "livenessProbe": {"periodSeconds": -1},
                },
                {"name": "a", "image": "x", "imagePullPolicy": "Always"},
            ],
            "volumes": [{"name": "v"}, {"name": "v", "emptyDir": {}, "secret": {}}],
        });
        assert_eq!(
            validation_messages(&spec),
            [
                "spec.volumes[1].secret: Forbidden: may not specify more than 1 volume type",
                "spec.volumes[1].name: Duplicate value: \"v\"",
                "spec.containers[0].image: Required value",
                "spec.containers[0].ports[0].containerPort: Required value",
                "spec.containers[0].ports[1].containerPort: Invalid value: 70000: must be between 1 and 65535, inclusive",
                "spec.containers[0].ports[2].name: Duplicate value: \"x\"",
                "spec.containers[0].env[0].name: Invalid value: \"a=b\": a valid environment variable name must consist only of printable ASCII characters other than '='",
                "spec.containers[0].env[1].name: Required value",
                "spec.containers[0].volumeMounts[0].name: Not found: \"z\"",
                "spec.containers[0].volumeMounts[1].mountPath: Required value",
                "spec.containers[0].imagePullPolicy: Unsupported value: \"X\": supported values: \"Always\", \"IfNotPresent\", \"Never\"",
                "spec.containers[0].livenessProbe: Required value: must specify a handler type",
                "spec.containers[0].livenessProbe.periodSeconds: Invalid value: -1: must be greater than or equal to 0",
                "spec.containers[1].name: Duplicate value: \"a\"",
                "spec.restartPolicy: Unsupported value: \"Foo\": supported values: \"Always\", \"OnFailure\", \"Never\"",
                "spec.dnsPolicy: Unsupported value: \"Bar\": supported values: \"ClusterFirstWithHostNet\", \"ClusterFirst\", \"Default\", \"None\"",
            ]
        );
    }

    #[test]
    fn a_pod_may_change_its_image_and_add_tolerations_only() {
        let live = json!({"spec": {"containers": [{"name": "a", "image": "x"}], "tolerations": [{"key": "k"}]}});
        let with = |change: &dyn Fn(&mut Value)| {
            let mut pod = live.clone();
            change(&mut pod["spec"]);
            validate_update(&pod, &live).is_empty()
        };
        assert!(with(&|spec| spec["containers"][0]["image"] = "y".into()));
        assert!(with(&|spec| spec["tolerations"] = json!([{"key": "k"}, {"key": "l"}])));
        assert!(!with(&|spec| spec["tolerations"] = json!([])));
        assert!(!with(&|spec| spec["hostname"] = "h".into()));
        assert!(!with(&|spec| spec["containers"][0]["command"] = json!(["x"])));
    }
}
