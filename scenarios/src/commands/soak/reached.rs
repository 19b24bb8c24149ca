//! How far a soak has got, over all the processes that have had a part in it.
//!
//! Owns: the counts that go on after `--resume`, and the first failure.
//! Always holds: only time whose history was judged counts as lived.

use std::time::Duration;

use chaos::history::Summary;
use serde::{Deserialize, Serialize};

use crate::{report::Verdict, run::SoakProgress};

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Reached {
    pub(super) world: Duration,
    pub(super) wall: Duration,
    pub(super) episodes: u64,
    pub(super) faults: u64,
    pub(super) drills: u64,
    pub(super) clients: Summary,
    /// What went wrong first, and why.
    pub(super) failed: Option<(Verdict, String)>,
}

impl Reached {
    /// These counts, with those of a life that went on from here for so long on the wall.
    pub(super) fn and(&self, more: &SoakProgress, wall: Duration) -> Self {
        Self {
            world: self.world + more.at,
            wall: self.wall + wall,
            episodes: self.episodes + more.episodes,
            faults: self.faults + more.faults,
            drills: self.drills + more.drills,
            clients: self.clients.and(more.clients),
            failed: self.failed.clone(),
        }
    }
}
