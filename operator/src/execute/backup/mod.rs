//! Carries out backup, drill and restore tasks.

mod archiver;
mod drills;
mod restore;
pub(super) mod tasks;
pub(super) mod tolerations;
mod verify_drill;
