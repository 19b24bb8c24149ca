//! Adds, promotes, replaces and removes members.
//!
//! [`target`] decides who stays, who leaves and why, and where the next member goes. [`procedure`] takes the next step
//! towards that target, with [`learner`], [`vacancy`], [`departure`] and [`leftovers`]. [`progress`] is what the status
//! remembers in between.

mod blank;
pub(super) mod corruption;
pub(super) mod data_loss;
pub(super) mod deleted_claim;
mod departure;
pub(super) mod downtime;
pub(super) mod external_members;
pub(super) mod external_removal;
pub(super) mod failed_nodes;
pub(super) mod last_copy;
pub(super) mod learner;
mod leftovers;
pub(super) mod peer_urls;
pub(super) mod procedure;
pub(super) mod progress;
pub(super) mod removal_backup;
mod second_learner;
mod spare;
pub(super) mod split_brain;
mod spread;
mod stale_connections;
pub(super) mod steps;
mod surplus;
pub(super) mod target;
pub(super) mod vacancy;
