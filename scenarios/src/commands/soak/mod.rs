//! `scenarios soak`: runs one cluster for a long time, with repeated episodes of faults.
//!
//! In the world `sim`, the same options and seed give the same run.
//!
//! Reading order: this file, `reporter` (periodic reports), `episode` (the current episode), `journal` (the output
//! directory), `checkpoint` (the state for `--resume`), `metrics`.

mod diary;
mod episode;
pub(super) mod journal;
mod metrics;
mod reached;

use std::{sync::Arc, time::Duration};

use serde_json::json;

use self::{diary::Diary, journal::Journal, metrics::Metrics, reached::Reached};
use super::{CommandFailed, fuzz::kinds};
use crate::{
    cli,
    faults::Fault,
    fuzz::{soak::MadeUpEpisodes, story::UPGRADES},
    report::{Subject, Verdict},
    reproduce,
    run::{Request, Soak, WorldKind},
    scenario::{
        Cluster, EtcdVersion, Expectation, Instruction, RunAs, Scenario, Span, Step, Surroundings,
        Traffic, Volumes,
        actions::{cluster::CREATE, data::SCHEDULE},
        schedule,
        slot::Value,
    },
    stop_signal,
    worlds::{self, Entered},
};

const DEFAULT_VERSION: EtcdVersion = EtcdVersion { major: 3, minor: 6, patch: 16 };

pub(super) fn soak(options: &cli::Soak) -> Result<Verdict, CommandFailed> {
    check(options)?;
    let kinds = kinds(&options.only, &options.without)?;
    let entered = worlds::enter(options.world, options.etcd.as_deref(), &options.kube);
    let ground = match entered {
        Ok(Entered::Here(ground)) => ground,
        Ok(Entered::Elsewhere(code)) => return Err(CommandFailed::EndedElsewhere(code)),
        Err(error) => return Err(CommandFailed::BadInput(error.to_string())),
    };
    let only = ground.etcd_version().map_err(|error| CommandFailed::Cannot(error.to_string()))?;
    let version = options.etcd_version.or(only).unwrap_or(DEFAULT_VERSION);
    let upgrades = match only {
        Some(_) => vec![],
        None => upgrades(&options.upgrade_to),
    };
    let journal = options.out.as_deref().map(Journal::open).transpose()?;
    let next = journal.as_ref().and_then(Journal::next_seed);
    let resumed =
        journal.as_ref().filter(|_| options.resume).map(Journal::reached).transpose()?.flatten();
    let seed = next.filter(|_| resumed.is_some()).or(options.seed).or(next).unwrap_or(1);
    let before = resumed.unwrap_or_default();
    let mut life = life(options, seed, kinds, upgrades);
    life.lasting = life.lasting.saturating_sub(before.world);
    if life.lasting.is_zero() || before.failed.is_some() {
        return Ok(over_already(options, before));
    }
    let (subject, metrics) = (subject(options, seed, version, life.lasting), metrics(options)?);
    let request = Request {
        planted: options.planted,
        soak: Some(life),
        ..Request::new(beginning(options, version), seed)
    };
    if options.world != WorldKind::Kube {
        // Without a handler, a signal ends the soak run before its final report.
        let _ = stop_signal::listen();
    }
    let mut diary = Diary::begin(options, subject, journal, &request.scenario, before, metrics);
    let ran = ground
        .run(&request, &mut |event| diary.hear(event))
        .map_err(|failed| CommandFailed::Cannot(failed.to_string()))?;
    diary.close(ran)
}

/// Prints and returns the verdict of a resumed soak run that has already finished or failed.
fn over_already(options: &cli::Soak, reached: Reached) -> Verdict {
    let (verdict, reason) = reached.failed.unzip();
    let verdict = verdict.unwrap_or(Verdict::Pass);
    if options.json {
        let world_s = reached.world.as_secs();
        let line =
            json!({"what": "verdict", "verdict": verdict, "reason": reason, "world_s": world_s});
        println!("{line}");
    } else {
        reason.iter().for_each(|reason| println!("why: {reason}"));
        let (verdict, lived) = (verdict.to_string().to_uppercase(), diary::span(reached.world));
        println!(
            "{verdict}  this soak run already ended after {lived}; omit --resume to start a new one"
        );
    }
    verdict
}

fn metrics(options: &cli::Soak) -> Result<Metrics, CommandFailed> {
    let metrics = Metrics::default();
    if let Some(address) = options.metrics {
        let address = metrics.serve(address).map_err(|error| {
            CommandFailed::BadInput(format!(
                "error: failed to listen on --metrics {address}: {error}"
            ))
        })?;
        eprintln!("metrics: http://{address}/metrics");
    }
    Ok(metrics)
}

