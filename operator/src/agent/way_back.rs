//! The preflight check for an in-place restore, run by the backup that precedes it. Verifies that the store can reach
//! the restore target and that the keys decrypt every file needed.
//!
//! Invariants: a missing key is reported before any other error, because the user may choose to restore without this
//! backup.

use std::sync::Arc;

use object_store::ObjectStore;

use super::{
    AgentContext, BackupJob, Done, LATEST, LATEST_TARGET,
    backup::BackupFailed,
    fetch::FetchFailed,
    find::{Wanted, find},
    packing::Identities,
};

/// Returns the backup's result `made`, unless the target of the restore that follows cannot be restored.
pub(super) async fn check(
    job: &BackupJob,
    context: &AgentContext,
    store: &Arc<dyn ObjectStore>,
    made: Result<Done, BackupFailed>,
) -> Result<Done, BackupFailed> {
    let Some(goal) = job.leads_to.map(|it| it.to_string()).or_else(|| job.opens.clone()) else {
        return made;
    };
    let reader = made.as_ref().ok().and_then(|it| it.backup.etcd_version.parse().ok());
    let way = async {
        let keys = &Identities::read(&job.identities, &*context.folder).await?;
        let name = job.opens.as_deref().filter(|it| *it != LATEST_TARGET);
        let wanted = Wanted {
            from: name.unwrap_or(LATEST),
            by_name: name.is_some(),
            to: job.leads_to,
            prefix: job.store.prefix(),
            reader,
            through_log: false,
            keys,
        };
        let found = find(store, &wanted, job.opens_of.as_ref().unwrap_or(&job.cluster)).await?;
        found.try_keys(store, keys).await
    };
    match way.await {
        Ok(()) => made,
        Err(why @ (FetchFailed::Encrypted(..) | FetchFailed::Keys(_))) => {
            Err(BackupFailed::NoKey(goal, why.into()))
        }
        // Reporting an upload failure instead would wrongly imply that the keys match.
        Err(why) if !job.identities.is_empty() => Err(BackupFailed::NoWay(goal, why.into())),
        Err(why) => made.and(Err(BackupFailed::NoWay(goal, why.into()))),
    }
}
