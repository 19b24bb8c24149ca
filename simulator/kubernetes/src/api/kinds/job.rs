//! The Job kind. Jobs are stored but never run; the kind is served because operators that watch Jobs exit without it.

use super::{Kind, workload};
use crate::api::Resource;

pub static JOBS: Resource = Resource::built_in(&Kind {
    id: "jobs.batch",
    api: ("batch", "v1"),
    names: ["jobs", "job", "Job"],
    scale: false,
    ..workload::KIND_DEFAULTS
});
