//! Whom a fault hits, and when.
//!
//! Owns: what can be aimed at and waited for, as it is seen in a cluster.
//! Deliberately does not know: which faults there are, and how any is done. A fault is a row of
//! `scenarios/src/faults`.
//!
//! | file | about |
//! |---|---|
//! | [`target`] | whom it hits |
//! | [`trigger`] | when it happens |
//! | [`call`] | at which call of the operator |
//! | [`circumstance`] | what was going on when it did |

pub mod call;
pub mod circumstance;
mod damage;
mod fallback;
pub mod target;
pub mod trigger;

pub use self::{
    call::{Call, Moment, Nth},
    circumstance::Circumstance,
    damage::Damage,
    fallback::Role,
    target::{Target, Victim},
    trigger::{Situation, Trigger},
};

/// How one of these is written, in a table of all of them.
fn words_for<T: PartialEq>(all: &[(&'static str, T)], wanted: &T) -> &'static str {
    all.iter().find(|(_, it)| it == wanted).map_or("", |(words, _)| words)
}
