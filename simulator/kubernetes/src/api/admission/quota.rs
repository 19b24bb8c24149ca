//! The ResourceQuota admission plugin. Rejects a write that would exceed a quota, and otherwise raises the quota's
//! `status.used`. After deletions, the quota controller lowers that usage again.
//!
//! Invariants: a quota is not enforced until its status is populated.

use std::{collections::BTreeMap, sync::Arc};

use serde_json::{Value, json};

use super::usage;
use crate::{
    api::{
        ApiError, ApiResult, ApiServer, Resource,
        amounts::{ResourceAmounts, all_containers, parse_resource_list},
        quantity::ParsedQuantity,
        resource::{PODS, RESOURCE_QUOTAS},
        write_options::WriteContext,
    },
    object::Meta,
};

/// The ResourceQuota keys that make a request or limit mandatory. For example, with a quota on `limits.cpu`, every
/// container must set a CPU limit.
const COMPUTE_QUOTA_KEYS: [&str; 6] =
    ["cpu", "memory", "limits.cpu", "limits.memory", "requests.cpu", "requests.memory"];

impl ApiServer {
    /// Adds a new or changed object's resources to the usage of its namespace's quotas. Fails if a quota is exceeded.
    pub(super) fn add_object_usage_to_quotas(
        &mut self,
        writer: &WriteContext,
        resource: &Resource,
        object: &Value,
        live: Option<&Value>,
    ) -> ApiResult<()> {
        let namespace = object.namespace();
        let quotas: Vec<Arc<Value>> =
            self.store.list(&RESOURCE_QUOTAS.id, Some(namespace)).cloned().collect();
        if quotas.is_empty() {
            return Ok(());
        }
        let mut increase = usage::object_quota_usage(resource, object);
        let already_used = live.map(|live| usage::object_quota_usage(resource, live));
        for (name, amount) in already_used.unwrap_or_default() {
            let known = increase.entry(name).or_default();
            *known = known.minus(amount);
        }
        increase.retain(|_, amount| *amount > ParsedQuantity::default());
        let reject = |why: String| ApiError::forbidden(resource, object.name(), why);
        let mut charged = Vec::new();
        for quota in &quotas {
            if resource.id == PODS.id && live.is_none() {
                check_required_resources(quota, &object["spec"]).map_err(reject)?;
            }
            charged.extend(with_added_usage(quota, &increase).map_err(reject)?);
        }
        let manager = "kube-apiserver";
        let server = WriteContext {
            manager,
            tracked: false,
            patches: false,
            is_internal: true,
            ..writer.clone()
        };
        for quota in charged {
            self.update_object(&server, &RESOURCE_QUOTAS, "status", quota)?;
        }
        Ok(())
    }
}

/// Rejects a pod if any container omits a request or limit that the quota covers.
fn check_required_resources(quota: &Value, spec: &Value) -> Result<(), String> {
    let limited = parse_resource_list(&quota["status"]["hard"]);
    let mut missing: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for name in COMPUTE_QUOTA_KEYS.into_iter().filter(|name| limited.contains_key(*name)) {
        let (part, resource) = name.split_once('.').unwrap_or(("requests", name));
        for container in all_containers(spec) {
            if container["resources"][part].get(resource).is_none() {
                missing.entry(name).or_default().push(container.text("/name"));
            }
        }
    }
    if missing.is_empty() {
        return Ok(());
    }
    let describe = |(name, mut containers): (&str, Vec<&str>)| {
        containers.sort_unstable();
        format!("{name} for: {}", containers.join(","))
    };
    let parts: Vec<String> = missing.into_iter().map(describe).collect();
    Err(format!("failed quota: {}: must specify {}", quota.name(), parts.join("; ")))
}

/// Returns a copy of the ResourceQuota with `increase` added to `status.used`. Returns `None` if the quota limits none
/// of the resources in `increase`. Fails if the new usage would exceed a limit.
fn with_added_usage(quota: &Value, increase: &ResourceAmounts) -> Result<Option<Value>, String> {
    let hard = parse_resource_list(&quota["status"]["hard"]);
    let used = parse_resource_list(&quota["status"]["used"]);
    let counted: Vec<(&String, &ParsedQuantity)> =
        increase.iter().filter(|(name, _)| hard.contains_key(*name)).collect();
    if counted.is_empty() {
        return Ok(None);
    }
    let name = quota.name();
    let after = |name: &String, amount: &ParsedQuantity| {
        used.get(name).copied().unwrap_or_default().plus(*amount)
    };
    let over = counted.iter().filter(|(name, amount)| after(name, amount) > hard[*name]);
    let exceeded: Vec<&String> = over.map(|(name, _)| *name).collect();
    if !exceeded.is_empty() {
        let list = |amounts: &ResourceAmounts| {
            let amount = |name: &&String| amounts.get(*name).copied().unwrap_or_default();
            let parts = exceeded.iter().map(|name| format!("{name}={}", amount(name)));
            parts.collect::<Vec<_>>().join(",")
        };
        let (requested, used, hard) = (list(increase), list(&used), list(&hard));
        return Err(format!(
            "exceeded quota: {name}, requested: {requested}, used: {used}, limited: {hard}"
        ));
    }
    let mut charged = quota.clone();
    for (name, amount) in counted {
        charged["status"]["used"][name] = json!(after(name, amount).to_string());
    }
    Ok(Some(charged))
}
