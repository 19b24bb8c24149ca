//! Compares the voters' data before a member is added, or a planned change removes one.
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
        let groups = match self.memory.voters_by_equal_data(self.cluster, |_| true) {
            Some(groups) => groups,
            None => {
                let began = Instant::now();
                let found = self.group_voters_by_hash(observed).await;
                let groups = found.as_ref().cloned().unwrap_or_default();
                self.memory.record_data_comparison(self.cluster, groups, began.elapsed());
                found?
            }
        };
        // The next plan reports a difference.
        if groups.len() == 1 { Ok(()) } else { Err(INCONCLUSIVE) }
    }

    /// Hashes one voter at a time, because a member applies no writes meanwhile.
    async fn group_voters_by_hash(
        &self,
        observed: &Observed,
    ) -> Result<Vec<BTreeSet<u64>>, ActionDeferralReason> {
        let mut voters = observed.responding_voters();
        voters.retain(|(_, report)| report.leader.is_some());
        if voters.len() < 2 {
            return Ok(vec![voters.iter().map(|(_, report)| report.member_id).collect()]);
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
    let hash = member.hash_kv_at_revision(if revision == current { 0 } else { revision }).await?;
    let hash = match first {
        Some(_) if hash.revision != revision => member.hash_kv_at_revision(revision).await?,
        _ => hash,
    };
    let is_comparable = hash.compact_revision <= hash.revision
        && first.is_none_or(|it| it.compact_revision == hash.compact_revision);
    is_comparable.then_some(hash).ok_or(INCONCLUSIVE)
}
