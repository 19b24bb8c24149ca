//! The limit on open files, which is usually 1,024.

use std::io;

use nix::sys::resource::{Resource::RLIMIT_NOFILE, getrlimit, setrlimit};

/// Raises the soft limit of this process and its future children to the hard limit.
///
/// # Errors
/// If the system forbids it.
pub fn raise_open_file_limit() -> io::Result<()> {
    let (_, most) = getrlimit(RLIMIT_NOFILE)?;
    Ok(setrlimit(RLIMIT_NOFILE, most, most)?)
}
