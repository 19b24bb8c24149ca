//! The options of each subcommand.

pub(super) mod adapter;
pub(super) mod assess;
pub(super) mod manifest;
pub(super) mod run;
pub(super) mod search;
pub(super) mod soak;
