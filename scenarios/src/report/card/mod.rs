//! Score cards, which compare etcd operators on the same scenarios.
//!
//! Reading order: [`offered`] (which parts of a scenario an operator supports), [`fair`] (relaxed limits), [`score`].
//!
//! Invariant: an operator is never scored as failing to converge because of a feature that it does not support or that
//! the simulator does not model.

pub(crate) mod fair;
pub(crate) mod offered;
pub mod score;
