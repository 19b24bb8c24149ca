//! `simulator check` against the controllers in this folder, one in Go and one in Python.
//!
//! To stay quick, most tests select the faults that matter and shorten the quiet period. With `ALL_FAULTS=1`, the tests of
//! the planted bugs and the correct controllers run the whole search with its defaults.

#![expect(clippy::unwrap_used, reason = "a panic is how a test fails")]

mod inputs;
mod planted_bugs;
mod races;
mod reports;

use std::{
    path::{Path, PathBuf},
    process::Command,
    sync::LazyLock,
};

use serde_json::Value;

use crate::skipped::report_skipped;

const QUIET_PERIOD: [&str; 2] = ["--quiet-period", "20s"];

static GO_CONTROLLER: LazyLock<Option<PathBuf>> = LazyLock::new(|| {
    let program = Path::new(env!("CARGO_TARGET_TMPDIR")).join("websites");
    let mut build = Command::new("go");
    build.args(["build", "-buildvcs=false", "-o"]).arg(&program).env("CGO_ENABLED", "0");
    let output = build.current_dir(folder().join("go")).output().ok()?;
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Some(program)
});

/// The interpreter itself, because a version manager's script would run again in every trial.
static PYTHON: LazyLock<Option<PathBuf>> = LazyLock::new(|| {
    let output =
        Command::new("python3").args(["-c", "import sys; print(sys.executable)"]).output().ok()?;
    Some(String::from_utf8(output.stdout).unwrap().trim().into())
});

#[derive(Clone, Copy, Debug)]
enum Language {
    Go,
    Python,
}

struct Outcome {
    code: i32,
    /// Standard output, followed by standard error.
    text: String,
}

impl Outcome {
    fn json(&self) -> Value {
        serde_json::from_str(&self.text).unwrap_or_else(|_| panic!("{}", self.text))
    }

    fn assert(&self, code: i32, says: &[&str]) {
        assert_eq!(self.code, code, "{}", self.text);
        says.iter().for_each(|it| assert!(self.text.contains(it), "no `{it}` in {}", self.text));
    }
}

fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/check")
}

/// Runs `simulator` in this folder. Returns `None` if the user may not create namespaces.
fn run_simulator(arguments: &[&str]) -> Option<Outcome> {
    let mut command = Command::new(env!("CARGO_BIN_EXE_simulator"));
    let output = command.args(arguments).current_dir(folder()).output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    if text.contains("this user is not allowed to create one") {
        report_skipped("this user may not create namespaces");
        return None;
    }
    Some(Outcome { code: output.status.code().unwrap(), text })
}

/// Checks a controller with a planted bug, or without one if `bug` is empty. Returns `None` if the test is skipped.
fn check(language: Language, bug: &str, options: &[&str]) -> Option<Outcome> {
    let (program, script) = match language {
        Language::Go => (&*GO_CONTROLLER, None),
        Language::Python => (&*PYTHON, Some("controller.py")),
    };
    let Some(program) = program else {
        report_skipped(format_args!("{language:?} is not on the PATH"));
        return None;
    };
    let mut arguments = vec!["check", "--install", "install.yaml"];
    if !options.contains(&"--steps") {
        arguments.extend(["--steps", "steps"]);
    }
    arguments.extend(options.iter().chain(&["--", program.to_str().unwrap()]).chain(&script));
    run_simulator(&[&arguments[..], &["--bug", bug]].concat())
}

/// Like [`check`], with only the faults that match `fault`.
fn check_fault(language: Language, bug: &str, fault: &str, options: &[&str]) -> Option<Outcome> {
    check(language, bug, &[&QUIET_PERIOD, &["--fault", fault], options].concat())
}
