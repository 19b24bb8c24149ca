//! The validation rules of the Go types that kinds embed, such as a container's port or a toleration.
//!
//! Each function checks only a value's own fields, and names them relative to that value. `field_types` finds the values.

use std::{collections::BTreeSet, net::IpAddr};

use serde_json::Value;

use super::{
    array_items, check_required, claim, metadata_validation::check_labels, pod::placement,
};
use crate::{
    api::{StatusCause, names},
    object::Meta,
};

type Causes = Vec<StatusCause>;

const HANDLERS: [&str; 5] = ["exec", "httpGet", "tcpSocket", "grpc", "sleep"];

pub(super) fn validate(type_name: &str, value: &Value) -> Causes {
    let required = |fields: &[&str]| check_required(value, fields);
    match type_name {
        "ConfigMapEnvSource" | "SecretEnvSource" => required(&["name"]),
        "ConfigMapKeySelector" | "SecretKeySelector" => {
            [check_text(value, "name", names::find_dns_subdomain_problem), required(&["key"])]
                .concat()
        }
        "ContainerPort" if value["name"].is_string() => {
            check_text(value, "name", find_port_name_problem)
        }
        "CustomResourceColumnDefinition" => check_printer_column(value),
        "EndpointAddress" => check_text(value, "ip", find_ip_problem),
        "EnvVarSource" if value.as_object().is_some_and(|it| it.is_empty()) => {
            let why = "must specify one of: `fieldRef`, `resourceFieldRef`, `configMapKeyRef` or `secretKeyRef`";
            vec![StatusCause::invalid_string_value("", "", why)]
        }
        "HostAlias" => [
            check_text(value, "ip", find_ip_problem),
            check_each_text(value, "hostnames", names::find_dns_subdomain_problem),
        ]
        .concat(),
        "HTTPGetAction" | "TCPSocketAction" => check_port(value, "port"),
        "IPBlock" => check_text(value, "cidr", find_cidr_problem),
        "IngressTLS" => check_each_text(value, "hosts", |host| {
            names::find_dns_subdomain_problem(host.strip_prefix("*.").unwrap_or(host))
        }),
        "LifecycleHandler" | "Probe" => check_one_handler(value),
        "NetworkPolicyPeer" if value.as_object().is_some_and(|it| it.is_empty()) => {
            vec![StatusCause::required("", "must specify a peer")]
        }
        "ObjectFieldSelector" => check_text(value, "fieldPath", find_field_path_problem),
        "PodDNSConfig" => check_each_text(value, "nameservers", find_ip_problem),
        "PodSecurityContext" | "SecurityContext" => check_security_context(value),
        "PodSpec" => check_pod_spec(value),
        "ResourceRequirements" => check_resource_names(value),
        "SeccompProfile" if value["type"] == "Localhost" && value["localhostProfile"].is_null() => {
            vec![StatusCause::required(
                "localhostProfile",
                "must be set when seccomp type is Localhost",
            )]
        }
        "ServicePort" => check_port(value, "targetPort"),
        _ => [validate_placement_type(type_name, value), validate_volume_type(type_name, value)]
            .concat(),
    }
}

fn validate_placement_type(type_name: &str, value: &Value) -> Causes {
    let required = |fields: &[&str]| check_required(value, fields);
    match type_name {
        "NodeSelector" if value["nodeSelectorTerms"].is_null() => {
            vec![StatusCause::required(
                "nodeSelectorTerms",
                "must have at least one node selector term",
            )]
        }
        "NodeSelectorRequirement" => placement::check_node_requirement(value),
        "PodAffinityTerm" if value["topologyKey"] == "" => {
            vec![StatusCause::required("topologyKey", "can not be empty")]
        }
        "PodAffinityTerm" => placement::check_label_keys(value),
        "PreferredSchedulingTerm" | "WeightedPodAffinityTerm" => {
            check_range(value, "weight", 1..=100, "must be in the range 1-100")
        }
        "Taint" => required(&["key", "effect"]),
        "Toleration" => check_toleration(value),
        "TopologySpreadConstraint" => {
            let skew = check_range(value, "maxSkew", 1..=i64::MAX, "must be greater than zero");
            [
                skew,
                required(&["topologyKey", "whenUnsatisfiable"]),
                placement::check_label_keys(value),
            ]
            .concat()
        }
        _ => Vec::new(),
    }
}

