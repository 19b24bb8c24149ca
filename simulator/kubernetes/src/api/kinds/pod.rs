//! The Pod kind: admission, pod IPs, grace period, QoS class and quota usage.

mod columns;
pub(super) mod defaults;
pub(super) mod placement;
mod token;
pub(super) mod validation;

use serde_json::{Map, Value, json};

use super::{
    KindDefinition, array_items, discovered, ensure_object, set_if_empty,
    stored_only::RUNTIME_CLASSES, warnings,
};
use crate::{
    api::{
        AdmissionPlugin, ApiError, ApiResult, ApiServer, Resource, StatusCause,
        admission::{limits, priority},
        amounts::{self, ResourceAmounts, all_containers, effective_pod_resources},
        quantity,
        resource::SERVICE_ACCOUNTS,
    },
    object::Meta,
};

pub static PODS: Resource = Resource::from_built_in_kind(&KindDefinition {
    generation: true,
    returns_deleted: true,
    default: |pod| {
        defaults::set_pod_defaults(pod);
        sync_pod_ips(pod);
    },
    admit: admit_pod,
    prepare_create,
    prepare_status: |pod, live| {
        set_if_empty(ensure_object(&mut pod["status"]), "qosClass", qos_class(&live["spec"]))
    },
    validate: validation::validate_pod,
    validate_status,
    validate_update: validation::validate_update,
    complete: |pod| add_default_tolerations(ensure_object(&mut pod["spec"])),
    warn: warnings::pod_warnings,
    limits: Some(limits::pod_limit_range_violations),
    uses: quota_usage,
    grace: Some(grace_period_seconds),
    selectable: &[
        "spec.nodeName",
        "spec.restartPolicy",
        "spec.schedulerName",
        "spec.serviceAccountName",
        "spec.hostNetwork",
        "status.phase",
        "status.podIP",
        "status.nominatedNodeName",
    ],
    columns: columns::COLUMNS,
    cells: columns::table_cells,
    ..discovered::CORE_V1_PODS
});

/// The taints of a not-ready or unreachable node. Pods get a default toleration of five minutes for each.
const NODE_FAILURE_TAINTS: [&str; 2] =
    ["node.kubernetes.io/not-ready", "node.kubernetes.io/unreachable"];
const DEFAULT_TOLERATION_SECONDS: i64 = 300;

fn prepare_create(pod: &mut Value) {
    placement::merge_label_keys(pod);
    pod["status"] = json!({"phase": "Pending", "qosClass": qos_class(&pod["spec"])});
    if pod["spec"]["schedulingGates"].is_array() {
        pod["status"]["conditions"] = json!([{
            "type": "PodScheduled", "status": "False", "reason": "SchedulingGated",
            "message": "Scheduling is blocked due to non-empty scheduling gates",
            "lastTransitionTime": pod["metadata"]["creationTimestamp"],
        }]);
    }
}

/// Runs mutating admission on a new pod: LimitRange defaults, ServiceAccount, priority, default tolerations and sidecar
/// injection.
fn admit_pod(api: &mut ApiServer, pod: &mut Value) -> ApiResult<()> {
    limits::apply_limit_defaults(api, pod);
    if api.is_enabled(AdmissionPlugin::ServiceAccount) {
        admit_service_account(api, pod)?;
    }
    priority::resolve_pod_priority(api, &PODS, pod)?;
    add_default_tolerations(ensure_object(&mut pod["spec"]));
    if let Some(class) = pod["spec"]["runtimeClassName"].as_str()
        && api.get(&RUNTIME_CLASSES, "", class).is_none()
    {
        return Err(ApiError::forbidden(
            &PODS,
            pod.name(),
            format!("pod rejected: RuntimeClass {class:?} not found"),
        ));
    }
    api.inject_sidecar(pod);
    Ok(())
}

/// Rejects a pod whose ServiceAccount does not exist, and mounts the account's token.
fn admit_service_account(api: &mut ApiServer, pod: &mut Value) -> ApiResult<()> {
    let (namespace, name) = (pod.namespace().to_owned(), pod.name().to_owned());
    let spec = ensure_object(&mut pod["spec"]);
    set_if_empty(spec, "serviceAccountName", "default");
    let account = spec["serviceAccountName"].clone();
    set_if_empty(spec, "serviceAccount", account.clone());
    let account = account.as_str().unwrap_or_default();
    let Some(found) = api.get(&SERVICE_ACCOUNTS, &namespace, account) else {
        let why = format!(
            "error looking up service account {namespace}/{account}: serviceaccount {account:?} not found"
        );
        return Err(ApiError::forbidden(&PODS, &name, why));
    };
    let own = spec.get("automountServiceAccountToken").and_then(Value::as_bool);
    let of_account = || found["automountServiceAccountToken"].as_bool();
    if own.or_else(of_account).unwrap_or(true) {
        token::mount_token_volume(spec, &mut api.rng);
    }
    Ok(())
}

