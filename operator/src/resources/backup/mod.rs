//! Renders the pods that take, archive and restore backups.

pub(crate) mod agent_keys;
pub(crate) mod agent_pod;
pub(crate) mod agent_template;
pub(crate) mod archiver_pod;
pub(crate) mod image_check;
mod workload_identity;
