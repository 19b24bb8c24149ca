//! Turns a panic in a run into the reason of a crash verdict.

use std::panic::{AssertUnwindSafe, catch_unwind};

pub(crate) const PANIC_PREFIX: &str = "panic: ";

pub(crate) fn catch_panic<T>(run: impl FnOnce() -> T) -> Result<T, String> {
    catch_unwind(AssertUnwindSafe(run)).map_err(|panic| {
        let text = panic.downcast_ref::<&str>().copied();
        let text = text.or_else(|| panic.downcast_ref::<String>().map(String::as_str));
        format!("{PANIC_PREFIX}{}", text.unwrap_or("no message"))
    })
}
