//! The Job kind. Jobs are stored but never run. It exists so that operators that watch Jobs do not exit on startup.

use super::{Kind, workload};
use crate::api::Resource;

pub static JOBS: Resource = Resource::from_built_in_kind(&Kind {
    id: "jobs.batch",
    api: ("batch", "v1"),
    names: ["jobs", "job", "Job"],
    scale: false,
    ..workload::WORKLOAD_KIND_DEFAULTS
});
