//! Tests of `Cluster`, its faults and `RestartCheck`, through their public API.
#![expect(clippy::unwrap_used, reason = "a failed step of a test's fixture fails the test")]

mod cel;
mod faults;
mod fixtures;
mod guide;
#[path = "../guide.rs"]
mod guide_example;
mod kinds;
mod lifecycle;
mod limits;
mod manifests;
mod pods;
mod rbac;
mod restarts;
mod scheduling;
mod service;
mod tokens;
mod webhooks;
