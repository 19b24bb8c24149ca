//! `scenarios assess`: runs each failure with several seeds, and then tries changes that may improve the worst run.

use std::{path::Path, thread};

use clap::ValueEnum;
use simulator::determinism::real_monotonic_time;

use super::{
    CommandError, CommandResult,
    adapter_setup::into_prepared_world,
    bad_input_error,
    interruption::RunInProgress,
    jobs,
    option_checks::{check_etcd_option, check_kube_options},
    outputs,
    recording::RunRecording,
    save_scenario_file,
};
use crate::{
    assess::{Assessment, Failure, Measurement, Row, candidates},
    cli::{
        AssessArgs,
        output::{assessment as output, page, progress::ProgressSpinner},
    },
    lost_output::record_error,
    manifest::{Manifest, printable},
    report::{
        Report, RunParameters, Verdict,
        panic::catch_panic,
        reproduce,
        run::{RunRequest, WorldKind},
    },
    scenario::Scenario,
    stop_signal::received_stop_signal,
    worlds::{self, PreparedWorld},
};

struct Assessor<'a> {
    options: &'a AssessArgs,
    world: PreparedWorld,
    manifest: Manifest,
}

/// One run of a failure.
struct Trial {
    failure: Failure,
    scenario: Scenario,
    report: Report,
    recording: RunRecording,
}

pub(super) fn assess(options: &AssessArgs) -> CommandResult<Verdict> {
    validate_options(options)?;
    let world = worlds::prepare_world(options.world, options.etcd.as_deref(), &options.kube);
    let world = into_prepared_world(world)?;
    let manifest = Manifest::load(&options.files, options.world != WorldKind::Kube)?;
    let assessor = Assessor { options, world, manifest };
    let mut rows = assessor.run_failures(&assessor.select_failures()?)?;
    let mut improvements = Vec::new();
    let find = |row: &Row| assessor.find_improvement(row);
    jobs::run_parallel_ordered(&rows, assessor.jobs(), find, |it| {
        it.map(|it| improvements.push(it))
    })?;
    rows.iter_mut().zip(improvements).for_each(|(row, found)| row.improvement = found);
    let (manifest, world) = (&assessor.manifest, options.world.name());
    let assessment =
        Assessment { manifest, world, seeds: options.seeds, rows, required: &options.require };
    write_results(options, &assessment);
    let is_unmet = assessment.rows.iter().any(|row| assessment.fails_requirement(row));
    Ok(if is_unmet { Verdict::Liveness } else { Verdict::Pass })
}

fn validate_options(options: &AssessArgs) -> CommandResult {
    check_kube_options(options.world, &options.kube, false)?;
    check_etcd_option(options.world, options.etcd.as_deref(), "")?;
    let saved = options.save.as_ref().map(|it| scenario_path(it, Failure::PodLoss));
    let paths = [("junit", &options.junit), ("html", &options.html), ("save", &saved)];
    paths.iter().try_for_each(|(option, path)| {
        path.iter().try_for_each(|it| outputs::check_output_path(option, it))
    })
}

fn scenario_path(folder: &Path, failure: Failure) -> std::path::PathBuf {
    folder.join(format!("{failure}.scenario"))
}

fn write_results(options: &AssessArgs, assessment: &Assessment<'_>) {
    match options.json {
        true => println!("{:#}", output::render_json(assessment)),
        false => println!("{}", output::render_text(assessment)),
    }
    if let Some(path) = &options.junit {
        outputs::write_output_file("junit", path, &output::render_junit(assessment))
            .unwrap_or_else(record_error);
    }
    if let Some(path) = &options.html {
        outputs::write_output_file("html", path, &page::assessment::render_html(assessment))
            .unwrap_or_else(record_error);
    }
    assessment.rows.iter().for_each(|row| save_scenario(options, row.failure, &row.scenario));
}

fn save_scenario(options: &AssessArgs, failure: Failure, scenario: &Scenario) {
    if let Some(folder) = &options.save
        && let Err(error) = save_scenario_file(&scenario_path(folder, failure), scenario)
    {
        record_error(error);
    }
}

