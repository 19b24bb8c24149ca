//! Measures how much CPU time this process has used.

use std::{mem::MaybeUninit, time::Duration};

/// Returns the user and system CPU time of all threads so far, or `None` if `getrusage` fails.
#[expect(unsafe_code, reason = "the standard library has no CPU clock")]
pub(crate) fn cpu_time() -> Option<Duration> {
    let mut usage = MaybeUninit::<libc::rusage>::zeroed();
    // SAFETY: the pointer is valid for one `rusage`, and all zeros are a valid `rusage`.
    let (status, usage) =
        unsafe { (libc::getrusage(libc::RUSAGE_SELF, usage.as_mut_ptr()), usage.assume_init()) };
    let duration = |time: libc::timeval| {
        let (seconds, micros) = (time.tv_sec.try_into().ok()?, time.tv_usec.try_into().ok()?);
        Some(Duration::from_secs(seconds) + Duration::from_micros(micros))
    };
    (status == 0).then_some(duration(usage.ru_utime)? + duration(usage.ru_stime)?)
}
