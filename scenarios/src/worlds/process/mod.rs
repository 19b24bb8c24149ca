//! The `process` world's container runtime: pods of the simulated Kubernetes run as real etcd processes.
//!
//! - [`enter_sandbox`] re-executes the current command in private Linux namespaces.
//! - [`ProcessRuntime`] starts containers there for the simulated kubelet. Each runs an [`EtcdBinary`] or the
//!   `operator` binary from the host.
//! - `inspect` and `volume` let faults and checks read and damage the real data directories.
//! - [`OperatorProgram`] runs an operator executable, and [`Busybox`] runs shell scripts. The `bridge` module proxies
//!   their connections into the simulated network.
//!
//! Invariants: a run leaves no process, mount, interface or file behind, however it ends.

mod address;
mod bind;
mod bridge;
mod busybox;
mod container;
mod database;
mod dns;
mod etcd_binary;
mod event_queue;
mod faults;
mod files;
mod image;
mod inspect;
mod libraries;
mod link_faults;
mod network;
mod operator_pod;
mod operator_program;
mod pod;
mod pod_registry;
mod probe;
pub(super) mod run;
mod runtime;
mod sandbox;
mod slow_store;
mod volume;
mod wal;

pub(crate) use address::ips_for_in_process_hosts;
pub(crate) use busybox::Busybox;
pub use etcd_binary::{EtcdBinary, FindEtcdError};
pub use faults::{NoSuchPod, OneWayPartition, ProcessFaultInjector};
pub(super) use image::operator_binary;
pub(super) use link_faults::ProcessLinkFaults;
pub(crate) use operator_program::{OperatorLaunchCommands, OperatorProgram};
pub use runtime::ProcessRuntime;
pub use sandbox::{NamespaceSandbox, SandboxProcessRole, enter_sandbox};
