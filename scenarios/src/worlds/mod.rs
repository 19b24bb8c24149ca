//! Selects and prepares the "world" that a scenario runs in: simulated, partly real, or a real Kubernetes cluster.
//!
//! Each value of `--world` has a module, which provides the run's clock and reports events as they happen:
//! - [`sim`], `serve` and `process` use simulated Kubernetes. They share the `World` implementation in `simulated`.
//! - `kube` uses a real cluster. Its `World` implementation is in `kube/world`.

mod abilities;
mod environment;
mod first_nodes;
mod in_process_operator;
pub mod kube;
mod links;
mod node_power;
mod overload;
mod planted_bug;
#[cfg(target_os = "linux")]
pub mod process;
mod replicas;
#[cfg(target_os = "linux")]
mod serve;
mod shipped_roles;
pub mod sim;
mod simulated;
mod simulated_pods;
#[cfg(target_os = "linux")]
mod third_party;
mod trace;

use std::{fmt::Display, path::Path, process::ExitCode, sync::Arc};

use chaos::{adapter::Adapter, world::WorldSetupError};
use kube::{KubeOptions, connection::KubeConnection, host_commands::ConfiguredHostShellCommands};
#[cfg(target_os = "linux")]
use process::{EtcdBinary, NamespaceSandbox, SandboxProcessRole, enter_sandbox};
#[cfg(target_os = "linux")]
use third_party::ThirdPartyOperator;

pub(crate) use self::abilities::{MissingAbilities, WorldAbilities};
pub use crate::report::{SimulationCost, run::RunRequest};
use crate::{
    checks::invariants::PANIC_RULE,
    report::run::{EventSink, RunOutcomeWithTrace, WorldKind},
    scenario::{EtcdVersion, parse_version},
};

/// The environment that scenarios will run in (the `--world` option), with the host resources that it needs.
#[derive(Debug)]
pub enum PreparedWorld {
    /// Fully simulated, in virtual time. Needs no host resources.
    Sim,
    /// Real etcd processes in private Linux namespaces.
    #[cfg(target_os = "linux")]
    Process {
        enclosure: NamespaceSandbox,
        /// The first of `programs`.
        program: EtcdBinary,
        /// The etcd binaries that pods can run.
        programs: Vec<EtcdBinary>,
        /// The third-party operator to test, or `None` to test this project's operator.
        foreign: Option<Box<ThirdPartyOperator>>,
    },
    /// Kubernetes and etcd are simulated. The operator is a real process, in private Linux namespaces.
    #[cfg(target_os = "linux")]
    Serve {
        enclosure: NamespaceSandbox,
        foreign: Box<ThirdPartyOperator>,
    },
    Kube {
        options: KubeOptions,
        commands: ConfiguredHostShellCommands,
    },
}

/// How to run a third-party operator, besides its command.
pub(crate) struct ThirdPartyOptions<'a> {
    pub(crate) second_build: Option<&'a str>,
    pub(crate) real_time: bool,
}

/// The result of [`prepare_world`]: either an environment to run scenarios in, or an exit code.
///
/// If the environment needs a sandbox, `prepare_world` reruns the whole command in a sandboxed child process. The child
/// runs the scenarios, and the parent gets only the child's exit code.
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "a process has one value of this type")]
pub enum WorldSetupOutcome {
    /// The environment is ready. The scenarios should run in this process, not in a sandboxed child process.
    Here(PreparedWorld),
    /// The scenarios already ran in a sandboxed child process, which exited with this code.
    Elsewhere(ExitCode),
}

/// Prepares the environment `kind` for running scenarios. Call this before starting any thread, because a
/// multi-threaded process cannot enter new Linux namespaces.
///
/// # Errors
///
/// Fails if this machine lacks a requirement. The message says what to do.
pub fn prepare_world(
    kind: WorldKind,
    etcd_path: Option<&Path>,
    kube: &KubeOptions,
) -> Result<WorldSetupOutcome, WorldSetupError> {
    match kind {
        WorldKind::Sim => Ok(WorldSetupOutcome::Here(PreparedWorld::Sim)),
        #[cfg(target_os = "linux")]
        WorldKind::Process => prepare_process_world(etcd_path, None),
        #[cfg(not(target_os = "linux"))]
        WorldKind::Process => Err(process_world_needs_linux(etcd_path)),
        WorldKind::Serve => Err(WorldSetupError(
            "--world serve needs --operator and --adapter. Choose another --world, or use \
             `scenarios run --world serve --operator COMMAND --adapter FILE`. COMMAND starts your \
             operator, and FILE describes it"
                .to_owned(),
        )),
        WorldKind::Kube => prepare_kube_world(kube),
    }
}

fn world_setup_error(operation: &str, cause: impl Display) -> WorldSetupError {
    WorldSetupError(format!("failed to {operation}: {cause}"))
}

fn block_on<T>(
    setup: impl Future<Output = Result<T, WorldSetupError>>,
) -> Result<T, WorldSetupError> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(|error| world_setup_error("start the async runtime", error))?.block_on(setup)
}

fn prepare_kube_world(options: &KubeOptions) -> Result<WorldSetupOutcome, WorldSetupError> {
    // Fail early if no cluster is configured or reachable.
    let options = block_on(async { KubeConnection::open(options).await.map(|it| it.options) })?;
    let commands = host_commands(&options)?;
    Ok(WorldSetupOutcome::Here(PreparedWorld::Kube { options, commands }))
}

