//! Rules for the members' databases and volumes.

pub(super) mod database_format;
pub(super) mod defragment;
pub(super) mod downgrade;
pub(super) mod outdated_volumes;
pub(super) mod volumes;
