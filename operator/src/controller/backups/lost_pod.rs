//! Records when the pod of a backup's last attempt was deleted or evicted, because the next attempt waits from then.
//!
//! If the operator restarts and loses the record, the wait begins again.

use std::{
    collections::BTreeMap,
    sync::{Mutex, PoisonError},
};

use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;

use crate::api::EtcdBackup;

/// Longer than any delay between attempts.
const RECORD_RETENTION_PERIOD: SignedDuration = SignedDuration::from_hours(2);

/// The time at which each pod was first missing, by the EtcdBackup's UID and the attempt.
#[derive(Default)]
pub(in crate::controller) struct LostBackupPods(Mutex<BTreeMap<(String, u32), Timestamp>>);

impl LostBackupPods {
    /// Returns when this was first called for the `attempt` of `backup`.
    pub(super) fn record_loss(
        &self,
        backup: &EtcdBackup,
        attempt: u32,
        now: Timestamp,
    ) -> Timestamp {
        let mut lost = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        lost.retain(|_, since| {
            (SignedDuration::ZERO..RECORD_RETENTION_PERIOD).contains(&now.duration_since(*since))
        });
        *lost.entry((backup.uid().unwrap_or_default(), attempt)).or_insert(now)
    }
}
