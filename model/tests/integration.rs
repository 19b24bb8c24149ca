//! Runs the model check with small bounds.

mod larger_bounds;
#[allow(deprecated)]
mod model;
mod trust;
