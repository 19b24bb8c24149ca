//! The Priority admission plugin, which resolves a pod's PriorityClass to a priority value.
//!
//! Invariants: a pod that names a missing PriorityClass is rejected.

use serde_json::Value;

use crate::{
    api::{
        ApiError, ApiResult, ApiServer, Resource, metadata::ensure_object,
        resource::PRIORITY_CLASSES,
    },
    object::Meta,
};

pub(crate) fn resolve_pod_priority(
    api: &ApiServer,
    resource: &Resource,
    pod: &mut Value,
) -> ApiResult<()> {
    let reject = |pod: &Value, why: String| Err(ApiError::forbidden(resource, pod.name(), why));
    let named = pod["spec"]["priorityClassName"].as_str().unwrap_or_default();
    let class = if named.is_empty() {
        let classes = api.store.list(&PRIORITY_CLASSES.id, None);
        let defaults = classes.filter(|class| class["globalDefault"] == true);
        // If several classes set `globalDefault`, the lowest priority wins.
        defaults.min_by_key(|class| class["value"].as_i64())
    } else {
        let class = api.store.get(&PRIORITY_CLASSES.id, "", named);
        if class.is_none() {
            return reject(pod, format!("no PriorityClass with name {named} was found"));
        }
        class
    };
    let value = class.map_or(0, |class| class["value"].as_i64().unwrap_or(0));
    let given = pod["spec"]["priority"].as_i64();
    if let Some(given) = given.filter(|given| *given != value) {
        let why = format!(
            "the integer value of priority ({given}) must not be provided in pod spec; priority admission controller computed {value} from the given PriorityClass name"
        );
        return reject(pod, why);
    }
    let policy = class.and_then(|class| class["preemptionPolicy"].as_str());
    let policy = policy.unwrap_or("PreemptLowerPriority").to_owned();
    let spec = ensure_object(&mut pod["spec"]);
    if let Some(class) = class {
        spec.insert("priorityClassName".into(), class.name().into());
    }
    spec.insert("priority".into(), value.into());
    spec.insert("preemptionPolicy".into(), policy.into());
    Ok(())
}
