//! The state of a running fuzzing campaign, and the handling of each run's result.
//!
//! Invariant: a failure's scenario, HTML page and JUnit report are on disk before the failure is printed.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use simulator::determinism::real_monotonic_time;

use super::{
    error::{CampaignError, CampaignResult},
    generator::SeededScenarioFactory,
    options::CampaignOptions,
    reporter::CampaignReporter,
    saved_failures::SavedFailures,
};
use crate::{
    fuzz::{
        FuzzRunResult,
        coverage::PlannerCoverage,
        failure::{self, FuzzFailure, fault_count, instruction_count, with_failure_header},
        group::KnownFailureCause,
        shard::{FuzzShardState, ScenarioSuiteResult, ShardMergeSummary},
        situations,
        stats::CampaignStats,
        worker::{FuzzWorkerTask, WorkerTaskResult},
        worker_pool::WorkerPool,
    },
    report::files::{path_that_avoids_overwriting, write_atomically},
    scenario::{Scenario, parse},
    stop_signal,
};

pub(crate) struct FuzzCampaign<'a> {
    pub(super) options: &'a CampaignOptions,
    pub(super) role: FuzzCampaignMode,
    generator: &'a SeededScenarioFactory,
    pub(super) tally: CampaignStats,
    /// The new failures: those whose cause matches no scenario marked `known to fail`.
    pub(super) found: Vec<FuzzFailure>,
    /// The scenario text of each failure in `found`, by seed.
    pub(super) texts: BTreeMap<u64, String>,
    /// The scenario files that this command has written, by seed. The command may overwrite only these files.
    files: BTreeMap<u64, PathBuf>,
    pub(super) known: Vec<KnownFailureCause>,
    pub(super) saved_failures: SavedFailures,
    pub(super) state: FuzzShardState,
    pub(super) began: Duration,
    /// The wall-clock time spent on all seeds, once they have finished.
    pub(super) took: Option<Duration>,
    pub(super) reporter: &'a mut dyn CampaignReporter,
}

pub(crate) enum FuzzCampaignMode {
    /// This process fuzzes one shard (a share of the seeds) and writes the result to `folder`. For `scenarios ci`,
    /// `suite` holds the results of the scenario files that ran before fuzzing.
    Shard {
        folder: PathBuf,
        suite: Option<ScenarioSuiteResult>,
    },
    Merge(ShardMergeSummary),
}

impl<'a> FuzzCampaign<'a> {
    /// Creates a campaign and writes empty reports, so that unwritable paths are rejected before anything runs.
    pub(crate) fn new(
        options: &'a CampaignOptions,
        role: FuzzCampaignMode,
        generator: &'a SeededScenarioFactory,
        reporter: &'a mut dyn CampaignReporter,
    ) -> CampaignResult<Self> {
        let began = real_monotonic_time();
        let targets = situations::fault_combinations_to_cover(&generator.kinds);
        let fit = |scenario| generator.fit_to_world(scenario);
        let saved_failures = SavedFailures::load(&options.out, &options.regressions, fit, reporter);
        let campaign = Self {
            options,
            role,
            tally: CampaignStats::with_coverage_targets(targets),
            generator,
            found: Vec::new(),
            texts: BTreeMap::new(),
            files: BTreeMap::new(),
            known: Vec::new(),
            saved_failures,
            state: FuzzShardState::Running,
            began,
            took: None,
            reporter,
        };
        fs::create_dir_all(&options.out)
            .map_err(|source| CampaignError::CreateFolder { path: options.out.clone(), source })?;
        campaign.write_junit_report()?;
        campaign.save_shard_result()?;
        Ok(campaign)
    }

    pub(super) fn worker_pool(&self) -> WorkerPool {
        let (jobs, limit) = (self.options.jobs, Duration::from_secs(self.options.limit_s));
        WorkerPool { jobs, arguments: self.options.worker_args(), limit }
    }

