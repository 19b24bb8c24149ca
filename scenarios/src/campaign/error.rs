//! The errors that end a campaign without a verdict.

use std::{io, path::PathBuf};

use chaos::world::WorldSetupError;

use crate::{manifest::ManifestError, report::run::WorldKind, worlds::MissingAbilities};

pub(super) type CampaignResult<T = ()> = Result<T, CampaignError>;

#[derive(Debug, thiserror::Error)]
pub(crate) enum CampaignError {
    #[error(transparent)]
    World(#[from] WorldSetupError),
    #[error(transparent)]
    Manifest(#[from] ManifestError),
    #[error(
        "`{filter}` matches no fault that this command can inject. Pass one of these lines, or a \
         part of one, as it is written here:\n  {}",
        sentences.join("\n  ")
    )]
    UnknownFault { filter: String, sentences: Vec<String> },
    #[error("`--world {}` can inject none of the faults that --only selects. Use `--world sim`", .0.name())]
    NoInjectableFault(WorldKind),
    #[error("no generated scenario can run. {0}")]
    NothingCanRun(MissingAbilities),
    #[error("there is no result to merge:\n  {}", .0.join("\n  "))]
    NothingToMerge(Vec<String>),
    #[error("failed to create the output directory `{path}`: {source}")]
    CreateFolder { path: PathBuf, source: io::Error },
    #[error("failed to write {path}: {source}")]
    Write { path: PathBuf, source: io::Error },
    #[error("failed to write --junit {path}: {source}")]
    WriteJunit { path: PathBuf, source: io::Error },
    #[error("failed to start a worker process: {0}")]
    StartWorker(#[source] io::Error),
    #[error(
        "failed to read the saved scenario of seed {0}. To save the scenario again, run `scenarios \
         fuzz --seed {0} --seeds 1`"
    )]
    UnreadableScenario(u64),
    #[error(
        "failed to read this program's executable to identify its build: {0}. Make the executable \
         readable, or rebuild with the environment variable BUILD_COMMIT set"
    )]
    BuildId(#[source] io::Error),
    #[error("failed to serialize the shard's result as JSON: {0}")]
    Serialize(#[source] serde_json::Error),
}

impl CampaignError {
    /// Whether the options are to blame, and not the environment.
    pub(crate) fn is_bad_input(&self) -> bool {
        use CampaignError::{
            BuildId, Serialize, StartWorker, UnreadableScenario, Write, WriteJunit,
        };
        !matches!(
            self,
            Write { .. }
                | WriteJunit { .. }
                | StartWorker(_)
                | UnreadableScenario(_)
                | BuildId(_)
                | Serialize(_)
        )
    }
}
