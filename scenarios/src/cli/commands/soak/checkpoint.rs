//! The state that `scenarios soak --resume` continues from: the totals so far, and the worst failure.
//!
//! Invariant: the saved elapsed time advances only after the client requests up to that time have been checked.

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
    /// Returns a copy of this checkpoint with `progress` and `wall_time` added to its totals.
    pub(super) fn with_progress_added(&self, progress: &SoakProgress, wall_time: Duration) -> Self {
        Self {
            world: self.world + progress.at,
            wall: self.wall + wall_time,
            episodes: self.episodes + progress.episodes,
            faults: self.faults + progress.faults,
            drills: self.drills + progress.drills,
            clients: self.clients.merge(progress.clients),
            failed: self.failed.clone(),
        }
    }
}