fn validate_volume_type(type_name: &str, value: &Value) -> Causes {
    let required = |fields: &[&str]| check_required(value, fields);
    match type_name {
        "CSIPersistentVolumeSource" => required(&["driver", "volumeHandle"]),
        "CSIVolumeSource" => [
            required(&["driver"]),
            check_text(value, "driver", |it| {
                names::find_dns_subdomain_problem(&it.to_ascii_lowercase())
            }),
        ]
        .concat(),
        "EphemeralVolumeSource" => required(&["volumeClaimTemplate"]),
        "NFSVolumeSource" => required(&["server", "path"]),
        "ServiceAccountTokenProjection" => check_range(
            value,
            "expirationSeconds",
            600..=i64::MAX,
            "may not specify a duration less than 10 minutes",
        ),
        "ConfigMapVolumeSource" => {
            [required(&["name"]), check_file_mode(value, "defaultMode")].concat()
        }
        "HostPathVolumeSource" | "LocalVolumeSource" => required(&["path"]),
        "KeyToPath" => [
            required(&["key", "path"]),
            check_relative_path(value, "path"),
            check_file_mode(value, "mode"),
        ]
        .concat(),
        "PersistentVolumeClaimSpec" => claim::validate_spec(value),
        "PersistentVolumeClaimVolumeSource" => required(&["claimName"]),
        "SecretVolumeSource" => {
            [required(&["secretName"]), check_file_mode(value, "defaultMode")].concat()
        }
        "VolumeMount" if value["subPath"].is_string() && value["subPathExpr"].is_string() => {
            let why = "subPathExpr and subPath are mutually exclusive";
            vec![StatusCause::invalid("subPathExpr", &value["subPathExpr"], why)]
        }
        "VolumeMount" => check_relative_path(value, "subPath"),
        _ => Vec::new(),
    }
}

fn check_text(value: &Value, field: &str, find_problem: impl Fn(&str) -> Option<String>) -> Causes {
    let text = value[field].as_str().unwrap_or_default();
    Vec::from_iter(
        find_problem(text).map(|why| StatusCause::invalid_string_value(field, text, why)),
    )
}

pub(super) fn check_each_text(
    value: &Value,
    field: &str,
    find_problem: impl Fn(&str) -> Option<String>,
) -> Causes {
    let check = |(index, item): (usize, &Value)| {
        Some(StatusCause::invalid(format!("{field}[{index}]"), item, find_problem(item.text(""))?))
    };
    array_items(&value[field]).enumerate().filter_map(check).collect()
}

fn check_range(
    value: &Value,
    field: &str,
    range: std::ops::RangeInclusive<i64>,
    why: &str,
) -> Causes {
    let outside = value[field].as_i64().filter(|it| !range.contains(it));
    Vec::from_iter(outside.map(|number| StatusCause::invalid(field, number, why)))
}

fn check_file_mode(value: &Value, field: &str) -> Causes {
    check_range(
        value,
        field,
        0..=0o777,
        "must be a number between 0 and 0777 (octal), both inclusive",
    )
}

fn check_relative_path(value: &Value, field: &str) -> Causes {
    check_text(value, field, |path| match path.split('/').any(|it| it == "..") {
        _ if path.starts_with('/') => Some("must be a relative path".to_owned()),
        true => Some("must not contain '..'".to_owned()),
        false => None,
    })
}

/// Checks a field that holds a port's number or its name.
fn check_port(value: &Value, field: &str) -> Causes {
    match &value[field] {
        Value::String(_) => check_text(value, field, find_port_name_problem),
        _ => check_range(value, field, 1..=65535, "must be between 1 and 65535, inclusive"),
    }
}

fn find_port_name_problem(name: &str) -> Option<String> {
    let problems = [
        (name.len() > 15, "must be no more than 15 characters"),
        (
            !name.bytes().all(|it| matches!(it, b'a'..=b'z' | b'0'..=b'9' | b'-')),
            "must contain only alpha-numeric characters (a-z, 0-9), and hyphens (-)",
        ),
        (!name.bytes().any(|it| it.is_ascii_lowercase()), "must contain at least one letter (a-z)"),
        (name.contains("--"), "must not contain consecutive hyphens"),
        (name.starts_with('-') || name.ends_with('-'), "must not begin or end with a hyphen"),
    ];
    problems.into_iter().find(|(applies, _)| *applies).map(|(_, why)| why.to_owned())
}

pub(super) fn find_ip_problem(text: &str) -> Option<String> {
    let why = "must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)";
    text.parse::<IpAddr>().is_err().then(|| why.to_owned())
}

pub(super) fn find_cidr_problem(text: &str) -> Option<String> {
    let is_valid = |(ip, length): (&str, &str)| {
        let longest = if ip.parse::<IpAddr>().ok()?.is_ipv4() { 32 } else { 128 };
        length.parse::<u8>().ok().filter(|it| *it <= longest)
    };
    let why = "must be a valid CIDR value, (e.g. 10.9.8.0/24 or 2001:db8::/64)";
    text.split_once('/').and_then(is_valid).is_none().then(|| why.to_owned())
}

fn find_field_path_problem(path: &str) -> Option<String> {
    let is_supported = matches!(
        path.split_once("['").map_or(path, |(map, _)| map).split_once('.').unwrap_or_default(),
        ("metadata", "annotations" | "labels" | "name" | "namespace" | "uid")
            | ("spec", "host" | "nodeName" | "serviceAccountName")
            | ("status", "hostIP" | "hostIPs" | "podIP" | "podIPs")
    );
    (!is_supported)
        .then(|| format!("error converting fieldPath: field label not supported: {path}"))
}

fn check_printer_column(column: &Value) -> Causes {
    let kinds = "boolean,date,integer,number,string";
    check_text(column, "type", |kind| {
        (!kinds.split(',').any(|it| it == kind)).then(|| format!("must be one of {kinds}"))
    })
}

