//! Measures CPU time and memory through Linux's `/proc`. CPU time includes exited threads, but not other processes.

use std::{fs, io, time::Duration};

use scenarios::cli::memory_usage::memory_kib;

/// The unit of the CPU times in `/proc` (`USER_HZ`), which is 10 ms on all supported platforms.
const PROC_CLOCK_TICK: Duration = Duration::from_millis(10);

pub(crate) fn measure_cpu_time<T>(work: impl FnOnce() -> T) -> (T, Duration) {
    let before = process_cpu_time();
    let done = work();
    (done, process_cpu_time().saturating_sub(before))
}

/// Returns the user and system CPU time of this process.
///
/// # Panics
///
/// Panics if `/proc/self/stat` cannot be read.
#[must_use]
pub(crate) fn process_cpu_time() -> Duration {
    cpu_time_of("self").expect("/proc/self/stat is readable on Linux")
}

/// Returns the user and system CPU time of `process`, which is a PID or `self`.
pub(crate) fn cpu_time_of(process: &str) -> io::Result<Duration> {
    let text = fs::read_to_string(format!("/proc/{process}/stat"))?;
    // Skip the program name, which is in parentheses and may contain spaces.
    let (_, fields) = text.rsplit_once(')').unwrap_or_default();
    let of_user_and_system = fields.split_whitespace().skip(11).take(2);
    let ticks = of_user_and_system.filter_map(|field| field.parse::<u32>().ok());
    Ok(PROC_CLOCK_TICK * ticks.sum::<u32>())
}

/// Returns a memory figure of `process` in MiB. `field` names the figure in `/proc/<process>/status`, such as `VmRSS`.
#[must_use]
pub(crate) fn memory_mib(process: &str, field: &str) -> Option<f64> {
    memory_kib(process, field).map(|kib| kib as f64 / 1024.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cpu_time_and_memory_are_measured() {
        let (sum, took) =
            measure_cpu_time(|| (0..200_000_000u64).fold(0, |sum, it| sum ^ (it * it)));
        assert_ne!(sum, 1);
        assert!(took > Duration::ZERO);
        assert!(memory_mib("self", "VmHWM:").is_some_and(|mib| mib > 1.0));
    }
}
