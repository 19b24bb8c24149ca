//! Selects and prepares the world that a scenario runs in.
//!
//! Each world is assembled in its own module ([`sim`], `serve`, `process`, `kube`), runs on its own clock and reports
//! events as they happen. The `World` implementations are in `simulated` (simulated Kubernetes) and `kube/world`.

mod environment;
#[cfg(target_os = "linux")]
mod foreign;
mod kube;
mod ours;
#[cfg(target_os = "linux")]
mod process;
mod replicas;
#[cfg(target_os = "linux")]
mod serve;
pub mod sim;
mod simulated;
mod simulated_pods;

use std::{path::Path, process::ExitCode, sync::Arc};

#[cfg(target_os = "linux")]
use self::foreign::Foreign;
#[cfg(target_os = "linux")]
use crate::process::{Enclosure, EtcdBinary, Side, enter as enter_namespaces};
use crate::{
    adapter::Adapter,
    kubernetes::{KubeOptions, commands::Commands, connection::Connection},
    run::{Ran, Tell, WorldKind},
    scenario::{EtcdVersion, version},
    world::CannotBegin,
};
pub use crate::{report::Effort, run::Request};

/// A selected world with the host resources that it needs, ready to run scenarios.
#[derive(Debug)]
pub enum Ground {
    /// Fully simulated, in virtual time. Needs no host resources.
    Sim,
    /// Real etcd processes in private Linux namespaces.
    #[cfg(target_os = "linux")]
    Process {
        enclosure: Enclosure,
        /// The etcd binary that pods run.
        program: EtcdBinary,
        /// The third-party operator, or `None` for this build's own.
        foreign: Option<Box<Foreign>>,
    },
    /// An operator program in private Linux namespaces, against simulated Kubernetes and etcd.
    #[cfg(target_os = "linux")]
    Serve { enclosure: Enclosure, foreign: Box<Foreign> },
    Kube {
        options: KubeOptions,
        /// The host commands that are available for injecting faults.
        commands: Commands,
    },
}

/// The outcome of preparing a world: either this process runs the scenarios, or a child process already has.
#[derive(Debug)]
pub enum Entered {
    /// This process runs the scenarios in the prepared world.
    Here(Ground),
    /// A child process ran the same command in new namespaces and exited with this code.
    Elsewhere(ExitCode),
}

/// Prepares the world `kind`. Call it before starting any thread: a multi-threaded process cannot enter new namespaces.
///
/// # Errors
///
/// Fails if this machine lacks a requirement. The message says what to do.
pub fn enter(
    kind: WorldKind,
    etcd: Option<&Path>,
    kube: &KubeOptions,
) -> Result<Entered, CannotBegin> {
    match kind {
        WorldKind::Sim => Ok(Entered::Here(Ground::Sim)),
        WorldKind::Process => enter_process(etcd),
        WorldKind::Serve => Err(CannotBegin(
            "the world `serve` requires `scenarios run --operator COMMAND --adapter FILE`"
                .to_owned(),
        )),
        WorldKind::Kube => enter_kube(kube),
    }
}

fn enter_kube(options: &KubeOptions) -> Result<Entered, CannotBegin> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime
        .map_err(|error| CannotBegin(format!("failed to start the async runtime: {error}")))?;
    // Fail early if no cluster is configured or reachable.
    drop(runtime.block_on(Connection::open(options))?);
    let commands = options.commands.as_deref().map(Commands::read).transpose();
    Ok(Entered::Here(Ground::Kube {
        options: options.clone(),
        commands: commands.map_err(CannotBegin)?.unwrap_or_default(),
    }))
}

#[cfg(target_os = "linux")]
fn enter_process(etcd: Option<&Path>) -> Result<Entered, CannotBegin> {
    let program = EtcdBinary::find(etcd).map_err(|error| CannotBegin(error.to_string()))?;
    enclosed(|enclosure| Ground::Process { enclosure, program, foreign: None })
}

/// Like [`prepare_world`], for `serve` or `process` with a third-party operator. `beside` is the command of a second
/// build.
///
/// # Errors
///
/// Fails if this machine lacks a requirement.
#[cfg(target_os = "linux")]
pub fn enter_with(
    kind: WorldKind,
    etcd: Option<&Path>,
    adapter: &Arc<Adapter>,
    (operator, beside): (&str, Option<&str>),
) -> Result<Entered, CannotBegin> {
    let foreign = Box::new(Foreign::find(adapter, operator, beside)?);
    if kind != WorldKind::Process {
        return enclosed(|enclosure| Ground::Serve { enclosure, foreign });
    }
    let program = EtcdBinary::find(etcd).map_err(|error| CannotBegin(error.to_string()))?;
    enclosed(|enclosure| Ground::Process { enclosure, program, foreign: Some(foreign) })
}

#[cfg(target_os = "linux")]
fn enclosed(ground: impl FnOnce(Enclosure) -> Ground) -> Result<Entered, CannotBegin> {
    match enter_namespaces().map_err(|error| CannotBegin(error.to_string()))? {
        Side::Inside(enclosure) => Ok(Entered::Here(ground(enclosure))),
        Side::Outside(code) => Ok(Entered::Elsewhere(code)),
    }
}

#[cfg(not(target_os = "linux"))]
pub fn enter_with(
    _: WorldKind,
    _: Option<&Path>,
    _: &Arc<Adapter>,
    _: (&str, Option<&str>),
) -> Result<Entered, CannotBegin> {
    Err(CannotBegin(
        "running an operator program requires Linux namespaces; use `--world kube` to test a \
         deployed operator"
            .to_owned(),
    ))
}

#[cfg(not(target_os = "linux"))]
fn enter_process(_: Option<&Path>) -> Result<Entered, CannotBegin> {
    Err(CannotBegin("the world `process` requires Linux namespaces".to_owned()))
}

impl Ground {
    /// Returns the only etcd version that this world can run, or `None` if it can run any.
    ///
    /// # Errors
    ///
    /// Fails if the etcd binary's version is malformed or unsupported.
    pub fn etcd_version(&self) -> Result<Option<EtcdVersion>, CannotBegin> {
        match self {
            Self::Sim | Self::Kube { .. } => Ok(None),
            #[cfg(target_os = "linux")]
            Self::Serve { .. } => Ok(None),
            #[cfg(target_os = "linux")]
            Self::Process { program, .. } => {
                let version = version(&program.version);
                version.map(Some).map_err(|why| CannotBegin(format!("{program}: {why}")))
            }
        }
    }

    /// Runs a scenario in this world.
    ///
    /// # Errors
    ///
    /// Fails if the world cannot be set up.
    pub fn run(&self, request: &Request, tell: Tell<'_>) -> Result<Ran, CannotBegin> {
        match self {
            Self::Sim => sim::run(request, tell),
            #[cfg(target_os = "linux")]
            Self::Process { enclosure, program, foreign } => {
                process::run(enclosure, program, foreign.as_deref(), request, tell)
            }
            #[cfg(target_os = "linux")]
            Self::Serve { enclosure, foreign } => serve::run(enclosure, foreign, request, tell),
            Self::Kube { options, commands } => kube::run(options, commands, request, tell),
        }
    }
}
