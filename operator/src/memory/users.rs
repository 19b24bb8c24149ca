//! Schedules rechecks of etcd's users and roles. A change of the EtcdUsers or of the etcd cluster triggers one
//! immediately.

use std::time::Duration;

use tokio::time::Instant;

use super::Memory;
use crate::api::EtcdCluster;

/// Interval between checks of users and roles, which may be changed manually in etcd.
const SETTLED: Duration = Duration::from_secs(300);
/// Recheck interval for a cluster without users, where a check is one call. Another operator instance may have created
/// some before it exited.
const NOBODY: Duration = Duration::from_secs(60);
/// Recheck interval while users cannot be synced.
const UNSETTLED: Duration = Duration::from_secs(5);

pub(super) struct Known {
    /// Fingerprint of all inputs of the last check.
    picture: u64,
    until: Instant,
}

/// The result of reconciling a cluster's etcd users.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UsersLook {
    /// There are no EtcdUsers, and etcd has no users.
    Nobody,
    /// etcd's users match the EtcdUsers.
    Settled,
    /// The users could not be synced yet.
    Unsettled,
}

impl Memory {
    /// Whether the last check of the users had the input fingerprint `picture` and has not expired.
    #[must_use]
    pub fn knows_users(&self, cluster: &EtcdCluster, picture: u64) -> bool {
        self.with(cluster, |notes| {
            let known = notes.users.as_ref().filter(|it| it.picture == picture);
            known.is_some_and(|it| Instant::now() < it.until)
        })
    }

    /// Records the result of a check of the users, which determines when the next one is due.
    pub fn know_users(&self, cluster: &EtcdCluster, picture: u64, look: UsersLook) {
        let time = match look {
            UsersLook::Nobody => NOBODY,
            UsersLook::Settled => SETTLED,
            UsersLook::Unsettled => UNSETTLED,
        };
        let until = Instant::now() + time;
        self.with(cluster, |notes| notes.users = Some(Known { picture, until }));
    }
}
