//! Runs a `scenario` block.

use std::{fs, process::Command};

use crate::{Outcome, page::Block};

pub(crate) fn check(block: &Block) -> Outcome {
    let folder = tempfile::tempdir().expect("a folder");
    fs::write(folder.path().join("block.scenario"), &block.text).expect("a file");
    let mut command = Command::new(env!("CARGO_BIN_EXE_scenarios"));
    command.args(["run", "block.scenario"]).current_dir(&folder);
    let output = command.output().expect("scenarios starts");
    if output.status.success() {
        return Ok(());
    }
    let text = [output.stdout, output.stderr].concat();
    Err(format!("{block}: the scenario does not pass:\n{}", String::from_utf8_lossy(&text)))
}
