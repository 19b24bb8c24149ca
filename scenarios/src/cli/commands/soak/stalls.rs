//! The long write stalls of a soak run, each with the episode in which it happened.

use std::{cmp::Reverse, fmt, time::Duration};

use operator::k8s::time::format_rough_duration;
use serde::{Deserialize, Serialize};

/// A stall is long if it exceeds one missed write by this much.
pub(super) const LONG_STALL_MARGIN: Duration = Duration::from_secs(10);

/// Limits the size of the checkpoint. The soak log has every stall.
const MAX_KEPT_STALLS: usize = 100;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct LongStall {
    pub(super) stall_ms: u64,
    /// The time of the check that found the stall.
    pub(super) world_s: u64,
    /// Episodes are numbered from 1 for each seed.
    pub(super) seed: u64,
    pub(super) episode: u32,
    pub(super) title: String,
    pub(super) instructions: Vec<String>,
}

impl fmt::Display for LongStall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { seed, episode, title, .. } = self;
        let seconds = Duration::from_millis(self.stall_ms).as_secs_f64();
        let at = format_rough_duration(Duration::from_secs(self.world_s));
        write!(
            f,
            "write stall of {seconds:.1} s before {at}, in episode {episode} of seed {seed}: {title}"
        )
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct LongStalls {
    pub(super) count: usize,
    /// The longest first.
    pub(super) longest: Vec<LongStall>,
}

impl LongStalls {
    pub(super) fn add(&mut self, stall: LongStall) {
        self.count += 1;
        self.longest.push(stall);
        self.longest.sort_by_key(|it| Reverse(it.stall_ms));
        self.longest.truncate(MAX_KEPT_STALLS);
    }
}
