//! Scenario files, and the runner that takes them through a world.
//!
//! Owns: the language of scenario files, the runner with its verdicts, and the worlds it can run in.
//! Always holds: a run ends with a verdict and with one line that reproduces it.
//!
//! Reading order: [`scenario`] (what a file says), [`world`] (what can be reached and broken in one),
//! [`runner`], [`user`] (how a user acts and sees, in every world), [`faults`] (what goes wrong),
//! [`witness`] (what the operator does), [`worlds`], [`report`], [`show`], [`fuzz`] (scenarios made up
//! from seeds), [`commands`].

// Nobody else uses this crate: a comment is there where it says something.
#![allow(missing_docs)]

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
