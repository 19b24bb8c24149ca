//! What a campaign has found, made small.
//!
//! Owns: which failures are worth it, and how long.
//! Always holds: something smaller takes the place of what was written only once it is found.
//! Deliberately does not know: what can be left out of a scenario.

use std::time::Duration;

use super::{
    campaign::{Campaign, no_process},
    worker::arguments_of,
};
use crate::{
    commands::CommandFailed,
    fuzz::{
        found::{Found, faults, written},
        generate,
        smaller::{Limits, Smallest, make_smaller},
    },
    stop_signal,
};

/// Smaller scenarios that are tried for one failure.
const SHRINK_TRIES: u32 = 200;

/// Failures that are made small; more of them take long and seldom tell more.
const SHRUNK_AT_MOST: usize = 10;

impl Campaign<'_> {
    /// Makes what was found smaller, one after the other.
    pub(super) fn make_smaller(&mut self) -> Result<(), CommandFailed> {
        if self.options.no_shrink {
            return Ok(());
        }
        for index in 0..self.found.len().min(SHRUNK_AT_MOST) {
            let found = self.found[index].clone();
            // What was lost once is lost each time.
            let was_small = self.remembered.scenario(found.attempt.seed).is_some();
            if found.attempt.lost || was_small || stop_signal::received().is_some() {
                continue;
            }
            let smallest = self.smaller_than(&found)?;
            self.found[index].tried = smallest.tried;
            if let Some(answer) = &smallest.answer {
                let planted = self.options.planted;
                let text = written(&smallest.scenario, &answer.attempt, planted, true);
                self.write(&text, answer)?;
                self.found[index].faults = faults(&smallest.scenario);
                // What is told at the end is of the file that is left.
                self.found[index].attempt = answer.attempt.clone();
                self.report()?;
            }
        }
        Ok(())
    }

    fn smaller_than(&mut self, found: &Found) -> Result<Smallest, CommandFailed> {
        let (seed, time) = (found.attempt.seed, self.options.shrink_for);
        let limits = Limits {
            tries: SHRINK_TRIES,
            time: time.duration(),
            run: Duration::from_secs(self.options.limit_s),
        };
        eprintln!("seed {seed}: making it smaller, for {time} at most");
        let scenario = generate::scenario(seed, self.kinds);
        let arguments = arguments_of(self.options);
        let smallest =
            make_smaller(&scenario, &found.attempt, &limits, &arguments, &mut |tried, now| {
                let left = faults(now);
                self.tell(&format!("seed {seed}: {tried} smaller ones tried, {left} faults left"));
            });
        self.progress.clear();
        smallest.map_err(no_process)
    }
}
