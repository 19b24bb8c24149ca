//! Tests of the simulator's servers and packages. They share one binary to save build time.
//!
//! Invariant: no test here calls `simulate`, because some use `ahash` before a simulation could seed it. Such tests
//! belong in `virtual_time.rs`.

#[path = "api/main.rs"]
mod api;
#[path = "check/main.rs"]
mod check;
#[path = "clients/main.rs"]
mod clients;
mod s3;
mod serve;
#[path = "../../operator/tests/skipped/mod.rs"]
mod skipped;
mod wall;

// The tests in `api` import it from the crate root.
use api::harness;
