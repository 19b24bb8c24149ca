//! Periodically returns free heap memory to the operating system.
//!
//! Reconciling a thousand clusters at once, such as at startup, briefly needs extra memory. glibc does not return that
//! memory by itself, because the freed blocks lie between live allocations. Calling `malloc_trim` makes it do so.

use std::time::Duration;

use tokio::time::{MissedTickBehavior, interval};

/// Interval between heap trims. A trim takes a few milliseconds with a thousand clusters.
const HEAP_TRIM_INTERVAL: Duration = Duration::from_secs(60);

/// Returns free heap memory to the operating system every minute.
pub async fn trim_heap_periodically() {
    let mut minutes = interval(HEAP_TRIM_INTERVAL);
    minutes.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        minutes.tick().await;
        trim_heap();
    }
}

/// Does nothing without glibc: other allocators release memory automatically or offer no way to request it.
#[cfg(not(all(target_os = "linux", target_env = "gnu")))]
fn trim_heap() {}

#[cfg(all(target_os = "linux", target_env = "gnu"))]
#[expect(unsafe_code, reason = "malloc_trim has no safe wrapper")]
fn trim_heap() {
    // SAFETY: malloc_trim(3) may be called at any time, from any thread, and releases free pages only.
    unsafe { libc::malloc_trim(0) };
}

#[cfg(all(test, target_os = "linux", target_env = "gnu"))]
mod tests {
    use super::*;

    fn resident_kib() -> u64 {
        let status = std::fs::read_to_string("/proc/self/status").expect("a status");
        let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
        let number = line.and_then(|line| line.split_whitespace().next());
        number.expect("a size").parse().expect("a number")
    }

    #[test]
    fn free_pages_between_live_allocations_are_released() {
        let mut blocks: Vec<Option<Vec<u8>>> = (0..65_536).map(|_| Some(vec![1; 1024])).collect();
        let full = resident_kib();
        for (index, block) in blocks.iter_mut().enumerate() {
            block.take_if(|_| index % 64 != 0);
        }
        trim_heap();
        let left = resident_kib();
        assert!(left + 32_768 < full, "RSS was {full} KiB before the trim, {left} KiB after");
        assert_eq!(blocks.iter().flatten().count(), 1024);
    }
}
