//! What a made-up story is about, beside its changes and faults.
//!
//! Owns: the themes, each in one row: what it needs of its cluster, and its steps. And dealing them out to seeds.
//! Always holds: themes are dealt like cards, not thrown like dice: the first round of seeds has each of them once, and so has
//! the next, in another order. By odds alone the rarest would stay away for a hundred stories now and then.
//! Deliberately does not know: what happens in a step; that is the story's.

use rand::seq::SliceRandom;
use simulator::determinism::Seed;

use super::{aside::Aside, story::Story};
use crate::scenario::{Step, Volumes};

/// What a story is about.
pub(super) struct Theme {
    /// The steps before the changes.
    pub begin: fn(&mut Story) -> Vec<Step>,
    /// The step after them, unless they have left nothing to tell.
    pub middle: fn(&mut Story) -> Option<Step>,
    /// The last steps, which come after a way back that chance may bring.
    pub end: fn(&mut Story) -> Vec<Step>,
    /// What goes on during a change, where the theme has no step of its own.
    pub aside: Option<Aside>,
    /// The fewest members with which there is something to tell.
    pub fewest_members: u32,
    /// The size that the cluster begins with. Here and below, None leaves it to chance.
    pub size: Option<u32>,
    /// Whether it begins with TLS.
    pub tls: Option<bool>,
    /// Whether its quota follows its volumes.
    pub quota_follows: Option<bool>,
    pub volumes: Volumes,
    /// It begins with a release whose members the operator defragments.
    pub is_recent: bool,
    pub may_upgrade: bool,
    /// Clients may come to connect in another way.
    pub may_switch_tls: bool,
    /// Its database may be large from the beginning.
    pub may_be_filled: bool,
    /// A backup is restored, from a volume that every node reaches.
    pub restores: bool,
    /// What only lost members had acknowledged is gone, and no client could tell which it was: so there are none.
    pub loses_quorum: bool,
    /// Minutes pass in which nothing happens but what clients do.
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

/// How many there are: so many seeds are a round.
pub(super) const ROUND: usize = 16;

static THEMES: [Theme; ROUND] = [
    // The cluster goes back to its backup in place.
    Theme { middle: |story| story.may_restore().then(|| story.go_back()), ..RESTORES },
    // It goes back to a moment between two backups.
    Theme {
        middle: |story| story.may_restore().then(|| story.go_back_to_a_moment()),
        waits_long: true,
        ..RESTORES
    },
    // It goes back to a revision that it has had twice, before and after a recovery.
    Theme {
        end: Story::go_back_after_a_recovery,
        fewest_members: 3,
        loses_quorum: true,
        ..RESTORES
    },
    // It is backed up, deleted, and begins again with its backup, in the version that it was created with.
    Theme {
        end: |story| {
            let lost = story.may_restore().then(|| story.lose_everything());
            lost.into_iter().chain([story.end()]).collect()
        },
        fewest_members: 3,
        may_upgrade: false,
        ..RESTORES
    },
    // It is deleted and made again, beside the volumes that it had.
    Theme { end: |story| vec![story.come_again()], volumes: Volumes::Kept, ..WITHOUT_TLS },
    // Its database reaches the quota.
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
    // An edit waits for the disruption budget. Three members have a node each.
    Theme {
        begin: |story| [story.create()].into_iter().chain(story.spend_the_budget()).collect(),
        size: Some(3),
        ..USUAL
    },
    // It joins one that runs.
    Theme {
        begin: |story| vec![story.join()],
        fewest_members: 0,
        may_switch_tls: true,
        may_be_filled: false,
        ..WITHOUT_TLS
    },
    // It is left to its user, whose members run the version that it was created with, and taken back.
    Theme {
        middle: |story| Some(story.move_out()),
        may_upgrade: false,
        may_be_filled: false,
        ..WITHOUT_TLS
    },
    // Clients are to connect in another way.
    Theme { aside: Some(Aside::SwitchOfTls), fewest_members: 0, ..USUAL },
    // It gets another certificate authority.
    Theme {
        end: |story| vec![story.change_authority(), story.end()],
        fewest_members: 3,
        waits_long: true,
        ..WITH_TLS
    },
    // An application gets a certificate of its own.
    Theme { aside: Some(Aside::Tenant), quota_follows: Some(false), ..WITH_TLS },
    // Backups and drills are scheduled, and clients come by a label of their own.
    Theme { aside: Some(Aside::Drills), waits_long: true, ..USUAL },
    // It is paused for longer than what was begun may take.
    Theme { middle: |story| Some(story.stay_paused()), fewest_members: 0, ..USUAL },
    // Restarts wait for the user's approval for as long.
    Theme { middle: |story| Some(story.await_approval()), ..USUAL },
    // The user deletes all PVCs while their pods run.
    Theme { middle: |story| Some(story.err(true)), ..USUAL },
];

impl Theme {
    /// That of a seed.
    pub(super) fn of(seed: u64) -> &'static Self {
        &THEMES[row_of(seed)]
    }
}

/// Each round is shuffled anew, or a shard would get the same few in all of them.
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
