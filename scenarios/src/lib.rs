//! The scenario test harness: the scenario file format, the runner, and the simulated and real environments (*worlds*).
//!
//! Invariant: every run ends with a verdict and a command that reproduces it.
//!
//! Reading order: [`scenario`] (the file format), [`world`] (the interface to an environment), [`runner`], [`user`]
//! (user actions and observations), [`faults`] (fault injection), [`witness`] (records the operator's calls),
//! [`worlds`], [`report`], [`show`], [`fuzz`] (scenario generation), [`commands`].

pub mod adapter;
pub mod card;
pub mod cli;
pub mod commands;
pub mod faults;
pub mod fuzz;
pub mod inputs;
pub(crate) mod kubectl;
pub mod kubernetes;
pub mod library;
pub mod memory;
mod oracles;
pub mod overheard;
pub mod planted;
#[cfg(target_os = "linux")]
pub mod process;
pub mod report;
pub mod reproduce;
pub mod run;
pub mod runner;
pub mod scenario;
pub mod show;
pub mod stop_signal;
pub mod text;
pub mod user;
pub mod witness;
pub mod world;
pub mod worlds;

pub use worlds::sim;