fn host_commands(options: &KubeOptions) -> Result<ConfiguredHostShellCommands, WorldSetupError> {
    let commands =
        options.commands.as_deref().map(ConfiguredHostShellCommands::from_file).transpose();
    Ok(commands.map_err(WorldSetupError)?.unwrap_or_default())
}

#[cfg(target_os = "linux")]
fn prepare_process_world(
    etcd_path: Option<&Path>,
    foreign: Option<Box<ThirdPartyOperator>>,
) -> Result<WorldSetupOutcome, WorldSetupError> {
    let programs = EtcdBinary::find_all(etcd_path).map_err(|it| WorldSetupError(it.to_string()))?;
    let program = programs[0].clone();
    prepare_sandboxed_world(|enclosure| PreparedWorld::Process {
        enclosure,
        program,
        programs,
        foreign,
    })
}

#[cfg(target_os = "linux")]
fn supported_version(etcd: &EtcdBinary) -> Result<EtcdVersion, WorldSetupError> {
    parse_version(&etcd.version).map_err(|why| WorldSetupError(format!("{etcd}: {why}")))
}

/// Prepares `--world serve` or `--world process` for testing a third-party operator. `operator` is the shell command
/// that starts the operator. As with [`prepare_world`], call this before starting any thread.
///
/// # Errors
///
/// Fails if this machine lacks a requirement.
#[cfg(target_os = "linux")]
pub(crate) fn prepare_world_for_third_party_operator(
    kind: WorldKind,
    etcd_path: Option<&Path>,
    adapter: &Arc<Adapter>,
    (operator, options): (&str, &ThirdPartyOptions),
) -> Result<WorldSetupOutcome, WorldSetupError> {
    let foreign = Box::new(ThirdPartyOperator::from_commands(adapter, operator, options)?);
    if kind != WorldKind::Process {
        return prepare_sandboxed_world(|enclosure| PreparedWorld::Serve { enclosure, foreign });
    }
    prepare_process_world(etcd_path, Some(foreign))
}

#[cfg(target_os = "linux")]
fn prepare_sandboxed_world(
    build_world: impl FnOnce(NamespaceSandbox) -> PreparedWorld,
) -> Result<WorldSetupOutcome, WorldSetupError> {
    match enter_sandbox().map_err(|error| WorldSetupError(error.to_string()))? {
        SandboxProcessRole::Inside(enclosure) => {
            Ok(WorldSetupOutcome::Here(build_world(enclosure)))
        }
        SandboxProcessRole::Outside(code) => Ok(WorldSetupOutcome::Elsewhere(code)),
    }
}

#[cfg(not(target_os = "linux"))]
pub(crate) fn prepare_world_for_third_party_operator(
    _kind: WorldKind,
    _etcd_path: Option<&Path>,
    _adapter: &Arc<Adapter>,
    _operator: (&str, &ThirdPartyOptions),
) -> Result<WorldSetupOutcome, WorldSetupError> {
    Err(WorldSetupError(
        "running the operator as a local process requires Linux namespaces. On this system, deploy \
         the operator to a Kubernetes cluster and test it with `--world kube`"
            .to_owned(),
    ))
}

#[cfg(not(target_os = "linux"))]
fn process_world_needs_linux(_etcd_path: Option<&Path>) -> WorldSetupError {
    WorldSetupError(
        "`--world process` requires Linux namespaces. On this system, use `--world sim` or `--world \
         kube`"
            .to_owned(),
    )
}

impl PreparedWorld {
    /// Runs a scenario in this world.
    ///
    /// # Errors
    ///
    /// Fails before anything starts if the world lacks an ability that the scenario needs.
    pub fn run(
        &self,
        request: &RunRequest,
        events: EventSink<'_>,
    ) -> Result<RunOutcomeWithTrace, WorldSetupError> {
        let (abilities, scenario) = (self.abilities()?, &request.scenario);
        let can_run = abilities.check_can_run(scenario, request.planted);
        can_run.map_err(|missing| WorldSetupError(missing.to_string()))?;
        let request =
            &RunRequest { etcd_versions: abilities.etcd_versions.clone(), ..request.clone() };
        let mut ran = self.run_unchecked(request, events)?;
        ran.outcome.inactive_checks.extend(abilities.inactive_checks(scenario));
        // A third-party operator's pods may lack the termination message that shows a panic.
        let panics = request.adapter.as_ref().map(|_| format!("{PANIC_RULE} (in part)"));
        ran.outcome.inactive_checks.extend(panics);
        ran.outcome.ignored_lines = abilities.ignored_lines(scenario);
        Ok(ran)
    }

    fn run_unchecked(
        &self,
        request: &RunRequest,
        events: EventSink<'_>,
    ) -> Result<RunOutcomeWithTrace, WorldSetupError> {
        match self {
            Self::Sim => sim::run(request, events),
            #[cfg(target_os = "linux")]
            Self::Process { enclosure, programs, foreign, .. } => {
                process::run::run(enclosure, programs, foreign.as_deref(), request, events)
            }
            #[cfg(target_os = "linux")]
            Self::Serve { enclosure, foreign } => {
                serve::run_scenario_in_serve_world(enclosure, foreign, request, events)
            }
            Self::Kube { options, commands } => kube::run::run(options, commands, request, events),
        }
    }
}
