//! The same stories for any operator, and how it does in them.
//!
//! Reading order: [`offered`] (what of a story an operator is held to), [`fair`] (the limits of a card), [`score`].
//! Always holds: what an adapter says is not offered, or the world does not model, is never a failure to get there.

pub mod fair;
pub mod offered;
pub mod score;
