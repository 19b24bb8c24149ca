//! Checks in advance that the data for an in-place restore is in the store and can be decrypted. The check runs as part
//! of the safety backup, which saves the cluster's current data before the restore.
//!
//! Invariants: if the safety backup fails and the decryption key is also missing, the missing key is reported.
//! Otherwise the user might skip the safety backup, and start a restore that cannot succeed.

use std::sync::Arc;

use object_store::{ObjectStore, ObjectStoreExt};

use super::{
    AgentContext, AgentOutcome, BackupJob, LATEST_BACKUP, LATEST_RESTORE_TARGET,
    backup_error::BackupError,
    fetch_error::{BackupFetchError, describe_restore_target},
    find::{BackupQuery, select_backup},
    packing::DecryptionKeys,
};

/// If `job` is the backup that precedes a restore, checks that the data to restore exists and can be decrypted.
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
        found.check_keys_can_decrypt(store, keys).await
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
