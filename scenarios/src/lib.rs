//! The scenario test harness: the scenario file format, the runner, and the simulated and real environments (*worlds*).
//!
//! Invariant: every run ends with a verdict and a command that reproduces it.
//!
//! Reading order: [`scenario`] (the language), [`runner`], [`client`] (the user's actions), [`worlds`], [`report`],
//! [`fuzz`] (generated scenarios), [`campaign`] and [`cli`]. The checks are in [`checks`], and the
//! faults in the `chaos` crate.

// First, so that its printing macros apply to every other module.
#[macro_use]
mod lost_output;

mod assess;
pub mod campaign;
pub mod checks;
pub mod cli;
pub mod client;
pub mod fuzz;
pub mod inputs;
mod manifest;
pub mod report;
pub mod runner;
pub mod scenario;
mod stop_signal;
pub mod worlds;

pub use worlds::sim;
