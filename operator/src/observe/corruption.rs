//! Identifies corrupt members by comparing data hashes after etcd raises a CORRUPT alarm.
//!
//! The alarm itself does not identify them. It may name no member, or name a healthy follower when the leader is
//! corrupt (`CompactHashCheck` and `PeriodicCheck` in etcd's `corrupt.go`).
//!
//! Invariants: a member is declared corrupt only if its hash differs from one that a majority agrees on. This is never
//! possible with two members. Hashes are compared only at the same compact revision and with no concurrent writes.
//! Hashing reads all keys and blocks clients, so it runs only during an alarm, one member at a time.

use std::collections::BTreeSet;

use jiff::SignedDuration;

use super::{ConnectionPool, Observed};
pub use crate::memory::CorruptionVerdict;
use crate::{
    backend::Dial,
    cluster::quorum::quorum_size,
    etcd::{KvHash, MemberClient, MemberStatusResponse},
};

/// The longest normal gap between the creation times of the initial members' PVCs.
const INITIAL_PVC_CREATION_PERIOD: SignedDuration = SignedDuration::from_secs(1);

impl Observed {
    /// Whether member `ordinal` joined after member `other`, judging by the age of their PVCs.
    fn has_member_joined_after_other(&self, ordinal: u32, other: u32) -> bool {
        let created = |ordinal| self.claims.get(&ordinal)?.created;
        let times = created(ordinal).zip(created(other));
        times.is_some_and(|(own, other)| own.duration_since(other) > INITIAL_PVC_CREATION_PERIOD)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct KeyspaceHash {
    revision: i64,
    compact_revision: i64,
    hash: u32,
}

impl KeyspaceHash {
    /// Whether the hashes are comparable and show different data. A different revision also counts: a member that lost
    /// or duplicated a write stays at one permanently.
    fn differs_from(&self, other: &Self) -> bool {
        self != other && self.compact_revision == other.compact_revision
    }
}

/// Finds the corrupt members during a CORRUPT alarm, by comparing the members' data hashes. Reuses the previous verdict
/// in `observed` until the members that it concerns have left the cluster.
pub(super) async fn identify_corrupt_members(
    observed: &Observed,
    dial: &dyn Dial,
    connections: &ConnectionPool,
) -> CorruptionVerdict {
    let mut reports = observed.reports.values().flatten();
    if !reports.any(MemberStatusResponse::has_any_corrupt_alarm) {
        return CorruptionVerdict::NotAsked;
    }
    // A comparison without the member list would be inconclusive, and its cached result would delay the repair.
    let Some(members) = observed.membership.members() else { return CorruptionVerdict::NotAsked };
    let voters: Vec<u64> = members.iter().filter(|it| !it.learner).map(|it| it.id).collect();
    match &observed.corruption {
        CorruptionVerdict::Unclear => return CorruptionVerdict::Unclear,
        CorruptionVerdict::Disputed(compared) if compared.iter().all(|id| voters.contains(id)) => {
            return observed.corruption.clone();
        }
        CorruptionVerdict::Of(known) if known.iter().any(|id| voters.contains(id)) => {
            let remaining = voters.into_iter().filter(|id| known.contains(id));
            return CorruptionVerdict::Of(remaining.collect());
        }
        _ => {}
    }
    let mut found = Vec::new();
    for (pod, report) in observed.responding_voters() {
        if let Ok(member) = connections.connect_to_pod(dial, pod).await
            && let Some(contents) = read_keyspace_hash(&member).await
        {
            found.push((report.member_id, contents));
        }
    }
    // Drop results whose revision has since changed: a write in between would make the earlier members look different.
    let mut still = Vec::new();
    for (pod, report) in observed.responding_voters() {
        let known = found.iter().find(|(id, _)| *id == report.member_id);
        if let Some((id, contents)) = known
            && let Ok(member) = connections.connect_to_pod(dial, pod).await
            && member.linearizable_revision().await.ok() == Some(contents.revision)
        {
            still.push((*id, *contents));
        }
    }
    let ordinal = |id| {
        let mut reports = observed.reports.iter();
        reports.find(|(_, it)| it.as_ref().is_ok_and(|it| it.member_id == id)).map(|it| *it.0)
    };
    let joined_after = |id, other| {
        ordinal(id)
            .zip(ordinal(other))
            .is_some_and(|(it, other)| observed.has_member_joined_after_other(it, other))
    };
    match find_corrupt_members(&voters, &still) {
        CorruptionVerdict::Of(minority)
            if is_majority_possibly_corrupt(&minority, voters.len(), &still, joined_after) =>
        {
            inconclusive_verdict(&voters, &still)
        }
        verdict => verdict,
    }
}

/// Whether the members with the majority hash might all be copies of one corrupt member. True if a `minority` member
/// joined before a majority member, and its hash may be shared by a second member. Separate faults do not give equal
/// hashes, so equal hashes on both sides mean that one side has copied corrupt data. A voter without a comparable hash
/// counts as possibly sharing the minority's hash.
fn is_majority_possibly_corrupt(
    minority: &BTreeSet<u64>,
    voter_count: usize,
    found: &[(u64, KeyspaceHash)],
    joined_after: impl Fn(u64, u64) -> bool,
) -> bool {
    let (few, many): (Vec<&(u64, KeyspaceHash)>, Vec<_>) =
        found.iter().partition(|(id, _)| minority.contains(id));
    few.iter().any(|(id, hash)| {
        let is_confirmed = few.iter().any(|(other, its)| other != id && its == hash);
        let comparable =
            found.iter().filter(|(_, it)| it.compact_revision == hash.compact_revision);
        (is_confirmed || comparable.count() < voter_count)
            && many.iter().any(|(other, _)| joined_after(*other, *id))
    })
}

/// Hashes a member's keys. Returns `None` if a call fails, or if etcd accepted a write during the hashing. The CORRUPT
/// alarm normally blocks writes, but it may just have been disarmed.
async fn read_keyspace_hash(member: &MemberClient) -> Option<KeyspaceHash> {
    let revision = member.linearizable_revision().await.ok()?;
    // Revision 0 means the current one. If asked for exactly the compact revision, etcd would use the previous
    // compaction.
    let now = 0;
    let KvHash { compact_revision, hash, .. } = member.hash_kv_at_revision(now).await.ok()?;
    let is_same = member.linearizable_revision().await.ok()? == revision;
    is_same.then_some(KeyspaceHash { revision, compact_revision, hash })
}

/// Returns the verdict if no trustworthy majority agrees. It depends on whether any two voters are known to differ.
fn inconclusive_verdict(voters: &[u64], hashes: &[(u64, KeyspaceHash)]) -> CorruptionVerdict {
    let found = || hashes.iter().filter(|(id, _)| voters.contains(id));
    let disputed = found().filter(|(_, own)| found().any(|(_, other)| own.differs_from(other)));
    let disputed: BTreeSet<u64> = disputed.map(|(id, _)| *id).collect();
    if disputed.is_empty() {
        CorruptionVerdict::Unclear
    } else {
        CorruptionVerdict::Disputed(disputed)
    }
}

fn find_corrupt_members(voters: &[u64], hashes: &[(u64, KeyspaceHash)]) -> CorruptionVerdict {
    let found = || hashes.iter().filter(|(id, _)| voters.contains(id));
    let agree = |with: &KeyspaceHash| found().filter(|(_, it)| it == with).count();
    let Some((_, sound)) = found().find(|(_, it)| agree(it) >= quorum_size(voters.len())) else {
        return inconclusive_verdict(voters, hashes);
    };
    if agree(sound) == voters.len() {
        return CorruptionVerdict::Nobody;
    }
    let wrong: BTreeSet<u64> =
        found().filter(|(_, it)| it.differs_from(sound)).map(|(id, _)| *id).collect();
    if wrong.is_empty() { CorruptionVerdict::Unclear } else { CorruptionVerdict::Of(wrong) }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Compares members with these `(hash, compact revision)` pairs. A hash of 0 means no response.
    fn verdict_for(hashes: &[(u32, i64)]) -> CorruptionVerdict {
        let voters: Vec<u64> = (1..).take(hashes.len()).collect();
        let found = voters.iter().copied().zip(hashes);
        let found = found.filter(|(_, (hash, _))| *hash != 0);
        let found = found.map(|(id, &(hash, compact_revision))| {
            (id, KeyspaceHash { revision: 9, compact_revision, hash })
        });
        find_corrupt_members(&voters, &found.collect::<Vec<_>>())
    }

    #[test]
    fn a_newer_majority_does_not_outvote_members_that_agree() {
        let is_in_doubt = |hashes: [u32; 5], is_majority_newer: bool| {
            let hashes = hashes.map(|hash| KeyspaceHash { revision: 1, compact_revision: 0, hash });
            let found: Vec<_> = (1..).zip(hashes).filter(|(_, it)| it.hash != 0).collect();
            is_majority_possibly_corrupt(&[1, 2].into(), 5, &found, |_, _| is_majority_newer)
        };
        assert!(is_in_doubt([7, 7, 9, 9, 9], true));
        assert!(!is_in_doubt([7, 7, 9, 9, 9], false));
        assert!(is_in_doubt([7, 0, 9, 9, 9], true), "member 2 has no hash");
        assert!(!is_in_doubt([7, 8, 9, 9, 9], true));
    }

    #[test]
    fn a_hash_at_another_compact_revision_does_not_confirm_a_newer_majority() {
        let hashes = [(7, 5), (8, 4), (9, 5), (9, 5), (9, 5)]
            .map(|(hash, compact_revision)| KeyspaceHash { revision: 9, compact_revision, hash });
        let found: Vec<_> = (1..).zip(hashes).collect();
        assert!(is_majority_possibly_corrupt(&[1].into(), 5, &found, |_, _| true));
    }

    #[test]
    fn agreeing_majority_identifies_corrupt_members() {
        let third = CorruptionVerdict::Of([3].into());
        assert_eq!(verdict_for(&[(1, 5), (1, 5), (2, 5)]), third);
        assert_eq!(verdict_for(&[(1, 5), (1, 5), (2, 5), (0, 0), (1, 5)]), third);
        assert_eq!(verdict_for(&[(1, 5), (1, 5), (1, 5)]), CorruptionVerdict::Nobody);
    }

    #[test]
    fn member_at_another_revision_is_corrupt() {
        let contents = |revision, hash| KeyspaceHash { revision, compact_revision: 5, hash };
        let found = [(1, contents(9, 1)), (2, contents(9, 1)), (3, contents(8, 2))];
        assert_eq!(find_corrupt_members(&[1, 2, 3], &found), CorruptionVerdict::Of([3].into()));
    }

    #[test]
    fn ambiguous_hashes_are_inconclusive() {
        use CorruptionVerdict::{Disputed, Unclear};
        for (hashes, verdict) in [
            (&[(1, 5), (2, 5)][..], Disputed([1, 2].into())),
            (&[(1, 5), (2, 5), (3, 5)], Disputed([1, 2, 3].into())),
            (&[(1, 5), (2, 5), (0, 0)], Disputed([1, 2].into())),
            (&[(1, 5), (2, 4)], Unclear),
            (&[(1, 5), (1, 5), (0, 0)], Unclear),
            (&[(1, 5), (1, 5), (2, 4)], Unclear),
        ] {
            assert_eq!(verdict_for(hashes), verdict, "{hashes:?}");
        }
    }
}
