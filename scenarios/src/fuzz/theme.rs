//! Scenario themes: the operator feature that each generated scenario exercises besides its random changes and faults.
//!
//! Invariant: each round of [`THEME_COUNT`] consecutive seeds uses every theme once, in shuffled order. Independent
//! draws would sometimes skip a theme for a hundred scenarios.

use rand::seq::SliceRandom;
use simulator::determinism::Seed;

use super::{aside::Aside, story::Story};
use crate::scenario::{Step, Volumes};

/// The feature that a generated scenario focuses on: its extra steps and its requirements on the cluster.
pub(super) struct Theme {
    /// Generates the steps that precede the random changes.
    pub begin: fn(&mut Story) -> Vec<Step>,
    /// Generates the step that follows the random changes, or `None` if the cluster's state rules it out.
    pub middle: fn(&mut Story) -> Option<Step>,
    /// Generates the final steps, which follow the optional in-place restore.
    pub end: fn(&mut Story) -> Vec<Step>,
    /// The activity that runs during a random change, for themes that have no step of their own.
    pub aside: Option<Aside>,
    /// The minimum cluster size that the theme needs.
    pub fewest_members: u32,
    /// The initial cluster size; `None` picks it at random.
    pub size: Option<u32>,
    /// Whether the cluster starts with client TLS; `None` decides at random.
    pub tls: Option<bool>,
    /// Whether the etcd backend quota is derived from the volume size; `None` decides at random.
    pub quota_follows: Option<bool>,
    pub volumes: Volumes,
    /// Whether the cluster must start with an etcd release that the operator defragments.
    pub is_recent: bool,
    pub may_upgrade: bool,
    /// Whether the scenario may change the client TLS mode.
    pub may_switch_tls: bool,
    /// Whether the database may be pre-filled with a large amount of data.
    pub may_be_filled: bool,
    /// Whether the scenario restores a backup, which needs volumes that every node can mount.
    pub restores: bool,
    /// Whether a majority loses its data. Such scenarios have no client traffic, because acknowledged writes may be
    /// lost.
    pub loses_quorum: bool,
    /// Whether the scenario waits for minutes, which makes heavy client traffic expensive.
    pub waits_long: bool,
}

const USUAL: Theme = Theme {
    begin: |story| vec![story.create()],
    middle: |_| None,
    end: |story| vec![story.end()],
    aside: None,
    fewest_members: 1,
    size: None,
    tls: None,
    quota_follows: None,
    volumes: Volumes::Deleted,
    is_recent: false,
    may_upgrade: true,
    may_switch_tls: true,
    may_be_filled: true,
    restores: false,
    loses_quorum: false,
    waits_long: false,
};

const RESTORES: Theme = Theme { restores: true, may_be_filled: false, ..USUAL };
const WITH_TLS: Theme = Theme { tls: Some(true), may_switch_tls: false, ..USUAL };
const WITHOUT_TLS: Theme = Theme { tls: Some(false), may_switch_tls: false, ..USUAL };

/// The number of themes, which is also the number of seeds in which each theme appears once.
pub(super) const ROUND: usize = 16;

static THEMES: [Theme; ROUND] = [
    // In-place restore from a backup.
    Theme { middle: |story| story.may_restore().then(|| story.go_back()), ..RESTORES },
    // Point-in-time recovery to a target between two backups.
    Theme {
        middle: |story| story.may_restore().then(|| story.go_back_to_a_moment()),
        waits_long: true,
        ..RESTORES
    },
    // Restore to a revision that occurred twice, before and after a quorum recovery.
    Theme {
        end: Story::go_back_after_a_recovery,
        fewest_members: 3,
        loses_quorum: true,
        ..RESTORES
    },
    // Back up, delete, and recreate from the backup, with the original etcd version.
    Theme {
        end: |story| {
            let lost = story.may_restore().then(|| story.lose_everything());
            lost.into_iter().chain([story.end()]).collect()
        },
        fewest_members: 3,
        may_upgrade: false,
        ..RESTORES
    },
    // Delete and recreate while the old PVCs are retained.
    Theme { end: |story| vec![story.come_again()], volumes: Volumes::Kept, ..WITHOUT_TLS },
    // The database reaches its quota.
    Theme {
        begin: |story| {
            story.fills_up = true;
            vec![story.create()]
        },
        middle: |story| story.may_fill_up().then(|| story.fill_up()),
        quota_follows: Some(true),
        is_recent: true,
        may_be_filled: false,
        ..USUAL
    },
    // An edit waits for the PodDisruptionBudget. With three members, each has its own node.
    Theme {
        begin: |story| [story.create()].into_iter().chain(story.spend_the_budget()).collect(),
        size: Some(3),
        ..USUAL
    },
    // Join an external etcd cluster.
    Theme {
        begin: |story| vec![story.join()],
        fewest_members: 0,
        may_switch_tls: true,
        may_be_filled: false,
        ..WITHOUT_TLS
    },
    // Migrate to external members, which run the original etcd version, and back.
    Theme {
        middle: |story| Some(story.move_out()),
        may_upgrade: false,
        may_be_filled: false,
        ..WITHOUT_TLS
    },
    // Change the client TLS mode.
    Theme { aside: Some(Aside::SwitchOfTls), fewest_members: 0, ..USUAL },
    // Rotate the CA.
    Theme {
        end: |story| vec![story.change_authority(), story.end()],
        fewest_members: 3,
        waits_long: true,
        ..WITH_TLS
    },
    // An EtcdUser gives an application its own client certificate.
    Theme { aside: Some(Aside::Tenant), quota_follows: Some(false), ..WITH_TLS },
    // Scheduled backups and restore drills, with a user's Service that selects pods by a custom label.
    Theme { aside: Some(Aside::Drills), waits_long: true, ..USUAL },
    // Pause the cluster for longer than in-flight work may take.
    Theme { middle: |story| Some(story.stay_paused()), fewest_members: 0, ..USUAL },
    // Hold restarts for approval for longer than in-flight work may take.
    Theme { middle: |story| Some(story.await_approval()), ..USUAL },
    // The user deletes all PVCs while their pods run.
    Theme { middle: |story| Some(story.err(true)), ..USUAL },
];

impl Theme {
    /// Returns the theme assigned to `seed`.
    pub(super) fn of(seed: u64) -> &'static Self {
        &THEMES[row_of(seed)]
    }
}

/// Returns the index into `THEMES` for `seed`. Each round is reshuffled, or a shard would always get the same few
/// themes.
pub(super) fn row_of(seed: u64) -> usize {
    let mut deck: Vec<usize> = (0..THEMES.len()).collect();
    let (dealt, count) = (seed.wrapping_sub(1), deck.len() as u64);
    deck.shuffle(&mut Seed(dealt / count).stream("themes"));
    deck[(dealt % count) as usize]
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    const ROUND: u64 = super::ROUND as u64;

    #[test]
    fn every_round_of_seeds_has_every_theme() {
        for first in [0, 1, 300_000].map(|round| round * ROUND + 1) {
            let dealt: BTreeSet<usize> = (first..first + ROUND).map(row_of).collect();
            assert_eq!(dealt.len(), THEMES.len(), "from seed {first}");
        }
    }

    #[test]
    fn every_shard_gets_every_theme() {
        for shard in 0..ROUND {
            let dealt: BTreeSet<usize> = (0..300).map(|it| row_of(it * ROUND + shard)).collect();
            assert_eq!(dealt.len(), THEMES.len(), "shard {shard}");
        }
    }
}
