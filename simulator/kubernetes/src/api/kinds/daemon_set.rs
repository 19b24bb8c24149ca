//! The DaemonSet kind: defaults, validation and table columns.

use jiff::Timestamp;
use serde_json::Value;

use super::{
    KindDefinition, age, below_field, check_not_negative, discovered, ensure_object, format_labels,
    pod, set_if_empty, warnings, workload,
};
use crate::{
    api::{Resource, StatusCause},
    object::Meta,
};

pub(crate) static DAEMON_SETS: Resource = Resource::from_built_in_kind(&KindDefinition {
    generation: true,
    default: set_defaults,
    prepare_create: |set| set_template_generation(set, template_generation(set).max(1)),
    prepare_update: |set, live| {
        let has_changed = set["spec"]["template"] != live["spec"]["template"];
        set_template_generation(set, template_generation(live).saturating_add(has_changed.into()));
    },
    validate,
    validate_update: workload::check_selector_unchanged,
    warn: warnings::template_warnings,
    columns: &[
        ("Name", 0),
        ("Desired", 0),
        ("Current", 0),
        ("Ready", 0),
        ("Up-to-date", 0),
        ("Available", 0),
        ("Node Selector", 0),
        ("Age", 0),
        ("Containers", 1),
        ("Images", 1),
        ("Selector", 1),
    ],
    cells: table_cells,
    ..discovered::APPS_V1_DAEMONSETS
});

/// The annotation that counts the changes of the pod template.
const TEMPLATE_GENERATION_ANNOTATION: &str = "deprecated.daemonset.template.generation";

fn template_generation(set: &Value) -> i64 {
    set.annotation(TEMPLATE_GENERATION_ANNOTATION).and_then(|it| it.parse().ok()).unwrap_or(0)
}

fn set_template_generation(set: &mut Value, generation: i64) {
    set["metadata"]["annotations"][TEMPLATE_GENERATION_ANNOTATION] = generation.to_string().into();
}

fn set_defaults(set: &mut Value) {
    set_template_generation(set, template_generation(set));
    let spec = ensure_object(&mut set["spec"]);
    set_if_empty(spec, "revisionHistoryLimit", 10);
    let strategy = ensure_object(spec.entry("updateStrategy").or_insert(Value::Null));
    set_if_empty(strategy, "type", "RollingUpdate");
    if strategy["type"] == "RollingUpdate" {
        let rolling = ensure_object(strategy.entry("rollingUpdate").or_insert(Value::Null));
        set_if_empty(rolling, "maxUnavailable", 1);
        set_if_empty(rolling, "maxSurge", 0);
    }
    pod::defaults::set_template_defaults(spec.entry("template").or_insert(Value::Null));
}

fn validate(set: &Value) -> Vec<StatusCause> {
    let spec = &set["spec"];
    let mut causes = Vec::new();
    workload::check_selector(spec, Some("empty selector is invalid for daemonset"), &mut causes);
    workload::check_pod_template(spec, &mut causes);
    if !spec["template"]["spec"]["activeDeadlineSeconds"].is_null() {
        let why = "activeDeadlineSeconds in DaemonSet is not Supported";
        causes.push(StatusCause::forbidden("spec.template.spec.activeDeadlineSeconds", why));
    }
    for field in ["minReadySeconds", "revisionHistoryLimit"] {
        check_not_negative(&spec[field], &format!("spec.{field}"), &mut causes);
    }
    if spec["updateStrategy"]["type"] == "RollingUpdate" {
        let found = validate_rolling_update(&spec["updateStrategy"]["rollingUpdate"]);
        causes.extend(below_field("spec.updateStrategy.rollingUpdate", found));
    }
    causes
}

fn validate_rolling_update(rolling: &Value) -> Vec<StatusCause> {
    let mut causes = workload::validate_rolling_update(rolling);
    match ["maxUnavailable", "maxSurge"].map(|field| workload::is_zero_amount(&rolling[field])) {
        [true, true] => {
            causes.push(StatusCause::required("maxUnavailable", "cannot be 0 when maxSurge is 0"))
        }
        [false, false] => {
            let why = "may not be set when maxUnavailable is non-zero";
            causes.push(StatusCause::invalid("maxSurge", &rolling["maxSurge"], why));
        }
        _ => {}
    }
    causes
}

fn table_cells(now: Timestamp, set: &Value) -> Vec<Value> {
    let counts = [
        "desiredNumberScheduled",
        "currentNumberScheduled",
        "numberReady",
        "updatedNumberScheduled",
        "numberAvailable",
    ];
    let mut cells = vec![set.name().into()];
    cells.extend(counts.map(|field| workload::replica_count_table_cell(&set["status"][field])));
    cells.push(format_labels(&set["spec"]["template"]["spec"]["nodeSelector"]).into());
    cells.push(age::age_cell(now, set));
    cells.extend(workload::table_cells_for_containers_and_images(set));
    cells.push(format_labels(&set["spec"]["selector"]["matchLabels"]).into());
    cells
}
