//! The worker process of a fuzzing campaign: reads one JSON task per line and writes one JSON result per line.
//!
//! The HTML report of a failure comes from the run that failed, and not from a rerun.

use std::{
    env,
    io::Write,
    process::{Command, Stdio},
};

use chaos::mutants::PlantedBug;
use simulator::determinism::real_monotonic_time;

use super::generator::SeededScenarioFactory;
use crate::{
    cli::{
        FuzzArgs,
        commands::{
            CommandError, CommandResult, adapter_setup::into_prepared_world,
            failed_operation_error, recording::RunRecording,
        },
    },
    fuzz::{
        cpu::cpu_time,
        failure, run_scenario_in,
        worker::{FuzzWorkerTask, WorkerTaskResult},
    },
    report::{RunParameters, Verdict},
    scenario::parse,
    worlds::{PreparedWorld, prepare_world},
};

/// Returns the command-line arguments that start this program as a worker.
pub(in crate::cli::commands) fn worker_args(planted: Option<&'static PlantedBug>) -> Vec<String> {
    let mut arguments = vec!["fuzz".to_owned(), "--worker".to_owned()];
    if let Some(bug) = planted {
        arguments.extend(["--planted", bug.name].map(str::to_owned));
    }
    arguments
}

pub(super) fn campaign_worker_args(options: &FuzzArgs) -> Vec<String> {
    let mut arguments = worker_args(options.planted);
    arguments.extend(SeededScenarioFactory::command_line_args(options));
    if options.html {
        let folder = options.out.to_string_lossy().into_owned();
        arguments.extend(["--html".to_owned(), "--out".to_owned(), folder]);
    }
    arguments
}

/// Runs tasks from standard input until standard input or standard output is closed.
pub(super) fn run_worker(
    options: &FuzzArgs,
    generator: &SeededScenarioFactory,
) -> CommandResult<Verdict> {
    let world = prepare_world(options.world, options.etcd.as_deref(), &options.kube);
    let world = into_prepared_world(world)?;
    let lines = std::io::stdin().lines().map_while(Result::ok);
    for task in lines.map_while(|line| serde_json::from_str::<FuzzWorkerTask>(&line).ok()) {
        let mut out = std::io::stdout().lock();
        let answer = run_task(options, &world, generator, &task);
        let written = serde_json::to_writer(&mut out, &answer).is_ok() && writeln!(out).is_ok();
        if !written {
            break;
        }
    }
    Ok(Verdict::Pass)
}

/// Starts a worker with no tasks. If it cannot prepare the world, it prints why, and its exit code ends the command.
pub(super) fn check_that_workers_start(options: &FuzzArgs) -> CommandResult {
    let start = |program| {
        Command::new(program).args(campaign_worker_args(options)).stdin(Stdio::null()).status()
    };
    let status = env::current_exe().and_then(start).map_err(worker_spawn_error)?;
    match status.code().and_then(|it| u8::try_from(it).ok()) {
        Some(0) => Ok(()),
        code => {
            Err(CommandError::EndedElsewhere(code.unwrap_or(Verdict::Crash.exit_code()).into()))
        }
    }
}

fn run_task(
    options: &FuzzArgs,
    world: &PreparedWorld,
    generator: &SeededScenarioFactory,
    task: &FuzzWorkerTask,
) -> WorkerTaskResult {
    let cpu_before = cpu_time();
    let given = task.scenario.as_ref().and_then(|text| parse(text).ok());
    let is_given = given.is_some();
    let scenario = given.unwrap_or_else(|| generator.generate_scenario(task.seed));
    let (mut recording, began) = (RunRecording::default(), real_monotonic_time());
    let (attempt, ran) =
        run_scenario_in(world, &scenario, task.seed, options.planted, &mut |event| {
            if options.html {
                recording.record_event(event);
            }
        });
    let page = (options.html && !attempt.passed()).then(|| {
        let file = failure::scenario_path(&options.out, task.seed);
        let subject = RunParameters {
            scenario: file.to_string_lossy().into_owned(),
            world: options.world.name().to_owned(),
            seed: task.seed,
            etcd_version: scenario.cluster.version.to_string(),
            reproduce: options.reproduce_command(&file, task.seed),
        };
        let report = recording.build_report(subject, ran, real_monotonic_time() - began);
        let written = failure::with_failure_header(&scenario, &attempt, options.planted, is_given);
        recording.render_page(&report, &written)
    });
    let cpu = cpu_time().zip(cpu_before).map(|(now, before)| now.saturating_sub(before));
    let cpu_ms = u64::try_from(cpu.unwrap_or_default().as_millis()).unwrap_or(u64::MAX);
    WorkerTaskResult { attempt, page, is_remembered: task.is_remembered, tag: task.tag, cpu_ms }
}

pub(in crate::cli::commands) fn worker_spawn_error(why: std::io::Error) -> CommandError {
    failed_operation_error(format!("start a worker process: {why}"))
}
