//! Takes a full backup: downloads a member's snapshot, checks and uploads it, writes the manifest (a JSON metadata
//! file), and deletes expired backups.
//!
//! Invariants:
//! - The backup has every write acknowledged before the agent started.
//! - The manifest is written last, and not if two other voters contradict the snapshot.
//! - A backup that is already in the store is not taken again.
//!
//! A recreated EtcdCluster may find its predecessor's backups in the store. Such a backup is reused only if
//! `--only-found` is set, or if the EtcdBackup was created soon after the cluster (`MAX_CLUSTER_AGE_TO_REUSE_BACKUP`).

use std::sync::Arc;

use jiff::SignedDuration;
use object_store::{ObjectStore, path::Path};
use tracing::info;

use super::{
    AgentContext, AgentOutcome, BackupJob, BackupManifest, SNAPSHOT_FILE, StoreError,
    backup_error::BackupError,
    catalog::{CatalogError, StoredBackup, find_backups_by_name, list_files_by_uid},
    comparison::compare_with_other_voters,
    log::RevisionHistoryId,
    manifest::{
        COMPRESSED_OR_ENCRYPTED_MANIFEST_VERSION, PLAIN_SNAPSHOT_MANIFEST_VERSION,
        PLAIN_SNAPSHOT_SUFFIX, backup_file_stem, snapshot_suffix, truncate_public_key,
    },
    packing::{CompressingEncryptor, EncryptionRecipients},
    prune::prune_backups,
    restore_marker::{lift_markers, list_markers},
    restore_preflight, snapshot,
    snapshot::VerifiedSnapshot,
    store::open_store,
    upload::{upload_manifest, upload_snapshot},
};
use crate::{
    database::{Database, DatabaseMetadata, HashKvResult, ReadError, hash_kv},
    etcd::{MemberClient, MemberStatusResponse},
};

pub(super) async fn run_backup(
    job: &BackupJob,
    context: &AgentContext,
) -> Result<AgentOutcome, BackupError> {
    let recipients = EncryptionRecipients::parse(&job.recipients)?;
    let packer = CompressingEncryptor::new(job.compress, recipients.as_ref())?;
    let folder = job.cluster.directory_in_store(job.store.prefix());
    let store = open_store(&job.store, &folder, context).await?;
    let taken = take_and_upload_backup(job, context, &store, packer).await;
    restore_preflight::check_planned_restore_is_possible(job, context, &store, taken).await
}

async fn take_and_upload_backup(
    job: &BackupJob,
    context: &AgentContext,
    store: &Arc<dyn ObjectStore>,
    encoder: CompressingEncryptor,
) -> Result<AgentOutcome, BackupError> {
    let staging = (context.folder)(&job.staging).map_err(StoreError::Unusable)?;
    let tls = context.tls_client()?;
    let markers = list_markers(store, &job.cluster.directory_in_store(job.store.prefix())).await;
    let dial = async || context.dial_etcd_member(&job.member, job.port, tls.as_ref()).await;
    // A NetworkPolicy admits a new pod only once the network plugin knows its address.
    let dialled = match dial().await {
        Err(_) => dial().await,
        connected => connected,
    };
    let mut client =
        dialled.map_err(|error| BackupError::Unreachable(job.member.clone(), error.into()))?;
    let member = MemberClient::new(client.clone());
    let behind = |failed| BackupError::Behind(job.member.clone(), failed);
    let confirmed = member.linearizable_revision().await.map_err(behind)?;
    if let Some(found) = find_existing_backup(store, job, confirmed).await? {
        let BackupManifest { name, cluster, time, revision, .. } = &found.manifest;
        info!(%name, %cluster, %time, %revision,
            "the backup already exists in the store, so it is not taken again");
        return Ok(AgentOutcome { backup: found.manifest, pruned: Vec::new() });
    }
    let report = member.fetch_member_status().await.map_err(behind)?;
    info!(revision = confirmed, "reading the snapshot");
    let file = Path::from(SNAPSHOT_FILE);
    let checked = snapshot::download_snapshot(&mut client, &staging, &file).await;
    let checked = checked.map_err(|failed| BackupError::Snapshot(job.member.clone(), failed))?;
    let content = inspect_snapshot(&staging, &file).await;
    let content = content.map_err(|why| BackupError::Unreadable(job.member.clone(), why))?;
    if content.keys.revision < confirmed {
        let (member, sent) = (job.member.clone(), content.keys.revision);
        return Err(BackupError::Older { member, sent, confirmed });
    }
    let comparison = compare_with_other_voters(job, context, tls.as_ref(), &content.keys).await?;
    let manifest = BackupManifest {
        comparison: Some(comparison),
        ..build_manifest(job, report, content, checked)
    };
    info!(size = manifest.size, path = manifest.path, "uploading the snapshot");
    upload_snapshot(&staging, &file, encoder, store, &manifest).await?;
    upload_manifest(store, &manifest).await?;
    lift_markers(store, &markers, &manifest).await;
    let done = AgentOutcome { backup: manifest, pruned: Vec::new() };
    Ok(match &job.keep {
        Some(rule) => prune_backups(store, job, rule, done).await,
        None => done,
    })
}

