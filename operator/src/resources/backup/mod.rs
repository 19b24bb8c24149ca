//! Renders the pods that take, archive and restore backups.

pub(crate) mod agent_keys;
pub mod agent_pod;
pub(crate) mod agent_template;
pub mod archiver_pod;
pub(crate) mod image_check;
mod workload_identity;
