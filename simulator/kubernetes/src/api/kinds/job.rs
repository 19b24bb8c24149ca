//! The Job kind: defaults, the generated selector, validation and table columns.

use jiff::Timestamp;
use serde_json::{Value, json};

use super::{
    KindDefinition, age, array_objects_mut, check_not_negative, check_value_is_one_of, discovered,
    ensure_object, format_labels, object_field_mut, pod, set_if_empty, warnings, workload,
};
use crate::{
    api::{Resource, StatusCause},
    object::{Meta, ensure_object_at, timestamp_from_json},
    selector::selects,
};

pub(crate) static JOBS: Resource = Resource::from_built_in_kind(&KindDefinition {
    orphans_by_default: true,
    orphan_warning: Some(
        "child pods are preserved by default when jobs are deleted; set propagationPolicy=Background \
         to remove them or set propagationPolicy=Orphan to suppress this warning",
    ),
    default: set_defaults,
    prepare_create,
    validate,
    validate_update,
    validate_status,
    selectable: &["status.successful"],
    warn: warnings::template_warnings,
    columns: &[
        ("Name", 0),
        ("Status", 0),
        ("Completions", 0),
        ("Duration", 0),
        ("Age", 0),
        ("Containers", 1),
        ("Images", 1),
        ("Selector", 1),
    ],
    cells: table_cells,
    generation: true,
    ..discovered::BATCH_V1_JOBS
});

const CONTROLLER_UID_LABEL: &str = "batch.kubernetes.io/controller-uid";

fn set_defaults(job: &mut Value) {
    let spec = ensure_object(&mut job["spec"]);
    if !spec.contains_key("parallelism") {
        set_if_empty(spec, "completions", 1);
    }
    set_if_empty(spec, "parallelism", 1);
    let limit = if spec.contains_key("backoffLimitPerIndex") { i32::MAX } else { 6 };
    set_if_empty(spec, "backoffLimit", limit);
    set_if_empty(spec, "completionMode", "NonIndexed");
    set_if_empty(spec, "suspend", false);
    set_if_empty(spec, "manualSelector", false);
    let policy =
        if spec.contains_key("podFailurePolicy") { "Failed" } else { "TerminatingOrFailed" };
    set_if_empty(spec, "podReplacementPolicy", policy);
    if let Some(policy) = object_field_mut(spec, "podFailurePolicy") {
        let patterns = array_objects_mut(policy, "rules")
            .flat_map(|it| array_objects_mut(it, "onPodConditions"));
        patterns.for_each(|it| set_if_empty(it, "status", "True"));
    }
    pod::defaults::set_template_defaults(spec.entry("template").or_insert(Value::Null));
    let labels = &job["spec"]["template"]["metadata"]["labels"];
    if labels.is_object() && job["metadata"]["labels"].is_null() {
        job["metadata"]["labels"] = labels.clone();
    }
}

