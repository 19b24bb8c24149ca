//! Tests of the search for a backup by revision or time.

use jiff::{SignedDuration, Timestamp};
use object_store::ObjectStoreExt;

use super::*;
use crate::{
    agent::{
        fixtures::{
            TEST_HISTORY_ID, cluster_dir, manifest_json, memory_store, put_text_file, time_at_hour,
        },
        log::{LogFileBuilder, LogFileRange, RevisionHistoryId},
        manifest::backup_file_stem,
        packing::EncryptionRecipients,
    },
    database::{KeyValue, PutOrDeleteEvent},
};

fn at_minute(minute: i64) -> Timestamp {
    time_at_hour(1) + SignedDuration::from_mins(minute)
}

/// Returns the name of the backup that restores `to`. Backups `b0` to `b3`, named after their minute, all have
/// revision 10, and the log has revision 11. The key of the backup at minute `locked` is missing.
async fn select_among_tied_backups(to: RestoreTarget, locked: Option<i64>) -> String {
    let store = memory_store();
    let public = ["age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p".to_owned()];
    let recipients = EncryptionRecipients::parse(&public).expect("valid").expect("a key");
    for minute in 0..=3 {
        let path =
            |suffix: &str| cluster_dir().join(format!("20261220T010{minute}00Z-10-b.{suffix}"));
        let mut manifest =
            manifest_json(&format!("b{minute}"), at_minute(minute), 10, TEST_HISTORY_ID);
        if locked == Some(minute) {
            manifest["recipients"] = serde_json::json!(public);
            let bytes = recipients.encrypt(b"x").expect("a file");
            store.put(&path("db.age"), bytes.into()).await.expect("an upload");
        } else {
            put_text_file(&store, &path("db"), "x").await;
        }
        put_text_file(&store, &path("json"), manifest).await;
    }
    let mut file = LogFileBuilder::new_after_revision(10).expect("a file");
    file.append_timestamp_line(at_minute(0)).expect("a line");
    let kv = KeyValue { key: "k".into(), mod_revision: 11, ..KeyValue::default() };
    file.append_revision(vec![PutOrDeleteEvent { is_deletion: false, kv }], Some(at_minute(4)))
        .expect("a write");
    let (span, bytes) = file.finish(at_minute(4)).expect("a file");
    let path = span.file_path(&cluster_dir(), TEST_HISTORY_ID);
    store.put(&path, bytes.into()).await.expect("an upload");
    select_backup_name(&store, LATEST_BACKUP, to).await.expect("found")
}

async fn select_backup_name(
    store: &Arc<dyn ObjectStore>,
    from: &str,
    to: RestoreTarget,
) -> Result<String, String> {
    let query = BackupQuery {
        from,
        by_name: false,
        to: Some(to),
        prefix: "",
        reader: None,
        through_log: false,
        keys: &DecryptionKeys::default(),
    };
    let cluster = "shop/demo/u".parse().expect("a name");
    let found = select_backup(store, &query, &cluster).await;
    found.map(|it| it.stored.manifest.name).map_err(|error| error.to_string())
}

/// Returns a store in which the backup `old` has revision 10. After a quorum recovery, `later` gives the compaction
/// revision and the revision of each backup named `new`, and `log` gives the first and last revision of each log
/// file. The snapshot of revision 13 is missing.
async fn store_after_quorum_recovery(
    later: &[(i64, i64)],
    log: &[(i64, i64)],
) -> Arc<dyn ObjectStore> {
    let store = memory_store();
    let recovered = RevisionHistoryId { recoveries: 1, ..TEST_HISTORY_ID };
    let later = later.iter().map(|revisions| ("new", *revisions, recovered));
    let all = [("old", (-1, 10), TEST_HISTORY_ID)].into_iter().chain(later);
    for (minute, (name, (compacted, revision), history)) in (0..).zip(all) {
        let stem = backup_file_stem(at_minute(minute), revision, name);
        let mut manifest = manifest_json(name, at_minute(minute), revision, history);
        manifest["compactRevision"] = compacted.into();
        if revision != 13 {
            put_text_file(&store, &cluster_dir().join(format!("{stem}.db")), "x").await;
        }
        put_text_file(&store, &cluster_dir().join(format!("{stem}.json")), manifest).await;
    }
    for &(first, last) in log {
        let span = LogFileRange { first, last, until: at_minute(9) };
        put_text_file(&store, &span.file_path(&cluster_dir(), recovered), "x").await;
    }
    store
}

/// Adds a log file which says that the history of the backup `old` was at revision 10 at minute 1.
async fn archive_timestamp_before_recovery(store: &Arc<dyn ObjectStore>) {
    let mut file = LogFileBuilder::new_after_revision(10).expect("a file");
    file.append_timestamp_line(at_minute(1)).expect("a line");
    let (span, bytes) = file.finish(at_minute(1)).expect("a file");
    let path = span.file_path(&cluster_dir(), TEST_HISTORY_ID);
    store.put(&path, bytes.into()).await.expect("an upload");
}

