//! Rules for the members' databases and volumes.

pub(super) mod claim_template;
pub(super) mod database_format;
pub(super) mod defragment;
pub(super) mod downgrade;
pub(super) mod full_database;
pub(super) mod outdated_volumes;
pub(super) mod volumes;
