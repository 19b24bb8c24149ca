//! The PriorityClass resource. The `admission` module sets a pod's priority from its class.

use serde_json::{Value, json};

use super::{KindDefinition, discovered, ensure_object, set_if_empty};
use crate::api::{Resource, StatusCause};

pub(crate) static PRIORITY_CLASSES: Resource = Resource::from_built_in_kind(&KindDefinition {
    generation: true,
    default: |class| set_if_empty(ensure_object(class), "preemptionPolicy", "PreemptLowerPriority"),
    validate_update,
    ..discovered::SCHEDULING_V1_PRIORITYCLASSES
});

/// Rejects a change of `value`, because existing pods have copied it as their priority.
fn validate_update(class: &Value, live: &Value) -> Vec<StatusCause> {
    if class["value"] == live["value"] {
        return Vec::new();
    }
    vec![StatusCause::forbidden("value", "may not be changed in an update.")]
}

/// Returns the two system PriorityClasses that every cluster starts with.
pub(crate) fn system_priority_classes() -> [Value; 2] {
    let class = |name: &str, value: i64, description: &str| {
        json!({
            "metadata": {"name": name}, "value": value, "description": description,
            "preemptionPolicy": "PreemptLowerPriority",
        })
    };
    [
        class(
            "system-node-critical",
            2_000_001_000,
            "Used for system critical pods that must not be moved from their current node.",
        ),
        class(
            "system-cluster-critical",
            2_000_000_000,
            "Used for system critical pods that must run in the cluster, but can be moved to another node if necessary.",
        ),
    ]
}