    /// Reruns the known failures and this shard's saved failing scenarios, and then runs its seeds.
    ///
    /// The time limit applies only to the seeds, so that no regression test is skipped.
    pub(crate) fn run(&mut self) -> CampaignResult {
        let (earlier_results, generator) = (self.rerun_known_failures()?, self.generator);
        let tasks = self.options.shard_seeds().map(|seed| generator.task_for_seed(seed));
        self.began = real_monotonic_time();
        let mut continues = true;
        for result in earlier_results {
            continues &= self.handle_result(result)?;
        }
        let saved = self.options.shard.select_shard_items(self.saved_failures.regression_tasks());
        let mut ran = if continues { self.run_tasks(saved.into_iter(), None) } else { Ok(false) };
        if matches!(ran, Ok(true)) {
            self.began = real_monotonic_time();
            let until = self.options.lasting.map(|it| self.began + it.duration());
            ran = self.run_tasks(tasks, until);
        }
        self.took = Some(real_monotonic_time() - self.began);
        self.reporter.clear_progress();
        ran?;
        self.state = if stop_signal::received_stop_signal().is_some() {
            FuzzShardState::StoppedBySignal
        } else if !self.options.keep_going && !self.found.is_empty() {
            FuzzShardState::StoppedAtFirstFailure
        } else if self.options.lasting.is_some() && self.tally.runs == 0 {
            FuzzShardState::NothingTested
        } else {
            FuzzShardState::Finished
        };
        self.save_shard_result()
    }

    /// Runs `tasks`, at most until the monotonic time `until`. Returns whether the campaign should continue.
    fn run_tasks(
        &mut self,
        tasks: impl Iterator<Item = FuzzWorkerTask> + Send,
        until: Option<Duration>,
    ) -> CampaignResult<bool> {
        let pool = self.worker_pool();
        let is_over = || {
            let is_late = until.is_some_and(|until| real_monotonic_time() >= until);
            is_late || stop_signal::received_stop_signal().is_some()
        };
        // A seed whose saved file still fails is already in the results.
        let kept = self.saved_failures.seeds_that_still_fail();
        let tasks = tasks.filter(move |task| task.is_remembered || !kept.contains(&task.seed));
        let mut handled = Ok(true);
        let ran = pool.run(tasks, is_over, |result| {
            handled = self.handle_result(result);
            matches!(handled, Ok(true))
        });
        ran.map_err(CampaignError::StartWorker)?;
        handled
    }

    /// Records one run's result and returns whether the campaign should continue.
    fn handle_result(&mut self, result: WorkerTaskResult) -> CampaignResult<bool> {
        let passed = result.attempt.passed();
        if passed && result.is_remembered && !result.attempt.has_skipped_check {
            self.saved_failures.record_pass(result.attempt.seed);
            let file = failure::scenario_path(&self.options.out, result.attempt.seed);
            self.reporter.note(&format!(
                "{}: failed in an earlier fuzzing run, but passes now",
                file.display()
            ));
            return Ok(true);
        }
        self.tally.add_run(&result.attempt);
        self.tally.cpu_ms += result.cpu_ms;
        let is_new_failure = !passed && !self.record_if_known_failure(&result.attempt);
        if is_new_failure {
            self.save_failure(result)?;
        }
        let total = self.options.seed_count.map(|it| it.div_ceil(self.options.shard.of));
        let line = self.tally.progress_line(
            total.map(|total| total + self.saved_failures.len() as u64),
            self.options.lasting.map(|it| it.duration()),
            real_monotonic_time() - self.began,
            self.options.jobs,
        );
        self.reporter.show_progress(&line);
        let reached = |times| self.tally.coverage_targets_with_too_few_hits(times).is_empty();
        let enough = self.options.until_reached.is_some_and(reached);
        Ok((!is_new_failure || self.options.keep_going) && !enough)
    }

