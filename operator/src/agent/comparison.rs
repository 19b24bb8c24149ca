//! Compares a snapshot with the data of other voters, so that one member's silent corruption does not enter a backup.
//!
//! A member applies no writes while it hashes its keys. Voters are therefore asked in turn, until one agrees.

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
    let ask = |host: String| async move {
        let client = context.dial_etcd_member(&host, job.port, tls).await.ok()?;
        let voter = MemberClient::new(client);
        let revision = voter.linearizable_revision().await.ok()?;
        has_same_keys(&voter, revision, keys).await
    };
    ask_voters_in_turn(job, ask).await
}

/// `ask` returns whether the voter at a host has the snapshot's data, or `None` if that is unknown.
async fn ask_voters_in_turn<Answer: Future<Output = Option<bool>>>(
    job: &BackupJob,
    ask: impl Fn(String) -> Answer,
) -> Result<VoterComparison, BackupError> {
    let mut differing = None;
    for host in &job.other_voters {
        let Some(is_same) = ask(host.clone()).await else { continue };
        if is_same {
            return Ok(VoterComparison::Same);
        }
        if let Some(first) = differing.replace(host.clone()) {
            let (member, others) = (job.member.clone(), vec![first, host.clone()]);
            return Err(BackupError::Differs { member, others });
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::fixtures::parse_job;

    #[tokio::test]
    async fn the_next_voter_is_asked_after_an_inconclusive_answer() {
        use VoterComparison::{Disputed, Inconclusive, Same};
        for (answers, expected) in [
            ("unknown true", Some(Same)),
            ("false unknown true", Some(Same)),
            ("unknown false", Some(Disputed)),
            ("unknown false false", None),
            ("unknown unknown", Some(Inconclusive)),
        ] {
            let mut job: BackupJob = parse_job("--name b --time 2026-12-20T06:00:00Z");
            job.other_voters = answers.split(' ').map(str::to_owned).collect();
            let ask = |host: String| std::future::ready(host.parse::<bool>().ok());
            assert_eq!(ask_voters_in_turn(&job, ask).await.ok(), expected, "{answers}");
        }
    }
}
