//! `BackedUp=True` means that the store has the current history of the cluster, within the stated delay.

use std::{ops::RangeInclusive, time::Duration};

use bytes::Bytes;
use jiff::{SignedDuration, Timestamp};
use serde_json::Value;
use simulator::kubernetes::object::{Meta, timestamp_from_json};

use super::Facts;
use crate::checks::{lineage::DataHistoryId, store};

/// How long the operator may take to notice that the archiver has stopped, or the archiver to upload a file.
const DETECTION_TIMEOUT: Duration = Duration::from_secs(100);

/// How long `BackedUp` stays true while the status says that the archiver has stopped.
const STALL_GRACE_PERIOD: Duration = Duration::from_secs(5 * 60);

/// How long the archiver may take beyond its interval to upload a write while nothing is wrong.
const UPLOAD_MARGIN: SignedDuration = SignedDuration::from_secs(10);

/// Reading the store is slow, so a long run does so at most this many times while its duration doubles.
const READS_PER_DOUBLING: u32 = 20;

/// A revision that the store must have if the status keeps its claim.
#[derive(Debug)]
struct Promise {
    history: DataHistoryId,
    /// 0 without continuous backup, where any full backup of this history is enough.
    revision: i64,
    made_at: Duration,
    was_following: bool,
}

#[derive(Debug, Default)]
pub(super) struct BackedUpCheck(Option<Promise>);

impl BackedUpCheck {
    pub(super) fn check(
        &mut self,
        facts: Facts,
        read_store: &dyn Fn() -> Option<Vec<(String, Bytes)>>,
    ) -> Option<String> {
        let (cluster, now) = (&*facts.objects.cluster, facts.observed.at);
        let is_claimed = facts.claims("BackedUp") && facts.is_status_current();
        let Some(history) = read_history(cluster).filter(|_| is_claimed) else {
            self.0 = None;
            return None;
        };
        let is_continuous = is_continuous(cluster);
        self.0.take_if(|it| it.history != history || it.revision > 0 && !is_continuous);
        let promise = self.0.get_or_insert_with(|| {
            let members = facts
                .observed
                .member_statuses()
                .filter(|it| is_continuous && format!("{:x}", it.cluster) == history.cluster_id);
            let revision = members.map(|it| it.revision).min().unwrap_or(0);
            Promise { history, revision, made_at: now, was_following: true }
        });
        promise.was_following &= cluster["status"]["backup"]["continuous"]["following"] == true;
        let interval = upload_interval(cluster).unsigned_abs();
        let stall =
            if promise.was_following { interval } else { STALL_GRACE_PERIOD + interval * 2 };
        let delay = (DETECTION_TIMEOUT + stall).max(promise.made_at / READS_PER_DOUBLING);
        let due = self.0.take_if(|it| now > it.made_at + delay)?;
        let problem = match store::stored_revisions(&read_store()?, &due.history) {
            None => "the store has no full backup of the cluster's current history".to_owned(),
            Some(it) if it.restorable >= due.revision => return None,
            Some(it) => format!(
                "the store cannot restore the writes of {} s ago (it reaches revision {} of {})",
                delay.as_secs(),
                it.restorable,
                due.revision
            ),
        };
        Some(format!("the status says BackedUp=True, but {problem}"))
    }
}

fn read_history(cluster: &Value) -> Option<DataHistoryId> {
    Some(DataHistoryId {
        uid: cluster.uid().to_owned(),
        cluster_id: cluster["status"]["clusterID"].as_str()?.to_owned(),
        recoveries: cluster["status"]["recoveries"].as_u64().unwrap_or(0),
        since: timestamp_from_json(&cluster["status"]["recoveredAt"]),
    })
}

fn is_continuous(cluster: &Value) -> bool {
    cluster
        .condition("BackedUp")
        .is_some_and(|it| it["status"] == "True" && it["reason"] == "Continuous")
}

fn upload_interval(cluster: &Value) -> SignedDuration {
    let interval = cluster.text("/spec/backup/continuous/interval");
    interval.parse().unwrap_or(SignedDuration::from_secs(5))
}

/// Returns the times to which the cluster's status promises a restore.
pub(crate) fn restorable_times(
    cluster: &Value,
    now: Timestamp,
) -> Option<RangeInclusive<Timestamp>> {
    let status = &cluster["status"]["backup"]["continuous"];
    let since = ["since", "uninterruptedSince"].map(|it| timestamp_from_json(&status[it]));
    let since = since.into_iter().flatten().max()?;
    (is_continuous(cluster) && status["following"] == true).then(|| {
        since + SignedDuration::from_secs(1)..=now - upload_interval(cluster) - UPLOAD_MARGIN
    })
}
