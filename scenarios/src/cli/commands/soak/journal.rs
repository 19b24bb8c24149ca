//! The output directory of a soak run. It holds a JSON-lines log, the checkpoint for `--resume`, and, after a failure,
//! a scenario file and an HTML report of the round that failed.
//!
//! Log lines are written immediately. The log also records the seed. By default, the next soak run in this directory
//! uses that seed plus one, so that it injects different faults.

use std::{
    fs::{self, File, OpenOptions},
    io::{self, Write},
    path::{Path, PathBuf},
    thread,
};

use serde_json::Value;

use super::{checkpoint::SoakCheckpoint, identity::SoakIdentity};
use crate::{
    cli::commands::{CommandResult, bad_input_error, save_report, save_scenario_file},
    lost_output::record_error,
    scenario::Scenario,
};

/// Why `--resume` cannot continue from a checkpoint.
#[derive(Debug, thiserror::Error)]
enum ResumeError {
    #[error("its checkpoint cannot be read: {0}")]
    Read(#[from] io::Error),
    #[error("its checkpoint is damaged: {0}")]
    Parse(#[from] serde_json::Error),
    #[error("an earlier build started it, and did not record its options")]
    EarlierBuild,
    #[error("it belongs to other options or another build:\n  {}", .0.join("\n  "))]
    Differs(Vec<String>),
}

pub(super) struct SoakJournal {
    folder: PathBuf,
    lines: File,
}

/// The name of the JSON-lines log shared by all soak runs in a directory.
pub(in crate::cli::commands) const LOG_FILE: &str = "soak.jsonl";

const CHECKPOINT_FILE: &str = "reached.json";

impl SoakJournal {
    pub(super) fn open(folder: &Path) -> CommandResult<Self> {
        let opened = || -> io::Result<File> {
            fs::create_dir_all(folder)?;
            let mut lines =
                OpenOptions::new().append(true).create(true).open(folder.join(LOG_FILE))?;
            // Terminate a truncated last line, so that it does not corrupt the next one.
            if fs::read(folder.join(LOG_FILE))?.last().is_some_and(|last| *last != b'\n') {
                writeln!(lines)?;
            }
            Ok(lines)
        };
        let lines = opened().map_err(|why| {
            let folder = folder.display();
            bad_input_error(format!("failed to write into the --out directory {folder}: {why}"))
        })?;
        Ok(Self { folder: folder.to_owned(), lines })
    }

    /// Returns the seed of the latest soak run logged in this directory, plus one. `None` if no run is logged.
    pub(super) fn next_seed(&self) -> Option<u64> {
        let lines = read_soak_log(&self.folder).ok()?;
        let begins = lines.iter().filter(|line| line["what"] == "begin");
        begins.filter_map(|line| line["seed"].as_u64()).next_back()?.checked_add(1)
    }

    pub(super) fn append_record(&mut self, line: &Value) {
        if let Err(error) = self.lines.write_all(format!("{line}\n").as_bytes()) {
            record_error(format!(
                "error: failed to write {}: {error}",
                self.folder.join(LOG_FILE).display()
            ));
        }
    }

    /// Returns the checkpoint, if there is one. Fails unless it belongs to `identity`.
    pub(super) fn load_checkpoint(
        &self,
        identity: &SoakIdentity,
    ) -> CommandResult<Option<SoakCheckpoint>> {
        read_checkpoint(&self.folder.join(CHECKPOINT_FILE), identity).map_err(|error| {
            bad_input_error(format!(
                "failed to resume the soak run in {}: {error}\nTo start a new soak run, omit \
                 --resume or choose another --out",
                self.folder.display()
            ))
        })
    }

    /// Saves the checkpoint. A failure does not end the run.
    pub(super) fn save_checkpoint(&self, checkpoint: &SoakCheckpoint) {
        let text = serde_json::json!(checkpoint).to_string();
        save_during_run(&self.folder.join(CHECKPOINT_FILE), &text).unwrap_or_else(record_error);
    }

    /// Saves a failed episode and its HTML `page`, and returns their paths.
    pub(super) fn save_episode(
        &self,
        seed: u64,
        scenario: &Scenario,
        page: &str,
    ) -> CommandResult<[PathBuf; 2]> {
        let preferred = self.folder.join(format!("soak-{seed}.scenario"));
        let file = on_other_thread(|| save_scenario_file(&preferred, scenario))?;
        let html = file.with_extension("html");
        save_during_run(&html, page).map(|()| [file, html])
    }
}

fn read_checkpoint(
    path: &Path,
    identity: &SoakIdentity,
) -> Result<Option<SoakCheckpoint>, ResumeError> {
    let saved: serde_json::Map<String, Value> = match fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        read => serde_json::from_slice(&read?)?,
    };
    // The identity comes first, because another build may have another format for the rest.
    let saved_identity = saved.get("identity").ok_or(ResumeError::EarlierBuild)?.clone();
    let differences = identity.differences_from(&serde_json::from_value(saved_identity)?);
    if !differences.is_empty() {
        return Err(ResumeError::Differs(differences));
    }
    Ok(Some(serde_json::from_value(saved.into())?))
}

pub(super) fn save_during_run(path: &Path, text: &str) -> CommandResult {
    on_other_thread(|| save_report(path, text))
}

/// On the simulation's thread, a random temporary file name would consume seeded randomness.
fn on_other_thread<T: Send>(save: impl FnOnce() -> T + Send) -> T {
    let saved = thread::scope(|scope| scope.spawn(save).join());
    saved.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

/// Reads the soak log in `folder`, skipping truncated lines.
pub(in crate::cli::commands) fn read_soak_log(folder: &Path) -> io::Result<Vec<Value>> {
    let text = fs::read_to_string(folder.join(LOG_FILE))?;
    Ok(text.lines().filter_map(|line| serde_json::from_str(line).ok()).collect())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_next_soak_run_uses_the_next_seed() {
        let folder = tempfile::tempdir().expect("a folder");
        let mut journal = SoakJournal::open(folder.path()).expect("opened");
        assert_eq!(journal.next_seed(), None);
        journal.append_record(&json!({"what": "begin", "seed": 7}));
        journal.append_record(&json!({"what": "report"}));
        fs::write(folder.path().join("other"), "").expect("written");
        let mut journal = SoakJournal::open(folder.path()).expect("opened");
        assert_eq!(journal.next_seed(), Some(8));
        journal.lines.write_all(b"{\"what\": \"beg").expect("written");
        assert_eq!(journal.next_seed(), Some(8), "a truncated line is ignored");
        let mut journal = SoakJournal::open(folder.path()).expect("opened");
        journal.append_record(&json!({"what": "begin", "seed": 8}));
        assert_eq!(journal.next_seed(), Some(9));
    }
}
