//! Whether a cluster can go back to where its user wants it.
//!
//! Owns: what the backup before a restore in place finds out beside its own work: that the store leads there, and that
//! there is a key for each file on the way.
//! Always holds: a key that is missing is told before whatever else went wrong, since the user may go without this backup.

use std::sync::Arc;

use object_store::ObjectStore;

use super::{
    AgentContext, BackupJob, Done, LATEST, LATEST_TARGET,
    backup::BackupFailed,
    fetch::FetchFailed,
    find::{Wanted, find},
    packing::Identities,
};

/// How the backup has ended, unless there is no way back.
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
        // A failure of the upload would be taken for a sign that the keys fit.
        Err(why) if !job.identities.is_empty() => Err(BackupFailed::NoWay(goal, why.into())),
        Err(why) => made.and(Err(BackupFailed::NoWay(goal, why.into()))),
    }
}
