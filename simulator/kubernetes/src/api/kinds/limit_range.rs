//! The LimitRange kind. The `admission` module enforces LimitRanges on pods and PVCs.

use serde_json::Value;

use super::{KindDefinition, discovered, ensure_object};
use crate::api::Resource;

pub static LIMIT_RANGES: Resource = Resource::from_built_in_kind(&KindDefinition {
    created_by_update: true,
    default: set_defaults,
    ..discovered::CORE_V1_LIMITRANGES
});

/// Sets the defaults in a LimitRange's entries of type `Container`. First, a missing `default` is copied from `max`.
/// Then a missing `defaultRequest` is copied from `default`, or from `min` if there is no `default`.
fn set_defaults(range: &mut Value) {
    let limits = range["spec"]["limits"].as_array_mut();
    for limit in limits.into_iter().flatten().filter(|limit| limit["type"] == "Container") {
        for (field, from) in
            [("default", "max"), ("defaultRequest", "default"), ("defaultRequest", "min")]
        {
            let known = limit[from].clone();
            for (name, amount) in known.as_object().into_iter().flatten() {
                let field = ensure_object(&mut limit[field]);
                field.entry(name).or_insert_with(|| amount.clone());
            }
        }
    }
}
