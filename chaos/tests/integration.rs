//! Tests of the clients and checkers against real programs.

mod real_etcd;
#[path = "../../operator/tests/skipped/mod.rs"]
mod skipped;
