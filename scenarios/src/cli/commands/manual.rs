//! `scenarios completion` and `scenarios man`. Both are generated from the clap definition, like `--help`.

use std::{fs, path::Path};

use clap::CommandFactory;
use clap_complete::Shell;

use super::{CommandResult, bad_input_error};
use crate::{cli::Cli, report::Verdict};

pub(super) fn print_completion_script(shell: Shell) -> Verdict {
    // Use a buffer: on a closed pipe, `clap_complete` panics with a message that `main` does not recognize.
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Cli::command(), "scenarios", &mut script);
    print!("{}", String::from_utf8_lossy(&script));
    Verdict::Pass
}

pub(super) fn write_man_pages(folder: &Path) -> CommandResult<Verdict> {
    let written =
        fs::create_dir_all(folder).and_then(|()| clap_mangen::generate_to(Cli::command(), folder));
    written.map(|()| Verdict::Pass).map_err(|error| {
        bad_input_error(format!("failed to write the man pages to {}: {error}", folder.display()))
    })
}
