//! Converts objects between their storage version and the group and version that a client requests.
//!
//! Invariants: converting to a served version and back returns the stored object. Conversion webhooks are not modelled:
//! versions of a custom resource differ only in `apiVersion`.

use std::sync::Arc;

use serde_json::Value;

use crate::api::Resource;

pub(crate) fn to_served_version(resource: &Resource, stored: &Arc<Value>) -> Arc<Value> {
    let version = resource.api_version();
    if stored["apiVersion"] == *version {
        return Arc::clone(stored);
    }
    let mut shown = (**stored).clone();
    if let Some(view) = &resource.rules.view {
        (view.outward)(&mut shown);
    }
    shown["apiVersion"] = version.into();
    Arc::new(shown)
}

pub(crate) fn to_storage_version(
    resource: &Resource,
    storage_version: &str,
    mut object: Value,
) -> Value {
    if object["apiVersion"] == *storage_version {
        return object;
    }
    if let Some(view) = &resource.rules.view {
        (view.inward)(&mut object);
    }
    object["apiVersion"] = storage_version.into();
    object
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::api::resource::EVENTS_V1;

    #[test]
    fn an_event_round_trips_between_its_two_api_groups() {
        let new = json!({
            "apiVersion": "events.k8s.io/v1", "kind": "Event",
            "regarding": {"name": "a"}, "note": "n", "reportingController": "c", "reason": "R",
        });
        let stored = to_storage_version(&EVENTS_V1, "v1", new.clone());
        assert_eq!(stored["involvedObject"]["name"], "a");
        assert_eq!(stored["message"], "n");
        assert_eq!(stored["apiVersion"], "v1");
        assert_eq!(*to_served_version(&EVENTS_V1, &Arc::new(stored)), new);
    }
}
