//! The worker process of a fuzzing campaign: reads one JSON task per line and writes one JSON result per line.
//!
//! Invariant: a failure's HTML page is recorded during the failing run itself.

use std::io::Write;

use simulator::determinism::wall_time;

use super::generator::Generator;
use crate::{
    cli::Fuzz,
    commands::recording::Recording,
    fuzz::{
        attempt_heard,
        cpu::cpu_time,
        found,
        worker::{Answer, Task},
    },
    planted::Plant,
    report::{Subject, Verdict},
    run::WorldKind,
    scenario::parse,
};

/// Returns the command-line arguments that start this program as a worker.
pub(in crate::commands) fn arguments(planted: Option<&'static Plant>) -> Vec<String> {
    let mut arguments = vec!["fuzz".to_owned(), "--worker".to_owned()];
    if let Some(plant) = planted {
        arguments.extend(["--planted", plant.name].map(str::to_owned));
    }
    arguments
}

/// Returns the worker arguments for a campaign, including its generator and output options.
pub(super) fn arguments_of(options: &Fuzz) -> Vec<String> {
    let mut arguments = arguments(options.planted);
    arguments.extend(Generator::arguments(options));
    if options.html {
        let folder = options.out.to_string_lossy().into_owned();
        arguments.extend(["--html".to_owned(), "--out".to_owned(), folder]);
    }
    arguments
}

/// Runs tasks from standard input until standard input or standard output is closed.
pub(super) fn work(options: &Fuzz, generator: &Generator) -> Verdict {
    let lines = std::io::stdin().lines().map_while(Result::ok);
    for task in lines.map_while(|line| serde_json::from_str::<Task>(&line).ok()) {
        let mut out = std::io::stdout().lock();
        let answer = answer(options, generator, &task);
        let written = serde_json::to_writer(&mut out, &answer).is_ok() && writeln!(out).is_ok();
        if !written {
            break;
        }
    }
    Verdict::Pass
}

fn answer(options: &Fuzz, generator: &Generator, task: &Task) -> Answer {
    let cpu_before = cpu_time();
    let given = task.scenario.as_ref().and_then(|text| parse(text).ok());
    let is_given = given.is_some();
    let scenario = given.unwrap_or_else(|| generator.scenario(task.seed));
    let (mut recording, began) = (Recording::default(), wall_time());
    let (attempt, ran) = attempt_heard(&scenario, task.seed, options.planted, &mut |event| {
        if options.html {
            recording.add(event);
        }
    });
    let page = (options.html && !attempt.passed()).then(|| {
        let file = found::file(&options.out, task.seed);
        let subject = Subject {
            scenario: file.to_string_lossy().into_owned(),
            world: WorldKind::Sim.name().to_owned(),
            seed: task.seed,
            etcd_version: scenario.cluster.version.to_string(),
            reproduce: found::reproduce(&file, task.seed, options.planted),
        };
        let report = recording.report(subject, ran, wall_time() - began);
        let written = found::written(&scenario, &attempt, options.planted, is_given);
        recording.page(&report, &written)
    });
    let cpu = cpu_time().zip(cpu_before).map(|(now, before)| now.saturating_sub(before));
    let cpu_ms = u64::try_from(cpu.unwrap_or_default().as_millis()).unwrap_or(u64::MAX);
    Answer { attempt, page, is_remembered: task.is_remembered, tag: task.tag, cpu_ms }
}
