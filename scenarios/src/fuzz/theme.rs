//! Defines the *themes*. A theme is the one operator feature that a generated scenario tests, besides random changes.
//!
//! Each block of [`THEME_COUNT`] consecutive seeds uses every theme once, in shuffled order. If each seed picked its
//! theme independently, a theme would sometimes go untested for a hundred scenarios.

use rand::seq::SliceRandom;
use simulator::determinism::Seed;

use super::{generator::ScenarioGenerator, side_activity::SideActivity};
use crate::scenario::{Step, VolumeRetention};

/// The operator feature that a generated scenario focuses on: the steps that test it and the cluster it needs.
pub(super) struct Theme {
    /// Generates the steps that precede the random changes.
    pub begin: fn(&mut ScenarioGenerator) -> Vec<Step>,
    /// Generates the theme's step for the middle of the scenario, after the random scaling and spec edits. Returns
    /// `None` if there is no such step, or if the cluster's state rules it out.
    pub middle: fn(&mut ScenarioGenerator) -> Option<Step>,
    /// Generates the scenario's last steps, which follow all others, including any in-place restore.
    pub end: fn(&mut ScenarioGenerator) -> Vec<Step>,
    /// An activity, such as a TLS change, that is inserted into a random step of the scenario. A theme that sets this
    /// field needs no step of its own from `middle`.
    pub aside: Option<SideActivity>,
    /// The minimum cluster size that the theme needs.
    pub fewest_members: u32,
    /// The initial cluster size; `None` picks it at random.
    pub size: Option<u32>,
    /// Whether the cluster starts with client TLS; `None` decides at random.
    pub tls: Option<bool>,
    /// Whether the etcd backend quota is derived from the volume size; `None` decides at random.
    pub quota_follows: Option<bool>,
    pub volumes: VolumeRetention,
    /// Whether the cluster must start with an etcd release that is recent enough for the operator to defragment it.
    pub is_recent: bool,
    pub may_upgrade: bool,
    /// Whether the scenario may change the client TLS mode.
    pub may_switch_tls: bool,
    /// Whether the database may be pre-filled with a large amount of data.
    pub may_be_filled: bool,
    /// Whether the scenario restores a backup, which needs volumes that every node can mount.
    pub restores: bool,
    /// Whether the scenario destroys the data of a majority of the members. Such a scenario runs no test clients,
    /// because acknowledged writes may be lost.
    pub loses_quorum: bool,
    /// Whether the scenario contains waits of several minutes, during which heavy client traffic is slow to simulate.
    pub waits_long: bool,
}

const DEFAULTS: Theme = Theme {
    begin: |generator| vec![generator.creation_step()],
    middle: |_| None,
    end: |generator| vec![generator.generate_final_step()],
    aside: None,
    fewest_members: 1,
    size: None,
    tls: None,
    quota_follows: None,
    volumes: VolumeRetention::Deleted,
    is_recent: false,
    may_upgrade: true,
    may_switch_tls: true,
    may_be_filled: true,
    restores: false,
    loses_quorum: false,
    waits_long: false,
};

const RESTORE_DEFAULTS: Theme = Theme { restores: true, may_be_filled: false, ..DEFAULTS };
const TLS_DEFAULTS: Theme = Theme { tls: Some(true), may_switch_tls: false, ..DEFAULTS };
const PLAINTEXT_DEFAULTS: Theme = Theme { tls: Some(false), may_switch_tls: false, ..DEFAULTS };

/// The number of [`Theme`]s. Seeds are split into blocks of this size, and each block uses every theme once.
pub(super) const THEME_COUNT: usize = 16;

