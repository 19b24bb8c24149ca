//! `scenarios run`: runs scenarios with their seeds and produces reports.
//!
//! Invariants: all scenarios are parsed before the first one runs. Every report includes its reproduce command. A panic
//! in a run becomes a crash verdict and does not end the program.

use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    path::PathBuf,
    sync::Arc,
};

use chaos::{adapter::Adapter, history::History, mutants::PlantedBug};
use simulator::determinism::real_monotonic_time;

use super::{
    CommandError, CommandResult, adapter_setup, bad_input_error, failed_operation_error, jobs,
    load_scenarios,
    outputs::{RunOutputWriter, write_output_file},
    recording::RunRecording,
    timeout,
};
use crate::{
    cli::{
        RunArgs,
        output::{RunReporter, SilentReporter, console::ConsoleReporter, corpus, json},
    },
    fuzz::panic_message,
    report::{
        Report, RunParameters, Verdict, reproduce,
        run::{RunEvent, RunOutcomeWithTrace, RunRequest, WorldKind},
    },
    scenario::{Scenario, library, library::NamedScenario},
    stop_signal::received_stop_signal,
    worlds::PreparedWorld,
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

/// Runs the scenarios that `options` names, and then the files `regressions`. `--strict` does not apply to those,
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
    let mut runs = plan_runs(options, &entries, options.strict)?;
    runs.extend(plan_runs(options, &regressions, false)?);
    let runs = options.shard.select_shard_items(runs);
    let mut outputs = RunOutputWriter::new(options, runs.len() > 1)?;
    if runs.is_empty() {
        eprintln!(
            "shard {} has nothing to do, because there are more shards than scenario runs",
            options.shard
        );
        outputs.write_empty_reports()?;
    }
    let world = adapter_setup::prepare_world_for_run(options, adapter.as_ref())?;
    not_offered.iter().for_each(|line| eprintln!("{line}"));
    let mut show: Box<dyn RunReporter> = if options.json {
        Box::new(json::ProgressReporter::default())
    } else if options.quiet {
        Box::new(ConsoleReporter::quiet())
    } else {
        Box::new(ConsoleReporter::new(runs.len() > 1))
    };
    let mut reports = Vec::new();
    let mut keep = |ran: FinishedRun| {
        outputs.append_client_histories(&ran.report.subject, &ran.histories)?;
        reports.push(ran.report);
        let page = |report: &Report| ran.recording.render_page(report, &ran.scenario);
        outputs.record_run(&reports, &ran.trace, page)
    };
    if options.jobs > 1 && runs.len() > 1 {
        let work = |it: &PlannedRun<'_>| {
            execute_run(options, &PreparedWorld::Sim, None, it, &mut SilentReporter)
        };
        jobs::run_parallel_ordered(&runs, options.jobs, work, |ran| {
            keep(ran.inspect(|ran| show.end(&ran.report))?)
        })?;
    } else {
        // The `kube` world catches stop signals in order to clean up, so they do not end the process.
        runs.iter().take_while(|_| received_stop_signal().is_none()).try_for_each(|planned| {
            keep(execute_run(options, &world, adapter.as_ref(), planned, &mut *show)?)
        })?;
    }
    show.conclude(&reports);
    if let (Some(path), Some(as_of)) = (&options.page, &options.as_of) {
        let scenarios = runs.iter().map(|planned| &planned.entry.scenario);
        let runs: Vec<_> = reports.iter().zip(scenarios).collect();
        write_output_file("page", path, &corpus::render_markdown(&runs, as_of))?;
    }
    Ok(reports)
}

#[derive(Clone, Copy)]
struct PlannedRun<'a> {
    entry: &'a NamedScenario,
    seed: u64,
    planted: Option<&'static PlantedBug>,
    is_strict: bool,
}

/// Returns a run for each scenario and seed. Command-line options override the scenario file's seed and planted bug.
fn plan_runs<'a>(
    options: &RunArgs,
    entries: &'a [NamedScenario],
    is_strict: bool,
) -> CommandResult<Vec<PlannedRun<'a>>> {
    let mut runs = Vec::new();
    for entry in entries {
        let first = resolve_seed(options.seed, entry);
        let planted = resolve_planted_bug(options.planted, entry)?;
        if planted.is_some() && options.world != WorldKind::Sim {
            let text = "error: planted bugs require `--world sim`. Only the simulator can \
                inject these deliberate bugs into the operator";
            return Err(CommandError::BadInput(text.to_owned()));
        }
        let seeds = first..=first.saturating_add(options.seeds - 1);
        runs.extend(seeds.map(|seed| PlannedRun { entry, seed, planted, is_strict }));
    }
    Ok(runs)
}

pub(super) fn resolve_seed(from_command_line: Option<u64>, entry: &NamedScenario) -> u64 {
    from_command_line.or(entry.scenario.run_as.seed).unwrap_or(1)
}

pub(super) fn resolve_planted_bug(
    from_command_line: Option<&'static PlantedBug>,
    entry: &NamedScenario,
) -> CommandResult<Option<&'static PlantedBug>> {
    let named = entry.scenario.run_as.planted.as_ref().filter(|_| from_command_line.is_none());
    let named = named.map(|name| PlantedBug::parse(name)).transpose();
    Ok(from_command_line
        .or(named.map_err(|why| bad_input_error(format!("{}: {why}", entry.name)))?))
}