impl Assessor<'_> {
    fn jobs(&self) -> u32 {
        let cores = thread::available_parallelism().map_or(1, |it| it.get().min(256) as u32);
        if self.options.world == WorldKind::Sim { self.options.jobs.unwrap_or(cores) } else { 1 }
    }

    /// Returns the chosen failures that the world can inject. It is an error if it cannot inject one that is named.
    fn select_failures(&self) -> CommandResult<Vec<Failure>> {
        let AssessArgs { only, require, world, seed, .. } = self.options;
        let abilities =
            self.world.abilities().map_err(|it| CommandError::Cannot(it.to_string()))?;
        let mut selected = Vec::new();
        for &failure in Failure::value_variants() {
            let is_named = only.contains(&failure) || require.contains(&failure);
            // The next patch release may not exist, which would look like an outage.
            let is_unsure = failure == Failure::Upgrade && *world == WorldKind::Kube && !is_named;
            match abilities.check_can_run(&self.scenario(&self.manifest, failure, *seed)?, None) {
                _ if !is_named && !only.is_empty() => {}
                Ok(()) if is_unsure => eprintln!(
                    "skipped {failure}: name it with --only if the next patch release exists"
                ),
                Ok(()) => selected.push(failure),
                Err(missing) if is_named => {
                    return Err(bad_input_error(format!("{failure}: {missing}")));
                }
                Err(missing) => eprintln!("skipped {failure}: {}", missing.summary()),
            }
        }
        if selected.is_empty() {
            return Err(bad_input_error(format!(
                "`--world {}` can run no failure with this manifest",
                world.name()
            )));
        }
        Ok(selected)
    }

    fn scenario(
        &self,
        manifest: &Manifest,
        failure: Failure,
        seed: u64,
    ) -> CommandResult<Scenario> {
        // A run depends only on its seed, and any three successive seeds sample the whole interval.
        let phase = (seed % 1000 * 382 % 1000) as f64 / 1000.0;
        failure.scenario(manifest, seed, phase).map_err(|errors| {
            let why = errors.first().map(|it| it.message.as_str()).unwrap_or_default();
            bad_input_error(format!("the manifest cannot be tested: {why}"))
        })
    }

    fn run_failures(&self, failures: &[Failure]) -> CommandResult<Vec<Row>> {
        let runs: Vec<_> =
            failures.iter().flat_map(|it| self.seeds().map(|seed| (*it, seed))).collect();
        let (mut rows, mut progress, mut done) = (Vec::new(), ProgressSpinner::on_stderr(), 0);
        let run = |&(failure, seed): &(Failure, u64)| self.run(&self.manifest, failure, seed);
        let ran = jobs::run_parallel_ordered(&runs, self.jobs(), run, |trial| {
            done += 1;
            progress.show(&format!("{done} of {} runs", runs.len()));
            self.keep_if_worst(&mut rows, trial?)
        });
        progress.clear();
        ran.map(|()| rows)
    }

    fn keep_if_worst(&self, rows: &mut Vec<Row>, trial: Trial) -> CommandResult {
        let Some(worst) = Measurement::from_report(&trial.report, &self.manifest, trial.failure)
        else {
            save_scenario(self.options, trial.failure, &trial.scenario);
            return Err(unusable_run_error(&trial.report));
        };
        let Trial { failure, scenario, report, recording } = trial;
        let (timeline, longest_write_outage) =
            (recording.render_timeline(&report), worst.impact.longest_write_outage);
        let row = Row {
            failure,
            worst,
            longest_write_outage,
            report,
            scenario,
            timeline,
            improvement: None,
        };
        match rows.last_mut().filter(|it| it.failure == failure) {
            Some(known) => {
                let longest = known.longest_write_outage.max(longest_write_outage);
                if row.worst.severity() > known.worst.severity() {
                    *known = row;
                }
                known.longest_write_outage = longest;
            }
            None => rows.push(row),
        }
        Ok(())
    }

    /// Returns the first candidate change that helps, with its worst run. Only simulation is fast enough for this.
    fn find_improvement(&self, row: &Row) -> CommandResult<Option<(String, Measurement)>> {
        let all = candidates(&self.manifest, row.failure, row.worst.outcome);
        for (advice, changed) in all.filter(|_| self.options.world == WorldKind::Sim) {
            if let Some(after) = self.measure_improvement(row, &changed)? {
                return Ok(Some((advice, after)));
            }
        }
        Ok(None)
    }

    /// Returns the worst run with the `changed` manifest, or `None` as soon as one is no better than `row`.
    fn measure_improvement(
        &self,
        row: &Row,
        changed: &Manifest,
    ) -> CommandResult<Option<Measurement>> {
        let mut runs = Vec::new();
        for seed in self.seeds() {
            let trial = self.run(changed, row.failure, seed)?;
            match Measurement::from_report(&trial.report, changed, row.failure) {
                Some(after) if after.improves_on(&row.worst) => runs.push(after),
                _ => return Ok(None),
            }
        }
        Ok(runs.into_iter().max_by_key(Measurement::severity))
    }

    fn seeds(&self) -> impl Iterator<Item = u64> {
        self.options.seed..=self.options.seed.saturating_add(self.options.seeds - 1)
    }

    fn run(&self, manifest: &Manifest, failure: Failure, seed: u64) -> CommandResult<Trial> {
        let (scenario, subject) =
            (self.scenario(manifest, failure, seed)?, self.subject(failure, seed));
        let in_progress = RunInProgress::new(self.options.world, &subject);
        let request = RunRequest {
            ends_when_broken: true,
            allow_untested: true,
            ..RunRequest::new(scenario.clone(), seed)
        };
        let (mut recording, began) = (RunRecording::default(), real_monotonic_time());
        let ran = catch_panic(|| {
            self.world.run(&request, &mut |event| {
                in_progress.iter().for_each(RunInProgress::exit_if_interrupted);
                recording.record_event(event);
            })
        });
        let ran = recording.outcome_or_crash(ran)?;
        if let Some(signal) = received_stop_signal().filter(|_| ran.outcome.interrupted) {
            eprintln!("interrupted {failure}, seed {seed}");
            return Err(CommandError::StoppedBy(signal));
        }
        let report = recording.build_report(subject, ran, real_monotonic_time() - began);
        Ok(Trial { failure, scenario, report, recording })
    }

    fn subject(&self, failure: Failure, seed: u64) -> RunParameters {
        let AssessArgs { files, world, kube, etcd, .. } = self.options;
        let mut args = vec!["scenarios".to_owned(), "assess".to_owned()];
        args.extend(files.iter().map(|it| it.display().to_string()));
        args.extend([
            format!("--only={failure}"),
            format!("--seed={seed}"),
            "--seeds=1".to_owned(),
        ]);
        args.extend((*world != WorldKind::Sim).then(|| format!("--world={}", world.name())));
        args.extend(
            etcd.iter().map(|it| format!("--etcd={}", it.display())).chain(kube.to_arguments()),
        );
        RunParameters {
            scenario: failure.to_string(),
            world: world.name().to_owned(),
            seed,
            etcd_version: self.manifest.cluster.version.to_string(),
            reproduce: reproduce::join(&args),
        }
    }
}

/// Explains a run that gave no outcome.
fn unusable_run_error(report: &Report) -> CommandError {
    let RunParameters { scenario, seed, reproduce, .. } = &report.subject;
    let what = match report.steps.len() {
        0 | 1 => "the cluster did not get ready for the first failure".to_owned(),
        _ => format!("the run of {scenario} with seed {seed} has the verdict {}", report.verdict),
    };
    let mut lines = vec![format!(
        "error: {what}: {}",
        report.reason.as_deref().unwrap_or("no write succeeded")
    )];
    lines.extend(report.failure_explanation());
    lines.push(format!("reproduce: {reproduce} --save=FOLDER"));
    lines.iter().for_each(|line| eprintln!("{}", printable(line)));
    CommandError::EndedElsewhere(report.verdict.worse(Verdict::Undecided).exit_code().into())
}
