//! Computes the quota usage of objects and namespaces. Each kind defines what its objects use.
//!
//! Invariants: a terminated pod counts only towards the object count.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::api::{ApiServer, Resource, quantity::Amount};

/// Quantities by resource name.
pub(crate) type Amounts = BTreeMap<String, Amount>;

/// Parses a `ResourceList`, skipping invalid quantities.
pub(crate) fn amounts(list: &Value) -> Amounts {
    let entries = list.as_object().into_iter().flatten();
    entries
        .filter_map(|(name, amount)| Some((name.clone(), Amount::parse(amount.as_str()?)?)))
        .collect()
}

/// Returns a pod's effective requests or limits (`part`): the sum over its containers, or its largest init container if
/// that is more.
pub(crate) fn requests_of_pod(spec: &Value, part: &str) -> Amounts {
    let of = |list: &str| {
        let containers = spec[list].as_array().into_iter().flatten();
        containers.map(move |container| amounts(&container["resources"][part]))
    };
    let mut total = Amounts::new();
    for (name, amount) in of("containers").flatten() {
        let known = total.entry(name).or_default();
        *known = known.plus(amount);
    }
    for (name, amount) in of("initContainers").flatten() {
        let known = total.entry(name).or_default();
        *known = (*known).max(amount);
    }
    total
}

/// Returns the quota usage of one object, including its object count.
pub(super) fn of(r: &Resource, object: &Value) -> Amounts {
    let mut used = (r.rules.uses)(object);
    used.insert(format!("count/{r}"), Amount::whole(1));
    used
}

/// Returns a usage of 1 for the resource `name`.
pub(crate) fn one(name: &str) -> Amounts {
    Amounts::from([(name.to_owned(), Amount::whole(1))])
}

/// Returns the total quota usage of all objects in a namespace.
#[must_use]
pub(crate) fn used_in(api: &ApiServer, namespace: &str) -> BTreeMap<String, Amount> {
    let mut total = Amounts::new();
    for r in api.resources().iter().filter(|r| r.namespaced) {
        for object in api.store.list(&r.id, Some(namespace)) {
            for (name, amount) in of(r, object) {
                let known = total.entry(name).or_default();
                *known = known.plus(amount);
            }
        }
    }
    total
}
