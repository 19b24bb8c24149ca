//! What a made-up story is about, beside its changes and faults.
//!
//! Owns: the themes, what each needs of its cluster, and dealing them out to seeds.
//! Always holds: themes are dealt like cards, not thrown like dice: seeds 1 to 16 have each of them once, and so have the
//! next sixteen, in another order. By odds alone the rarest would stay away for a hundred stories now and then.
//! Deliberately does not know: how a theme is told; that is the story's.

use rand::seq::SliceRandom;
use simulator::determinism::Seed;

/// What a story is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Theme {
    /// The cluster goes back to its backup in place.
    GoesBack,
    /// It goes back to a moment between two backups.
    GoesBackToAMoment,
    /// It is backed up, deleted, and begins again with its backup.
    LosesEverything,
    /// Most members lose their data at once, and the user approves to go on without it.
    LosesQuorum,
    /// It is deleted and made again, beside the volumes that it had.
    KeepsVolumes,
    /// Somebody deletes all claims under living pods.
    LosesClaims,
    /// Its database reaches the quota.
    FillsUp,
    /// It gets larger volumes and another version.
    IsRenewed,
    /// It joins one that runs.
    Joins,
    /// It is left to its user, and taken back.
    MovesOut,
    /// Clients are to connect in another way.
    SwitchesTls,
    /// It gets another certificate authority.
    ChangesAuthority,
    /// An application gets a certificate of its own.
    AdmitsATenant,
    /// Backups and drills are scheduled, and clients come by a label of their own.
    Drills,
    /// It is paused for longer than what was begun may take.
    IsPaused,
    /// Restarts wait for the user's approval for as long.
    IsHeld,
}

impl Theme {
    const ALL: [Self; 16] = [
        Self::GoesBack,
        Self::GoesBackToAMoment,
        Self::LosesEverything,
        Self::LosesQuorum,
        Self::KeepsVolumes,
        Self::LosesClaims,
        Self::FillsUp,
        Self::IsRenewed,
        Self::Joins,
        Self::MovesOut,
        Self::SwitchesTls,
        Self::ChangesAuthority,
        Self::AdmitsATenant,
        Self::Drills,
        Self::IsPaused,
        Self::IsHeld,
    ];

    /// That of a seed. Each round is shuffled anew, or a shard would get the same few in all of them.
    pub(super) fn of(seed: u64) -> Self {
        let (mut deck, count) = (Self::ALL, Self::ALL.len() as u64);
        let dealt = seed.wrapping_sub(1);
        deck.shuffle(&mut Seed(dealt / count).stream("themes"));
        deck[(dealt % count) as usize]
    }

    /// The fewest members with which there is something to tell.
    pub(super) fn fewest_members(self) -> u32 {
        match self {
            Self::LosesEverything | Self::LosesQuorum | Self::ChangesAuthority => 3,
            Self::Joins | Self::SwitchesTls | Self::IsPaused => 0,
            _ => 1,
        }
    }

    /// Whether the cluster has to begin with TLS, or without; None where either will do.
    pub(super) fn tls(self) -> Option<bool> {
        match self {
            Self::ChangesAuthority | Self::AdmitsATenant => Some(true),
            Self::Joins | Self::MovesOut | Self::KeepsVolumes => Some(false),
            _ => None,
        }
    }

    /// Whether a backup is restored: that needs room on a volume that every node reaches.
    pub(super) fn restores(self) -> bool {
        matches!(self, Self::GoesBack | Self::GoesBackToAMoment | Self::LosesEverything)
    }

    /// Whether minutes pass in which nothing happens but what clients do.
    pub(super) fn waits_long(self) -> bool {
        matches!(self, Self::GoesBackToAMoment | Self::ChangesAuthority | Self::Drills)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_round_of_seeds_has_every_theme() {
        for first in [1, 17, 5_100_001] {
            let dealt: BTreeSet<Theme> = (first..first + 16).map(Theme::of).collect();
            assert_eq!(dealt.len(), Theme::ALL.len(), "from seed {first}");
        }
    }

    #[test]
    fn every_shard_gets_every_theme() {
        for shard in 0..16 {
            let dealt: BTreeSet<Theme> = (0..200).map(|it| Theme::of(it * 16 + shard)).collect();
            assert_eq!(dealt.len(), Theme::ALL.len(), "shard {shard}");
        }
    }
}
