//! Reads the memory usage of a process from `/proc`.

use std::fs;

/// Reads a value in KiB from `/proc/<process>/status`, or returns `None` if it is unavailable. `process` is a PID or
/// `self`. `field` is `VmRSS:` for the current usage or `VmHWM:` for the peak.
#[must_use]
pub fn memory_kib(process: &str, field: &str) -> Option<u64> {
    let status = fs::read_to_string(format!("/proc/{process}/status")).ok()?;
    let found = status.lines().find_map(|it| it.strip_prefix(field))?;
    found.trim().strip_suffix(" kB")?.trim().parse().ok()
}
