//! Jobs. They are only stored: an operator that watches them ends where the kind is not served.

use super::{Kind, workload};
use crate::api::Resource;

/// `jobs`.
pub static JOBS: Resource = Resource::built_in(&Kind {
    id: "jobs.batch",
    api: ("batch", "v1"),
    names: ["jobs", "job", "Job"],
    scale: false,
    ..workload::USUAL
});
