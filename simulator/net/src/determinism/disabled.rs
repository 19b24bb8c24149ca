//! The part of this module that exists without the `determinism` feature.

/// Runs `init`. Without the `determinism` feature, there is no seeded entropy that it could consume.
pub fn run_with_fixed_entropy<T: Send>(init: impl FnOnce() -> T + Send) -> T {
    init()
}
