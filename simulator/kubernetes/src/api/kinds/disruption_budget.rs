//! The PodDisruptionBudget kind. `minAvailable` and `maxUnavailable` are mutually exclusive.

use jiff::Timestamp;
use serde_json::{Value, json};

use super::{KindDefinition, age, discovered, workload};
use crate::{
    api::{Resource, StatusCause},
    object::Meta,
};

pub static POD_DISRUPTION_BUDGETS: Resource = Resource::from_built_in_kind(&KindDefinition {
    generation: true,
    unconditional_update: false,
    prepare_create: |budget| {
        budget["status"] = json!({
            "disruptionsAllowed": 0, "currentHealthy": 0, "desiredHealthy": 0, "expectedPods": 0,
        });
    },
    validate,
    columns: &[
        ("Name", 0),
        ("Min Available", 0),
        ("Max Unavailable", 0),
        ("Allowed Disruptions", 0),
        ("Age", 0),
    ],
    cells: table_cells,
    ..discovered::POLICY_V1_PODDISRUPTIONBUDGETS
});

const INVALID_PERCENT_MESSAGE: &str = "a valid percent string must be a numeric string followed by an ending '%' (e.g. '1%',  or '93%', regex used for validation is '[0-9]+%')";

fn validate(budget: &Value) -> Vec<StatusCause> {
    let spec = &budget["spec"];
    let mut causes = Vec::new();
    let limits = ["minAvailable", "maxUnavailable"];
    if limits.iter().all(|limit| !spec[*limit].is_null()) {
        let shown = format!(
            "{{\"MinAvailable\":{},\"Selector\":{},\"MaxUnavailable\":{},\"UnhealthyPodEvictionPolicy\":{}}}",
            spec["minAvailable"],
            spec["selector"],
            spec["maxUnavailable"],
            spec["unhealthyPodEvictionPolicy"],
        );
        let why = "minAvailable and maxUnavailable cannot be both set";
        causes.push(StatusCause::invalid("spec", shown, why));
    }
    for limit in limits {
        let at = format!("spec.{limit}");
        match &spec[limit] {
            Value::Number(number) if number.as_i64().is_some_and(|number| number < 0) => {
                causes.push(StatusCause::invalid(at, number, "must be greater than or equal to 0"));
            }
            Value::String(text) if !is_percent(text) => {
                causes.push(StatusCause::invalid_string_value(at, text, INVALID_PERCENT_MESSAGE));
            }
            Value::String(text) if parse_percent(text).is_some_and(|percent| percent > 100) => {
                let why = "must not be greater than 100%";
                causes.push(StatusCause::invalid_string_value(at, text, why));
            }
            _ => {}
        }
    }
    causes
}

fn is_percent(text: &str) -> bool {
    let digits = text.strip_suffix('%').unwrap_or_default();
    !digits.is_empty() && digits.bytes().all(|b| b.is_ascii_digit())
}

fn parse_percent(text: &str) -> Option<u64> {
    text.strip_suffix('%')?.parse().ok()
}

fn table_cells(now: Timestamp, budget: &Value) -> Vec<Value> {
    let limit = |name: &str| match &budget["spec"][name] {
        Value::String(text) => text.as_str().into(),
        Value::Number(number) => number.to_string().into(),
        _ => Value::from("N/A"),
    };
    vec![
        budget.name().into(),
        limit("minAvailable"),
        limit("maxUnavailable"),
        workload::replica_count_table_cell(&budget["status"]["disruptionsAllowed"]),
        age::age_cell(now, budget),
    ]
}
