//! Errors of the `mutation` commands.

use std::{
    io,
    path::{Path, PathBuf},
};

pub(crate) const RESULTS_FILE: &str = "mutants.json";

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error("cannot read or write {0}: {1}")]
    File(PathBuf, io::Error),
    #[error("{0} is not valid Rust: {1}")]
    Syntax(PathBuf, syn::Error),
    #[error("{RESULTS_FILE} is missing; run `mutation instrument` in this directory first")]
    NotInstrumented,
    #[error(
        "{RESULTS_FILE} exists, so this directory is instrumented already. To start again, use a new \
        clone of the repository"
    )]
    AlreadyInstrumented,
    #[error(
        "{RESULTS_FILE} is damaged ({0}). The file cannot be recreated here, because the source \
         files are already instrumented. Run `mutation instrument` and the stages again in a new \
         clone of the repository"
    )]
    DamagedResultsFile(#[from] serde_json::Error),
    #[error("cannot run `{0}`: {1}")]
    Command(String, io::Error),
    #[error(
        "all test commands fail, even on the unmutated code. Run one of them by hand to see why"
    )]
    NoCommandPasses,
    #[error(
        "no test command reached any mutation. The commands may be running binaries that were \
         built before `mutation instrument` added the mutations. Rebuild, and make sure that the \
         commands run the rebuilt binaries"
    )]
    NoMutantReached,
    #[error(
        "the command `{0}` was killed, so its result is unknown. It may have run out of memory. \
         Rerun `mutation stage` with a lower --jobs"
    )]
    Killed(String),
}

impl Error {
    pub(crate) fn wrap_io_error_for(path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |why| Self::File(path.to_owned(), why)
    }
}
