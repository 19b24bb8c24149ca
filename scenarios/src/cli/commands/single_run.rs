//! One run of `scenarios run`, from its plan to its report.
//!
//! Invariants: every report includes its reproduce command. A panic in a run becomes a crash verdict and does not end
//! the program.

use chaos::history::History;
use simulator::determinism::real_monotonic_time;

use super::{
    CommandResult,
    interruption::RunInProgress,
    recording::RunRecording,
    run_plan::{PlannedRun, RunSetup},
    timeout,
};
use crate::{
    cli::{RunArgs, output::RunReporter},
    report::{
        Report, RunParameters, Verdict,
        panic::catch_panic,
        reproduce,
        run::{RunBehavior, RunEvent, RunRequest},
    },
    scenario::{Scenario, actions::data::FILL_DATABASE, source_lines::SourceLines},
};

pub(super) struct FinishedRun {
    pub(super) report: Report,
    /// The scenario as it ran. It can differ from the file: the etcd version may be overridden, and the steps may be
    /// adapted to a third-party operator.
    pub(super) scenario: Scenario,
    pub(super) recording: RunRecording,
    pub(super) trace: Vec<String>,
    pub(super) histories: Vec<History>,
    pub(super) behavior: RunBehavior,
}

pub(super) fn run_once(
    setup: &RunSetup<'_>,
    planned: &PlannedRun<'_>,
    reporter: &mut dyn RunReporter,
) -> CommandResult<FinishedRun> {
    let RunSetup { options, world, adapter, .. } = setup;
    let PlannedRun { entry, seed, planted, .. } = *planned;
    let (scenario, left_out) = setup.scenario_to_run(entry)?;
    let subject = build_run_parameters(options, planned, &scenario.cluster.version.to_string());
    reporter.begin(&subject, &scenario);
    let request = RunRequest {
        keep_trace: options.trace.is_some(),
        keep_histories: options.history.is_some(),
        planted,
        adapter: adapter.clone(),
        // The report decides, after any comparison of worlds.
        allow_untested: true,
        ..RunRequest::new(scenario.clone(), seed)
    };
    let (mut recording, mut behavior) = (RunRecording::default(), RunBehavior::default());
    let began = real_monotonic_time();
    let in_progress = RunInProgress::new(options.world, &subject);
    let mut on_event = |event: RunEvent| {
        in_progress.iter().for_each(RunInProgress::exit_if_interrupted);
        behavior.record_event(&event);
        reporter.event(&recording.record_event(event));
    };
    let ran = catch_panic(|| match options.timeout {
        Some(limit) => timeout::run_with_timeout(limit, request, &mut on_event),
        None => world.run(&request, &mut on_event),
    });
    let wall = real_monotonic_time() - began;
    let mut ran = recording.outcome_or_crash(ran)?;
    if let Some(remarks) = &mut ran.outcome.remarks {
        remarks.left_out = left_out;
    }
    behavior.record_outcome(&scenario, &ran.outcome);
    let trace = std::mem::take(&mut ran.trace);
    let histories = std::mem::take(&mut ran.outcome.histories);
    if ran.outcome.has_full_database && ran.outcome.verdict != Verdict::Pass {
        ran.outcome.said.splice(..0, explain_full_database(&entry.name, &scenario));
    }
    let report = recording.build_report(subject, ran, wall);
    Ok(FinishedRun { report, scenario, recording, trace, histories, behavior })
}

/// Names the lines that have filled the database, if the scenario has any.
fn explain_full_database(name: &str, scenario: &Scenario) -> Option<String> {
    scenario.instructions().find_map(|it| it.action_of(&FILL_DATABASE))?;
    let why = "`fill the database` has reached etcd's quota, so etcd rejects every write. Fill \
        less, or raise the quota and the volumes, as in `the spec has {storage: {size: 20Gi}, \
        options: {quotaBackendBytes: 8589934592}}`";
    let lines = SourceLines::of_scenario(name);
    Some(
        lines.locate(
            |it| it.user_action().is_some_and(|it| it.matches_definition(&FILL_DATABASE)),
            why,
        ),
    )
}

fn build_run_parameters(
    options: &RunArgs,
    planned: &PlannedRun<'_>,
    etcd_version: &str,
) -> RunParameters {
    let PlannedRun { entry, seed, planted, is_strict, .. } = *planned;
    let mut args: Vec<String> = ["scenarios", "run", &entry.name].map(str::to_owned).into();
    let mut option = |name: &str, value: String| args.extend([name.to_owned(), value]);
    match options.worlds {
        Some(_) => option("--worlds", "sim,process".to_owned()),
        None => option("--world", options.world.name().to_owned()),
    }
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
    if !is_strict {
        args.push("--allow-untested".to_owned());
    }
    // A regression test runs as it is.
    args.extend(options.manifest.to_args().filter(|_| planned.has_manifest));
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
