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
        let mut members = Vec::new();
        for (pod, report) in voters {
            let member = self.connections.connect_to_pod(self.backend.etcd.as_ref(), pod).await;
            let member = member.map_err(|it| ActionDeferralReason::NobodyToAsk(it.to_string()))?;
            members.push((report.member_id, member));
        }
        match group_by_hash(&members).await {
            Ok(groups) => Ok(groups),
            Err(why) => group_by_revision_and_hash(members).await.ok_or(why),
        }
    }
}

async fn group_by_hash(
    members: &[(u64, MemberClient)],
) -> Result<Vec<BTreeSet<u64>>, ActionDeferralReason> {
    if let [(id, _)] = members {
        return Ok(vec![BTreeSet::from([*id])]);
    }
    let (mut first, mut groups) = (None, BTreeMap::<u32, BTreeSet<u64>>::new());
    for (id, member) in members {
        let hash = hash_like(member, first.as_ref()).await?;
        groups.entry(hash.hash).or_default().insert(*id);
        first = first.or(Some(hash));
    }
    Ok(groups.into_values().collect())
}

/// Groups members that may have no revision in common to hash. `None` unless their revisions have diverged.
async fn group_by_revision_and_hash(
    members: Vec<(u64, MemberClient)>,
) -> Option<Vec<BTreeSet<u64>>> {
    let mut reads = Vec::new();
    // Two rounds, so that each member is read after every other one.
    for _ in 0..2 {
        for (id, member) in &members {
            reads.push((*id, member.linearizable_revision().await.ok()?));
        }
    }
    let behind = members_with_lost_revisions(&reads);
    let (lower, higher): (Vec<_>, Vec<_>) =
        members.into_iter().partition(|(id, _)| behind.contains(id));
    if lower.is_empty() || higher.is_empty() {
        return None;
    }
    let mut groups = group_by_hash(&higher).await.ok()?;
    groups.append(&mut group_by_hash(&lower).await.ok()?);
    Some(groups)
}

/// `reads` holds the member ID and revision of consecutive linearizable reads. A member that only lags catches up
/// before it answers, so a revision below an earlier one means that the data differs.
fn members_with_lost_revisions(reads: &[(u64, i64)]) -> BTreeSet<u64> {
    let (mut highest, mut behind) = (0, BTreeSet::new());
    for &(id, revision) in reads {
        if revision < highest {
            behind.insert(id);
        }
        highest = revision.max(highest);
    }
    behind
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

#[cfg(test)]
mod tests {
    use super::members_with_lost_revisions;

    #[test]
    fn only_a_revision_below_an_earlier_read_counts_as_diverged() {
        let behind = |revisions: [i64; 6]| {
            let reads: Vec<(u64, i64)> = [1, 2, 3].into_iter().cycle().zip(revisions).collect();
            Vec::from_iter(members_with_lost_revisions(&reads))
        };
        assert_eq!(behind([9, 9, 7, 9, 9, 7]), [3]);
        assert_eq!(behind([7, 9, 9, 7, 9, 9]), [1]);
        assert!(behind([7, 8, 9, 9, 10, 12]).is_empty(), "clients write between the reads");
    }
}
