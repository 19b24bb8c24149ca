//! The state that `scenarios soak --resume` continues from: the totals so far, and the worst failure.
//!
//! Invariant: the saved run time includes only periods whose client operations have already been checked for errors.

use std::time::Duration;

use chaos::history::HistorySummary;
use serde::{Deserialize, Serialize};

use crate::report::{Verdict, run::SoakProgress};

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct SoakCheckpoint {
    pub(super) world: Duration,
    pub(super) wall: Duration,
    pub(super) episodes: u64,
    pub(super) faults: u64,
    pub(super) drills: u64,
    pub(super) clients: HistorySummary,
    /// The verdict and reason of the worst failure so far.
    pub(super) failed: Option<(Verdict, String)>,
}

impl SoakCheckpoint {
    /// Returns a copy with this process's counts (`more`) and wall-clock time (`wall`) added to the totals.
    pub(super) fn with_progress(&self, more: &SoakProgress, wall: Duration) -> Self {
        Self {
            world: self.world + more.at,
            wall: self.wall + wall,
            episodes: self.episodes + more.episodes,
            faults: self.faults + more.faults,
            drills: self.drills + more.drills,
            clients: self.clients.merge(more.clients),
            failed: self.failed.clone(),
        }
    }
}
