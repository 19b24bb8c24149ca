//! Names the Unix sockets that the program cannot reach, such as that of a sidecar or of a daemon on the node.

use std::{
    ffi::OsStr,
    fs, io,
    os::unix::{ffi::OsStrExt, net::UnixDatagram},
    path::Path,
};

use nix::{errno::Errno, unistd::Pid};
use simulator_process::ConnectCalls;

use super::network::ConnectionMonitor;

/// Starts the address of every Unix socket in the report.
pub(crate) const UNIX_SCHEME: &str = "unix:";
/// The C library tries these by itself, and does without them in a container.
const OPTIONAL_SOCKETS: [&[u8]; 2] = [b"/var/run/nscd/socket", b"/dev/log"];

#[derive(Debug, thiserror::Error)]
#[error(
    "this system does not let the check watch connections to Unix sockets: {0}. If the controller needs none, add --ignore-connection {UNIX_SCHEME}"
)]
struct WatchRefused(io::Error);

pub(super) fn explain_refusal(error: io::Error) -> io::Error {
    io::Error::other(WatchRefused(error))
}

/// Records each connection, and ends only with an error.
pub(super) async fn watch_unix_sockets(
    calls: ConnectCalls,
    monitor: &ConnectionMonitor,
) -> io::Error {
    let record = |thread, address: &[u8]| {
        let (name, is_bound) = match address.split(|it| *it == 0).next().unwrap_or_default() {
            [] => look_up_abstract(address),
            path if OPTIONAL_SOCKETS.contains(&path) => return,
            path => (String::from_utf8_lossy(path).into_owned(), is_bound(thread, path)),
        };
        let address = format!("{UNIX_SCHEME}{}", name.escape_debug());
        if is_bound { monitor.record_answer(address) } else { monitor.record_failure(address) }
    };
    let Err(error) = calls.inspect_unix(record).await;
    explain_refusal(error)
}

/// Returns the name of an abstract socket as the kernel shows it, and whether a socket has it.
fn look_up_abstract(address: &[u8]) -> (String, bool) {
    let name = String::from_utf8_lossy(address).replace('\0', "@");
    let sockets = fs::read("/proc/thread-self/net/unix").unwrap_or_default();
    let is_bound = String::from_utf8_lossy(&sockets).contains(&format!(" {name}\n"));
    (name, is_bound)
}

/// A file may outlast its socket. A datagram socket finds that out without making a server accept a connection.
fn is_bound(thread: Pid, path: &[u8]) -> bool {
    let path = Path::new(&format!("/proc/{thread}/cwd")).join(OsStr::from_bytes(path));
    let probe = UnixDatagram::unbound().and_then(|it| it.connect(path));
    probe.err().is_none_or(|it| it.raw_os_error() == Some(Errno::EPROTOTYPE as i32))
}
