//! `scenarios run`: runs scenarios with their seeds and produces reports.
//!
//! Invariants: all scenarios are parsed before the first one runs. Every report includes its reproduce command. A panic
//! in a run becomes a crash verdict and does not end the program.

use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
};

use chaos::history::History;
use simulator::determinism::wall_time;

use super::{
    CommandFailed, any_operator, jobs,
    outputs::{Outputs, write},
    recording::Recording,
    timeout,
};
use crate::{
    adapter::Adapter,
    cli::Run,
    fuzz::panicked,
    library::{self, Entry},
    planted::Plant,
    report::{Report, Subject, Verdict},
    reproduce,
    run::{Event, Ran, Request, WorldKind},
    scenario::Scenario,
    show::{Show, Unseen, corpus, human::Human, json},
    worlds::Ground,
};

pub(super) fn run(options: &Run) -> Result<Verdict, CommandFailed> {
    let reports = reports(options)?;
    publish(options, &reports)
}

/// Prints the JSON report if `--json` is set, and returns the worst verdict.
pub(super) fn publish(options: &Run, reports: &[Report]) -> Result<Verdict, CommandFailed> {
    if options.json {
        let document = json::document(reports).map_err(|error| {
            CommandFailed::Cannot(format!("error: failed to write the report: {error}"))
        })?;
        println!("{document}");
    }
    Ok(reports.iter().fold(Verdict::Pass, |worst, report| worst.worse(report.counted())))
}

/// Runs every scenario and seed that the options select, and returns their reports.
pub(super) fn reports(options: &Run) -> Result<Vec<Report>, CommandFailed> {
    let mut entries = entries(options)?;
    check(options)?;
    let adapter = any_operator::of_run(options)?;
    let not_offered = any_operator::keep_offered(adapter.as_deref(), &mut entries)?;
    let runs = share(options, plan(options, &entries)?);
    let mut outputs = Outputs::begin(options, runs.len() > 1)?;
    if runs.is_empty() {
        eprintln!("shard {}/{} has no runs", options.shard.index + 1, options.shard.of);
        outputs.none()?;
    }
    let ground = any_operator::enter(options, adapter.as_ref())?;
    not_offered.iter().for_each(|line| eprintln!("{line}"));
    let mut show: Box<dyn Show> = if options.json {
        Box::new(json::Quiet::default())
    } else if options.quiet {
        Box::new(Human::quiet())
    } else {
        Box::new(Human::new(runs.len() > 1))
    };
    let mut reports = Vec::new();
    let mut keep = |ran: Played| {
        outputs.add_histories(&ran.report.subject, &ran.histories)?;
        reports.push(ran.report);
        let page = |report: &Report| ran.recording.page(report, &ran.scenario);
        outputs.add(&reports, &ran.trace, page)
    };
    if options.jobs > 1 && runs.len() > 1 {
        let work = |it: &Planned<'_>| one(options, &Ground::Sim, None, it, &mut Unseen);
        jobs::in_order(&runs, options.jobs, work, |ran| {
            keep(ran.inspect(|ran| show.end(&ran.report))?)
        })?;
    } else {
        runs.iter().try_for_each(|planned| {
            keep(one(options, &ground, adapter.as_ref(), planned, &mut *show)?)
        })?;
    }
    show.conclude(&reports);
    if let (Some(path), Some(as_of)) = (&options.page, &options.as_of) {
        let scenarios = runs.iter().map(|planned| &planned.entry.scenario);
        let runs: Vec<_> = reports.iter().zip(scenarios).collect();
        write("page", path, &corpus::page(&runs, as_of))?;
    }
    Ok(reports)
}

/// A scenario to run, with its seed and planted bug.
#[derive(Clone, Copy)]
struct Planned<'a> {
    entry: &'a Entry,
    seed: u64,
    planted: Option<&'static Plant>,
}

/// Returns a run for each scenario and seed. Command-line options override the scenario file's seed and planted bug.
fn plan<'a>(options: &Run, entries: &'a [Entry]) -> Result<Vec<Planned<'a>>, CommandFailed> {
    let mut runs = Vec::new();
    for entry in entries {
        let first = seed_of(options.seed, entry);
        let planted = planted_of(options.planted, entry)?;
        if planted.is_some() && options.world != WorldKind::Sim {
            let text = "error: planted bugs require `--world sim`: other worlds cannot alter the \
                 operator's calls";
            return Err(CommandFailed::BadInput(text.to_owned()));
        }
        let seeds = first..=first.saturating_add(options.seeds - 1);
        runs.extend(seeds.map(|seed| Planned { entry, seed, planted }));
    }
    Ok(runs)
}

pub(super) fn seed_of(given: Option<u64>, entry: &Entry) -> u64 {
    given.or(entry.scenario.run_as.seed).unwrap_or(1)
}

pub(super) fn planted_of(
    given: Option<&'static Plant>,
    entry: &Entry,
) -> Result<Option<&'static Plant>, CommandFailed> {
    let named = entry.scenario.run_as.planted.as_ref().filter(|_| given.is_none());
    let named = named.map(|name| Plant::parse(name)).transpose();
    let named =
        named.map_err(|why| CommandFailed::BadInput(format!("error: {}: {why}", entry.name)));
    Ok(given.or(named?))
}

