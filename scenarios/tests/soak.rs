//! Tests that a killed soak run resumes where it stopped, only with its own options and build, and what it reports.

use std::{
    io::{BufRead, BufReader, Read, Write},
    net::TcpStream,
    path::Path,
    process::{Child, Command, Stdio},
};

use clap::Parser;
use k8s_openapi::api::batch::v1::Job;
use scenarios::cli::Cli;
use serde_json::Value;

use crate::program::Folder;

/// A running `scenarios soak` process, which is killed on drop.
struct SoakProcess {
    child: Child,
    lines: Box<dyn Iterator<Item = String>>,
}

impl SoakProcess {
    fn resume(folder: &Path, more: &[&str]) -> Self {
        let mut command = Command::new(env!("CARGO_BIN_EXE_scenarios"));
        command.args([
            "soak",
            "--json",
            "--resume",
            "--seed",
            "1",
            "--per=5s",
            "--only=delete the pod of",
        ]);
        command.args(["--episode=1s", "--report-every=1s", "--out"]).arg(folder).args(more);
        let mut child =
            command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("it starts");
        let lines = BufReader::new(child.stdout.take().expect("its output")).lines();
        Self { child, lines: Box::new(lines.map_while(Result::ok)) }
    }

    /// Returns the next JSON output line whose `what` field matches.
    fn next_event(&mut self, what: &str) -> Value {
        let mut lines = self.lines.by_ref().map(|it| it.parse::<Value>().expect("JSON"));
        lines.find(|line| line["what"] == what).expect(what)
    }

    fn fetch_metrics(&mut self) -> String {
        let mut errors = BufReader::new(self.child.stderr.as_mut().expect("its errors")).lines();
        let line = errors.next().expect("a line").expect("text");
        let mut stream =
            TcpStream::connect(line.split('/').nth(2).expect("a URL")).expect("it listens");
        stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").expect("asked");
        let mut text = String::new();
        stream.read_to_string(&mut text).expect("answered");
        text
    }
}

impl Drop for SoakProcess {
    fn drop(&mut self) {
        // The process may have exited already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[test]
fn resumed_soak_keeps_its_counts_and_uses_the_next_seed() {
    let folder = tempfile::tempdir().expect("a folder");
    let before = SoakProcess::resume(folder.path(), &["--days=9"]).next_event("report");
    let mut soak = SoakProcess::resume(folder.path(), &["--days=9", "--metrics=127.0.0.1:0"]);
    let begin = soak.next_event("begin");
    assert!(begin["resumed_after_s"].as_u64() >= before["world_s"].as_u64(), "{begin}");
    let again = begin["command"].as_str().expect("a command");
    assert!(
        again.ends_with("--seed 2") && again.contains("--hours 21") && !again.contains("--resume"),
        "{again}"
    );
    let metrics = soak.fetch_metrics();
    let episodes =
        metrics.lines().find_map(|it| it.strip_prefix("soak_episodes_total ")?.parse().ok());
    assert!(episodes >= Some(1_u64), "{metrics}");
    assert!(soak.next_event("report")["episodes"].as_u64() > before["episodes"].as_u64());
}

#[test]
fn violation_is_saved_before_it_is_printed_and_survives_resume() {
    let folder = tempfile::tempdir().expect("a folder");
    let found = SoakProcess::resume(folder.path(), &["--hours=1", "--planted=silence-is-loss"])
        .next_event("violation");
    assert!(["soak-1.scenario", "soak-1.html"].iter().all(|it| folder.path().join(it).exists()));
    let verdict = SoakProcess::resume(folder.path(), &["--hours=1", "--planted=silence-is-loss"])
        .next_event("verdict");
    assert_eq!(verdict["nothing_ran"], true);
    assert_eq!(verdict["verdict"], "safety");
    assert_eq!(verdict["reason"], found["reason"]);
}

const SHORT_SOAK: &str = "soak --hours 0.01 --per 5s --generator scripted --out . --resume";

#[test]
fn finished_soak_repeats_its_verdict_only_for_its_own_options_and_build() {
    let folder = Folder::with(&[]);
    folder.run(SHORT_SOAK).expect(0, &["longest unbroken run: ", "memory growth was not checked"]);
    folder.run(&format!("{SHORT_SOAK} --junit j.xml")).expect(0, &["PASS  nothing ran"]);
    let junit = folder.read("j.xml");
    assert!(junit.contains("failures=\"0\"") && junit.contains("nothing ran"), "{junit}");
    folder.run(&format!("{SHORT_SOAK} --planted hot-loop --etcd-version 3.5.26")).expect(
        64,
        &[
            "--planted was not set, and is now hot-loop",
            "--etcd-version was 3.6.16, and is now 3.5.26",
        ],
    );
    let mut checkpoint: Value = folder.read("reached.json").parse().expect("JSON");
    checkpoint["identity"]["the build"] = "0.0.1".into();
    std::fs::write(folder.path("reached.json"), checkpoint.to_string()).expect("written");
    folder.run(SHORT_SOAK).expect(64, &["the build was 0.0.1, and is now "]);
    checkpoint.as_object_mut().expect("an object").remove("identity");
    std::fs::write(folder.path("reached.json"), checkpoint.to_string()).expect("written");
    folder.run(SHORT_SOAK).expect(64, &["an earlier build started it"]);
}

#[test]
fn report_marks_a_resume_and_names_the_episode_of_a_stall() {
    let folder = Folder::with(&[]);
    folder
        .run(&format!("{SHORT_SOAK} --longest-stall 1ms --seed 3"))
        .expect(2, &[" in episode 1 of seed 3"]);
    assert!(folder.read("soak.jsonl").contains("\"what\":\"stall\""));
    // Turn the failed run into one that was interrupted after 30 of its 36 seconds.
    let mut checkpoint: Value = folder.read("reached.json").parse().expect("JSON");
    (checkpoint["failed"], checkpoint["world"]["secs"]) = (Value::Null, 30.into());
    std::fs::write(folder.path("reached.json"), checkpoint.to_string()).expect("written");
    let expected = ["resumed after 30s, with a new cluster and seed 4", " in episode 1 of seed 3"];
    folder
        .run(&format!("{SHORT_SOAK} --longest-stall 1ms --seed 3 --junit j.xml"))
        .expect(2, &expected);
    let (page, junit) = (folder.read("soak.html"), folder.read("j.xml"));
    assert!(
        page.contains(">resumed</text>") && page.contains("<summary>write stall of "),
        "{page}"
    );
    assert!(
        junit.contains("<failure message=\"liveness: no write") && junit.contains(expected[0]),
        "{junit}"
    );
}

#[test]
fn soak_manifest_is_a_valid_job_with_valid_arguments() {
    let (_, job) = include_str!("../campaign/soak.yaml").split_once("---\n").expect("two objects");
    let written: Value = serde_saphyr::from_str(job).expect("YAML");
    let job: Job = serde_json::from_value(written.clone()).expect("a Job");
    assert_eq!(serde_json::json!(job), written, "no field is unknown");
    let pod = job.spec.and_then(|it| it.template.spec).expect("a pod");
    let arguments = pod.containers[0].args.iter().flatten().map(String::as_str);
    Cli::try_parse_from(["scenarios"].into_iter().chain(arguments)).expect("a command");
}
