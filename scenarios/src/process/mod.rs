//! The machinery of the world `process`: pods of a simulated Kubernetes that are real etcd processes.
//!
//! Reading order: [`enter`] takes the command into namespaces of its own, `enclosure` is what it
//! finds there; [`EtcdBinary`] is found on the host; [`ProcessRuntime`] is what the simulated
//! kubelet calls, and `network`, `dns`, `image`, `files`, `container`, `bind` and `probe` are its parts.
//! [`OperatorProgram`] and [`Busybox`] are real processes too, which reach a simulated network over a `bridge`.
//!
//! Always holds: a run leaves nothing behind, however it ends: no process, mount, interface or file.
//! Deliberately does not know: what operators do, what a scenario is.

mod address;
mod bind;
mod bridge;
mod busybox;
mod container;
mod dns;
mod enclosure;
mod enter;
mod etcd_binary;
mod faults;
mod files;
mod image;
mod libraries;
mod network;
mod operator_pod;
mod operator_program;
mod permission;
mod probe;
mod runtime;

pub use address::own_addresses;
pub use busybox::Busybox;
pub use enclosure::Enclosure;
pub use enter::{Side, enter};
pub use etcd_binary::{EtcdBinary, NoEtcd};
pub use faults::{Cut, Faults, NoSuchPod};
pub use operator_program::{Commands, OperatorProgram};
pub use permission::CannotEnter;
pub use runtime::ProcessRuntime;
