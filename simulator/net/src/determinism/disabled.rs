//! A stub for the `determinism` module, used when the `determinism` feature is disabled.

/// Calls `init` directly. This is the stub for builds without the `determinism` feature, which do not simulate entropy.
pub fn run_with_fixed_entropy<T: Send>(init: impl FnOnce() -> T + Send) -> T {
    init()
}
