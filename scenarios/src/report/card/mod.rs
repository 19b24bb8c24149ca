//! Score cards, which compare etcd operators on the same scenarios.
//!
//! Reading order: [`offered`] (which parts of a scenario an operator supports), [`fair`] (relaxed limits), [`score`].
//!
//! Invariant: a feature that the adapter declares unsupported, or that the world does not model, never counts as a
//! failure to converge.

pub mod fair;
pub mod offered;
pub mod score;
