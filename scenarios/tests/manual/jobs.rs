//! Runs checks in parallel, and reports all failures together.

use std::{
    fmt::Display,
    panic::{AssertUnwindSafe, catch_unwind},
    thread,
};

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::Outcome;

/// Checks every item, `jobs` at a time, and panics if any failed.
pub(crate) fn check_all<T: Display + Sync>(items: &[T], jobs: usize, check: fn(&T) -> Outcome) {
    let (queue, failures) = (Mutex::new(items.iter()), Mutex::new(Vec::new()));
    let next = || queue.lock().next();
    let work = || {
        while let Some(item) = next() {
            let started = Instant::now();
            let outcome = catch_unwind(AssertUnwindSafe(|| check(item)));
            let outcome = outcome.unwrap_or_else(|_| Err(format!("{item}: panicked, see above")));
            let verdict = if outcome.is_ok() { "ok" } else { "FAILED" };
            println!("{verdict} {item} in {:.0?}", started.elapsed());
            failures.lock().extend(outcome.err());
        }
    };
    thread::scope(|scope| {
        for _ in 0..jobs {
            scope.spawn(work);
        }
    });
    let mut failures = failures.into_inner();
    failures.sort();
    assert!(failures.is_empty(), "\n{}\n", failures.join("\n\n"));
}
