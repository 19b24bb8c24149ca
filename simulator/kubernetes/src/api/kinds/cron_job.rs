//! The CronJob kind: defaults and validation.

mod schedule;

use jiff::tz::TimeZone;
use serde_json::Value;

use super::{
    KindDefinition, below_field, check_not_negative, check_required, discovered, ensure_object,
    job, pod, set_if_empty,
};
use crate::{
    api::{Resource, StatusCause},
    object::Meta,
};

pub(in crate::api) static CRON_JOBS: Resource = Resource::from_built_in_kind(&KindDefinition {
    missing_behavior: Some("create Jobs from it"),
    generation: true,
    default: set_defaults,
    validate,
    ..discovered::BATCH_V1_CRONJOBS
});

/// The limit leaves room for the suffix in the names of the Jobs.
const MAX_NAME_LENGTH: usize = 52;

fn set_defaults(cron_job: &mut Value) {
    pod::defaults::set_template_defaults(&mut cron_job["spec"]["jobTemplate"]["spec"]["template"]);
    let spec = ensure_object(&mut cron_job["spec"]);
    set_if_empty(spec, "concurrencyPolicy", "Allow");
    set_if_empty(spec, "suspend", false);
    set_if_empty(spec, "successfulJobsHistoryLimit", 3);
    set_if_empty(spec, "failedJobsHistoryLimit", 1);
}

fn validate(cron_job: &Value) -> Vec<StatusCause> {
    let spec = &cron_job["spec"];
    let mut causes = check_required(cron_job, &["spec.schedule"]);
    if let Some(Err(why)) =
        spec["schedule"].as_str().filter(|it| !it.is_empty()).map(schedule::check)
    {
        causes.push(StatusCause::invalid("spec.schedule", &spec["schedule"], why));
    }
    if let Some(zone) = spec["timeZone"].as_str()
        && !TimeZone::get(zone).is_ok_and(|it| it.iana_name() == Some(zone))
    {
        let why = format!("unknown time zone {zone}");
        causes.push(StatusCause::invalid_string_value("spec.timeZone", zone, why));
    }
    let job = job::validate_spec_without_selector(&spec["jobTemplate"]["spec"]);
    causes.extend(below_field("spec.jobTemplate", job));
    for field in ["startingDeadlineSeconds", "successfulJobsHistoryLimit", "failedJobsHistoryLimit"]
    {
        check_not_negative(&spec[field], &format!("spec.{field}"), &mut causes);
    }
    if cron_job.name().len() > MAX_NAME_LENGTH {
        let why = format!("must be no more than {MAX_NAME_LENGTH} characters");
        causes.push(StatusCause::invalid_string_value("metadata.name", cron_job.name(), why));
    }
    causes
}
