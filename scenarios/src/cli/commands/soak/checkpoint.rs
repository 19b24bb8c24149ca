//! The state that `scenarios soak --resume` continues from: the totals so far, and the worst failure.
//!
//! Invariant: the saved elapsed time advances only after the client requests up to that time have been checked.

use std::time::Duration;

use chaos::history::HistorySummary;
use serde::{Deserialize, Serialize};

use crate::{
    cli::output::page::soak::SoakSamples,
    report::{Verdict, run::SoakProgress},
};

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
    #[serde(default)]
    pub(super) samples: SoakSamples,
}

impl SoakCheckpoint {
    /// Sets the totals to those `before` the run was resumed, plus its `progress` and `wall_time` since then.
    pub(super) fn update_totals(
        &mut self,
        before: &Self,
        progress: &SoakProgress,
        wall_time: Duration,
    ) {
        self.world = before.world + progress.at;
        self.wall = before.wall + wall_time;
        self.episodes = before.episodes + progress.episodes;
        self.faults = before.faults + progress.faults;
        self.drills = before.drills + progress.drills;
        self.clients = before.clients.merge(progress.clients);
    }
}
