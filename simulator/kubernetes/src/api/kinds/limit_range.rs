//! The LimitRange kind. The `admission` module enforces LimitRanges on pods and PVCs.

use serde_json::Value;

use super::{KindDefinition, discovered, ensure_object};
use crate::{
    api::{Resource, StatusCause, amounts::parse_resource_list},
    object::Meta,
};

pub static LIMIT_RANGES: Resource = Resource::from_built_in_kind(&KindDefinition {
    created_by_update: true,
    default: set_defaults,
    validate,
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

/// Each entry is a field, a field that it may not exceed, the field to blame if it does, and the field to quote.
const ORDERED_FIELDS: [[&str; 4]; 6] = [
    ["min", "max", "min", "min"],
    ["min", "defaultRequest", "defaultRequest", "defaultRequest"],
    ["defaultRequest", "max", "defaultRequest", "defaultRequest"],
    ["defaultRequest", "default", "defaultRequest", "defaultRequest"],
    ["min", "default", "default", "min"],
    ["default", "max", "default", "max"],
];

fn validate(range: &Value) -> Vec<StatusCause> {
    let mut causes = Vec::new();
    for (index, limit) in range.items("/spec/limits").iter().enumerate() {
        for [lower, upper, blamed, quoted] in ORDERED_FIELDS {
            let [lower_name, upper_name] = [lower, upper].map(|field| match field {
                "defaultRequest" => "default request",
                "default" if lower == "defaultRequest" => "default limit",
                _ => field,
            });
            let uppers = parse_resource_list(&limit[upper]);
            for (name, low) in parse_resource_list(&limit[lower]) {
                if let Some(high) = uppers.get(&name).filter(|high| low > **high) {
                    let why = format!(
                        "{lower_name} value {low} is greater than {upper_name} value {high}"
                    );
                    let at = format!("spec.limits[{index}].{blamed}[{name}]");
                    causes.push(StatusCause::invalid(at, &limit[quoted][&name], why));
                }
            }
        }
    }
    causes
}
