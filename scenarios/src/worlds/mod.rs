//! The worlds that a scenario can run in.
//!
//! Owns: what a world needs before anything runs, and the choice between worlds.
//! Always holds: a world runs the scenario on its own clock and tells events as they happen.
//!
//! Each world has a file that puts it together ([`sim`], `serve`, `process`, `kube`). What it can do is in `simulated` for all
//! whose Kubernetes is simulated, and in `kube/world`.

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

/// Where runs take place, with all that they need from this machine.
#[derive(Debug)]
pub enum Ground {
    /// Virtual time needs nothing.
    Sim,
    /// Namespaces of its own, and a real etcd.
    #[cfg(target_os = "linux")]
    Process {
        enclosure: Enclosure,
        /// The etcd that pods run.
        program: EtcdBinary,
        /// The operator, unless it is this build's.
        foreign: Option<Box<Foreign>>,
    },
    /// Namespaces of its own, and an operator's program.
    #[cfg(target_os = "linux")]
    Serve { enclosure: Enclosure, foreign: Box<Foreign> },
    Kube {
        options: KubeOptions,
        /// What the host offers.
        commands: Commands,
    },
}

/// Which process goes on.
#[derive(Debug)]
pub enum Entered {
    /// This one, on this ground.
    Here(Ground),
    /// Another one, which was given the same command and has ended.
    Elsewhere(ExitCode),
}

/// Gets what the world needs. Call it before any thread runs: a process with threads may not enter
/// namespaces of its own.
///
/// # Errors
/// When this machine does not have it; the text says what to do.
pub fn enter(
    kind: WorldKind,
    etcd: Option<&Path>,
    kube: &KubeOptions,
) -> Result<Entered, CannotBegin> {
    match kind {
        WorldKind::Sim => Ok(Entered::Here(Ground::Sim)),
        WorldKind::Process => enter_process(etcd),
        WorldKind::Serve => Err(CannotBegin(
            "the world `serve` is for `scenarios run --operator COMMAND --adapter FILE`".to_owned(),
        )),
        WorldKind::Kube => enter_kube(kube),
    }
}

fn enter_kube(options: &KubeOptions) -> Result<Entered, CannotBegin> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| CannotBegin(format!("failed to begin: {error}")))?;
    // Whoever names no cluster is told before anything runs.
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

/// As [`enter`], into `serve` or `process`, with the commands of an operator and of another build of it.
///
/// # Errors
/// When this machine lacks what they need.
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
    Err(CannotBegin("an operator's program needs the namespaces of Linux; `--world kube` judges one that is deployed".to_owned()))
}

#[cfg(not(target_os = "linux"))]
fn enter_process(_: Option<&Path>) -> Result<Entered, CannotBegin> {
    Err(CannotBegin("the world `process` needs the namespaces of Linux".to_owned()))
}

impl Ground {
    /// The only version of etcd that there is here; `None` when every version can run.
    ///
    /// # Errors
    /// When the etcd here has a version that is none.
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

    /// Runs a scenario here.
    ///
    /// # Errors
    /// When the world cannot be made.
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
