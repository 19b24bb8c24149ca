//! The worker process of a fuzzing campaign: reads one JSON task per line and writes one JSON result per line.
//!
//! The HTML report of a failure comes from the run that failed, and not from a rerun.

use std::{
    env,
    io::Write,
    process::{Command, ExitStatus, Stdio},
    time::Duration,
};

use simulator::determinism::real_monotonic_time;

use super::{
    error::{CampaignError, CampaignResult},
    generator::SeededScenarioFactory,
    options::CampaignOptions,
};
use crate::{
    fuzz::{
        cpu::cpu_time,
        failure, run_scenario_in,
        worker::{FuzzWorkerTask, WorkerTaskResult},
    },
    report::{
        RunParameters,
        run::{RunEvent, RunOutcomeWithTrace},
    },
    scenario::{Scenario, parse},
    worlds::PreparedWorld,
};

/// Renders the HTML report of a failed run from its events.
pub(crate) trait FailurePage: Default + Send {
    fn record(&mut self, event: RunEvent);

    fn render(
        self,
        subject: RunParameters,
        ran: RunOutcomeWithTrace,
        wall: Duration,
        scenario: &Scenario,
    ) -> String;
}

/// Runs tasks from standard input until standard input or standard output is closed.
pub(crate) fn run_worker<P: FailurePage>(
    options: &CampaignOptions,
    world: &PreparedWorld,
    generator: &SeededScenarioFactory,
) {
    let lines = std::io::stdin().lines().map_while(Result::ok);
    for task in lines.map_while(|line| serde_json::from_str::<FuzzWorkerTask>(&line).ok()) {
        let mut out = std::io::stdout().lock();
        let answer = run_task::<P>(options, world, generator, &task);
        let written = serde_json::to_writer(&mut out, &answer).is_ok() && writeln!(out).is_ok();
        if !written {
            break;
        }
    }
}

/// Starts a worker with no tasks. If it cannot prepare the world, it prints why and fails.
pub(crate) fn run_idle_worker(options: &CampaignOptions) -> CampaignResult<ExitStatus> {
    let start =
        |program| Command::new(program).args(options.worker_args()).stdin(Stdio::null()).status();
    env::current_exe().and_then(start).map_err(CampaignError::StartWorker)
}

fn run_task<P: FailurePage>(
    options: &CampaignOptions,
    world: &PreparedWorld,
    generator: &SeededScenarioFactory,
    task: &FuzzWorkerTask,
) -> WorkerTaskResult {
    let cpu_before = cpu_time();
    let given = task.scenario.as_ref().and_then(|text| parse(text).ok());
    let is_given = given.is_some();
    let scenario = given.unwrap_or_else(|| generator.generate_scenario(task.seed));
    let (mut recording, began) = (P::default(), real_monotonic_time());
    let (attempt, ran) =
        run_scenario_in(world, &scenario, task.seed, options.planted, &mut |event| {
            if options.html {
                recording.record(event);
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
        let wall = real_monotonic_time() - began;
        let written = failure::with_failure_header(&scenario, &attempt, options.planted, is_given);
        recording.render(subject, ran, wall, &written)
    });
    let cpu = cpu_time().zip(cpu_before).map(|(now, before)| now.saturating_sub(before));
    let cpu_ms = u64::try_from(cpu.unwrap_or_default().as_millis()).unwrap_or(u64::MAX);
    WorkerTaskResult { attempt, page, is_remembered: task.is_remembered, tag: task.tag, cpu_ms }
}
