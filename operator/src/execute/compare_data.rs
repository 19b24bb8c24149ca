//! Compares the voters' data before a planned change removes one of them.
//!
//! etcd notices a corrupt copy only at its next periodic check. Until then, new members can copy the corrupt data while
//! the change deletes the intact copies.

use std::collections::{BTreeMap, BTreeSet};

use tokio::time::Instant;

use super::{ActionDeferralReason, Executor};
use crate::{
    etcd::{KvHash, MemberClient},
    observe::Observed,
};

const INCONCLUSIVE: ActionDeferralReason = ActionDeferralReason::Stale("the members' data");

impl Executor<'_> {
    pub(super) async fn check_voters_have_same_data(
        &self,
        observed: &Observed,
    ) -> Result<(), ActionDeferralReason> {
        let mut groups = self.memory.voters_by_equal_data(self.cluster, |_| true);
        if groups.is_empty() {
            let began = Instant::now();
            groups = self.group_voters_by_hash(observed).await?;
            self.memory.record_data_comparison(self.cluster, groups.clone(), began.elapsed());
        }
        // The next plan reports the difference.
        if groups.len() > 1 { Err(INCONCLUSIVE) } else { Ok(()) }
    }

    /// Hashes one voter at a time, because hashing slows a member down.
    async fn group_voters_by_hash(
        &self,
        observed: &Observed,
    ) -> Result<Vec<BTreeSet<u64>>, ActionDeferralReason> {
        let mut voters = observed.responding_voters();
        voters.retain(|(_, report)| report.leader.is_some());
        if voters.len() < 2 {
            return Ok(Vec::new());
        }
        let (mut first, mut groups) = (None, BTreeMap::<u32, BTreeSet<u64>>::new());
        for (pod, report) in voters {
            let member = self.connections.connect_to_pod(self.backend.etcd.as_ref(), pod).await;
            let member = member.map_err(|it| ActionDeferralReason::NobodyToAsk(it.to_string()))?;
            let hash = hash_like(&member, first.as_ref()).await?;
            groups.entry(hash.hash).or_default().insert(report.member_id);
            first = first.or(Some(hash));
        }
        Ok(groups.into_values().collect())
    }
}

/// Hashes the revisions that `first` covers, or else all that the member has.
async fn hash_like(
    member: &MemberClient,
    first: Option<&KvHash>,
) -> Result<KvHash, ActionDeferralReason> {
    // The read also makes the member catch up with the first one.
    let current = member.linearizable_revision().await?;
    let revision = first.map_or(current, |it| it.revision);
    // etcd cannot hash at the compact revision, which is the current one in an idle cluster. 0 means the current one.
    let latest =
        if revision == current { Some(member.hash_kv_at_revision(0).await?) } else { None };
    let hash = match latest {
        Some(it) if member.linearizable_revision().await? == revision => KvHash { revision, ..it },
        _ => member.hash_kv_at_revision(revision).await?,
    };
    let is_comparable = hash.compact_revision <= revision
        && first.is_none_or(|it| it.compact_revision == hash.compact_revision);
    is_comparable.then_some(hash).ok_or(INCONCLUSIVE)
}
