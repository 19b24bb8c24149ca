//! Verifies a drill (restore test) by comparing the restored cluster's key hash with the hash recorded in the backup.
//!
//! Invariants: an inconclusive comparison is reported, but does not fail the drill.

use kube::Api;
use tonic::Code;
use tracing::{debug, info};

use crate::{
    api::{DrillStatus, EtcdBackup},
    backup::status_for_finished_drill,
    error::error_chain_to_string,
    etcd::{EtcdCallError, KvHash, MemberClient},
    execute::Executor,
    k8s::{lookup::find_by_name, time::format_duration},
    observe::Observed,
};

#[derive(Debug, PartialEq, Eq)]
enum DrillHashComparison {
    Same,
    /// The restored data differs from the backup. Holds the explanation.
    Differs(String),
    /// The comparison was inconclusive. Holds the reason.
    Unknown(String),
}

const DRILL_PASSED_MESSAGE: &str = "The restore itself worked, and etcd started";
const HISTORY_COMPACTED_MESSAGE: &str = "the restored keys could not be verified, because etcd's \
    history was compacted during the backup. The restore itself worked, and etcd started";

impl Executor<'_> {
    /// Compares the data restored by a drill (restore test) with `backup`, and returns the drill's new status. Returns
    /// `None` after a transient failure; the next reconcile retries.
    pub(in crate::execute) async fn verify_drill_data(
        &self,
        observed: &Observed,
        backup: &str,
    ) -> Option<DrillStatus> {
        let cluster = &self.desired.identity.name;
        let found = self.compare_restored_hash_with_backup(observed, backup).await;
        let found = found.inspect_err(|error| {
            debug!(
                cluster,
                backup, error, "cannot verify the data of the drill (restore test) yet"
            );
        });
        let found = found.ok()?;
        let (result, detail) = match &found {
            DrillHashComparison::Same => ("same", None),
            DrillHashComparison::Differs(how) => ("different", Some(how.as_str())),
            DrillHashComparison::Unknown(why) => ("unknown", Some(why.as_str())),
        };
        info!(
            cluster,
            backup,
            result,
            detail,
            "the drill (restore test) compared the restored keys with the backup"
        );
        let result = match found {
            DrillHashComparison::Same => Ok(None),
            DrillHashComparison::Unknown(why) => Ok(Some(why)),
            DrillHashComparison::Differs(how) => Err(how),
        };
        let now = self.backend.clock.now();
        Some(status_for_finished_drill(DrillStatus::default(), backup, result, now))
    }

    async fn compare_restored_hash_with_backup(
        &self,
        observed: &Observed,
        backup: &str,
    ) -> Result<DrillHashComparison, String> {
        let backups: Api<EtcdBackup> = self.namespaced_api();
        let found = find_by_name(&backups, backup).await;
        let status = found.map_err(|error| error_chain_to_string(&error))?.and_then(|it| it.status);
        let Some((revision, hash)) = status.as_ref().and_then(|it| it.revision.zip(it.hash)) else {
            return Ok(DrillHashComparison::Unknown(format!(
                "the restored keys could not be verified, because EtcdBackup {backup} records no \
                 hash or no longer exists. {DRILL_PASSED_MESSAGE}"
            )));
        };
        let (pod, _) = *observed.responding_voters().first().ok_or("no voter is responding")?;
        let dial = self.backend.etcd.as_ref();
        let member = self.connections.connect_to_pod(dial, pod).await?;
        let compacted = status.and_then(|it| it.compact_revision);
        let restored = match compact_and_hash(&member, revision, compacted).await {
            Ok(restored) => restored,
            Err(EtcdCallError::Compacted) => {
                return Ok(DrillHashComparison::Unknown(HISTORY_COMPACTED_MESSAGE.to_owned()));
            }
            Err(EtcdCallError::Undecided(after)) => {
                let why = format!(
                    "the restored keys could not be verified, because the restored etcd had no \
                     stable leader or took longer than {} to hash them. {DRILL_PASSED_MESSAGE}",
                    format_duration(after)
                );
                return Ok(DrillHashComparison::Unknown(why));
            }
            Err(refused @ EtcdCallError::Refused { code: Code::OutOfRange, .. }) => {
                return Ok(DrillHashComparison::Differs(format!(
                    "backup {backup} was taken at revision {revision}, but the restored data does \
                     not contain that revision ({refused})"
                )));
            }
            Err(failed) => return Err(error_chain_to_string(&failed)),
        };
        Ok(if compacted != Some(restored.compact_revision) {
            DrillHashComparison::Unknown(HISTORY_COMPACTED_MESSAGE.to_owned())
        } else if restored.hash == hash {
            DrillHashComparison::Same
        } else {
            DrillHashComparison::Differs(format!(
                "the keys restored from backup {backup} are not those that were backed up. Their \
                 hash at revision {revision} is {}, but the backup recorded {hash}",
                restored.hash
            ))
        })
    }
}

/// Compacts the member's history up to the backup's `compact_revision`, then returns etcd's KV hash at `revision`.
///
/// The hash covers all uncompacted history, so it matches the backup's hash only after the same compaction. Do not
/// request the hash earlier, because etcd would cache the mismatching value.
async fn compact_and_hash(
    member: &MemberClient,
    revision: i64,
    compact_revision: Option<i64>,
) -> Result<KvHash, EtcdCallError> {
    if let Some(to) = compact_revision.filter(|it| *it > 0) {
        member.compact(to).await?;
    }
    member.hash_kv_at_revision(revision).await
}
