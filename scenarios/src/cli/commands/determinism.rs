//! `scenarios check-determinism`: runs each seed in two processes and shows where the traces diverge.
//!
//! It passes only if each seed gives the same trace twice and different seeds give different traces.

use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
};

use serde_json::Value;

use super::{CommandError, CommandResult, failed_operation_error};
use crate::{
    cli::{CheckDeterminism, output::progress::ProgressSpinner},
    report::{Verdict, format_count},
    scenario::library,
};

pub(super) fn check_determinism(options: &CheckDeterminism) -> CommandResult<Verdict> {
    library::find(&options.scenario)?;
    let folder = tempfile::tempdir().map_err(wrap_io_error("create a directory for traces"))?;
    let mut progress = ProgressSpinner::on_stderr();
    let mut seeds_by_hash: BTreeMap<String, u64> = BTreeMap::new();
    for seed in 1..=options.seeds {
        progress.show(&format!("seed {seed} of {}", options.seeds));
        let traces = ["a", "b"].map(|name| folder.path().join(name));
        let [hash, other_hash] = run_twice(&options.scenario, seed, &traces)?;
        progress.clear();
        if hash != other_hash {
            println!(
                "seed {seed}: two runs with this seed gave different traces (hashes {hash} and \
                 {other_hash})"
            );
            print_divergence(&traces);
            println!("NONDETERMINISM  {}", options.scenario);
            return Ok(Verdict::Nondeterminism);
        }
        println!("seed {seed:<6}  trace {hash}");
        if let Some(other) = seeds_by_hash.insert(hash, seed) {
            println!(
                "seeds {other} and {seed} gave the same trace, so the seed does not control the \
                 run. The check fails, because it also requires different seeds to give different \
                 traces"
            );
            println!("NONDETERMINISM  {}", options.scenario);
            return Ok(Verdict::Nondeterminism);
        }
    }
    println!(
        "PASS  {}: ran {} twice. Each seed gave the same trace both times, and different seeds \
         gave different traces",
        options.scenario,
        format_count(options.seeds, "seed")
    );
    Ok(Verdict::Pass)
}

fn wrap_io_error(operation: &'static str) -> impl FnOnce(io::Error) -> CommandError {
    move |error| failed_operation_error(format!("{operation}: {error}"))
}

fn run_twice(scenario: &str, seed: u64, traces: &[PathBuf; 2]) -> CommandResult<[String; 2]> {
    let first = spawn_run(scenario, seed, &traces[0])?;
    let second = spawn_run(scenario, seed, &traces[1])?;
    Ok([wait_for_trace_hash(first, seed)?, wait_for_trace_hash(second, seed)?])
}

fn spawn_run(scenario: &str, seed: u64, trace: &Path) -> CommandResult<Child> {
    Command::new(std::env::current_exe().map_err(wrap_io_error("find this program's executable"))?)
        .args(["run", scenario, "--world", "sim", "--json", "--seed", &seed.to_string()])
        .arg("--trace")
        .arg(trace)
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::inherit())
        .spawn()
        .map_err(wrap_io_error("start a run"))
}

/// Waits for the `child` process that runs a scenario, and returns the hash of its event trace, even if the run failed.
fn wait_for_trace_hash(child: Child, seed: u64) -> CommandResult<String> {
    let output = child.wait_with_output().map_err(wrap_io_error("read a run's output"))?;
    let document: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
    let hash = document["runs"][0]["trace_hash"].as_str();
    hash.map(str::to_owned).ok_or_else(|| {
        let reason = document["runs"][0]["reason"].as_str().unwrap_or("the run printed no report");
        failed_operation_error(format!(
            "get the trace of the run with seed {seed}: {reason} (the process ended with {})",
            output.status
        ))
    })
}

/// Prints the first line at which the traces differ, with the lines before it.
fn print_divergence(traces: &[PathBuf; 2]) {
    let [first, second] =
        traces.each_ref().map(|path| fs::read_to_string(path).unwrap_or_default());
    for line in describe_divergence(&first, &second) {
        println!("  {line}");
    }
}

fn describe_divergence(first: &str, second: &str) -> Vec<String> {
    let (first, second): (Vec<&str>, Vec<&str>) =
        (first.lines().collect(), second.lines().collect());
    let common = first.iter().zip(&second).take_while(|(a, b)| a == b).count();
    let mut shown = vec![format!("the traces diverge after {common} lines:")];
    shown.extend(first[common.saturating_sub(3)..common].iter().map(|line| format!("    {line}")));
    let line = |lines: &[&str]| lines.get(common).map_or("(the end)", |line| *line).to_owned();
    shown.push(format!("  - {}", line(&first)));
    shown.push(format!("  + {}", line(&second)));
    shown
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_differing_line_is_shown_with_context() {
        let shown = describe_divergence("a\nb\nc\n", "a\nb\nd\n");
        let expected = ["the traces diverge after 2 lines:", "    a", "    b", "  - c", "  + d"];
        assert_eq!(shown, expected);
    }
}
