//! The part of this module that exists without the `determinism` feature.

/// Calls `init` directly. Only with the `determinism` feature must `init` be kept from using up seeded random numbers.
pub fn run_with_fixed_entropy<T: Send>(init: impl FnOnce() -> T + Send) -> T {
    init()
}
