//! `scenarios run`: runs scenarios with their seeds and produces reports.
//!
//! Invariant: all scenarios are parsed before the first one runs.

use std::path::PathBuf;

use super::{
    CommandError, CommandResult, adapter_setup, compare_worlds, failed_operation_error, jobs,
    load_scenarios,
    option_checks::{ETCD_VERSION_HINT, check_etcd_option, check_kube_options, reject_if},
    outputs::{RunOutputWriter, write_output_file},
    run_plan::{PlannedRun, RunSetup, apply_manifest, plan_runs, resolve_planted_bug},
    single_run::{FinishedRun, run_once},
};
use crate::{
    cli::{
        RunArgs,
        output::{RunReporter, SilentReporter, console::ConsoleReporter, corpus, json},
    },
    lost_output::record_error,
    report::{Report, Verdict, run::WorldKind},
    scenario::library,
    stop_signal::received_stop_signal,
};

pub(super) fn run(options: &RunArgs) -> CommandResult<Verdict> {
    let reports = run_scenarios(options)?;
    match (finish_runs(options, &reports)?, received_stop_signal()) {
        (Verdict::Pass, Some(signal)) => Err(CommandError::StoppedBy(signal)),
        (verdict, _) => Ok(verdict),
    }
}

/// Prints the JSON report if `--json` is set, and returns the worst verdict.
pub(super) fn finish_runs(options: &RunArgs, reports: &[Report]) -> CommandResult<Verdict> {
    if options.json {
        let document = json::render_json(reports)
            .map_err(|error| failed_operation_error(format!("write the report: {error}")))?;
        println!("{document}");
    }
    Ok(json::overall_verdict(reports))
}

pub(super) fn run_scenarios(options: &RunArgs) -> CommandResult<Vec<Report>> {
    run_with_regressions(options, &[])
}

/// Runs the scenarios that `options` names, and then the files `regressions`. Those run with `--allow-untested`,
/// because a generated scenario may schedule a fault that never triggers.
pub(super) fn run_with_regressions(
    options: &RunArgs,
    regressions: &[PathBuf],
) -> CommandResult<Vec<Report>> {
    let regressions = regressions.iter().map(|path| library::find(&path.to_string_lossy()));
    let regressions = regressions.collect::<Result<Vec<_>, _>>()?;
    let mut entries =
        if options.all { library::all_built_in()? } else { load_scenarios(&options.scenarios)? };
    validate_options(options)?;
    let adapter = adapter_setup::adapter_for_run(options)?;
    let not_offered = adapter_setup::retain_supported_scenarios(adapter.as_deref(), &mut entries)?;
    entries.iter().try_for_each(|it| resolve_planted_bug(options.planted, it).map(drop))?;
    let world = adapter_setup::prepare_world_for_run(options, adapter.as_ref())?;
    if let Some(manifest) = options.manifest.load(options.world)? {
        entries = apply_manifest(&manifest, entries)?;
    }
    let mut runs = plan_runs(options, &entries, false)?;
    runs.extend(plan_runs(options, &regressions, true)?);
    not_offered.iter().for_each(|line| eprintln!("{line}"));
    let setup = RunSetup::new(options, world, adapter)?;
    let runs = options.shard.select_shard_items(setup.select_runnable(runs)?);
    let mut outputs = RunOutputWriter::new(options, runs.len() > 1)?;
    if runs.is_empty() {
        eprintln!(
            "shard {} has nothing to do, because there are more shards than scenario runs",
            options.shard
        );
        outputs.write_empty_reports()?;
    }
    let mut show = choose_reporter(options, runs.len());
    let mut reports = Vec::new();
    let mut keep = |ran: FinishedRun| {
        outputs
            .append_client_histories(&ran.report.subject, &ran.histories)
            .unwrap_or_else(record_error);
        reports.push(ran.report);
        let page = |report: &Report| ran.recording.render_page(report, &ran.scenario);
        outputs.record_run(&reports, &ran.trace, page);
    };
    if options.jobs > 1 && runs.len() > 1 {
        let work = |it: &PlannedRun<'_>| execute_run(&setup, it, &mut SilentReporter);
        jobs::run_parallel_ordered(&runs, options.jobs, work, |ran| {
            ran.inspect(|ran| show.end(&ran.report)).map(&mut keep)
        })?;
    } else {
        // The `kube` world catches stop signals in order to clean up, so they do not end the process.
        runs.iter()
            .take_while(|_| received_stop_signal().is_none())
            .try_for_each(|planned| execute_run(&setup, planned, &mut *show).map(&mut keep))?;
    }
    show.conclude(&reports);
    if let (Some(path), Some(as_of)) = (&options.page, &options.as_of) {
        let scenarios = runs.iter().map(|planned| &planned.entry.scenario);
        let runs: Vec<_> = reports.iter().zip(scenarios).collect();
        write_output_file("page", path, &corpus::render_markdown(&runs, as_of))
            .unwrap_or_else(record_error);
    }
    Ok(reports)
}

fn choose_reporter(options: &RunArgs, runs: usize) -> Box<dyn RunReporter> {
    if options.json {
        Box::new(json::ProgressReporter::default())
    } else if options.quiet {
        Box::new(ConsoleReporter::quiet())
    } else {
        Box::new(ConsoleReporter::new(runs > 1))
    }
}

fn validate_options(options: &RunArgs) -> CommandResult {
    let process = options.world == WorldKind::Process;
    let kube = options.world == WorldKind::Kube;
    reject_if(
        options.worlds.is_some() && options.any.adapter.is_some(),
        "--worlds cannot be used with --adapter, because `sim` runs only this project's operator",
    )?;
    reject_if(
        !options.manifest.manifest.is_empty() && options.any.adapter.is_some(),
        "--manifest cannot be used with --adapter, whose `create` template defines the cluster",
    )?;
    check_etcd_option(options.world, options.etcd.as_deref(), ETCD_VERSION_HINT)?;
    reject_if(
        options.world != WorldKind::Sim && options.timeout.is_some(),
        "--timeout requires `--world sim`. With any other --world, only the scenario's own \
         timeouts apply. Remove this option",
    )?;
    reject_if(
        options.world != WorldKind::Sim && !process && options.jobs > 1,
        "--jobs requires `--world sim` or `--world process`. With any other --world, runs execute \
         one at a time. Remove this option",
    )?;
    reject_if(
        options.page.is_some() && options.seeds > 1,
        "--page writes a table with one result per scenario, so it requires a single seed. \
         Remove --seeds",
    )?;
    reject_if(
        kube && options.trace.is_some(),
        "`--world kube` keeps no trace, because the requests in a real cluster cannot be \
         recorded. Remove --trace",
    )?;
    match options.any.adapter {
        Some(_) => Ok(()),
        None => check_kube_options(options.world, &options.kube, true),
    }
}

fn execute_run(
    setup: &RunSetup<'_>,
    planned: &PlannedRun<'_>,
    reporter: &mut dyn RunReporter,
) -> CommandResult<FinishedRun> {
    let ran = match setup.options.worlds {
        Some(_) => compare_worlds::run_and_compare(setup, planned, reporter)?,
        None => run_once(setup, planned, reporter)?,
    };
    let report = ran.report.undecided_if_untested(planned.is_strict);
    // `known to fail` describes the simulated failure, and not a different outcome on real etcd.
    let has_diverged = report.comparison.as_ref().is_some_and(|it| it.divergence.is_some());
    let known = ran.scenario.run_as.known.as_deref().filter(|_| !has_diverged);
    let report = report.with_known_failure(known);
    reporter.end(&report);
    Ok(FinishedRun { report, ..ran })
}
