//! End-to-end tests of the `mutation` tool on a small program whose mutants have known outcomes.

use std::{
    fs,
    io::Write,
    path::Path,
    process::{Command, Output, Stdio},
};

/// Source of a test program that takes `healthy`, `size` and the expected quorum result (0 or 1), and fails if the
/// result differs.
const PROGRAM: &str = r#"fn main() {
    let args: Vec<u32> = std::env::args().skip(1).map(|it| it.parse().unwrap()).collect();
    let (healthy, size) = (args[0], args[1]);
    let has_quorum = size != 0 && healthy > size / 2;
    assert_eq!(u32::from(has_quorum), args[2]);
}
"#;

fn run_mutation(directory: &Path, arguments: &str, input: &str) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_mutation"));
    command.args(arguments.split(' ')).current_dir(directory);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().expect("the program starts");
    // The program may have exited with an error before it reads its input.
    let _ = child.stdin.take().expect("a pipe").write_all(input.as_bytes());
    child.wait_with_output().expect("the program ends")
}

const INSTRUMENT_ARGS: &str = "instrument --crate-root main.rs --mutants 9 main.rs";

fn instrumented_directory() -> tempfile::TempDir {
    let directory = tempfile::tempdir().expect("a temporary directory");
    fs::write(directory.path().join("main.rs"), PROGRAM).expect("a writable directory");
    assert!(run_mutation(directory.path(), INSTRUMENT_ARGS, "").status.success());
    directory
}

#[test]
fn each_mutant_is_credited_to_the_first_stage_that_catches_it() {
    let directory = instrumented_directory();
    let path = directory.path();
    let rustc =
        Command::new("rustc").args(["--edition=2024", "main.rs"]).current_dir(path).status();
    assert!(rustc.expect("rustc is installed").success());
    // `./main 1 3 1` fails without a mutant too, so it must not catch any.
    assert!(
        run_mutation(path, "stage first --jobs 2", "./main 1 3 1\n\n./main 2 3 1\n")
            .status
            .success()
    );
    assert!(run_mutation(path, "stage second", "./main 2 3 1\n./main 1 3 0\n").status.success());
    let report = run_mutation(path, "report", "").stdout;
    let expected = "mutant 0 at main.rs:4: `size != 0` is forced to false
    caught by first: ./main 2 3 1
mutant 1 at main.rs:4: `size != 0` is forced to true
    survived, because the tests either never evaluate this condition, or evaluate it only when it already has the forced value
mutant 2 at main.rs:4: `healthy > size / 2` is forced to false
    caught by first: ./main 2 3 1
mutant 3 at main.rs:4: `healthy > size / 2` is forced to true
    caught by second: ./main 1 3 0
4 of 4 possible mutants were sampled for testing
2 caught by first
1 caught by second
1 survived
";
    assert_eq!(String::from_utf8_lossy(&report), expected);
}

#[test]
fn a_stage_that_cannot_decide_and_a_second_instrumentation_are_errors() {
    let directory = instrumented_directory();
    for (arguments, input, message) in [
        ("stage broken", "false\n", "all test commands fail"),
        ("stage unbuilt", "true\n", "no test command reached any mutation"),
        ("stage killed", "kill -9 $$\n", "was killed"),
        (INSTRUMENT_ARGS, "", "instrumented already"),
    ] {
        let output = run_mutation(directory.path(), arguments, input);
        assert!(!output.status.success());
        assert!(String::from_utf8_lossy(&output.stderr).contains(message), "{output:?}");
    }
}

#[test]
fn a_wrong_crate_root_changes_no_file_and_a_repeated_path_counts_once() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let (path, file) = (directory.path(), directory.path().join("main.rs"));
    fs::write(&file, PROGRAM).expect("a writable directory");
    let wrong = run_mutation(path, "instrument --crate-root lib.rs --mutants 9 main.rs", "");
    assert!(!wrong.status.success());
    assert_eq!(fs::read_to_string(&file).expect("the source"), PROGRAM);
    assert!(run_mutation(path, &format!("{INSTRUMENT_ARGS} ./main.rs ."), "").status.success());
    let report = run_mutation(path, "report", "").stdout;
    assert!(String::from_utf8_lossy(&report).contains("4 of 4 possible mutants"));
}
