//! `scenarios soak`: runs one cluster for a long time, through repeated episodes (rounds of changes and faults).
//!
//! With `--world sim`, the same options and seed always give the same run.
//!
//! Reading order: this file, `reporter` (periodic reports), `episode` (the current episode), `journal` (the output
//! directory), `checkpoint` and `identity` (the state for `--resume`), `stalls`, `memory_growth`, `summary` (the final
//! report), `metrics`.

mod checkpoint;
mod episode;
mod identity;
pub(super) mod journal;
mod memory_growth;
mod metrics;
mod reporter;
mod stalls;
mod summary;

use std::{sync::Arc, time::Duration};

use chaos::{faults::Fault, world::Ability};
use checkpoint::{SoakCheckpoint, SoakResume};
use operator::k8s::time::format_rough_duration;
use reporter::SoakReporter;
use serde_json::json;

use self::{identity::SoakIdentity, journal::SoakJournal, metrics::SoakMetrics};
use super::{
    CommandError, CommandResult,
    adapter_setup::into_prepared_world,
    bad_input_error,
    option_checks::{ETCD_VERSION_HINT, check_etcd_option, reject_if},
    outputs::check_output_path,
};
use crate::{
    campaign::{ScenarioGeneratorKind, selected_fault_kinds},
    cli,
    fuzz::{
        generator::UPGRADE_TARGET_VERSIONS,
        soak::{MixedSoakEpisodes, SoakEpisodeGenerator},
    },
    manifest::Manifest,
    report::{
        RunParameters, Verdict, reproduce,
        run::{RunRequest, SoakConfig, WorldKind},
    },
    scenario::{
        Cluster, EtcdVersion, KubernetesSetup, Scenario, ScenarioOptions, Traffic, VolumeRetention,
        actions::data::SCHEDULE_BACKUPS, cron_schedule,
    },
    stop_signal,
    worlds::{self, WorldAbilities},
};

const DEFAULT_ETCD_VERSION: EtcdVersion = EtcdVersion { major: 3, minor: 6, patch: 16 };

const UNSCRIPTED_EPISODE_FRACTION: f64 = 0.25;

pub(super) fn run_soak(options: &cli::SoakArgs) -> CommandResult<Verdict> {
    validate_options(options)?;
    let mut kinds = selected_fault_kinds(&options.only, &options.without)?;
    let entered = worlds::prepare_world(options.world, options.etcd.as_deref(), &options.kube);
    let world = into_prepared_world(entered)?;
    let abilities = world.abilities().map_err(|error| CommandError::Cannot(error.to_string()))?;
    let manifest = options.manifest.load(options.world)?;
    kinds.retain(|fault| manifest.as_ref().is_none_or(|it| it.allows_fault(fault)));
    let mut scenario = initial_scenario(options, manifest.as_deref());
    let version =
        options.etcd_version.unwrap_or(abilities.nearest_etcd_version(scenario.cluster.version));
    scenario.cluster.version = version;
    check_world_can_run(options, &abilities, &scenario)?;
    kinds.retain(|kind| abilities.has_all(kind.definition().needs));
    let mut upgrades = versions_to_upgrade_to(&options.upgrade_to);
    upgrades.retain(|it| abilities.has(&Ability::RunEtcd(*it)));
    let journal = options.out.as_deref().map(SoakJournal::open).transpose()?;
    let next = journal.as_ref().and_then(SoakJournal::next_seed);
    let identity = SoakIdentity::new(options, &world, &scenario)?;
    let resumable = journal.as_ref().filter(|_| options.resume);
    let mut resumed = resumable.map_or(Ok(None), |it| it.load_checkpoint(&identity))?;
    let seed = next.filter(|_| resumed.is_some()).or(options.seed).or(next).unwrap_or(1);
    let mut soak = soak_config(options, seed, kinds, upgrades, abilities);
    if let Some(saved) = &mut resumed {
        soak.lasting = soak.lasting.saturating_sub(saved.world);
        if soak.lasting.is_zero() || saved.failed.is_some() {
            return Ok(report_soak_already_finished(options, saved));
        }
        saved.resumes.push(SoakResume { at: saved.world, episodes_before: saved.episodes, seed });
    }
    let before = resumed.unwrap_or(SoakCheckpoint { identity, ..SoakCheckpoint::default() });
    let (subject, metrics) =
        (soak_run_parameters(options, seed, version, soak.lasting), start_metrics_server(options)?);
    let request = RunRequest {
        planted: options.planted,
        soak: Some(soak),
        allow_untested: true,
        ..RunRequest::new(scenario, seed)
    };
    if options.world != WorldKind::Kube {
        // Without a handler, a signal ends the soak run before its final report.
        let _ = stop_signal::install_stop_signal_handlers();
    }
    let mut reporter =
        SoakReporter::start(options, subject, journal, &request.scenario, before, metrics);
    let ran = world.run(&request, &mut |event| reporter.handle_event(event));
    Ok(reporter.finish(ran.map_err(|failed| CommandError::Cannot(failed.to_string()))?))
}