    fn save_failure(&mut self, result: WorkerTaskResult) -> CampaignResult {
        let seed = result.attempt.seed;
        if self.found.iter().any(|found| found.attempt.seed == seed) {
            return Ok(()); // The saved file already has a smaller scenario.
        }
        let saved =
            self.saved_failures.scenario_for_seed(seed).filter(|_| result.is_remembered).cloned();
        let is_saved = saved.is_some();
        let mut written = Ok(());
        let scenario = match saved {
            // Keep the file unchanged, including any manual edits.
            Some(saved) => {
                self.texts.insert(seed, saved.to_string());
                saved
            }
            None => {
                let generated = self.generator.generate_scenario(seed);
                let text =
                    with_failure_header(&generated, &result.attempt, self.options.planted, false);
                written =
                    self.save_failing_scenario(seed, text.to_string(), result.page.as_deref());
                generated
            }
        };
        let file = self.scenario_path(seed);
        let found = FuzzFailure {
            scenario: file.to_string_lossy().into_owned(),
            faults: fault_count(&scenario),
            tried: 0,
            reproduce: self.options.reproduce_command(&file, seed),
            // The coverage is already counted in the tally.
            attempt: FuzzRunResult { coverage: PlannerCoverage::default(), ..result.attempt },
            lines: instruction_count(&scenario),
            is_saved,
            shrink_skipped: false,
        };
        // A failure counts even if its file could not be written.
        written.and(self.report_failure(found))
    }

    /// Adds a failure to the reports. Prints it in full unless an earlier failure had the same cause.
    fn report_failure(&mut self, found: FuzzFailure) -> CampaignResult {
        let FuzzRunResult { seed, cause, .. } = &found.attempt;
        let first = self.found.iter().find(|other| other.attempt.cause == *cause);
        let (seed, first_seed) = (*seed, first.map(|it| it.attempt.seed));
        self.found.push(found.clone());
        self.write_junit_report()?;
        if let Some(first) = first_seed {
            self.reporter.note(&format!("seed {seed}: failed with the same cause as seed {first}"));
        } else {
            self.save_shard_result()?;
            self.reporter.show_failure(&found);
        }
        Ok(())
    }

    pub(super) fn save_failing_scenario(
        &mut self,
        seed: u64,
        scenario: String,
        page: Option<&str>,
    ) -> CampaignResult {
        let usual = failure::scenario_path(&self.options.out, seed);
        // The user may have edited the file while the campaign was running.
        if self.files.get(&seed).map(fs::read_to_string).and_then(Result::ok).as_ref()
            != self.texts.get(&seed)
        {
            self.files.remove(&seed);
        }
        let file = self
            .files
            .entry(seed)
            .or_insert_with(|| path_that_avoids_overwriting(&usual, &scenario));
        let written = save_report(file, &scenario);
        self.texts.insert(seed, scenario);
        written?;
        page.map_or(Ok(()), |page| self.write_failure_page(seed, page))
    }

    pub(super) fn write_failure_page(&self, seed: u64, page: &str) -> CampaignResult {
        let (usual, file) =
            (failure::scenario_path(&self.options.out, seed), self.scenario_path(seed));
        // The worker that rendered the page assumed the default file name.
        let [usual, actual] =
            [&usual, &file].map(|it| it.file_name().unwrap_or_default().to_string_lossy());
        save_report(&file.with_extension("html"), &page.replace(&*usual, &actual))
    }

    pub(crate) fn scenario_path(&self, seed: u64) -> PathBuf {
        let usual = || failure::scenario_path(&self.options.out, seed);
        self.files.get(&seed).cloned().unwrap_or_else(usual)
    }

    pub(super) fn parse_saved_scenario(&self, seed: u64) -> CampaignResult<Scenario> {
        self.texts
            .get(&seed)
            .and_then(|text| parse(text).ok())
            .ok_or(CampaignError::UnreadableScenario(seed))
    }
}

pub(super) fn save_report(path: &Path, text: &str) -> CampaignResult {
    write_atomically(path, text)
        .map_err(|source| CampaignError::Write { path: path.to_owned(), source })
}