/// Returns the labels that the API server adds to a Job's pod template, unless the Job sets `manualSelector`.
fn generated_labels(job: &Value) -> [(&'static str, String); 4] {
    let labels = [
        ("controller-uid", job.uid()),
        ("job-name", job.name()),
        (CONTROLLER_UID_LABEL, job.uid()),
        ("batch.kubernetes.io/job-name", job.name()),
    ];
    labels.map(|(key, value)| (key, value.to_owned()))
}

fn prepare_create(job: &mut Value) {
    if job["spec"]["manualSelector"] == true {
        return;
    }
    let shares_labels = job["metadata"]["labels"] == job["spec"]["template"]["metadata"]["labels"];
    let (uid, generated) = (job.uid().to_owned(), generated_labels(job));
    let labels = ensure_object_at(job, &["spec", "template", "metadata", "labels"]);
    for (key, value) in generated {
        set_if_empty(labels, key, value);
    }
    if shares_labels {
        job["metadata"]["labels"] = labels.clone().into();
    }
    let selector = ensure_object_at(job, &["spec", "selector", "matchLabels"]);
    set_if_empty(selector, CONTROLLER_UID_LABEL, uid);
}

fn validate(job: &Value) -> Vec<StatusCause> {
    let spec = &job["spec"];
    let mut causes = Vec::new();
    if spec["manualSelector"] != true && spec["selector"].is_object() {
        check_generated_selector(job, &mut causes);
    }
    causes.extend(validate_spec_without_selector(spec));
    workload::check_selector(spec, None, &mut causes);
    causes
}

/// Validates the part of a Job's spec that a CronJob's template has too.
pub(super) fn validate_spec_without_selector(spec: &Value) -> Vec<StatusCause> {
    let mut causes = Vec::new();
    let numbers = [
        "parallelism",
        "completions",
        "activeDeadlineSeconds",
        "backoffLimit",
        "ttlSecondsAfterFinished",
    ];
    for field in numbers {
        check_not_negative(&spec[field], &format!("spec.{field}"), &mut causes);
    }
    if spec["managedBy"].as_str().is_some_and(|it| !it.contains('/')) {
        let why = r#"must be a domain-prefixed path (such as "acme.io/foo")"#;
        causes.push(StatusCause::invalid("spec.managedBy", &spec["managedBy"], why));
    }
    if spec["completionMode"].is_string() {
        let modes = ["NonIndexed", "Indexed"];
        check_value_is_one_of(&spec["completionMode"], "spec.completionMode", &modes, &mut causes);
    }
    causes.extend(workload::validate_template(&spec["template"], "spec.template"));
    if spec["template"]["spec"]["restartPolicy"] == "Always" {
        let why = r#"valid values: "OnFailure", "Never""#;
        causes.push(StatusCause::required("spec.template.spec.restartPolicy", why));
    }
    causes
}

fn check_generated_selector(job: &Value, causes: &mut Vec<StatusCause>) {
    let (selector, labels) =
        (&job["spec"]["selector"], &job["spec"]["template"]["metadata"]["labels"]);
    let mut expected = json!({});
    for (key, value) in generated_labels(job) {
        let at = format!("spec.template.metadata.labels[{key}]");
        let why = format!("must be '{value}'");
        match labels[key].as_str() {
            None => causes.push(StatusCause::required(at, why)),
            Some(given) if given != value => causes.push(StatusCause::invalid(at, labels, why)),
            Some(_) => {}
        }
        expected[key] = value.into();
    }
    if !selects(selector, &expected) {
        let why = "`selector` not auto-generated";
        causes.push(StatusCause::invalid("spec.selector", selector, why));
    }
}

/// Checks that the conditions, times and counts in a Job's status agree. Tests that end Jobs by hand depend on it.
fn validate_status(job: &Value) -> Vec<StatusCause> {
    let [complete, failed, met, target] =
        ["Complete", "Failed", "SuccessCriteriaMet", "FailureTarget"]
            .map(|it| job.condition_is_true(it));
    let status = &job["status"];
    let [active, ready] = ["active", "ready"].map(|it| status[it].as_i64().unwrap_or(0));
    let conditions = |why| {
        StatusCause::new("FieldValueInvalid", "status.conditions", format!("Invalid value: {why}"))
    };
    let end = &status["completionTime"];
    let problems = [
        (complete && failed)
            .then(|| conditions("cannot set Complete=True and Failed=true conditions")),
        (complete && target)
            .then(|| conditions("cannot set Complete=True and FailureTarget=true conditions")),
        (!complete && end.is_string()).then(|| {
            StatusCause::invalid(
                "status.completionTime",
                end,
                "cannot set completionTime when there is no Complete=True condition",
            )
        }),
        (complete && end.is_null()).then(|| {
            StatusCause::required(
                "status.completionTime",
                "completionTime is required for Complete jobs",
            )
        }),
        (failed && !target).then(|| {
            conditions("cannot set Failed=True condition without the FailureTarget=true condition")
        }),
        (complete && !met).then(|| {
            conditions(
                "cannot set Complete=True condition without the SuccessCriteriaMet=true condition",
            )
        }),
        ((complete || failed) && active > 0).then(|| {
            StatusCause::invalid("status.active", active, "active>0 is invalid for finished job")
        }),
        ((complete || failed) && status["startTime"].is_null() && job["spec"]["suspend"] != true)
            .then(|| {
                StatusCause::required("status.startTime", "startTime is required for finished job")
            }),
        (ready > active).then(|| {
            StatusCause::invalid("status.ready", ready, "cannot set more ready pods than active")
        }),
    ];
    problems.into_iter().flatten().collect()
}

fn validate_update(job: &Value, live: &Value) -> Vec<StatusCause> {
    let immutable = [
        "completions",
        "selector",
        "template",
        "completionMode",
        "podFailurePolicy",
        "backoffLimitPerIndex",
        "managedBy",
        "successPolicy",
    ];
    let never_started = live["spec"]["suspend"] == true && live["status"]["startTime"].is_null();
    let is_changed = |field: &&str| {
        let (new, old) = (&job["spec"][field], &live["spec"][field]);
        match *field {
            "completions" if job["spec"]["completionMode"] == "Indexed" => {
                new != old && *new != job["spec"]["parallelism"]
            }
            "template" if never_started => {
                without_scheduling_fields(new) != without_scheduling_fields(old)
            }
            _ => new != old,
        }
    };
    let cause = |field: &str| {
        StatusCause::invalid(format!("spec.{field}"), &job["spec"][field], "field is immutable")
    };
    immutable.into_iter().filter(is_changed).map(cause).collect()
}

/// Returns a copy of a pod template without its labels, annotations and scheduling fields, such as `nodeSelector`.
///
/// These are the template fields that an update may still change while a Job is suspended and has never started.
fn without_scheduling_fields(template: &Value) -> Value {
    let mut template = template.clone();
    for (path, fields) in [
        (&["metadata"][..], &["labels", "annotations"][..]),
        (&["spec"], &["nodeSelector", "tolerations", "schedulingGates"]),
        (&["spec", "affinity"], &["nodeAffinity"]),
    ] {
        ensure_object_at(&mut template, path).retain(|field, _| !fields.contains(&field.as_str()));
    }
    template
}

fn table_cells(now: Timestamp, job: &Value) -> Vec<Value> {
    let (spec, status) = (&job["spec"], &job["status"]);
    let holds = |kinds: &[&'static str]| kinds.iter().copied().find(|it| job.condition_is_true(it));
    let state = holds(&["Complete", "Failed"])
        .or(job.is_terminating().then_some("Terminating"))
        .or(holds(&["Suspended", "FailureTarget", "SuccessCriteriaMet"]));
    let succeeded = status["succeeded"].as_i64().unwrap_or(0);
    let completions = match (spec["completions"].as_i64(), spec["parallelism"].as_i64()) {
        (None, Some(parallelism @ 2..)) => format!("{succeeded}/1 of {parallelism}"),
        (completions, _) => format!("{succeeded}/{}", completions.unwrap_or(1)),
    };
    let end = timestamp_from_json(&status["completionTime"]).unwrap_or(now);
    let duration = timestamp_from_json(&status["startTime"])
        .map(|start| age::format_duration(end.duration_since(start).as_secs()));
    let mut cells = vec![
        job.name().into(),
        state.unwrap_or("Running").into(),
        completions.into(),
        duration.unwrap_or_default().into(),
        age::age_cell(now, job),
    ];
    cells.extend(workload::table_cells_for_containers_and_images(job));
    cells.push(format_labels(&spec["selector"]["matchLabels"]).into());
    cells
}
