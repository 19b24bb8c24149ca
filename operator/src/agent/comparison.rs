//! Compares a snapshot with the data of other voters, so that one member's silent corruption does not enter a backup.
//!
//! A member applies no writes while it hashes its keys. A second voter is therefore asked only if the first differs.

use tracing::warn;

use super::{AgentContext, BackupJob, backup_error::BackupError, protocol::VoterComparison};
use crate::{database::HashKvResult, etcd::MemberClient, tls::TlsClient};

/// Compares the snapshot that has the hash `keys` with the voters in `job`.
///
/// # Errors
/// Fails if two voters have other data. With one, the snapshot may still be the correct copy.
pub(super) async fn compare_with_other_voters(
    job: &BackupJob,
    context: &AgentContext,
    tls: Option<&TlsClient>,
    keys: &HashKvResult,
) -> Result<VoterComparison, BackupError> {
    let mut differing = None;
    for host in &job.other_voters {
        let Ok(client) = context.dial_etcd_member(host, job.port, tls).await else { continue };
        let voter = MemberClient::new(client);
        let Ok(revision) = voter.linearizable_revision().await else { continue };
        match (has_same_keys(&voter, revision, keys).await, differing.take()) {
            (Some(true), _) => return Ok(VoterComparison::Same),
            (Some(false), None) => differing = Some(host.clone()),
            (Some(false), Some(first)) => {
                let (member, others) = (job.member.clone(), vec![first, host.clone()]);
                return Err(BackupError::Differs { member, others });
            }
            (None, None) => break,
            (None, first) => differing = first,
        }
    }
    let Some(voter) = differing else { return Ok(VoterComparison::Inconclusive) };
    warn!(voter, "the snapshot differs from this voter's data, and no third voter can decide");
    Ok(VoterComparison::Disputed)
}

/// `revision` is that of a linearizable read on `voter`, which includes every write that a sound snapshot has.
async fn has_same_keys(voter: &MemberClient, revision: i64, keys: &HashKvResult) -> Option<bool> {
    if revision < keys.revision {
        return Some(false);
    }
    let other = voter.hash_kv_at_revision(keys.revision).await.ok()?;
    (other.compact_revision == keys.compact_revision).then_some(other.hash == keys.hash)
}
