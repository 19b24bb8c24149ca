//! The preflight check for an in-place restore, run by the backup that precedes it. Verifies that the store can reach
//! the restore target and that the keys decrypt every file needed.
//!
//! Invariants: a missing decryption key is reported even if the backup also failed, because the user may choose to skip
//! the backup and restore anyway.

use std::sync::Arc;

use object_store::ObjectStore;

use super::{
    AgentContext, AgentOutcome, BackupJob, LATEST_BACKUP, LATEST_TARGET,
    backup_error::BackupError,
    fetch_error::FetchError,
    find::{BackupQuery, select_backup},
    packing::Identities,
};

/// Checks that the store can restore the target in `--leads-to` or `--opens`. If it can, or if `job` has no target,
/// returns `outcome`, the result of the backup.
pub(super) async fn check_restore_target(
    job: &BackupJob,
    context: &AgentContext,
    store: &Arc<dyn ObjectStore>,
    outcome: Result<AgentOutcome, BackupError>,
) -> Result<AgentOutcome, BackupError> {
    let Some(target) = job.leads_to.map(|it| it.to_string()).or_else(|| job.opens.clone()) else {
        return outcome;
    };
    let reader = outcome.as_ref().ok().and_then(|it| it.backup.etcd_version.parse().ok());
    let check = async {
        let keys = &Identities::load(&job.identities, &*context.folder).await?;
        let name = job.opens.as_deref().filter(|it| *it != LATEST_TARGET);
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
        found.check_keys(store, keys).await
    };
    match check.await {
        Ok(()) => outcome,
        Err(why @ (FetchError::Encrypted(..) | FetchError::Keys(_))) => {
            Err(BackupError::NoKey(target, why.into()))
        }
        // Reporting an upload failure instead would wrongly imply that the keys match.
        Err(why) if !job.identities.is_empty() => Err(BackupError::NoWay(target, why.into())),
        Err(why) => outcome.and(Err(BackupError::NoWay(target, why.into()))),
    }
}