fn check_world_can_run(
    options: &cli::SoakArgs,
    abilities: &WorldAbilities,
    initial: &Scenario,
) -> CommandResult {
    // An unscripted episode needs what an unscripted scenario needs.
    let unscripted = options.generator == Some(ScenarioGeneratorKind::Unscripted);
    let most_demanding = Scenario { unscripted, ..initial.clone() };
    abilities.check_can_run(&most_demanding, options.planted).map_err(bad_input_error)?;
    if options.moments {
        let needs = [Ability::RunBackupPods, Ability::CombineVolumes];
        abilities
            .check_has_all(needs.map(|it| (it, "--moments".to_owned())))
            .map_err(bad_input_error)?;
    }
    Ok(())
}

fn report_soak_already_finished(options: &cli::SoakArgs, checkpoint: &SoakCheckpoint) -> Verdict {
    let (verdict, reason) = checkpoint.final_failure().unzip();
    let verdict = verdict.unwrap_or(Verdict::Pass);
    let mut lines: Vec<String> = reason.iter().map(|reason| format!("why: {reason}")).collect();
    lines.extend(checkpoint.summary_lines());
    lines.push(format!(
        "{}  nothing ran: this soak run already ended after {}. To start a new one, omit --resume",
        verdict.to_string().to_uppercase(),
        format_rough_duration(checkpoint.world)
    ));
    let failure = reason.as_ref().map(|why| format!("{verdict}: {why}"));
    checkpoint.save_junit_report(options, failure.as_deref(), &lines);
    let mut record = json!({
        "what": "verdict",
        "verdict": verdict,
        "reason": reason,
        "world_s": checkpoint.world.as_secs(),
        "nothing_ran": true,
    });
    checkpoint.add_summary_to_record(&mut record);
    println!("{}", if options.json { record.to_string() } else { lines.join("\n") });
    verdict
}

fn start_metrics_server(options: &cli::SoakArgs) -> CommandResult<SoakMetrics> {
    let metrics = SoakMetrics::default();
    if let Some(address) = options.metrics {
        let address = metrics.serve(address).map_err(|error| {
            bad_input_error(format!("failed to listen on --metrics {address}: {error}"))
        })?;
        eprintln!("metrics: http://{address}/metrics");
    }
    Ok(metrics)
}

/// Removes the options that must not be copied into the command that reproduces a resumed soak run: `--resume`,
/// `--seed`, `--days`, `--hours`, `--out` and `--metrics`.
fn args_for_reproduction_command(mut command_line: impl Iterator<Item = String>) -> Vec<String> {
    let mut args = Vec::new();
    while let Some(arg) = command_line.next() {
        match arg.split('=').next().unwrap_or_default() {
            "--resume" => {}
            "--seed" | "--days" | "--hours" | "--out" | "--metrics" => {
                if !arg.contains('=') {
                    command_line.next();
                }
            }
            _ => args.push(arg),
        }
    }
    args
}

/// Builds the run parameters that reports show, including a command line that repeats this soak with its seed.
fn soak_run_parameters(
    options: &cli::SoakArgs,
    seed: u64,
    version: EtcdVersion,
    duration: Duration,
) -> RunParameters {
    let mut args = vec!["scenarios".to_owned()];
    let typed = std::env::args().skip(1);
    if options.resume {
        args.extend(args_for_reproduction_command(typed));
        args.extend(["--hours".to_owned(), (duration.as_secs_f64() / 3600.0).to_string()]);
    } else {
        args.extend(typed);
    }
    if options.seed.is_none() || options.resume {
        args.extend(["--seed".to_owned(), seed.to_string()]);
    }
    RunParameters {
        scenario: "soak".to_owned(),
        world: options.world.name().to_owned(),
        seed,
        etcd_version: version.to_string(),
        reproduce: reproduce::join(&args),
    }
}