#[tokio::test]
async fn a_revision_that_is_known_to_be_reused_does_not_select_the_discarded_write() {
    let to = RestoreTarget::Revision(10);
    for (later, log, expected, case) in [
        (&[(-1, 8), (9, 12)][..], &[][..], Some("new"), "reused, and in a backup"),
        (&[(9, 12)], &[], Some("new"), "possibly reused, and in a backup"),
        (&[(-1, 8)], &[(9, 12)], Some("new"), "reused, and in the log"),
        (&[(-1, 8)], &[], Some("old"), "not reached since the recovery"),
        (&[(-1, 8)], &[(9, 9), (10, 9)], Some("old"), "not reached by the log"),
        (&[(12, 12), (15, 15)], &[], Some("old"), "possibly written before the recovery"),
        (&[(9, 13)], &[], Some("old"), "possibly written before, and a snapshot is missing"),
        (&[], &[(11, 12)], Some("old"), "possibly written before the log starts"),
        (&[(-1, 8), (12, 12)], &[], None, "compacted"),
        (&[(-1, 8), (9, 13)], &[], None, "in a missing snapshot"),
        (&[(-1, 8)], &[(9, 9), (11, 12)], None, "in a gap of the log"),
        (&[(-1, 8)], &[(11, 12)], None, "between a backup and the log"),
        (&[(-1, 8)], &[(11, 10)], None, "between a backup and a log file without writes"),
        (&[(12, 12)], &[(9, 9)], None, "between the log and a backup"),
        (&[], &[(9, 12)], None, "in a log without a backup"),
        (&[], &[(10, 10)], None, "the only write in a log without a backup"),
    ] {
        let store = store_after_quorum_recovery(later, log).await;
        let selected = select_backup_name(&store, LATEST_BACKUP, to).await;
        assert_eq!(selected.as_deref().ok(), expected, "{case}");
        if let Err(error) = selected {
            assert!(error.contains("a write that the recovery discarded"), "{case}: {error}");
        }
    }
}

#[tokio::test]
async fn a_backup_name_or_a_time_selects_the_discarded_write() {
    let store = store_after_quorum_recovery(&[], &[(9, 12)]).await;
    archive_timestamp_before_recovery(&store).await;
    for (from, to) in
        [("old", RestoreTarget::Revision(10)), (LATEST_BACKUP, RestoreTarget::Time(at_minute(1)))]
    {
        assert_eq!(select_backup_name(&store, from, to).await.as_deref(), Ok("old"), "{to}");
    }
}

#[tokio::test]
async fn a_discarded_write_is_not_advised_as_the_nearest_revision() {
    let store = store_after_quorum_recovery(&[(-1, 8)], &[(11, 12)]).await;
    let selected = select_backup_name(&store, LATEST_BACKUP, RestoreTarget::Revision(20)).await;
    let error = selected.expect_err("no history has reached the target");
    assert!(error.contains("The nearest restorable revision is 8."), "{error}");
}

#[tokio::test]
async fn the_last_revision_before_the_reused_ones_is_advised() {
    let store = store_after_quorum_recovery(&[(12, 12)], &[(9, 9)]).await;
    let select = |to| select_backup_name(&store, LATEST_BACKUP, RestoreTarget::Revision(to));
    let error = select(10).await.expect_err("no backup has the later write");
    assert!(error.contains("The nearest restorable revisions are 8 and 12."), "{error}");
    assert_eq!(select(8).await.as_deref(), Ok("old"));
}

#[tokio::test]
async fn the_error_for_a_time_before_a_quorum_recovery_warns_of_reused_revisions() {
    let store = store_after_quorum_recovery(&[], &[(9, 12)]).await;
    archive_timestamp_before_recovery(&store).await;
    let to = RestoreTarget::Time(at_minute(8));
    let error = select_backup_name(&store, LATEST_BACKUP, to).await.expect_err("not logged");
    assert!(error.contains("a write that the recovery discarded"), "{error}");
}

#[tokio::test]
async fn the_last_readable_backup_before_the_target_wins_a_revision_tie() {
    let time = at_minute(1) + SignedDuration::from_secs(30);
    for (to, locked, expected) in [
        (RestoreTarget::Revision(11), None, "b3"),
        (RestoreTarget::Revision(11), Some(3), "b2"),
        (RestoreTarget::Time(time), None, "b1"),
        (RestoreTarget::Time(time), Some(1), "b0"),
        // Every backup was taken after the write of revision 10.
        (RestoreTarget::Revision(10), None, "b0"),
        (RestoreTarget::Revision(10), Some(0), "b1"),
    ] {
        assert_eq!(select_among_tied_backups(to, locked).await, expected, "{to}, {locked:?}");
    }
}
