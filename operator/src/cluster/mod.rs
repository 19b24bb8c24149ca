//! A cluster's desired state, the names of its objects, and its defaults.

pub mod defaults;
pub mod desired;
pub mod identity;
pub(crate) mod quorum;
pub(crate) mod restart_room;
