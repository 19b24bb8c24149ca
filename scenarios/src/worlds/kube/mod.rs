//! Support for `--world kube`, which runs scenarios on a real Kubernetes cluster.
//!
//! - [`KubeOptions`]: the command-line options.
//! - `run`: sets up a run and cleans up after it, using the modules below.
//! - `abilities`: what the options and the cluster allow.
//! - `connection`: the Kubernetes client.
//! - `namespace`: the run's namespace.
//! - `pod_dialer` and `port_forward`: connections to pods.
//! - `operator`: the operator under test.
//! - [`host_commands`]: fault injection.
//! - `sampler`: status polling.
//!
//! Invariant: changes outside the run's namespace are reverted at the end, whether the run passes, fails, panics or is
//! interrupted.

pub(super) mod abilities;
mod command_variables;
pub(crate) mod connection;
pub mod host_commands;
pub(crate) mod namespace;
pub(crate) mod operator;
mod options;
mod partitions;
pub(crate) mod pod_dialer;
mod port_forward;
pub(super) mod run;
mod s3;
mod sampler;
mod world;

use chaos::{inspect::format_error_chain, world::WorldSetupError};
pub use options::{KubeOptions, OperatorChoice, PodConnectionMode};

fn kube_setup_error(operation: &str, error: &kube::Error) -> WorldSetupError {
    super::world_setup_error(operation, format_error_chain(error))
}
