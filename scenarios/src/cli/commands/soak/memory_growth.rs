//! Decides whether the memory of a soak run keeps growing.
//!
//! Memory rises in steps while caches and the allocator warm up, and peaks while a database is full. So the check
//! ignores the first quarter of an unbroken run, and compares the minimum of each later quarter with the one before. A
//! leak raises it both times; a peak or a single step does not.

use std::{fmt, time::Duration};

use serde::Serialize;

use crate::cli::output::page::soak::SoakSample;

/// Measured runs grew by up to half in their first 50 episodes, and by 2% between episodes 242 and 437.
const MIN_EPISODES: u64 = 200;

/// A rise counts if it is above both of these. Two such rises exceed the 41 MiB range of a measured simulated year.
const MIN_RISE_MIB: u64 = 24;
const MIN_RISE_PERCENT: u64 = 10;

/// The time from a start or resume to the next interruption. One process ran one cluster throughout.
#[derive(Clone, Copy, Debug)]
pub(super) struct UnbrokenRun {
    pub(super) from: Duration,
    pub(super) until: Duration,
    pub(super) episodes: u64,
}

impl UnbrokenRun {
    pub(super) fn duration(&self) -> Duration {
        self.until.saturating_sub(self.from)
    }
}

/// The numbers are the minimum memory of the last three quarters, in MiB.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case", tag = "result", content = "minimums_mib")]
pub(super) enum MemoryGrowth {
    NotChecked,
    Steady([u64; 3]),
    Growing([u64; 3]),
}

impl MemoryGrowth {
    pub(super) fn check(run: &UnbrokenRun, samples: &[SoakSample]) -> Self {
        let start_of = |quarter: u32| run.from + run.duration() * quarter / 4;
        let minimum_mib = |quarter: u32| {
            let within = samples
                .iter()
                .filter(|it| it.at > start_of(quarter) && it.at <= start_of(quarter + 1));
            within.filter_map(|it| it.resident_kib).min().map(|kib| kib / 1024)
        };
        let rises =
            |from: u64, to: u64| to > from + MIN_RISE_MIB.max(from * MIN_RISE_PERCENT / 100);
        match [1, 2, 3].map(minimum_mib) {
            _ if run.episodes < MIN_EPISODES => Self::NotChecked,
            [Some(a), Some(b), Some(c)] if rises(a, b) && rises(b, c) => Self::Growing([a, b, c]),
            [Some(a), Some(b), Some(c)] => Self::Steady([a, b, c]),
            _ => Self::NotChecked,
        }
    }
}

impl fmt::Display for MemoryGrowth {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (result, [a, b, c]) = match self {
            Self::Steady(minimums) => ("shows no leak", minimums),
            Self::Growing(minimums) => ("keeps growing", minimums),
            Self::NotChecked => {
                return write!(
                    f,
                    "memory growth was not checked: that needs Linux, and {MIN_EPISODES} episodes \
                     without a resume"
                );
            }
        };
        write!(
            f,
            "the memory of this process {result}: its minimum was {a}, {b} and {c} MiB in the last \
             three quarters of an unbroken run"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks a run with one episode and one sample an hour.
    fn check(hours: u64, mib_at: impl Fn(u64) -> u64) -> MemoryGrowth {
        let at = |hour| Duration::from_secs(hour * 3600);
        let sample = |hour| SoakSample {
            at: at(hour),
            resident_kib: Some(mib_at(hour) * 1024),
            ..SoakSample::default()
        };
        let run = UnbrokenRun { from: Duration::ZERO, until: at(hours), episodes: hours };
        MemoryGrowth::check(&run, &Vec::from_iter((1..=hours).map(sample)))
    }

    #[test]
    fn a_leak_is_found_once_the_run_is_long_enough() {
        assert_eq!(check(200, |hour| 100 + hour), MemoryGrowth::Growing([151, 201, 251]));
        assert_eq!(check(199, |hour| 100 + hour), MemoryGrowth::NotChecked);
    }

    #[test]
    fn warming_up_one_step_and_peaks_are_no_leak() {
        let shapes: [fn(u64) -> u64; 3] = [
            |hour| 100 + 2 * hour.min(100),
            |hour| if hour < 120 { 100 } else { 900 },
            |hour| if hour % 5 == 0 { 100 * hour } else { 100 },
        ];
        for shape in shapes {
            assert!(matches!(check(200, shape), MemoryGrowth::Steady(_)));
        }
    }
}