fn soak_config(
    options: &cli::SoakArgs,
    seed: u64,
    fault_kinds: Vec<Fault>,
    upgrades: Vec<EtcdVersion>,
    abilities: WorldAbilities,
) -> SoakConfig {
    let scripted = SoakEpisodeGenerator {
        seed,
        kinds: fault_kinds,
        // Most real StorageClasses do not allow volume expansion.
        volumes_grow: options.world != WorldKind::Kube,
        // Filling the database would write gigabytes of real database files.
        fills_up: options.world == WorldKind::Sim
            && !options.moments
            && options.manifest.manifest.is_empty(),
        goes_back: options.moments,
        upgrades,
    };
    let unscripted_probability = match options.generator {
        Some(ScenarioGeneratorKind::Unscripted) => 1.0,
        Some(ScenarioGeneratorKind::Scripted) => 0.0,
        None if options.planted.is_some() || options.longest_stall.is_some() => 0.0,
        Some(ScenarioGeneratorKind::Mixed) | None => UNSCRIPTED_EPISODE_FRACTION,
    };
    let hours = options.days * 24.0 + options.hours;
    SoakConfig {
        lasting: Duration::from_secs_f64(hours.max(0.01) * 3600.0),
        episode: options.episode.duration(),
        per: options.per.duration(),
        report_every: options.report_every.duration(),
        episodes: Arc::new(MixedSoakEpisodes { scripted, unscripted_probability, abilities }),
    }
}

fn versions_to_upgrade_to(from_command_line: &[EtcdVersion]) -> Vec<EtcdVersion> {
    let mut upgrades = match from_command_line {
        [] => UPGRADE_TARGET_VERSIONS.to_vec(),
        given => given.to_vec(),
    };
    upgrades.sort_unstable();
    upgrades
}

/// Builds the scenario that creates the cluster and starts the clients at the beginning of a soak run, before the first
/// episode (round of changes and faults).
fn initial_scenario(options: &cli::SoakArgs, manifest: Option<&Manifest>) -> Scenario {
    let planted = options.planted.map(|it| it.name.to_owned());
    let story = vec!["The initial cluster of a soak run.".to_owned()];
    let run_as = ScenarioOptions { planted, ..ScenarioOptions::default() };
    let traffic = Traffic { puts: options.puts, reads: options.reads, keys: 8 };
    if let Some(manifest) = manifest {
        return Scenario { story, run_as, ..manifest.creation_scenario(traffic) };
    }
    let mut create = episode::cluster_creation_step(3);
    let schedule = options.backups.map(|every| SCHEDULE_BACKUPS.with_duration(every));
    create.instructions.extend(schedule);
    Scenario {
        story,
        run_as,
        cluster: Cluster {
            name: "demo".to_owned(),
            size: 3,
            version: DEFAULT_ETCD_VERSION,
            volumes: VolumeRetention::Deleted,
            tls: false,
            quota_follows: true,
            spec: None,
        },
        traffic: Some(traffic),
        surroundings: KubernetesSetup::default(),
        unscripted: false,
        invariants: Vec::new(),
        steps: vec![create],
        finally: vec![],
    }
}

fn validate_options(options: &cli::SoakArgs) -> CommandResult {
    check_etcd_option(options.world, options.etcd.as_deref(), ETCD_VERSION_HINT)?;
    reject_if(
        options.metrics.is_some() && options.world == WorldKind::Process,
        "--metrics is unreachable with `--world process`, which runs in a private network \
         namespace. Remove --metrics, and read soak.jsonl in the --out directory instead",
    )?;
    reject_if(
        !(0.0..=3650.0).contains(&(options.days + options.hours / 24.0)),
        "the sum of --days and --hours must be between 0 and 3650 days",
    )?;
    reject_if(
        options.days == 0.0 && options.hours == 0.0,
        "the soak run needs a duration. Set it with --days or --hours (simulated time with \
         `--world sim`)",
    )?;
    for (option, path) in [("html", &options.html), ("junit", &options.junit)] {
        path.iter().try_for_each(|it| check_output_path(option, it))?;
    }
    let schedule = options.backups.map(cron_schedule).transpose();
    schedule.map(drop).map_err(|why| bad_input_error(format!("--backups: {why}")))
}