/// Returns the runs that belong to this shard.
fn share<'a>(options: &Run, runs: Vec<Planned<'a>>) -> Vec<Planned<'a>> {
    let (index, of) = (options.shard.index as usize, options.shard.of as usize);
    runs.into_iter().skip(index).step_by(of).collect()
}

fn entries(options: &Run) -> Result<Vec<Entry>, CommandFailed> {
    let named = options.scenarios.iter();
    let found = if options.all {
        library::all()
    } else {
        named.map(|it| library::matching(it)).collect::<Result<Vec<_>, _>>().map(|it| it.concat())
    };
    found.map_err(|error| CommandFailed::BadInput(error.to_string()))
}

/// Rejects incompatible combinations of options.
fn check(options: &Run) -> Result<(), CommandFailed> {
    let process = options.world == WorldKind::Process;
    let kube = options.world == WorldKind::Kube;
    let text = if options.etcd.is_some() && !process {
        "--etcd sets the etcd binary for `--world process`; for other worlds use --etcd-version"
    } else if options.etcd_version.is_some() && process {
        "--etcd-version does not apply to `--world process`, which runs the binary given by --etcd"
    } else if options.world != WorldKind::Sim && (options.jobs > 1 || options.timeout.is_some()) {
        "--jobs and --timeout require `--world sim`: other worlds run in real time, within the \
         scenario's own limits"
    } else if options.page.is_some() && options.seeds > 1 {
        "--page requires a single seed"
    } else if process && (options.seeds > 1 || options.all || options.scenarios.len() > 1) {
        "`--world process` runs one scenario at a time, once: a seed does not determine \
         real-time behaviour"
    } else if kube && options.trace.is_some() {
        "`--world kube` keeps no trace: the requests in a real cluster cannot be recorded; \
         remove --trace"
    } else if !kube && options.any.adapter.is_none() && !options.kube.words().is_empty() {
        let words = options.kube.words();
        let or = if words[0] == "--operator" { " or --adapter" } else { "" };
        return Err(CommandFailed::BadInput(format!(
            "error: {} requires `--world kube`{or}",
            words[0]
        )));
    } else {
        return Ok(());
    };
    Err(CommandFailed::BadInput(format!("error: {text}")))
}

/// The report and recorded data of a finished run.
struct Played {
    report: Report,
    /// The scenario that actually ran, after adapter and version overrides.
    scenario: Scenario,
    recording: Recording,
    trace: Vec<String>,
    histories: Vec<History>,
}

fn one(
    options: &Run,
    ground: &Ground,
    adapter: Option<&Arc<Adapter>>,
    planned: &Planned<'_>,
    show: &mut dyn Show,
) -> Result<Played, CommandFailed> {
    let Planned { entry, seed, planted } = *planned;
    let (mut scenario, left_out) =
        any_operator::as_played(options, adapter.map(|it| &**it), &entry.scenario)?;
    let only = ground.etcd_version().map_err(|error| CommandFailed::Cannot(error.to_string()))?;
    if let Some(version) = options.etcd_version.or(only) {
        scenario.cluster.version = version;
    }
    let subject = subject(options, planned, &scenario.cluster.version.to_string());
    show.begin(&subject, &scenario);
    let request = Request {
        keep_trace: options.trace.is_some(),
        keep_histories: options.history.is_some(),
        planted,
        adapter: adapter.cloned(),
        ..Request::new(scenario.clone(), seed)
    };
    let mut recording = Recording::default();
    let began = wall_time();
    let mut tell = |event: Event| show.event(&recording.add(event));
    let ran = catch_unwind(AssertUnwindSafe(|| match options.timeout {
        Some(limit) => timeout::within(limit, request, &mut tell),
        None => ground.run(&request, &mut tell),
    }));
    let wall = wall_time() - began;
    let mut ran = match ran {
        Ok(ran) => ran.map_err(|failed| CommandFailed::Cannot(failed.to_string()))?,
        Err(panic) => Ran::crashed(panicked(&*panic), recording.reached()),
    };
    if let Some(remarks) = &mut ran.outcome.remarks {
        remarks.left_out = left_out;
    }
    let trace = std::mem::take(&mut ran.trace);
    let histories = std::mem::take(&mut ran.outcome.histories);
    let report = recording.report(subject, ran, wall);
    let report = if options.strict { report.strictly() } else { report };
    let report = report.knowing(scenario.run_as.known.as_deref());
    show.end(&report);
    Ok(Played { report, scenario, recording, trace, histories })
}

fn subject(options: &Run, planned: &Planned<'_>, etcd_version: &str) -> Subject {
    let Planned { entry, seed, planted } = *planned;
    let mut words: Vec<String> = ["scenarios", "run", &entry.name].map(str::to_owned).into();
    let mut option = |name: &str, value: String| words.extend([name.to_owned(), value]);
    option("--world", options.world.name().to_owned());
    option("--seed", seed.to_string());
    if let Some(version) = options.etcd_version {
        option("--etcd-version", version.to_string());
    }
    if let Some(path) = &options.etcd {
        option("--etcd", path.display().to_string());
    }
    if let Some(plant) = planted {
        option("--planted", plant.name.to_owned());
    }
    if options.strict {
        words.push("--strict".to_owned());
    }
    words.extend(options.kube.words());
    words.extend(options.any.words());
    Subject {
        scenario: entry.name.clone(),
        world: options.world.name().to_owned(),
        seed,
        etcd_version: etcd_version.to_owned(),
        reproduce: reproduce::join(&words),
    }
}
