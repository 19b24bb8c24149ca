//! Verifies a drill (restore test) by comparing the restored cluster's key hash with the hash recorded in the backup.
//!
//! Invariants: an inconclusive comparison is reported, but does not fail the drill.

use kube::Api;
use tonic::Code;
use tracing::{debug, info};

use super::Executor;
use crate::{
    api::{DrillStatus, EtcdBackup},
    backup::drilled,
    causes::chain,
    etcd::{CallFailed, Hash, MemberClient},
    observe::Observed,
};

/// Result of comparing a restored cluster with its backup.
#[derive(Debug, PartialEq, Eq)]
enum Compared {
    /// The key hashes match.
    Same,
    /// The restored data differs from the backup. Holds the explanation.
    Differs(String),
    /// The comparison was inconclusive. Holds the reason.
    Unknown(String),
}

const SERVES: &str = "etcd serves the restored backup";
const COMPACTED: &str = "etcd serves the restored backup, but its keys could not be compared because history was \
     compacted during the backup";

impl Executor<'_> {
    /// Compares the drill cluster with its backup and returns the drill status. Returns `None` after a transient
    /// failure; the next reconcile retries.
    pub(super) async fn compare_drill(
        &self,
        observed: &Observed,
        backup: &str,
    ) -> Option<DrillStatus> {
        let cluster = &self.desired.identity.name;
        let found = self.compare(observed, backup).await;
        let found = found.inspect_err(|why| {
            debug!(cluster, backup, why, "cannot compare the drill with its backup yet")
        });
        let found = found.ok()?;
        info!(cluster, backup, ?found, "compared the drill with its backup");
        let result = match found {
            Compared::Same => Ok(None),
            Compared::Unknown(why) => Ok(Some(why)),
            Compared::Differs(how) => Err(how),
        };
        Some(drilled(DrillStatus::default(), backup, result, self.backend.clock.now()))
    }

    /// Compares the restored cluster's key hash with the one in the EtcdBackup's status.
    async fn compare(&self, observed: &Observed, backup: &str) -> Result<Compared, String> {
        let backups: Api<EtcdBackup> = self.objects();
        let found = backups.get_opt(backup).await;
        let status = found.map_err(|error| chain(&error))?.and_then(|it| it.status);
        let Some((revision, hash)) = status.as_ref().and_then(|it| it.revision.zip(it.hash)) else {
            return Ok(Compared::Unknown(format!(
                "{SERVES}, but its keys could not be compared because EtcdBackup {backup} no \
                 longer exists"
            )));
        };
        let (pod, _) = *observed.answering_voters().first().ok_or("no voter is responding")?;
        let dial = self.backend.etcd.as_ref();
        let member = self.connections.to(dial, pod).await?;
        let compacted = status.and_then(|it| it.compact_revision);
        let restored = match hash_at(&member, revision, compacted).await {
            Ok(restored) => restored,
            Err(CallFailed::Compacted) => return Ok(Compared::Unknown(COMPACTED.to_owned())),
            Err(CallFailed::Undecided(after)) => {
                let why = format!("{SERVES}, but comparing its keys timed out after {after:?}");
                return Ok(Compared::Unknown(why));
            }
            Err(refused @ CallFailed::Refused { code: Code::OutOfRange, .. }) => {
                return Ok(Compared::Differs(format!(
                    "backup {backup} does not contain revision {revision}: {refused}"
                )));
            }
            Err(failed) => return Err(chain(&failed)),
        };
        Ok(if compacted != Some(restored.compact_revision) {
            Compared::Unknown(COMPACTED.to_owned())
        } else if restored.hash == hash {
            Compared::Same
        } else {
            Compared::Differs(format!(
                "the keys that were restored from {backup} are not those that were backed up: their hash at revision {revision} is {} and was {hash}",
                restored.hash
            ))
        })
    }
}

/// Compacts to the backup's compact revision, then hashes the keys at `revision`. A cluster restored from an earlier
/// backup has more history, and etcd caches hashes, so the compaction must come first.
async fn hash_at(
    member: &MemberClient,
    revision: i64,
    compacted: Option<i64>,
) -> Result<Hash, CallFailed> {
    if let Some(to) = compacted.filter(|it| *it > 0) {
        member.compact(to).await?;
    }
    member.hash(revision).await
}
