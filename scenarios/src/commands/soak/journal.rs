//! The folder of a long life.
//!
//! Owns: a line of JSON for each begin, report and end, and the episode that failed as a scenario and
//! a page.
//! Always holds: a line is on disk before the next hour begins; a life that begins in the folder of
//! an earlier one has the next seed, so that nobody lives the same first day again and again.
//! Deliberately does not know: what a report has in it.

use std::{
    fs::{self, File, OpenOptions},
    io::{self, Write},
    path::{Path, PathBuf},
    thread,
};

use serde_json::Value;

use super::reached::Reached;
use crate::commands::{CommandFailed, save};

pub(super) struct Journal {
    folder: PathBuf,
    lines: File,
}

/// The lines of all lives in a folder.
pub(in crate::commands) const LINES: &str = "soak.jsonl";

/// How far the last soak in a folder has got.
const REACHED: &str = "reached.json";

impl Journal {
    pub(super) fn open(folder: &Path) -> Result<Self, CommandFailed> {
        let opened = || -> io::Result<File> {
            fs::create_dir_all(folder)?;
            let mut lines =
                OpenOptions::new().append(true).create(true).open(folder.join(LINES))?;
            // A line that was cut short must not take the next one with it.
            if fs::read(folder.join(LINES))?.last().is_some_and(|last| *last != b'\n') {
                writeln!(lines)?;
            }
            Ok(lines)
        };
        let lines = opened().map_err(|error| {
            let folder = folder.display();
            CommandFailed::BadInput(format!("error: failed to write into --out {folder}: {error}"))
        })?;
        Ok(Self { folder: folder.to_owned(), lines })
    }

    /// The seed after that of the last life here.
    pub(super) fn next_seed(&self) -> Option<u64> {
        let lines = read(&self.folder).ok()?;
        let begins = lines.iter().filter(|line| line["what"] == "begin");
        begins.filter_map(|line| line["seed"].as_u64()).next_back()?.checked_add(1)
    }

    pub(super) fn write(&mut self, line: &Value) {
        if let Err(error) = self.lines.write_all(format!("{line}\n").as_bytes()) {
            eprintln!("failed to write into {}: {error}", self.folder.join(LINES).display());
        }
    }

    /// How far the last soak here has got, if one has begun.
    pub(super) fn reached(&self) -> Result<Option<Reached>, CommandFailed> {
        let path = self.folder.join(REACHED);
        match fs::read(&path).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            read => read.map_err(|error| {
                CommandFailed::BadInput(format!(
                    "error: failed to read {}: {error}; without --resume a soak begins anew",
                    path.display()
                ))
            }),
        }
    }

    /// Notes how far this one has got.
    pub(super) fn reach(&self, reached: &Reached) {
        if let Err(error) = self.keep(REACHED, &serde_json::json!(reached).to_string()) {
            eprintln!("{error}");
        }
    }

    /// Writes something beside the lines, and says where it is.
    pub(super) fn keep(&self, name: &str, text: &str) -> Result<PathBuf, CommandFailed> {
        let path = self.folder.join(name);
        // The name of a temporary file is random, and on a simulation's thread it would be drawn from the seed.
        let written = thread::scope(|scope| scope.spawn(|| save(&path, text)).join());
        let written = written.unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        written.map_err(|error| {
            CommandFailed::Cannot(format!("error: failed to write {}: {error}", path.display()))
        })?;
        Ok(path)
    }
}

/// Reads the lines of a folder; the last one may have been cut short.
pub(in crate::commands) fn read(folder: &Path) -> io::Result<Vec<Value>> {
    let text = fs::read_to_string(folder.join(LINES))?;
    Ok(text.lines().filter_map(|line| serde_json::from_str(line).ok()).collect())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_next_life_in_a_folder_has_the_next_seed() {
        let folder = tempfile::tempdir().expect("a folder");
        let mut journal = Journal::open(folder.path()).expect("opened");
        assert_eq!(journal.next_seed(), None);
        journal.write(&json!({"what": "begin", "seed": 7}));
        journal.write(&json!({"what": "report"}));
        fs::write(folder.path().join("other"), "").expect("written");
        let mut journal = Journal::open(folder.path()).expect("opened");
        assert_eq!(journal.next_seed(), Some(8));
        journal.lines.write_all(b"{\"what\": \"beg").expect("written");
        assert_eq!(journal.next_seed(), Some(8), "a line that was cut short says nothing");
        let mut journal = Journal::open(folder.path()).expect("opened");
        journal.write(&json!({"what": "begin", "seed": 8}));
        assert_eq!(journal.next_seed(), Some(9));
    }
}