static THEMES: [Theme; THEME_COUNT] = [
    // In-place restore from a backup.
    Theme {
        middle: |generator| {
            generator.can_add_restore_step().then(|| generator.in_place_restore_step())
        },
        ..RESTORE_DEFAULTS
    },
    // Point-in-time recovery to a target between two backups.
    Theme {
        middle: |generator| {
            generator.can_add_restore_step().then(|| generator.point_in_time_recovery_step())
        },
        waits_long: true,
        ..RESTORE_DEFAULTS
    },
    // Restore to a revision that occurred twice, before and after a quorum recovery.
    Theme {
        end: ScenarioGenerator::steps_to_restore_after_quorum_loss,
        fewest_members: 3,
        loses_quorum: true,
        ..RESTORE_DEFAULTS
    },
    // Back up, delete, and recreate from the backup, with the original etcd version.
    Theme {
        end: |generator| {
            let lost =
                generator.can_add_restore_step().then(|| generator.delete_and_restore_step());
            lost.into_iter().chain([generator.generate_final_step()]).collect()
        },
        fewest_members: 3,
        may_upgrade: false,
        ..RESTORE_DEFAULTS
    },
    // Delete and recreate while the old PVCs are retained.
    Theme {
        end: |generator| vec![generator.step_to_recreate_with_retained_pvcs()],
        volumes: VolumeRetention::Kept,
        ..PLAINTEXT_DEFAULTS
    },
    // The database reaches its quota.
    Theme {
        begin: |generator| {
            generator.fills_up = true;
            vec![generator.creation_step()]
        },
        middle: |generator| {
            generator.can_fill_database().then(|| generator.database_quota_exhaustion_step())
        },
        quota_follows: Some(true),
        is_recent: true,
        may_be_filled: false,
        ..DEFAULTS
    },
    // An edit waits for the PodDisruptionBudget. With three members, each has its own node.
    Theme {
        begin: |generator| {
            let create = generator.creation_step();
            [create].into_iter().chain(generator.step_with_eviction_blocked_by_pdb()).collect()
        },
        size: Some(3),
        ..DEFAULTS
    },
    // Join an external etcd cluster.
    Theme {
        begin: |generator| vec![generator.step_to_join_external_cluster()],
        fewest_members: 0,
        may_switch_tls: true,
        may_be_filled: false,
        ..PLAINTEXT_DEFAULTS
    },
    // Migrate to external members, which run the original etcd version, and back.
    Theme {
        middle: |generator| Some(generator.migrate_to_external_etcd_and_back_step()),
        may_upgrade: false,
        may_be_filled: false,
        ..PLAINTEXT_DEFAULTS
    },
    // Change the client TLS mode.
    Theme { aside: Some(SideActivity::SwitchOfTls), fewest_members: 0, ..DEFAULTS },
    // Rotate the CA.
    Theme {
        end: |generator| vec![generator.ca_rotation_step(), generator.generate_final_step()],
        fewest_members: 3,
        waits_long: true,
        ..TLS_DEFAULTS
    },
    // An EtcdUser gives an application its own client certificate.
    Theme { aside: Some(SideActivity::Tenant), quota_follows: Some(false), ..TLS_DEFAULTS },
    // Scheduled backups and restore drills, with a user's Service that selects pods by a custom label.
    Theme { aside: Some(SideActivity::Drills), waits_long: true, ..DEFAULTS },
    // Pause the cluster for longer than in-flight work may take.
    Theme {
        middle: |generator| Some(generator.generate_pause_and_resume_step()),
        fewest_members: 0,
        ..DEFAULTS
    },
    // Hold restarts for approval for longer than in-flight work may take.
    Theme { middle: |generator| Some(generator.step_testing_restart_approval()), ..DEFAULTS },
    // The user deletes all PVCs while their pods run.
    Theme { middle: |generator| Some(generator.user_mistake_step(true)), ..DEFAULTS },
];

impl Theme {
    pub(super) fn for_seed(seed: u64) -> &'static Self {
        &THEMES[theme_index_for_seed(seed)]
    }
}

/// Returns the index in `THEMES` of the feature that `seed` tests. The order is reshuffled every [`THEME_COUNT`] seeds.
/// Otherwise, a parallel job that runs every nth seed would always test the same few features.
pub(super) fn theme_index_for_seed(seed: u64) -> usize {
    let mut deck: Vec<usize> = (0..THEMES.len()).collect();
    let (dealt, count) = (seed.wrapping_sub(1), deck.len() as u64);
    deck.shuffle(&mut Seed(dealt / count).stream("themes"));
    deck[(dealt % count) as usize]
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    const SEEDS_PER_ROUND: u64 = super::THEME_COUNT as u64;

    #[test]
    fn every_round_of_seeds_has_every_theme() {
        for first in [0, 1, 300_000].map(|round| round * SEEDS_PER_ROUND + 1) {
            let dealt: BTreeSet<usize> =
                (first..first + SEEDS_PER_ROUND).map(theme_index_for_seed).collect();
            assert_eq!(dealt.len(), THEMES.len(), "from seed {first}");
        }
    }

    #[test]
    fn every_shard_gets_every_theme() {
        for shard in 0..SEEDS_PER_ROUND {
            let dealt: BTreeSet<usize> =
                (0..300).map(|it| theme_index_for_seed(it * SEEDS_PER_ROUND + shard)).collect();
            assert_eq!(dealt.len(), THEMES.len(), "shard {shard}");
        }
    }
}
