//! The Deployment kind: defaults, validation and table columns.

use jiff::Timestamp;
use serde_json::Value;

use super::{
    KindDefinition, age, below_field, check_not_negative, discovered, ensure_object, format_labels,
    pod, set_if_empty, set_or_remove, warnings, workload,
};
use crate::{
    api::{Resource, StatusCause},
    object::Meta,
};

pub(crate) static DEPLOYMENTS: Resource = Resource::from_built_in_kind(&KindDefinition {
    annotations_raise_generation: true,
    default: set_defaults,
    validate,
    validate_update: workload::check_selector_unchanged,
    prepare_status: |deployment, live| {
        set_or_remove(
            ensure_object(&mut deployment["metadata"]),
            "labels",
            live["metadata"].get("labels").cloned(),
        );
    },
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
    generation: true,
    ..discovered::APPS_V1_DEPLOYMENTS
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
        "RollingUpdate" => {
            let why = "may not be 0 when `maxSurge` is 0";
            let is_stuck = workload::is_zero_amount(&rolling["maxUnavailable"])
                && workload::is_zero_amount(&rolling["maxSurge"]);
            let at = "spec.strategy.rollingUpdate";
            causes.extend(below_field(at, workload::validate_rolling_update(rolling)));
            if is_stuck {
                causes.push(StatusCause::invalid(
                    format!("{at}.maxUnavailable"),
                    &rolling["maxUnavailable"],
                    why,
                ));
            }
        }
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