fn validate_options(options: &RunArgs) -> CommandResult {
    let process = options.world == WorldKind::Process;
    let kube = options.world == WorldKind::Kube;
    let text = if options.etcd.is_some() && !process {
        "--etcd (the etcd binary) requires `--world process`. With any other --world, use \
         --etcd-version"
    } else if options.etcd_version.is_some() && process {
        "--etcd-version does not apply to `--world process`, which runs the binary given by --etcd"
    } else if options.world != WorldKind::Sim && (options.jobs > 1 || options.timeout.is_some()) {
        "--jobs and --timeout require `--world sim`. With any other --world, runs execute one at \
         a time, and only the scenario's own timeouts apply. Remove these options"
    } else if options.page.is_some() && options.seeds > 1 {
        "--page writes a table with one result per scenario, so it requires a single seed. \
         Remove --seeds"
    } else if process && (options.seeds > 1 || options.all || options.scenarios.len() > 1) {
        "`--world process` accepts only one scenario and one seed, because its runs take real \
         time and are not deterministic. Run the command once for each scenario, or \
         use `--world sim`"
    } else if kube && options.trace.is_some() {
        "`--world kube` keeps no trace, because the requests in a real cluster cannot be \
         recorded. Remove --trace"
    } else if !kube && options.any.adapter.is_none() && !options.kube.to_arguments().is_empty() {
        let args = options.kube.to_arguments();
        let or = if args[0] == "--operator" { " or --adapter" } else { "" };
        return Err(bad_input_error(format!("{} requires `--world kube`{or}", args[0])));
    } else {
        return Ok(());
    };
    Err(bad_input_error(text))
}

struct FinishedRun {
    report: Report,
    /// The scenario as it ran. It can differ from the file: the etcd version may be overridden, and the steps may be
    /// adapted to a third-party operator.
    scenario: Scenario,
    recording: RunRecording,
    trace: Vec<String>,
    histories: Vec<History>,
}

fn execute_run(
    options: &RunArgs,
    world: &PreparedWorld,
    adapter: Option<&Arc<Adapter>>,
    planned: &PlannedRun<'_>,
    reporter: &mut dyn RunReporter,
) -> CommandResult<FinishedRun> {
    let PlannedRun { entry, seed, planted, is_strict } = *planned;
    let (mut scenario, left_out) =
        adapter_setup::adapt_scenario(options, adapter.map(|it| &**it), &entry.scenario)?;
    let only = world.etcd_version().map_err(|error| CommandError::Cannot(error.to_string()))?;
    if let Some(version) = options.etcd_version.or(only) {
        scenario.cluster.version = version;
    }
    let subject = build_run_parameters(options, planned, &scenario.cluster.version.to_string());
    reporter.begin(&subject, &scenario);
    let request = RunRequest {
        keep_trace: options.trace.is_some(),
        keep_histories: options.history.is_some(),
        planted,
        adapter: adapter.cloned(),
        ..RunRequest::new(scenario.clone(), seed)
    };
    let mut recording = RunRecording::default();
    let began = real_monotonic_time();
    let mut on_event = |event: RunEvent| reporter.event(&recording.record_event(event));
    let ran = catch_unwind(AssertUnwindSafe(|| match options.timeout {
        Some(limit) => timeout::run_with_timeout(limit, request, &mut on_event),
        None => world.run(&request, &mut on_event),
    }));
    let wall = real_monotonic_time() - began;
    let mut ran = match ran {
        Ok(ran) => ran.map_err(|failed| CommandError::Cannot(failed.to_string()))?,
        Err(panic) => RunOutcomeWithTrace::from_crash(
            panic_message(&*panic),
            recording.elapsed_at_end_of_last_step(),
        ),
    };
    if let Some(remarks) = &mut ran.outcome.remarks {
        remarks.left_out = left_out;
    }
    let trace = std::mem::take(&mut ran.trace);
    let histories = std::mem::take(&mut ran.outcome.histories);
    let report = recording.build_report(subject, ran, wall);
    let report = if is_strict { report.fail_if_anything_untested() } else { report };
    let report = report.with_known_failure(scenario.run_as.known.as_deref());
    reporter.end(&report);
    Ok(FinishedRun { report, scenario, recording, trace, histories })
}

fn build_run_parameters(
    options: &RunArgs,
    planned: &PlannedRun<'_>,
    etcd_version: &str,
) -> RunParameters {
    let PlannedRun { entry, seed, planted, is_strict } = *planned;
    let mut args: Vec<String> = ["scenarios", "run", &entry.name].map(str::to_owned).into();
    let mut option = |name: &str, value: String| args.extend([name.to_owned(), value]);
    option("--world", options.world.name().to_owned());
    option("--seed", seed.to_string());
    if let Some(version) = options.etcd_version {
        option("--etcd-version", version.to_string());
    }
    if let Some(path) = &options.etcd {
        option("--etcd", path.display().to_string());
    }
    if let Some(bug) = planted {
        option("--planted", bug.name.to_owned());
    }
    if is_strict {
        args.push("--strict".to_owned());
    }
    args.extend(options.kube.to_arguments());
    args.extend(options.any.to_args());
    RunParameters {
        scenario: entry.name.clone(),
        world: options.world.name().to_owned(),
        seed,
        etcd_version: etcd_version.to_owned(),
        reproduce: reproduce::join(&args),
    }
}
