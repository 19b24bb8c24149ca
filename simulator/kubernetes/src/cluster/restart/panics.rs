//! Notices every panic on a thread, including those that tokio catches in a task that is never joined.

use std::{
    cell::Cell,
    panic::{self, AssertUnwindSafe},
    sync::Once,
};

thread_local! {
    /// The first panic on this thread since [`catch_all_panics`] was called.
    static FIRST_PANIC: Cell<Option<String>> = const { Cell::new(None) };
}

/// Runs `body`, and returns the first panic message as `Err` if anything on this thread panics. This includes panics
/// that are caught inside `body`, such as those of tokio tasks.
pub(super) fn catch_all_panics<T>(body: impl FnOnce() -> T) -> Result<T, String> {
    // Stable tokio has no other way to learn of a panic in a detached task.
    static PANIC_HOOK_INSTALLED: Once = Once::new();
    PANIC_HOOK_INSTALLED.call_once(|| {
        let previous = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            // This fails only while the thread is exiting.
            let _ = FIRST_PANIC.try_with(|it| it.set(it.take().or_else(|| Some(info.to_string()))));
            previous(info);
        }));
    });
    FIRST_PANIC.set(None);
    let result = panic::catch_unwind(AssertUnwindSafe(body));
    match (FIRST_PANIC.take(), result) {
        (Some(message), _) => Err(message),
        (None, result) => result.map_err(|_| "panicked".to_owned()),
    }
}
