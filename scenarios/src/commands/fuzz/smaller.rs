//! Shrinks a campaign's failures, one per cause, within the time limits.
//!
//! Invariant: a saved scenario is only replaced after a smaller failing one has been found.

use std::time::Duration;

use simulator::determinism::wall_time;

use super::{
    campaign::{Campaign, no_process},
    worker::arguments_of,
};
use crate::{
    commands::CommandFailed,
    fuzz::{
        found::{Found, faults, lines, written},
        group::by_cause,
        smaller::{Limits, Smallest, make_smaller},
    },
    scenario::{RunAs, Scenario},
    show::short,
    stop_signal,
};

/// The maximum number of smaller scenarios to try per failure.
const SHRINK_TRIES: u32 = 200;

/// Shrinking skips the remaining causes when less than this is left of `--shrink-total`.
const MIN_TIME_LEFT: Duration = Duration::from_secs(1);

impl Campaign<'_> {
    /// Shrinks the example of each failure cause in turn, until `--shrink-total` is used up.
    pub(super) fn make_smaller(&mut self) -> Result<(), CommandFailed> {
        if self.options.no_shrink {
            return Ok(());
        }
        let examples: Vec<_> = by_cause(&self.found).iter().map(|it| it.example.clone()).collect();
        let deadline = wall_time() + self.options.shrink_total.duration();
        for found in examples {
            // Skip runs that killed or hung their worker: every attempt would do so again.
            let was_small = found.is_saved || found.tried > 0;
            if found.attempt.lost || was_small || stop_signal::received().is_some() {
                continue;
            }
            let left = deadline.saturating_sub(wall_time());
            let shrunk = if left < MIN_TIME_LEFT {
                Found { shrink_skipped: true, ..found }
            } else {
                self.shrink(found, left.min(self.options.shrink_for.duration()))?
            };
            let seed = shrunk.attempt.seed;
            if let Some(found) = self.found.iter_mut().find(|it| it.attempt.seed == seed) {
                *found = shrunk;
            }
            self.report()?;
        }
        Ok(())
    }

    /// Shrinks one failure for at most `time`, and saves the smaller scenario.
    fn shrink(&mut self, found: Found, time: Duration) -> Result<Found, CommandFailed> {
        let Smallest { scenario, answer, tried } = self.smaller_than(&found, time)?;
        let mut shrunk = Found { tried, shrink_skipped: false, ..found };
        if let Some(answer) = answer {
            let scenario = written(&scenario, &answer.attempt, self.options.planted, true);
            self.write(answer.attempt.seed, scenario.to_string(), answer.page.as_deref())?;
            (shrunk.faults, shrunk.lines) = (faults(&scenario), lines(&scenario));
            // The final report describes the shrunk file.
            shrunk.attempt = answer.attempt;
        }
        Ok(shrunk)
    }

    fn smaller_than(&mut self, found: &Found, time: Duration) -> Result<Smallest, CommandFailed> {
        let seed = found.attempt.seed;
        let limits =
            Limits { tries: SHRINK_TRIES, time, run: Duration::from_secs(self.options.limit_s) };
        eprintln!("seed {seed}: shrinking for at most {}", short(time));
        let saved = self.scenario_of(seed)?;
        let scenario = Scenario { story: Vec::new(), run_as: RunAs::default(), ..saved };
        let arguments = arguments_of(self.options);
        let smallest =
            make_smaller(&scenario, &found.attempt, &limits, &arguments, &mut |tried, now| {
                let left = faults(now);
                self.tell(&format!(
                    "seed {seed}: {tried} smaller scenarios tried, {left} faults left"
                ));
            });
        self.progress.clear();
        smallest.map_err(no_process)
    }
}
