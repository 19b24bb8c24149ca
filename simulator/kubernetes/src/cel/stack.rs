//! Gives the CEL library enough stack for a deep expression.

use std::{panic::resume_unwind, thread};

/// Without optimization, the library takes about 35 KiB for each level of a syntax tree.
const BYTES_PER_LEVEL: usize = 128 << 10;
/// The depth that fits in the 2 MiB of a test's thread, beside the frames of a request.
const MAX_DEPTH_IN_PLACE: usize = 24;

/// Runs `work`, which recurses `depth` times, on its own thread if the caller's stack may be too small.
pub(super) fn run_with_stack_for<T: Send>(depth: usize, work: impl FnOnce() -> T + Send) -> T {
    if depth <= MAX_DEPTH_IN_PLACE {
        return work();
    }
    thread::scope(|scope| {
        let spawned =
            thread::Builder::new().stack_size(depth * BYTES_PER_LEVEL).spawn_scoped(scope, work);
        spawned
            .expect("the system can start a thread")
            .join()
            .unwrap_or_else(|panic| resume_unwind(panic))
    })
}
