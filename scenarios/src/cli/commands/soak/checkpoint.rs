//! The checkpoint of a soak run: the totals and the failure that carry over to `--resume`.
//!
//! Invariant: the saved elapsed time includes only periods whose client history has already been checked.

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
    /// Returns these totals plus the progress of the current process, `more`, and its wall-clock time, `wall`.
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
