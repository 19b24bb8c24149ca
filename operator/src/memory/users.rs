//! Decides when to sync etcd's users and roles with the EtcdUser resources: periodically, and whenever the EtcdUsers or
//! the etcd cluster change.

use std::time::Duration;

use tokio::time::Instant;

use super::ReconcileMemory;
use crate::api::EtcdCluster;

/// Interval between checks of users and roles, which may be changed manually in etcd.
const USERS_AND_ROLES_RECHECK_INTERVAL: Duration = Duration::from_secs(300);
/// Interval between checks of etcd's users in a cluster that has no EtcdUsers. The check costs one etcd call. It finds
/// leftover users, such as one whose EtcdUser was deleted before the operator restarted.
const LEFTOVER_USERS_CHECK_INTERVAL: Duration = Duration::from_secs(60);
const USER_SYNC_RETRY_INTERVAL: Duration = Duration::from_secs(5);

pub(super) struct LastUserSync {
    /// Hash of the inputs of the last user sync, such as the EtcdUsers' generations and the etcd cluster ID.
    fingerprint: u64,
    until: Instant,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UserSyncOutcome {
    /// There are no EtcdUsers, and etcd has no users.
    Nobody,
    /// etcd's users match the EtcdUsers.
    Settled,
    /// The users could not be synced yet.
    Unsettled,
}

impl ReconcileMemory {
    /// Whether syncing etcd's users can be skipped, because the last sync is recent and its inputs have not changed.
    /// `fingerprint` is the hash of the current inputs.
    #[must_use]
    pub(crate) fn can_skip_user_sync(&self, cluster: &EtcdCluster, fingerprint: u64) -> bool {
        self.with_cluster_memory(cluster, |state| {
            let known = state.users.as_ref().filter(|it| it.fingerprint == fingerprint);
            known.is_some_and(|it| Instant::now() < it.until)
        })
    }

    /// Records the result of a check of the users, which determines when the next one is due.
    pub(crate) fn record_user_sync(
        &self,
        cluster: &EtcdCluster,
        fingerprint: u64,
        outcome: UserSyncOutcome,
    ) {
        let time = match outcome {
            UserSyncOutcome::Nobody => LEFTOVER_USERS_CHECK_INTERVAL,
            UserSyncOutcome::Settled => USERS_AND_ROLES_RECHECK_INTERVAL,
            UserSyncOutcome::Unsettled => USER_SYNC_RETRY_INTERVAL,
        };
        let check = LastUserSync { fingerprint, until: Instant::now() + time };
        self.with_cluster_memory(cluster, |state| state.users = Some(check));
    }
}