/// Returns the requested backup if the store already has it. This can happen in two ways:
/// - An earlier agent pod stored the backup, but its result never reached the operator.
/// - The EtcdBackup was recreated along with its cluster, and lost the status that marked it as complete.
pub(super) async fn find_existing_backup(
    store: &Arc<dyn ObjectStore>,
    job: &BackupJob,
    cluster_revision: i64,
) -> Result<Option<StoredBackup>, BackupError> {
    let any = super::ClusterPathInStore { uid: None, ..job.cluster.clone() };
    let clusters = match list_files_by_uid(store, &any, job.store.prefix()).await {
        // The request can only mean a new backup, so the listing is not needed.
        Err(CatalogError::NotListed(_)) if is_request_for_new_backup(job) => return Ok(None),
        clusters => clusters?,
    };
    let (mut found, mut is_used) = (Vec::new(), false);
    for (uid, files) in clusters {
        let mut backups =
            find_backups_by_name(store, &files.manifests, &job.name).await?.into_iter();
        if job.cluster.uid.as_ref() == Some(&uid) {
            is_used = backups.len() > 0;
            if let Some(this) =
                backups.find(|it| is_backup_already_taken(job, cluster_revision, &it.manifest))
            {
                return Ok(Some(this));
            }
        } else {
            found.extend(backups.find(|it| is_backup_older_than_cluster(job, &it.manifest)));
        }
    }
    let earlier =
        if is_used { BackupReuseIntent::Other } else { infer_new_or_existing_backup_intent(job) };
    if earlier == BackupReuseIntent::Same && found.len() > 1 {
        return Err(BackupError::Several(found));
    }
    match (earlier, found.pop()) {
        (BackupReuseIntent::Same, Some(this)) => Ok(Some(this)),
        (BackupReuseIntent::Unclear, Some(this)) => Err(BackupError::Unclear(this.into())),
        _ if job.only_found => Err(BackupError::NotFound(job.cluster.to_string())),
        _ => Ok(None),
    }
}

/// Whether `job` can skip taking a backup, because the store already has `stored`, a backup with the same name and
/// cluster. True in two cases:
/// - `job` retries the request that produced `stored`: both have the same request time.
/// - The EtcdBackup of `stored` was recreated. This is assumed if `stored` is older than `job` and any of these holds:
///   `job.only_found` forbids a new backup, both are scheduled backups, or `stored` has a higher revision than the
///   cluster has now.
fn is_backup_already_taken(
    job: &BackupJob,
    cluster_revision: i64,
    stored: &BackupManifest,
) -> bool {
    let is_known = job.only_found || (stored.scheduled && job.keep.is_some());
    let is_copy = stored.time < job.time && (is_known || stored.revision > cluster_revision);
    stored.time == job.time || is_copy
}

