//! Runs the controller's program as the container of its pod: with that container's files, environment and network.
//!
//! Invariants: the program can reach only the trial's API server and its own ports. Nothing here changes the host.

mod api_server;
mod exec;
mod filesystem;
mod network;
mod output;
mod packets;
mod processes;
mod program;
mod unix_sockets;

pub(crate) use self::{
    api_server::ApiServerIdentity,
    filesystem::enter_pod_filesystem,
    network::{ConnectionMonitor, FailedConnections, set_up_loopback},
    output::{ControllerLog, Panic},
    processes::wait_for_timerfd,
    program::{ControllerProgram, is_executable},
    unix_sockets::UNIX_SCHEME,
};
