//! The part of this module that exists without the `determinism` feature.

/// Calls `init` directly. Without the `determinism` feature, there is no seeded randomness to protect from it.
pub fn run_with_fixed_entropy<T: Send>(init: impl FnOnce() -> T + Send) -> T {
    init()
}
