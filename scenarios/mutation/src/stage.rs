//! Runs one stage of mutation testing: tries test commands on the mutants that no earlier stage has caught.
//!
//! Each command first runs with no mutant active, and logs which mutants would have changed the value of a condition.
//! The command is then rerun only for those mutants. It is deterministic, so no other mutant could make it fail.

use std::{
    collections::BTreeSet,
    ffi::OsStr,
    fs,
    os::unix::process::ExitStatusExt,
    panic::resume_unwind,
    process::{Command, Stdio},
    sync::atomic::{AtomicUsize, Ordering},
    thread,
};

use crate::{error::Error, results::MutationStageResult};

const SIGKILL: i32 = 9;

pub(crate) struct MutationStageLimits {
    pub jobs: usize,
    /// The maximum number of commands to try per mutant.
    pub tries: usize,
}

struct PassingCommandWithReachedMutants<'a> {
    command: &'a str,
    reached: BTreeSet<usize>,
}

pub(crate) fn run_mutation_test_stage(
    name: String,
    commands: &[String],
    survivors: &[usize],
    limits: &MutationStageLimits,
) -> Result<MutationStageResult, Error> {
    let baselines =
        parallel_filter_map(commands, limits.jobs, |command| run_tests_on_unmutated_code(command))?;
    eprintln!("{} of {} test commands pass on the unmutated code", baselines.len(), commands.len());
    if baselines.is_empty() {
        return Err(Error::NoCommandPasses);
    }
    if baselines.iter().all(|it| it.reached.is_empty()) {
        return Err(Error::NoMutantReached);
    }
    let caught = parallel_filter_map(survivors, limits.jobs, |id| {
        let reaching = baselines.iter().filter(|it| it.reached.contains(id));
        for PassingCommandWithReachedMutants { command, .. } in reaching.take(limits.tries) {
            if !does_test_pass_with_env_var(command, "MUTANT", id.to_string().as_ref())? {
                eprintln!("mutant {id} was caught by the test command: {command}");
                return Ok(Some((*id, (*command).to_owned())));
            }
        }
        Ok(None)
    })?;
    let reached = baselines.into_iter().flat_map(|it| it.reached).collect();
    Ok(MutationStageResult { name, reached, caught: caught.into_iter().collect() })
}

fn run_tests_on_unmutated_code(
    command: &str,
) -> Result<Option<PassingCommandWithReachedMutants<'_>>, Error> {
    let log =
        tempfile::NamedTempFile::new().map_err(Error::wrap_io_error_for(&std::env::temp_dir()))?;
    if !does_test_pass_with_env_var(command, "MUTANT_LOG", log.path().as_ref())? {
        eprintln!(
            "skipping this test command, because it fails even on the unmutated code: {command}"
        );
        return Ok(None);
    }
    let ids = fs::read_to_string(&log).map_err(Error::wrap_io_error_for(log.path()))?;
    let reached = ids.lines().filter_map(|it| it.parse().ok()).collect();
    Ok(Some(PassingCommandWithReachedMutants { command, reached }))
}

fn does_test_pass_with_env_var(
    command: &str,
    variable: &str,
    value: &OsStr,
) -> Result<bool, Error> {
    let mut shell = Command::new("sh");
    shell.args(["-c", command]).env_remove("MUTANT").env(variable, value);
    let status = shell.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).status();
    let status = status.map_err(|why| Error::Command(command.to_owned(), why))?;
    // SIGKILL comes from outside, such as the OOM killer, and says nothing about the mutant.
    if status.signal() == Some(SIGKILL) || status.code() == Some(128 + SIGKILL) {
        return Err(Error::Killed(command.to_owned()));
    }
    Ok(status.success())
}

/// Applies `work` to `items` on `jobs` threads, and returns the `Some` results in the order of `items`.
fn parallel_filter_map<'a, T: Sync, R: Send>(
    items: &'a [T],
    jobs: usize,
    work: impl Fn(&'a T) -> Result<Option<R>, Error> + Sync,
) -> Result<Vec<R>, Error> {
    let next = AtomicUsize::new(0);
    let worker = || {
        let indexes = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
        indexes.map_while(|index| Some((index, work(items.get(index)?)))).collect::<Vec<_>>()
    };
    let mut results: Vec<_> = thread::scope(|scope| {
        let workers: Vec<_> = (0..jobs).map(|_| scope.spawn(worker)).collect();
        let finished = workers.into_iter().map(|it| it.join());
        finished.flat_map(|it| it.unwrap_or_else(|panic| resume_unwind(panic))).collect()
    });
    results.sort_by_key(|(index, _)| *index);
    results.into_iter().filter_map(|(_, result)| result.transpose()).collect()
}
