//! Runs scenario files exactly as earlier releases shipped them. Users have files like these, so never edit one to fit
//! new behaviour. Each name starts with the commit that the file comes from.

use std::{fs, path::Path, process::Command};

#[test]
fn scenario_files_of_earlier_releases_pass() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released");
    let files: Vec<_> = fs::read_dir(folder).unwrap().map(|it| it.unwrap().path()).collect();
    assert!(!files.is_empty());
    let output =
        Command::new(env!("CARGO_BIN_EXE_scenarios")).arg("run").args(files).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stdout));
}
