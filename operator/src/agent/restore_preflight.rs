//! Checks in advance that the data for an in-place restore is in the store and can be decrypted, and that its
//! snapshot is intact. The check runs as part of the safety backup, which saves the current data before the restore.
//!
//! Invariants: if the safety backup fails and the decryption key is also missing, the missing key is reported.
//! Otherwise the user might skip the safety backup, and start a restore that cannot succeed.

use std::sync::Arc;

use futures::TryStreamExt;
use object_store::{ObjectStore, ObjectStoreExt};

use super::{
    AgentContext, AgentOutcome, BackupJob, LATEST_BACKUP, LATEST_RESTORE_TARGET,
    backup_error::BackupError,
    catalog::StoredBackup,
    fetch_error::{BackupFetchError, describe_restore_target},
    find::{BackupQuery, select_backup},
    packing::{DecryptionKeys, stream_raw_file, unpack_stream},
    snapshot::{ChecksumVerifier, SnapshotError},
};

/// If `job` is the backup that precedes a restore, checks that the data to restore exists and is usable.
///
/// Returns the backup's own result, `outcome`, if the check passes or no restore is planned.
pub(super) async fn check_planned_restore_is_possible(
    job: &BackupJob,
    context: &AgentContext,
    store: &Arc<dyn ObjectStore>,
    outcome: Result<AgentOutcome, BackupError>,
) -> Result<AgentOutcome, BackupError> {
    let target = match (job.leads_to, job.opens.as_deref()) {
        (Some(target), _) => describe_restore_target(target),
        (None, Some(LATEST_RESTORE_TARGET)) => "the latest state".to_owned(),
        (None, Some(name)) => format!("backup {name}"),
        (None, None) => return outcome,
    };
    let reader = outcome.as_ref().ok().and_then(|it| it.backup.etcd_version.parse().ok());
    let check = async {
        let keys = &DecryptionKeys::load(&job.identities, &*context.folder).await?;
        let name = job.opens.as_deref().filter(|it| *it != LATEST_RESTORE_TARGET);
        let query = BackupQuery {
            from: name.unwrap_or(LATEST_BACKUP),
            by_name: name.is_some(),
            to: job.leads_to,
            prefix: job.store.prefix(),
            reader,
            through_log: false,
            keys,
        };
        let found =
            select_backup(store, &query, job.opens_of.as_ref().unwrap_or(&job.cluster)).await?;
        let snapshot = found.stored.snapshot_path();
        let head = store.head(&snapshot).await;
        head.map_err(|it| BackupFetchError::Read(snapshot.to_string(), it))?;
        found.check_keys_can_decrypt(store, keys).await?;
        check_snapshot_is_intact(store, &found.stored, keys).await
    };
    match check.await {
        Ok(()) => outcome,
        Err(why @ (BackupFetchError::Encrypted(..) | BackupFetchError::Keys(_))) => {
            Err(BackupError::NoKey(target, why.into()))
        }
        // Reporting an upload failure instead would wrongly imply that the keys match.
        Err(why) if !job.identities.is_empty() => Err(BackupError::NoWay(target, why.into())),
        Err(why) => outcome.and(Err(BackupError::NoWay(target, why.into()))),
    }
}

/// Reads the snapshot of `backup` without saving it, and compares it with the checksum in its manifest.
async fn check_snapshot_is_intact(
    store: &Arc<dyn ObjectStore>,
    backup: &StoredBackup,
    keys: &DecryptionKeys,
) -> Result<(), BackupFetchError> {
    let path = backup.snapshot_path();
    let read = |why| BackupFetchError::from_unpack_error(&path, why);
    let mut chunks = unpack_stream(stream_raw_file(store, &path), keys).await.map_err(read)?;
    let mut check = ChecksumVerifier::default();
    while let Some(chunk) = chunks.try_next().await.map_err(read)? {
        check.update(&chunk);
    }
    let failed = match check.finish() {
        Ok(checked) if checked.sha256 == backup.manifest.sha256 => return Ok(()),
        Ok(_) => SnapshotError::Damaged,
        Err(failed) => failed,
    };
    Err(BackupFetchError::Damaged(backup.manifest.name.clone(), failed))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use sha2::{Digest, Sha256};

    use super::*;
    use crate::{
        agent::{
            fixtures::{
                TEST_HISTORY_ID, agent_context, cluster_dir, manifest_json, memory_store,
                parse_job, put_text_file, time_at_hour,
            },
            production_http_client,
        },
        error::error_chain_to_string,
        tls::hex,
    };

    #[tokio::test]
    async fn a_damaged_snapshot_fails_the_safety_backup() {
        let http = production_http_client(&BTreeMap::new()).expect("a client");
        let (store, context) = (memory_store(), agent_context(http, BTreeMap::new()));
        let job: BackupJob = parse_job("--name safety --time 2026-12-20T06:00:00Z --opens b");
        let checksum = Sha256::digest([0_u8; 512]);
        let mut manifest = manifest_json("b", time_at_hour(1), 10, TEST_HISTORY_ID);
        manifest["sha256"] = hex::encode(&checksum).into();
        put_text_file(&store, &cluster_dir().join("b.json"), &manifest).await;
        for (byte, is_damaged) in [(0_u8, false), (1, true)] {
            let snapshot = [[byte; 512].as_slice(), checksum.as_slice()].concat();
            store.put(&cluster_dir().join("b.db"), snapshot.into()).await.expect("an upload");
            let backup = serde_json::from_value(manifest.clone()).expect("a manifest");
            let taken = Ok(AgentOutcome { backup, pruned: Vec::new() });
            let checked = check_planned_restore_is_possible(&job, &context, &store, taken).await;
            let error = checked.err().map(|it| error_chain_to_string(&it));
            let is_reported = error.as_ref().map(|it| it.contains("backup b is corrupt"));
            assert_eq!(is_reported, is_damaged.then_some(true), "{error:?}");
        }
    }
}
