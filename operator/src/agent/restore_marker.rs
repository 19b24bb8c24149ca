//! The marker that an in-place restore leaves in its cluster's folder of the store. Until the restored data is backed
//! up, the latest state in that folder is the discarded one, and the marker keeps it from being restored by accident.
//!
//! Invariants: a marker only makes a restore fail, and never selects other data, because the restore that left it may
//! have been cancelled. Its name has neither a manifest's nor a snapshot's suffix, so earlier releases ignore it.

use std::{sync::Arc, time::Duration};

use object_store::{ObjectStore, ObjectStoreExt, path::Path};
use tracing::warn;

use super::{
    AgentContext, FetchJob, LATEST_BACKUP, catalog::history_id_of, fetch_error::BackupFetchError,
    selection::BackupAndLogToRestore, store::open_store,
};
use crate::error::error_chain_to_string;

/// The members are stopped while the marker is written, so the restore does not wait for all of the store's retries.
const MARKER_UPLOAD_TIMEOUT: Duration = Duration::from_secs(30);

/// The file `restore-REVISION-SECOND`.
#[derive(Clone, Copy, Debug)]
pub(super) struct RestoreMarker {
    /// The revision at which the restored cluster starts.
    first_revision: i64,
    /// A Unix time at which the old members were stopped.
    second: i64,
}

impl RestoreMarker {
    pub(super) fn parse_path(file: &Path) -> Option<Self> {
        let (revision, second) = file.filename()?.strip_prefix("restore-")?.split_once('-')?;
        Some(Self { first_revision: revision.parse().ok()?, second: second.parse().ok()? })
    }

    /// Whether `state` is from before the restore. The restored cluster has higher revisions, and the old cluster has
    /// later times if the restore was cancelled.
    pub(super) fn has_discarded(self, state: &BackupAndLogToRestore) -> bool {
        let reached = state.restored_revision_and_time();
        reached.revision < self.first_revision
            && reached.time.is_none_or(|it| it.as_second() <= self.second)
    }
}

/// Leaves a marker if `job` is an in-place restore that discards data in the store. A failure is only logged, because a
/// full or read-only store must not block a restore.
pub(super) async fn mark_in_place_restore(job: &FetchJob, context: &AgentContext) {
    let (Some(cluster), Some(first_revision)) = (&job.in_place_of, job.begin_at) else { return };
    if job.from == LATEST_BACKUP && !job.by_name && job.to.is_none() {
        return;
    }
    let folder = cluster.directory_in_store(job.store.prefix());
    let name = format!("restore-{first_revision}-{}", context.clock.now().as_second());
    let upload = async {
        let store = open_store(&job.store, &folder, context).await;
        let store: Arc<dyn ObjectStore> = store.map_err(|it| error_chain_to_string(&it))?;
        let stored = store.put(&folder.clone().join(name), "in-place restore\n".into()).await;
        stored.map(drop).map_err(|it| error_chain_to_string(&it))
    };
    let uploaded = tokio::time::timeout(MARKER_UPLOAD_TIMEOUT, upload).await;
    if let Err(error) = uploaded.unwrap_or_else(|elapsed| Err(elapsed.to_string())) {
        warn!(%error, "failed to record the restore in the store. Until the next backup, its latest \
            state is the discarded one");
    }
}

/// Fails if `found` is the latest state, but an in-place restore has discarded it. If `job` replaces the very etcd
/// cluster that `found` is from, that restore was cancelled.
pub(super) fn check_state_is_not_discarded(
    job: &FetchJob,
    found: &BackupAndLogToRestore,
) -> Result<(), BackupFetchError> {
    let cluster_id = history_id_of(&found.stored).map(|it| format!("{:x}", it.cluster));
    let was_cancelled = job.replaces.is_some() && job.replaces == cluster_id;
    if found.is_discarded && !was_cancelled {
        return Err(BackupFetchError::Discarded(found.restored_revision_and_time().revision));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use clap::{Args, Command, FromArgMatches};
    use jiff::{SignedDuration, Timestamp};

    use super::*;
    use crate::agent::{
        catalog::list_files_by_uid,
        fixtures::{
            TEST_HISTORY_ID, agent_context, cluster_dir, manifest_json, memory_store, put_text_file,
        },
        latest::find_latest_state,
        production_http_client,
    };

    const IN_PLACE: &str = "--in-place-of shop/demo/u --replaces 7 --begin-at 1000";

    fn fetch_job(flags: &str) -> FetchJob {
        let common = r#"fetch --cluster shop/demo --store {"volume":{"claimName":"c"}}"#;
        let line = format!("{common} --version 3.6.0 --data-dir new {flags}");
        let command = FetchJob::augment_args(Command::new("fetch"));
        let matches = command.try_get_matches_from(line.split_whitespace()).expect("valid flags");
        FetchJob::from_arg_matches(&matches).expect("a job")
    }

    /// Whether a fetch with the flags `second` may restore the latest state after one with the flags `first`. The only
    /// backup has `revision`, and was requested `hours` after the first fetch.
    async fn can_restore_latest(first: &str, revision: i64, hours: i64, second: &str) -> bool {
        let http = production_http_client(&BTreeMap::new()).expect("a client");
        let (store, mut context) = (memory_store(), agent_context(http, BTreeMap::new()));
        let mounted = Arc::clone(&store);
        context.folder = Arc::new(move |_| Ok(Arc::clone(&mounted)));
        mark_in_place_restore(&fetch_job(first), &context).await;
        let time: Timestamp = context.clock.now() + SignedDuration::from_hours(hours);
        let manifest = manifest_json("b", time, revision, TEST_HISTORY_ID);
        put_text_file(&store, &cluster_dir().join("b.json"), manifest).await;
        put_text_file(&store, &cluster_dir().join("b.db"), "x").await;
        let cluster = "shop/demo/u".parse().expect("a name");
        let clusters = list_files_by_uid(&store, &cluster, "").await.expect("a listing");
        let found = find_latest_state(&store, &clusters["u"], |_| true).await.expect("a state");
        check_state_is_not_discarded(&fetch_job(second), &found.expect("a backup")).is_ok()
    }

    #[tokio::test]
    async fn the_latest_state_is_not_restored_after_an_in_place_restore_discarded_it() {
        let named = format!("{IN_PLACE} --from old");
        let named = named.as_str();
        for (first, revision, hours, second, expected, case) in [
            (named, 10, -1, "", false, "no backup since"),
            (named, 10, -1, "--in-place-of shop/demo/u --replaces 8", false, "restored again"),
            (named, 1000, -1, "", true, "restored data was backed up, with a wrong clock"),
            (named, 10, 1, "", true, "cancelled, and backed up since"),
            (named, 10, -1, IN_PLACE, true, "cancelled, and restored in place"),
            (IN_PLACE, 10, -1, "", true, "the latest state was restored"),
            ("--from old --begin-at 1000", 10, -1, "", true, "a new cluster was restored"),
        ] {
            assert_eq!(
                can_restore_latest(first, revision, hours, second).await,
                expected,
                "{case}"
            );
        }
    }
}
