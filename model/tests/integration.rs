//! Runs the model check with small bounds.

mod larger_bounds;
mod model;
mod placement;
mod trust;
