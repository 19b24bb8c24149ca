//! Compares the voters' data before a member is added, or a planned change removes one.
//!
//! etcd notices a corrupt copy only at its next periodic check. Until then, new members can copy the corrupt data while
//! the change deletes the intact copies.

use std::collections::{BTreeMap, BTreeSet};

use tokio::time::Instant;

use super::{ActionDeferralReason, Executor};
use crate::{
    etcd::{EtcdCallError, KvHash, MemberClient},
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
        group_by_data(members).await
    }
}

/// The calls that a comparison makes.
trait ComparedMember {
    async fn current_revision(&self) -> Result<i64, EtcdCallError>;
    async fn hash_at(&self, revision: i64) -> Result<KvHash, EtcdCallError>;
}

impl ComparedMember for MemberClient {
    async fn current_revision(&self) -> Result<i64, EtcdCallError> {
        self.linearizable_revision().await
    }

    async fn hash_at(&self, revision: i64) -> Result<KvHash, EtcdCallError> {
        self.hash_kv_at_revision(revision).await
    }
}

/// Compares the revisions first. A hash covers only the revisions up to the first member's, so it would not show that
/// this member has lost later ones.
async fn group_by_data(
    mut members: Vec<(u64, impl ComparedMember)>,
) -> Result<Vec<BTreeSet<u64>>, ActionDeferralReason> {
    let mut groups = Vec::new();
    while !members.is_empty() {
        let mut reads = Vec::new();
        // Two rounds, so that each member is read after every other one.
        for _ in 0..2 {
            for (id, member) in &members {
                reads.push((*id, member.current_revision().await?));
            }
        }
        let behind = members_with_lost_revisions(&reads);
        let newest: Vec<_> = members.extract_if(.., |(id, _)| !behind.contains(id)).collect();
        if newest.is_empty() {
            return Err(INCONCLUSIVE);
        }
        groups.extend(group_by_hash(&newest).await?);
    }
    Ok(groups)
}

async fn group_by_hash(
    members: &[(u64, impl ComparedMember)],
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
    member: &impl ComparedMember,
    first: Option<&KvHash>,
) -> Result<KvHash, ActionDeferralReason> {
    // The read also makes the member catch up with the first one.
    let current = member.current_revision().await?;
    let revision = first.map_or(current, |it| it.revision);
    // etcd cannot hash at the compact revision, which is the current one in an idle cluster. 0 means the current one.
    let hash = member.hash_at(if revision == current { 0 } else { revision }).await?;
    let hash = match first {
        Some(_) if hash.revision != revision => member.hash_at(revision).await?,
        _ => hash,
    };
    let is_comparable = hash.compact_revision <= hash.revision
        && first.is_none_or(|it| it.compact_revision == hash.compact_revision);
    is_comparable.then_some(hash).ok_or(INCONCLUSIVE)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An idle member that has the first writes of one shared history, up to this revision.
    struct IdleMember(i64);

    impl ComparedMember for IdleMember {
        async fn current_revision(&self) -> Result<i64, EtcdCallError> {
            Ok(self.0)
        }

        async fn hash_at(&self, revision: i64) -> Result<KvHash, EtcdCallError> {
            let revision = if revision == 0 { self.0 } else { revision };
            let hash = u32::try_from(revision).ok().filter(|_| revision <= self.0);
            Ok(KvHash {
                revision,
                compact_revision: 0,
                hash: hash.ok_or(EtcdCallError::Compacted)?,
            })
        }
    }

    #[tokio::test]
    async fn an_idle_member_that_lost_its_last_writes_differs_in_any_position() {
        for (revisions, expected) in [
            ([9, 9, 9], vec![vec![1, 2, 3]]),
            ([9, 9, 7], vec![vec![1, 2], vec![3]]),
            ([7, 9, 9], vec![vec![2, 3], vec![1]]),
            ([7, 8, 9], vec![vec![3], vec![2], vec![1]]),
        ] {
            let groups = group_by_data((1..).zip(revisions.map(IdleMember)).collect()).await;
            let groups: Vec<Vec<u64>> = groups.into_iter().flatten().map(Vec::from_iter).collect();
            assert_eq!(groups, expected, "{revisions:?}");
        }
    }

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
