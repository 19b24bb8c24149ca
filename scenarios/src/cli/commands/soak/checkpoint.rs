//! The state that `scenarios soak --resume` continues from: the totals so far, the resumes and the worst failure.
//!
//! Invariant: the saved elapsed time advances only after the client requests up to that time have been checked.

use std::time::Duration;

use chaos::history::HistorySummary;
use serde::{Deserialize, Serialize};

use super::{
    identity::SoakIdentity,
    memory_growth::{MemoryGrowth, UnbrokenRun},
    stalls::LongStalls,
};
use crate::{
    cli::output::page::soak::SoakSamples,
    report::{Verdict, run::SoakProgress},
};

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct SoakCheckpoint {
    pub(super) identity: SoakIdentity,
    pub(super) world: Duration,
    pub(super) wall: Duration,
    pub(super) episodes: u64,
    pub(super) faults: u64,
    pub(super) drills: u64,
    pub(super) clients: HistorySummary,
    /// The verdict and reason of the worst failure so far.
    pub(super) failed: Option<(Verdict, String)>,
    pub(super) samples: SoakSamples,
    pub(super) resumes: Vec<SoakResume>,
    pub(super) stalls: LongStalls,
}

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct SoakResume {
    pub(super) at: Duration,
    pub(super) episodes_before: u64,
    pub(super) seed: u64,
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

    fn unbroken_runs(&self) -> impl Iterator<Item = UnbrokenRun> {
        let resumes = self.resumes.iter().map(|it| (it.at, it.episodes_before));
        let starts = std::iter::once((Duration::ZERO, 0)).chain(resumes.clone());
        let ends = resumes.chain([(self.world, self.episodes)]);
        starts.zip(ends).map(|((from, before), (until, after))| UnbrokenRun {
            from,
            until,
            episodes: after.saturating_sub(before),
        })
    }

    pub(super) fn longest_unbroken_run(&self) -> Duration {
        self.unbroken_runs().map(|it| it.duration()).max().unwrap_or_default()
    }

    /// Checks each unbroken run alone, because a resume frees leaked memory. Returns the result of one that grew, or
    /// else of the longest that could be checked.
    pub(super) fn memory_growth(&self) -> MemoryGrowth {
        let results = self
            .unbroken_runs()
            .map(|run| (MemoryGrowth::check(&run, self.samples.as_slice()), run.duration()));
        let checked = results.filter(|(growth, _)| *growth != MemoryGrowth::NotChecked);
        let worst = checked.max_by_key(|(growth, duration)| {
            (matches!(growth, MemoryGrowth::Growing(_)), *duration)
        });
        worst.map_or(MemoryGrowth::NotChecked, |(growth, _)| growth)
    }

    /// Returns the failure of a run that has ended: the worst recorded one, or else growing memory.
    pub(super) fn final_failure(&self) -> Option<(Verdict, String)> {
        self.failed.clone().or_else(|| {
            let growth = self.memory_growth();
            matches!(growth, MemoryGrowth::Growing(_))
                .then(|| (Verdict::Liveness, growth.to_string()))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::output::page::soak::SoakSample;

    #[test]
    fn a_resume_does_not_hide_the_leak_before_it() {
        let at = |hour: u64| Duration::from_secs(hour * 3600);
        let resumes = vec![SoakResume { at: at(200), episodes_before: 200, seed: 2 }];
        let mut soak =
            SoakCheckpoint { world: at(450), episodes: 450, resumes, ..SoakCheckpoint::default() };
        for hour in 1..=450 {
            let mib = if hour <= 200 { 100 + hour } else { 100 };
            soak.samples.push(SoakSample {
                at: at(hour),
                resident_kib: Some(mib * 1024),
                ..SoakSample::default()
            });
        }
        assert_eq!(soak.longest_unbroken_run(), at(250));
        let (verdict, why) = soak.final_failure().expect("a failure");
        assert!(verdict == Verdict::Liveness && why.contains("keeps growing"), "{why}");
    }
}
