//! Computes how much ResourceQuota an object or a namespace uses, from the `uses` hook of each resource kind.
//!
//! Invariants: a terminated pod uses no CPU or memory quota, but still counts towards the number of objects.

use serde_json::Value;

use crate::api::{ApiServer, Resource, amounts::ResourceAmounts, quantity::ParsedQuantity};

fn add_amounts(total: &mut ResourceAmounts, more: impl Iterator<Item = (String, ParsedQuantity)>) {
    for (name, amount) in more {
        let known = total.entry(name).or_default();
        *known = known.plus(amount);
    }
}

/// Returns the quota usage of one object, including its object count.
pub(super) fn object_quota_usage(resource: &Resource, object: &Value) -> ResourceAmounts {
    let mut used = (resource.rules.uses)(object);
    used.insert(format!("count/{resource}"), ParsedQuantity::from_count(1));
    used
}

#[must_use]
pub(crate) fn namespace_quota_usage(api: &ApiServer, namespace: &str) -> ResourceAmounts {
    let mut total = ResourceAmounts::new();
    for r in api.resources().iter().filter(|r| r.namespaced) {
        for object in api.store.list(&r.id, Some(namespace)) {
            add_amounts(&mut total, object_quota_usage(r, object).into_iter());
        }
    }
    total
}