/// Removes `--resume` and the seed, duration, output and metrics options from the command-line arguments.
fn of_one_life(mut typed: impl Iterator<Item = String>) -> Vec<String> {
    let mut words = Vec::new();
    while let Some(word) = typed.next() {
        match word.split('=').next().unwrap_or_default() {
            "--resume" => {}
            "--seed" | "--days" | "--hours" | "--out" | "--metrics" => {
                if !word.contains('=') {
                    typed.next();
                }
            }
            _ => words.push(word),
        }
    }
    words
}

/// Describes the soak run for reports. The reproduce command is the typed command plus the seed actually used.
fn subject(options: &cli::Soak, seed: u64, version: EtcdVersion, lasting: Duration) -> Subject {
    let mut words = vec!["scenarios".to_owned()];
    let typed = std::env::args().skip(1);
    if options.resume {
        words.extend(of_one_life(typed));
        words.extend(["--hours".to_owned(), (lasting.as_secs_f64() / 3600.0).to_string()]);
    } else {
        words.extend(typed);
    }
    if options.seed.is_none() || options.resume {
        words.extend(["--seed".to_owned(), seed.to_string()]);
    }
    Subject {
        scenario: "soak".to_owned(),
        world: options.world.name().to_owned(),
        seed,
        etcd_version: version.to_string(),
        reproduce: reproduce::join(&words),
    }
}

fn life(options: &cli::Soak, seed: u64, kinds: Vec<Fault>, upgrades: Vec<EtcdVersion>) -> Soak {
    let hours = options.days * 24.0 + options.hours;
    Soak {
        lasting: Duration::from_secs_f64(hours.max(0.01) * 3600.0),
        episode: options.episode.duration(),
        per: options.per.duration(),
        report_every: options.report_every.duration(),
        episodes: Arc::new(MadeUpEpisodes {
            seed,
            kinds,
            // Most real StorageClasses do not allow volume expansion.
            volumes_grow: options.world != WorldKind::Kube,
            // Filling the database would write gigabytes of real database files.
            fills_up: options.world == WorldKind::Sim && !options.moments,
            goes_back: options.moments,
            upgrades,
        }),
    }
}

fn upgrades(chosen: &[EtcdVersion]) -> Vec<EtcdVersion> {
    let mut upgrades = match chosen {
        [] => UPGRADES.to_vec(),
        chosen => chosen.to_vec(),
    };
    upgrades.sort_unstable();
    upgrades
}

/// Builds the scenario that creates the cluster and starts the clients before the first episode.
fn beginning(options: &cli::Soak, version: EtcdVersion) -> Scenario {
    let mut instructions = vec![CREATE.once()];
    instructions.extend(
        Span::from_millis(600_000)
            .map(|within| Instruction::Expect(Expectation::Members { count: 3, within })),
    );
    let schedule = options.backups.map(|every| SCHEDULE.with([Value::Span(every)]));
    instructions.extend(schedule);
    Scenario {
        story: vec!["The initial cluster of a soak run.".to_owned()],
        run_as: RunAs { planted: options.planted.map(|it| it.name.to_owned()), ..RunAs::default() },
        cluster: Cluster {
            name: "demo".to_owned(),
            size: 3,
            version,
            volumes: Volumes::Deleted,
            tls: false,
            quota_follows: true,
        },
        traffic: Some(Traffic { puts: options.puts, reads: options.reads, keys: 8 }),
        surroundings: Surroundings::default(),
        unscripted: false,
        steps: vec![Step { title: "create".to_owned(), instructions }],
        finally: vec![],
    }
}

/// Rejects invalid or incompatible options.
fn check(options: &cli::Soak) -> Result<(), CommandFailed> {
    let text = if options.etcd.is_some() && options.world != WorldKind::Process {
        "--etcd sets the etcd binary for `--world process`; for other worlds use --etcd-version"
    } else if options.planted.is_some() && options.world != WorldKind::Sim {
        "planted bugs require `--world sim`"
    } else if options.metrics.is_some() && options.world == WorldKind::Process {
        "--metrics is unreachable inside the network namespace of `--world process`: read \
         soak.jsonl in --out instead"
    } else if !(0.0..=3650.0).contains(&(options.days + options.hours / 24.0)) {
        "--days and --hours must add up to between 0 and 3650 days"
    } else if options.days == 0.0 && options.hours == 0.0 {
        "set the duration with --days or --hours, on the world's clock"
    } else if let Some(Err(why)) = options.backups.map(schedule) {
        return Err(CommandFailed::BadInput(format!("error: --backups: {why}")));
    } else {
        return Ok(());
    };
    Err(CommandFailed::BadInput(format!("error: {text}")))
}