/// Adds the default tolerations for not-ready and unreachable nodes, unless the pod already tolerates those taints.
fn add_default_tolerations(spec: &mut Map<String, Value>) {
    let tolerations = spec.entry("tolerations").or_insert_with(|| json!([]));
    let Value::Array(tolerations) = tolerations else { return };
    for key in NODE_FAILURE_TAINTS {
        if !tolerations.iter().any(|toleration| tolerates_taint(toleration, key)) {
            tolerations.push(json!({
                "key": key, "operator": "Exists", "effect": "NoExecute",
                "tolerationSeconds": DEFAULT_TOLERATION_SECONDS,
            }));
        }
    }
}

fn tolerates_taint(toleration: &Value, key: &str) -> bool {
    let text = |field: &str| toleration[field].as_str().unwrap_or_default();
    (text("key").is_empty() || text("key") == key) && matches!(text("effect"), "" | "NoExecute")
}

/// Makes `podIP` equal the first entry of `podIPs`. If one field is missing, it is filled in from the other. If they
/// differ, `podIPs` is overwritten, as in Kubernetes' `Convert_v1_PodStatus_To_core_PodStatus`.
fn sync_pod_ips(pod: &mut Value) {
    let Some(status) = pod.get_mut("status").and_then(Value::as_object_mut) else { return };
    let text = |value: Option<&Value>| value.and_then(Value::as_str).map(str::to_owned);
    let one = text(status.get("podIP")).filter(|it| !it.is_empty());
    let first = text(status.get("podIPs").map(|all| &all[0]["ip"]));
    match (one, first) {
        (Some(one), first) if first.as_ref() != Some(&one) => {
            status.insert("podIPs".into(), json!([{"ip": one}]));
        }
        (None, Some(first)) => {
            status.insert("podIP".into(), first.into());
        }
        _ => {}
    }
}

pub(crate) fn qos_class(spec: &Value) -> &'static str {
    let mut any = false;
    let mut guaranteed = true;
    // The resources of the whole pod take precedence.
    let has_own = spec["resources"].is_object();
    for container in all_containers(spec).filter(|_| !has_own).chain(has_own.then_some(spec)) {
        for name in ["cpu", "memory"] {
            let amount = |list: &str| {
                let text = container["resources"][list][name].as_str();
                text.and_then(quantity::parse_quantity_as_nanos).filter(|amount| *amount > 0)
            };
            let (request, limit) = (amount("requests"), amount("limits"));
            any |= request.is_some() || limit.is_some();
            guaranteed &= limit.is_some() && (request.is_none() || request == limit);
        }
    }
    match (any, guaranteed) {
        (false, _) => "BestEffort",
        (true, true) => "Guaranteed",
        (true, false) => "Burstable",
    }
}

fn validate_status(pod: &Value) -> Vec<StatusCause> {
    let why = "must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)";
    let ips = array_items(&pod["status"]["podIPs"]).map(|it| it.text("/ip")).enumerate();
    let bad = ips.filter(|(_, ip)| ip.parse::<std::net::IpAddr>().is_err());
    bad.map(|(i, ip)| StatusCause::invalid_string_value(format!("status.podIPs[{i}]"), ip, why))
        .collect()
}

/// Returns a pod's deletion grace period in seconds, which is 0 if it is unscheduled or has terminated.
fn grace_period_seconds(pod: &Value, requested: Option<i64>) -> i64 {
    let unbound = pod["spec"]["nodeName"].as_str().is_none_or(str::is_empty);
    let ended = matches!(pod["status"]["phase"].as_str(), Some("Succeeded" | "Failed"));
    if unbound || ended {
        return 0;
    }
    let own = pod["spec"]["terminationGracePeriodSeconds"].as_i64().unwrap_or(30);
    let grace = requested.unwrap_or(own);
    if grace < 0 { 1 } else { grace }
}

fn quota_usage(pod: &Value) -> ResourceAmounts {
    if matches!(pod["status"]["phase"].as_str(), Some("Succeeded" | "Failed")) {
        return ResourceAmounts::new();
    }
    let mut used = amounts::quota_usage_of_one_object("pods");
    for (name, amount) in effective_pod_resources(&pod["spec"], "requests") {
        used.insert(format!("requests.{name}"), amount);
        if matches!(name.as_str(), "cpu" | "memory" | "ephemeral-storage") {
            used.insert(name, amount);
        }
    }
    for (name, amount) in effective_pod_resources(&pod["spec"], "limits") {
        used.insert(format!("limits.{name}"), amount);
    }
    used
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn qos_class_follows_requests_and_limits() {
        let spec = |resources: Value| json!({"containers": [{"resources": resources}]});
        let limits = json!({"cpu": "1", "memory": "1Gi"});
        for (resources, expected) in [
            (json!({}), "BestEffort"),
            (json!({"requests": {"cpu": "1"}}), "Burstable"),
            (json!({"limits": limits}), "Guaranteed"),
            (json!({"limits": limits, "requests": {"cpu": "1000m"}}), "Guaranteed"),
            (json!({"limits": limits, "requests": {"cpu": "1m"}}), "Burstable"),
        ] {
            assert_eq!(qos_class(&spec(resources.clone())), expected, "{resources}");
        }
    }
}
