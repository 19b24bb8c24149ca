//! The scenario test harness: the scenario file format, the runner, and the simulated and real environments (*worlds*).
//!
//! Invariant: every run ends with a verdict and a command that reproduces it.
//!
//! Reading order: [`scenario`] (the file format), [`world`] (the interface to an environment), [`runner`], [`user`]
//! (user actions and observations), [`faults`] (fault injection), [`witness`] (records the operator's calls),
//! [`worlds`], [`report`], [`show`], [`fuzz`] (scenario generation), [`commands`].

pub mod cli;
pub mod client;
mod compat;
pub mod fuzz;
pub mod inputs;
mod oracles;
pub mod report;
pub mod runner;
pub mod scenario;
pub mod stop_signal;
pub mod worlds;

pub use crate::compat::root::*;
pub use worlds::sim;
