//! The same seed gives the same trace. CI runs this binary first.

mod determinism;
