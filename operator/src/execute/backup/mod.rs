//! Carries out backup, drill and restore tasks.

mod archiver;
mod drills;
mod restore;
mod restore_preparation;
pub(super) mod tasks;
pub(super) mod tolerations;
mod verify_drill;
