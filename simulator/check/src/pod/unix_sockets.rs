//! Names the Unix sockets that the program cannot reach, such as that of a sidecar or of a daemon on the node.

use std::{
    ffi::OsStr,
    fs::{self, File},
    io,
    os::{
        fd::AsRawFd,
        unix::{ffi::OsStrExt, fs::OpenOptionsExt, net::UnixDatagram},
    },
    path::{Path, PathBuf},
};

use nix::{errno::Errno, fcntl::OFlag, unistd::Pid};
use simulator_process::ConnectCalls;

use super::network::ConnectionMonitor;

/// Starts the address of every Unix socket in the report.
pub(crate) const UNIX_SCHEME: &str = "unix:";
/// Standard libraries try these by themselves, and do without them in a container.
const OPTIONAL_SOCKETS: [&[u8]; 6] = [
    b"/var/run/nscd/socket",
    b"/run/uuidd/request",
    b"/var/run/uuidd/request",
    b"/dev/log",
    b"/var/run/log",
    b"/var/run/syslog",
];

#[derive(Debug, thiserror::Error)]
#[error(
    "the check cannot watch its Unix sockets with seccomp: {0}. The kernel may be older than 5.5, or a container runtime may forbid this or use it itself. To run without watching them, add `--ignore-connection {UNIX_SCHEME}`, without a path"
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
        if is_bound { monitor.forget_failure(&address) } else { monitor.record_failure(address) }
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
    let (process, path) =
        (PathBuf::from(format!("/proc/{thread}")), Path::new(OsStr::from_bytes(path)));
    let path = match path.strip_prefix("/proc/self").or(path.strip_prefix("/proc/thread-self")) {
        Ok(rest) => process.join(rest),
        Err(_) => process.join("cwd").join(path),
    };
    // The path may now be too long for an address.
    let file = File::options().read(true).custom_flags(OFlag::O_PATH.bits()).open(path);
    let connect = |file: File| {
        UnixDatagram::unbound()?.connect(format!("/proc/thread-self/fd/{}", file.as_raw_fd()))
    };
    file.and_then(connect)
        .err()
        .is_none_or(|it| it.raw_os_error() == Some(Errno::EPROTOTYPE as i32))
}