/// Whether the backup `stored` was requested before the current cluster was created.
///
/// A recreated cluster reuses only backups from before its creation, because a later backup may belong to an unrelated
/// cluster that has the same name and shares the store.
fn is_backup_older_than_cluster(job: &BackupJob, stored: &BackupManifest) -> bool {
    stored.time < job.cluster_since.unwrap_or(job.time)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum BackupReuseIntent {
    /// The EtcdBackup refers to a backup stored before the cluster was recreated. The agent reuses that backup.
    Same,
    /// The user may want either a new backup, or the backup of the same name from before the cluster was recreated. If
    /// that old backup exists, the agent fails instead of guessing, because a wrong guess would go unnoticed until the
    /// wrong data is restored.
    Unclear,
    /// The EtcdBackup asks for a new backup. The backup agent does not reuse a backup of the same name that was stored
    /// before the EtcdCluster was deleted and recreated.
    Other,
}

/// If an EtcdBackup is created within this time after its EtcdCluster, the agent reuses a stored backup of the same
/// name instead of taking a new one.
///
/// The reason is that, after a disaster, users recreate an EtcdCluster and its EtcdBackups together from their
/// manifests. Those EtcdBackups refer to the previous cluster's backups.
const MAX_CLUSTER_AGE_TO_REUSE_BACKUP: SignedDuration = SignedDuration::from_mins(10);
/// If an EtcdBackup is created at least this long after its EtcdCluster, the agent takes a new backup and ignores
/// stored backups from before the cluster was created.
///
/// An EtcdBackup created sooner may be an old manifest, re-applied after a disaster, that refers to one of those
/// backups.
const MIN_CLUSTER_AGE_TO_IGNORE_OLD_BACKUPS: SignedDuration = SignedDuration::from_hours(7 * 24);

/// Whether `job` definitely asks for a new backup, and cannot refer to one that is already stored. Such a job can
/// proceed even if listing the backup store fails.
fn is_request_for_new_backup(job: &BackupJob) -> bool {
    !job.only_found
        && (job.keep.is_some()
            || infer_new_or_existing_backup_intent(job) == BackupReuseIntent::Other)
}

fn infer_new_or_existing_backup_intent(job: &BackupJob) -> BackupReuseIntent {
    let since = job.cluster_since.unwrap_or(job.time);
    let age = job.time.duration_since(since);
    if job.only_found || age < MAX_CLUSTER_AGE_TO_REUSE_BACKUP {
        BackupReuseIntent::Same
    } else if age < MIN_CLUSTER_AGE_TO_IGNORE_OLD_BACKUPS {
        BackupReuseIntent::Unclear
    } else {
        BackupReuseIntent::Other
    }
}

struct SnapshotSummary {
    keys: HashKvResult,
    authentication: bool,
}

async fn inspect_snapshot(
    staging: &Arc<dyn ObjectStore>,
    file: &Path,
) -> Result<SnapshotSummary, ReadError> {
    let database = Database::open(staging, file).await?;
    let keys = hash_kv(&database).await?;
    let authentication = DatabaseMetadata::read(&database).await?.authentication;
    Ok(SnapshotSummary { keys, authentication })
}

fn build_manifest(
    job: &BackupJob,
    member: MemberStatusResponse,
    content: SnapshotSummary,
    snapshot: VerifiedSnapshot,
) -> BackupManifest {
    let history = |recoveries| RevisionHistoryId { cluster: member.cluster_id, recoveries };
    let folder = job.cluster.directory_in_store(job.store.prefix());
    let stem = backup_file_stem(job.time, content.keys.revision, &job.name);
    let suffix = snapshot_suffix(job.compress, &job.recipients);
    let is_plain = suffix == PLAIN_SNAPSHOT_SUFFIX;
    BackupManifest {
        format: if is_plain {
            PLAIN_SNAPSHOT_MANIFEST_VERSION
        } else {
            COMPRESSED_OR_ENCRYPTED_MANIFEST_VERSION
        },
        name: job.name.clone(),
        cluster: job.cluster.to_string(),
        time: job.time,
        scheduled: job.keep.is_some(),
        revision: content.keys.revision,
        compact_revision: content.keys.compact_revision,
        hash: content.keys.hash,
        comparison: None,
        size: snapshot.size,
        sha256: snapshot.sha256,
        etcd_version: member.version,
        authentication: Some(content.authentication),
        history: job.recoveries.map(|it| history(it).to_string()),
        path: folder.join(format!("{stem}{suffix}")).to_string(),
        compressed: job.compress,
        recipients: job.recipients.iter().map(|it| truncate_public_key(it)).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::{
        ClusterPathInStore,
        fixtures::{TEST_HISTORY_ID, manifest_json, memory_store, parse_job, time_at_hour},
    };

    /// Returns the manifest of a backup that was requested at `hour`.
    fn manifest_at_hour(hour: u32, scheduled: bool) -> BackupManifest {
        let manifest = manifest_json("b", time_at_hour(hour), 100, TEST_HISTORY_ID);
        BackupManifest { scheduled, ..serde_json::from_value(manifest).expect("a manifest") }
    }

    /// Returns a job for an EtcdBackup that was requested at noon.
    fn backup_job(is_scheduled: bool) -> BackupJob {
        let flags = "--name b --time 2026-12-20T12:00:00Z --cluster-since 2026-12-20T06:00:00Z";
        BackupJob { keep: is_scheduled.then(Default::default), ..parse_job(flags) }
    }

    fn matches_request(revision: i64, taken: &BackupManifest) -> bool {
        is_backup_already_taken(&backup_job(taken.scheduled), revision, taken)
    }

    #[test]
    fn backup_from_a_lost_pod_is_reused() {
        assert!(matches_request(200, &manifest_at_hour(12, false)));
        assert!(!matches_request(200, &manifest_at_hour(13, false)));
    }

    #[test]
    fn reused_name_takes_a_new_backup_unless_the_revision_went_back() {
        assert!(!matches_request(200, &manifest_at_hour(8, false)));
        assert!(matches_request(1, &manifest_at_hour(8, false)));
        let scheduled = manifest_at_hour(8, true);
        assert!(matches_request(200, &scheduled), "a scheduled backup's name is never reused");
    }

    /// Requests backup `b` at `age` after the cluster's creation, while each cluster in `has` stores a backup with that
    /// name. Returns the cluster of the reused backup, `new`, or the error message.
    async fn lookup_outcome(age: SignedDuration, only_found: bool, has: &[(&str, u32)]) -> String {
        let store = memory_store();
        for (uid, hour) in has {
            let cluster: ClusterPathInStore = format!("shop/demo/{uid}").parse().expect("a name");
            let stem = backup_file_stem(time_at_hour(*hour), 100, "b");
            let folder = cluster.directory_in_store("");
            let path = folder.join(format!("{stem}{PLAIN_SNAPSHOT_SUFFIX}"));
            let (cluster, path) = (cluster.to_string(), path.to_string());
            let manifest = BackupManifest { cluster, path, ..manifest_at_hour(*hour, false) };
            upload_manifest(&store, &manifest).await.expect("room");
        }
        let job = BackupJob { time: time_at_hour(6) + age, only_found, ..backup_job(false) };
        match find_existing_backup(&store, &job, 200).await {
            Ok(Some(found)) => found.manifest.cluster,
            Ok(None) => "new".to_owned(),
            Err(refused) => refused.to_string(),
        }
    }

    #[tokio::test]
    async fn earlier_clusters_backup_is_reused_only_if_copied_with_the_cluster() {
        let (soon, later) = (SignedDuration::from_mins(2), SignedDuration::from_hours(5));
        let much_later = SignedDuration::from_hours(24 * 60);
        let before = [("old", 5)];
        assert_eq!(lookup_outcome(soon, false, &before).await, "shop/demo/old");
        let refused = lookup_outcome(later, false, &before).await;
        assert!(refused.contains("choose another name"), "{refused}");
        assert!(refused.contains("shop/demo/old"), "{refused}");
        assert_eq!(lookup_outcome(much_later, false, &before).await, "new");
        // Another Kubernetes cluster uses the same names and the same bucket.
        assert_eq!(lookup_outcome(later, false, &[("elsewhere", 7)]).await, "new");
        // This cluster already has a backup with the name.
        assert_eq!(lookup_outcome(later, false, &[("old", 5), ("u", 8)]).await, "new");
        let several = lookup_outcome(soon, false, &[("old", 5), ("older", 4)]).await;
        assert!(several.contains("shop/demo/old "), "{several}");
        assert!(several.contains("shop/demo/older "), "{several}");
    }

    #[tokio::test]
    async fn copied_etcd_backup_is_found_in_the_store_or_fails() {
        let later = SignedDuration::from_hours(24 * 60);
        assert_eq!(lookup_outcome(later, true, &[("old", 5)]).await, "shop/demo/old");
        assert_eq!(lookup_outcome(later, true, &[("u", 8)]).await, "shop/demo/u");
        let refused = lookup_outcome(later, true, &[]).await;
        assert!(refused.contains("takes no new snapshot"), "{refused}");
    }
}
