//! The Deployment kind: defaults, validation and table columns.

use std::borrow::Cow::Borrowed;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::{
    KindDefinition, age, check_not_negative, ensure_object, format_labels, pod, set_if_empty,
    warnings, workload,
};
use crate::{
    api::{Resource, StatusCause},
    object::Meta,
};

pub static DEPLOYMENTS: Resource = Resource::from_built_in_kind(&KindDefinition {
    id: "deployments.apps",
    names: ["deployments", "deployment", "Deployment"],
    short_names: &[Borrowed("deploy")],
    annotations_raise_generation: true,
    default: set_defaults,
    prepare_create: |deployment| deployment["status"] = json!({}),
    validate,
    validate_update: workload::check_selector_unchanged,
    validate_status: workload::validate_replica_counts,
    warn: warnings::template_warnings,
    columns: &[
        ("Name", 0),
        ("Ready", 0),
        ("Up-to-date", 0),
        ("Available", 0),
        ("Age", 0),
        ("Containers", 1),
        ("Images", 1),
        ("Selector", 1),
    ],
    cells: table_cells,
    ..workload::BASE_WORKLOAD_KIND
});

fn set_defaults(deployment: &mut Value) {
    let spec = ensure_object(&mut deployment["spec"]);
    set_if_empty(spec, "replicas", 1);
    set_if_empty(spec, "revisionHistoryLimit", 10);
    set_if_empty(spec, "progressDeadlineSeconds", 600);
    let strategy = ensure_object(spec.entry("strategy").or_insert(Value::Null));
    set_if_empty(strategy, "type", "RollingUpdate");
    if strategy["type"] == "RollingUpdate" {
        let rolling = ensure_object(strategy.entry("rollingUpdate").or_insert(Value::Null));
        set_if_empty(rolling, "maxUnavailable", "25%");
        set_if_empty(rolling, "maxSurge", "25%");
    }
    pod::defaults::set_template_defaults(spec.entry("template").or_insert(Value::Null));
}

fn validate(deployment: &Value) -> Vec<StatusCause> {
    let spec = &deployment["spec"];
    let mut causes = workload::validate_workload_spec(deployment);
    check_strategy(&spec["strategy"], &mut causes);
    for field in ["revisionHistoryLimit", "progressDeadlineSeconds"] {
        check_not_negative(&spec[field], &format!("spec.{field}"), &mut causes);
    }
    let deadline = &spec["progressDeadlineSeconds"];
    if deadline.as_i64().unwrap_or(0) <= spec["minReadySeconds"].as_i64().unwrap_or(0) {
        let why = "must be greater than minReadySeconds";
        causes.push(StatusCause::invalid("spec.progressDeadlineSeconds", deadline, why));
    }
    causes
}

fn check_strategy(strategy: &Value, causes: &mut Vec<StatusCause>) {
    let (kind, rolling) = (&strategy["type"], &strategy["rollingUpdate"]);
    match kind.as_str().unwrap_or_default() {
        "RollingUpdate" => check_rolling_update(rolling, causes),
        "Recreate" if rolling.is_null() => {}
        "Recreate" => {
            let why = "may not be specified when strategy `type` is 'Recreate'";
            causes.push(StatusCause::forbidden("spec.strategy.rollingUpdate", why));
        }
        _ => {
            let message = format!(
                r#"Unsupported value: {{"Type":{kind},"RollingUpdate":{rolling}}}: supported values: "Recreate", "RollingUpdate""#
            );
            causes.push(StatusCause::new("FieldValueNotSupported", "spec.strategy", message));
        }
    }
}

fn check_rolling_update(rolling: &Value, causes: &mut Vec<StatusCause>) {
    let at = |field: &str| format!("spec.strategy.rollingUpdate.{field}");
    let percent = |value: &Value| {
        let digits = value.as_str()?.strip_suffix('%')?;
        digits.parse::<i64>().ok().filter(|_| digits.bytes().all(|it| it.is_ascii_digit()))
    };
    for field in ["maxUnavailable", "maxSurge"] {
        let value = &rolling[field];
        check_not_negative(value, &at(field), causes);
        if value.is_string() && percent(value).is_none() {
            let why = "a valid percent string must be a numeric string followed by an ending '%' \
                       (e.g. '1%',  or '93%', regex used for validation is '[0-9]+%')";
            causes.push(StatusCause::invalid(at(field), value, why));
        }
    }
    let is_zero = |value: &Value| value.as_i64().or(percent(value)).unwrap_or(0) == 0;
    let unavailable = &rolling["maxUnavailable"];
    let invalid = |why| StatusCause::invalid(at("maxUnavailable"), unavailable, why);
    if is_zero(unavailable) && is_zero(&rolling["maxSurge"]) {
        causes.push(invalid("may not be 0 when `maxSurge` is 0"));
    }
    if percent(unavailable).is_some_and(|percent| percent > 100) {
        causes.push(invalid("must not be greater than 100%"));
    }
}

fn table_cells(now: Timestamp, deployment: &Value) -> Vec<Value> {
    let status = &deployment["status"];
    let mut cells = vec![
        deployment.name().into(),
        workload::ready_replicas_table_cell(deployment).into(),
        workload::replica_count_table_cell(&status["updatedReplicas"]),
        workload::replica_count_table_cell(&status["availableReplicas"]),
        age::age_cell(now, deployment),
    ];
    cells.extend(workload::table_cells_for_containers_and_images(deployment));
    cells.push(format_labels(&deployment["spec"]["selector"]["matchLabels"]).into());
    cells
}