fn check_one_handler(value: &Value) -> Causes {
    match HANDLERS.into_iter().filter(|it| value[it].is_object()).collect::<Vec<_>>()[..] {
        [] => vec![StatusCause::required("", "must specify a handler type")],
        [_] => Vec::new(),
        [_, second, ..] => {
            vec![StatusCause::forbidden(second, "may not specify more than 1 handler type")]
        }
    }
}

fn check_security_context(context: &Value) -> Causes {
    let why = "must be between 0 and 2147483647, inclusive";
    let mut causes = ["fsGroup", "runAsUser", "runAsGroup"]
        .map(|it| check_range(context, it, 0..=i32::MAX.into(), why))
        .concat();
    if context["privileged"] == true && context["allowPrivilegeEscalation"] == false {
        let why = "cannot set `allowPrivilegeEscalation` to false and `privileged` to true";
        causes.push(StatusCause::invalid("", context, why));
    }
    causes
}

fn check_resource_names(resources: &Value) -> Causes {
    let mut causes = Vec::new();
    for list in ["limits", "requests"] {
        for name in resources[list].as_object().into_iter().flat_map(|it| it.keys()) {
            let is_standard = matches!(name.as_str(), "cpu" | "memory" | "ephemeral-storage");
            if !is_standard && !name.contains('/') && !name.starts_with("hugepages-") {
                let why = "must be a standard resource for containers";
                causes.push(StatusCause::invalid_string_value(
                    format!("{list}[{name}]"),
                    name,
                    why,
                ));
            } else if !is_standard
                && !name.contains("kubernetes.io/")
                && resources["limits"][name].is_null()
            {
                causes.push(StatusCause::required(
                    "limits",
                    "Limit must be set for non overcommitable resources",
                ));
            }
        }
    }
    causes
}

fn check_toleration(toleration: &Value) -> Causes {
    let [key, operator, value, effect] =
        ["/key", "/operator", "/value", "/effect"].map(|it| toleration.text(it));
    let problems = [
        (
            key.is_empty() && operator != "Exists",
            "operator",
            operator,
            "operator must be Exists when `key` is empty, which means \"match all values and all keys\"",
        ),
        (
            toleration["tolerationSeconds"].is_number() && effect != "NoExecute",
            "effect",
            effect,
            "effect must be 'NoExecute' when `tolerationSeconds` is set",
        ),
        (
            operator == "Exists" && !value.is_empty(),
            "operator",
            value,
            "value must be empty when `operator` is 'Exists'",
        ),
    ];
    let found = problems.into_iter().filter(|(applies, ..)| *applies);
    found
        .map(|(_, field, shown, why)| StatusCause::invalid_string_value(field, shown, why))
        .collect()
}

fn check_pod_spec(spec: &Value) -> Causes {
    let why = "must be between 1 and 2147483647, inclusive";
    let mut causes = check_range(spec, "activeDeadlineSeconds", 1..=i32::MAX.into(), why);
    check_labels(&spec["nodeSelector"], "nodeSelector", &mut causes);
    for field in ["serviceAccountName", "priorityClassName", "nodeName"]
        .into_iter()
        .filter(|it| spec[it].is_string())
    {
        causes.extend(check_text(spec, field, names::find_dns_subdomain_problem));
    }
    if spec["dnsPolicy"] == "None" && spec["dnsConfig"].is_null() {
        causes.push(StatusCause::required(
            "dnsConfig",
            "must provide `dnsConfig` when `dnsPolicy` is None",
        ));
    }
    for (index, container) in spec.items("/initContainers").iter().enumerate() {
        let fields = ["lifecycle", "livenessProbe", "readinessProbe", "startupProbe"].into_iter();
        let set =
            fields.filter(|it| container[it].is_object() && container["restartPolicy"] != "Always");
        let why = "may not be set for init containers without restartPolicy=Always";
        causes.extend(
            set.map(|field| {
                StatusCause::forbidden(format!("initContainers[{index}].{field}"), why)
            }),
        );
    }
    causes.extend(placement::check_spread_constraints_differ(spec));
    causes.extend(check_host_ports(spec));
    causes
}

fn check_host_ports(spec: &Value) -> Causes {
    let (mut host_ports, mut causes) = (BTreeSet::new(), Vec::new());
    for (container, ports) in
        spec.items("/containers").iter().map(|it| it.items("/ports")).enumerate()
    {
        for (index, port) in ports.iter().enumerate().filter(|(_, it)| it["hostPort"].is_number()) {
            let key =
                format!("{}/{}/{}", port.text("/protocol"), port.text("/hostIP"), port["hostPort"]);
            let at = format!("containers[{container}].ports[{index}].hostPort");
            if !host_ports.insert(key.clone()) {
                causes.push(StatusCause::duplicate(at, format!("{key:?}")));
            } else if spec["hostNetwork"] == true && port["hostPort"] != port["containerPort"] {
                let why = "must match `containerPort` when `hostNetwork` is true";
                causes.push(StatusCause::invalid(at, &port["hostPort"], why));
            }
        }
    }
    causes
}
