//! Reads the members' storage format and downgrade target. Each minor release of etcd has its own format.

use crate::{api::version::EtcdVersion, observe::Observed};

pub(in crate::plan) fn downgrade_target(observed: &Observed) -> Option<EtcdVersion> {
    observed.databases.values().find_map(|database| database.back_to)
}

pub(in crate::plan) fn describe_downgrade_wait(to: EtcdVersion) -> String {
    format!("every member's database has the storage format of etcd {}.{}", to.major, to.minor)
}

/// Returns the storage version of the first member database that is too new for etcd `version` to open, if any.
pub(in crate::plan) fn find_unsupported_storage_version(
    observed: &Observed,
    version: EtcdVersion,
) -> Option<EtcdVersion> {
    let mut formats = observed.databases.values().filter_map(|it| it.format);
    formats.find(|format| format.is_later_minor_than(version))
}
