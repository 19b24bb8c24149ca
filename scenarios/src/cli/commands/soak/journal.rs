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

use super::checkpoint::SoakCheckpoint;
use crate::cli::commands::{CommandResult, bad_input_error, save_report};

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
            eprintln!("failed to write into {}: {error}", self.folder.join(LOG_FILE).display());
        }
    }

    pub(super) fn load_checkpoint(&self) -> CommandResult<Option<SoakCheckpoint>> {
        let path = self.folder.join(CHECKPOINT_FILE);
        match fs::read(&path).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            read => read.map_err(|error| {
                bad_input_error(format!(
                    "failed to read {}: {error}. To start a new soak run, omit --resume",
                    path.display()
                ))
            }),
        }
    }

    /// Saves the checkpoint. A failure is only logged.
    pub(super) fn save_checkpoint(&self, checkpoint: &SoakCheckpoint) {
        let text = serde_json::json!(checkpoint).to_string();
        if let Err(error) = self.save_file(CHECKPOINT_FILE, &text) {
            eprintln!("{error}");
        }
    }

    pub(super) fn save_file(&self, name: &str, text: &str) -> CommandResult<PathBuf> {
        let path = self.folder.join(name);
        save_during_run(&path, text).map(|()| path)
    }
}

pub(super) fn save_during_run(path: &Path, text: &str) -> CommandResult {
    // On the simulation's thread, the random temporary file name would consume seeded randomness.
    let written = thread::scope(|scope| scope.spawn(|| save_report(path, text)).join());
    written.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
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
