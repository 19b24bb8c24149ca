//! Gives on-demand backups priority over scheduled ones. Otherwise, if backups take longer than the schedule's period,
//! an on-demand backup would never start.

use std::{
    collections::BTreeMap,
    sync::{Mutex, PoisonError},
    time::Duration,
};

use tokio::time::Instant;

/// How long scheduled backups must wait after an on-demand backup of the same cluster has tried to start. The on-demand
/// backup retries every 2 s, so it keeps its priority until it starts.
const ON_DEMAND_BACKUP_PRIORITY_TTL: Duration = Duration::from_secs(10);

/// For each cluster, the on-demand backup that is waiting to start, and when it last tried to start. Used to give that
/// backup priority over scheduled backups.
#[derive(Default)]
pub(in crate::controller) struct PendingOnDemandBackups(
    Mutex<BTreeMap<[String; 2], (String, Instant)>>,
);

impl PendingOnDemandBackups {
    /// Makes scheduled backups yield to a waiting on-demand backup of the same cluster.
    ///
    /// - For an on-demand backup, records that it wants to start, and returns `Ok`.
    /// - For a scheduled backup, returns `Err` with the name of the waiting on-demand backup, if there is one.
    pub(super) fn check_backup_may_start(
        &self,
        cluster: &[String; 2],
        name: &str,
        is_scheduled: bool,
    ) -> Result<(), String> {
        let mut waiting = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        waiting.retain(|_, (_, asked)| asked.elapsed() < ON_DEMAND_BACKUP_PRIORITY_TTL);
        if is_scheduled {
            return waiting.get(cluster).map_or(Ok(()), |(first, _)| Err(first.clone()));
        }
        waiting.insert(cluster.clone(), (name.to_owned(), Instant::now()));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_scheduled_backup_yields_while_a_requested_one_of_its_cluster_waits() {
        let [demo, other] = ["demo", "other"].map(|name| ["n".to_owned(), name.to_owned()]);
        let priority = PendingOnDemandBackups::default();
        assert_eq!(priority.check_backup_may_start(&demo, "manual", false), Ok(()));
        let yielded = priority.check_backup_may_start(&demo, "nightly", true);
        assert_eq!(yielded, Err("manual".to_owned()));
        assert_eq!(priority.check_backup_may_start(&other, "nightly", true), Ok(()));
        tokio::time::advance(ON_DEMAND_BACKUP_PRIORITY_TTL).await;
        assert_eq!(priority.check_backup_may_start(&demo, "nightly", true), Ok(()));
    }
}
