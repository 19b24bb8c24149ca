//! Tests of the `scenarios` program, the scenario language and the repository. They share one binary to save build time.
//!
//! Invariant: no test here simulates in this process, because some use `ahash` before a simulation could seed it. Such
//! tests belong in `operator/main.rs`.

mod abilities;
#[path = "any_operator/main.rs"]
mod any_operator;
mod architecture;
mod assess;
mod campaign;
mod catalogue;
mod command_line;
mod debugging;
mod edited_files;
mod invariant_checks;
mod kube;
mod kube_interrupt;
mod kube_target;
mod language;
mod lost_output;
mod own_checks;
mod planted;
mod program;
mod real_etcd;
mod released_files;
mod runner;
#[path = "../../operator/tests/skipped/mod.rs"]
mod skipped;
mod soak;
mod test_targets;
mod unscripted;
mod verdicts;
