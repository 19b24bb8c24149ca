//! Reduces a fuzzing campaign's failing scenarios to smaller ones that still fail, one scenario per failure cause.
//!
//! The work is time-limited. A saved scenario file is overwritten only once a smaller failing scenario is found.

use std::time::Duration;

use simulator::determinism::real_monotonic_time;

use super::{
    error::{CampaignError, CampaignResult},
    state::FuzzCampaign,
};
use crate::{
    fuzz::{
        failure::{FuzzFailure, fault_count, instruction_count, with_failure_header},
        group::group_by_cause,
        timed_shrink::{ShrinkLimits, SmallestFailingScenario, shrink_with_limits},
    },
    report::run::WorldKind,
    scenario::{Scenario, ScenarioOptions},
    stop_signal,
};

const MAX_SHRINK_ATTEMPTS: u32 = 200;

/// The minimum time that must remain of the `--shrink-total` limit to start shrinking another failing scenario.
const MIN_SHRINK_TIME: Duration = Duration::from_secs(1);

impl FuzzCampaign<'_> {
    /// Minimizes one failing scenario per failure cause, until the `--shrink-total` time budget is used up.
    pub(crate) fn shrink_failures(&mut self) -> CampaignResult {
        // Shrinking needs runs that are fast and repeatable.
        if self.options.no_shrink || self.options.world != WorldKind::Sim {
            return Ok(());
        }
        let examples: Vec<_> =
            group_by_cause(&self.found).iter().map(|it| it.example.clone()).collect();
        let deadline = real_monotonic_time() + self.options.shrink_total.duration();
        for found in examples {
            // Skip runs that killed or hung their worker: every attempt would do so again.
            let was_small = found.is_saved || found.tried > 0;
            if found.attempt.lost || was_small || stop_signal::received_stop_signal().is_some() {
                continue;
            }
            let left = deadline.saturating_sub(real_monotonic_time());
            let shrunk = if left < MIN_SHRINK_TIME {
                FuzzFailure { shrink_skipped: true, ..found }
            } else {
                self.shrink_and_save(found, left.min(self.options.shrink_for.duration()))?
            };
            let seed = shrunk.attempt.seed;
            if let Some(found) = self.found.iter_mut().find(|it| it.attempt.seed == seed) {
                *found = shrunk;
            }
            self.write_junit_report()?;
        }
        Ok(())
    }

    fn shrink_and_save(
        &mut self,
        found: FuzzFailure,
        time_limit: Duration,
    ) -> CampaignResult<FuzzFailure> {
        let SmallestFailingScenario { scenario, answer, tried } =
            self.find_smallest_scenario(&found, time_limit)?;
        let mut shrunk = FuzzFailure { tried, shrink_skipped: false, ..found };
        if let Some(answer) = answer {
            let scenario =
                with_failure_header(&scenario, &answer.attempt, self.options.planted, true);
            let page = answer.page.as_deref();
            self.save_failing_scenario(answer.attempt.seed, scenario.to_string(), page)?;
            (shrunk.faults, shrunk.lines) = (fault_count(&scenario), instruction_count(&scenario));
            // The final report describes the shrunk file.
            let file = self.scenario_path(answer.attempt.seed);
            shrunk.reproduce = self.options.reproduce_command(&file, answer.attempt.seed);
            shrunk.scenario = file.to_string_lossy().into_owned();
            shrunk.attempt = answer.attempt;
        }
        Ok(shrunk)
    }

    fn find_smallest_scenario(
        &mut self,
        found: &FuzzFailure,
        time_limit: Duration,
    ) -> CampaignResult<SmallestFailingScenario> {
        let seed = found.attempt.seed;
        let run = Duration::from_secs(self.options.limit_s);
        let limits = ShrinkLimits { tries: MAX_SHRINK_ATTEMPTS, time: time_limit, run };
        self.reporter.begin_shrinking(seed, time_limit);
        let saved = self.parse_saved_scenario(seed)?;
        let scenario = Scenario { story: Vec::new(), run_as: ScenarioOptions::default(), ..saved };
        let arguments = self.options.worker_args();
        let mut on_progress = |tried: u32, smallest: &Scenario| {
            let left = fault_count(smallest);
            let faults = if left == 1 { "fault" } else { "faults" };
            let line = format!(
                "seed {seed}: shrinking attempt {tried}. The smallest scenario that still fails \
                 has {left} {faults}"
            );
            self.reporter.show_progress(&line);
        };
        let smallest =
            shrink_with_limits(&scenario, &found.attempt, &limits, &arguments, &mut on_progress);
        self.reporter.clear_progress();
        smallest.map_err(CampaignError::StartWorker)
    }
}
