//! The errors that end the command without a report.

use std::{io, path::PathBuf};

use simulator_kubernetes::ClusterError;
use simulator_process::SandboxError;

pub const EXIT_BAD_INPUT: u8 = 64;
pub(crate) const EXIT_UNDECIDED: u8 = 5;

#[derive(Debug, thiserror::Error)]
pub(crate) enum CheckError {
    #[error("failed to read {}: {source}", .path.display())]
    Unreadable { path: PathBuf, source: io::Error },
    #[error("failed to read {}: {source}", .path.display())]
    InvalidManifest { path: PathBuf, source: ClusterError },
    #[error("failed to read {}: it is not UTF-8. Save the file as UTF-8", .0.display())]
    Encoding(PathBuf),
    #[error(
        "failed to read {}: it is an input of kustomize. For --install, pass the output of `kubectl kustomize`. For --steps, copy the other files to a new folder",
        .0.display()
    )]
    Kustomization(PathBuf),
    #[error("failed to read {}: it has no .yaml, .yml or .json file with an object", .0.display())]
    NoManifests(PathBuf),
    #[error("failed to read {}: a {kind} has no metadata.name. Steps are applied by name", .path.display())]
    Unnamed { path: PathBuf, kind: String },
    #[error(
        "failed to find the controller: --install has no Deployment or StatefulSet. Pass the manifests that \
         deploy the controller"
    )]
    NoWorkload,
    #[error(
        "failed to find the controller's container: {problem}. Choose one with --container: {}",
        .candidates.join(", ")
    )]
    AmbiguousContainer { problem: &'static str, candidates: Vec<String> },
    #[error(
        "failed to run {0}: no such executable file. Build the controller, or correct its path. Start a script with its interpreter, as in `python3 main.py`"
    )]
    NoProgram(String),
    #[error("failed to install the controller: {0}")]
    Install(#[from] ClusterError),
    #[error("failed to start the controller's pod: {0}. Add what it needs to --install")]
    PodNotStarted(String),
    #[error("failed to apply {step}: {why}")]
    StepRejected { step: String, why: String },
    #[error("failed to evaluate --invariant {invariant:?}: {why}")]
    Invariant { invariant: String, why: String },
    #[error(
        "failed to use --ignore {0}: the cluster has no such kind. Write it as in a manifest, such as Secret"
    )]
    UnknownIgnoredKind(String),
    #[error("failed to write {}: {source}", .path.display())]
    Unwritable { path: PathBuf, source: io::Error },
    /// The command does not end with this, but starts again in real time.
    #[error("the controller uses timerfd, which does not follow the virtual clock")]
    NeedsRealTime,
    #[error(transparent)]
    Sandbox(#[from] SandboxError),
    #[error("failed to {step}: {source}")]
    System { step: &'static str, source: io::Error },
}

impl CheckError {
    pub(crate) fn system(step: &'static str) -> impl Fn(io::Error) -> Self {
        move |source| Self::System { step, source }
    }

    pub(crate) fn exit_code(&self) -> u8 {
        match self {
            Self::Sandbox(_) | Self::System { .. } => EXIT_UNDECIDED,
            _ => EXIT_BAD_INPUT,
        }
    }
}
