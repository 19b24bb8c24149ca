//! CLI tests of fuzzing campaigns: stopping on a signal, rerunning saved scenarios and merging shards.

use std::{
    fs,
    io::{BufRead, BufReader},
    path::Path,
    process::{Child, Command, Stdio},
};

use serde_json::{Value, json};

/// Spawns `scenarios fuzz` in `folder`, with enough seeds to keep running until it is stopped.
fn spawn_campaign(folder: &Path, more: &[&str]) -> Child {
    let mut command = Command::new(env!("CARGO_BIN_EXE_scenarios"));
    command.args(["fuzz", "--seeds", "1000", "--keep-going", "--no-shrink", "--html"]);
    command.args(["--out", "found", "--junit", "report.xml"]).args(more).current_dir(folder);
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    command.spawn().expect("the program starts")
}

fn send_signal(campaign: &Child, signal: &str) {
    let id = campaign.id().to_string();
    let sent = Command::new("kill").args(["-s", signal, &id]).status().expect("kill is there");
    assert!(sent.success());
}

/// Returns the lines of the child's standard error as they are written.
fn stderr_lines(campaign: &mut Child) -> impl Iterator<Item = String> + use<> {
    let lines = BufReader::new(campaign.stderr.take().expect("standard error")).lines();
    lines.map_while(Result::ok)
}

fn read_file(folder: &Path, file: &str) -> String {
    let path = folder.join(file);
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

#[test]
fn failure_is_saved_before_it_is_printed_and_reported_after_a_signal() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut campaign = spawn_campaign(folder.path(), &["--planted", "one-data-dir"]);
    let mut told = stderr_lines(&mut campaign);
    let found = told.find(|line| line.contains("reproduce:"));
    assert!(found.is_some(), "the campaign must find the planted bug");
    // The files must already be complete, in case the campaign gets SIGKILL.
    let scenario = read_file(folder.path(), "found/fuzz-1.scenario");
    assert!(scenario.starts_with("# Found by `scenarios fuzz`, seed 1.\n# liveness: "));
    assert!(read_file(folder.path(), "found/fuzz-1.html").ends_with("</html>\n"));
    let report = read_file(folder.path(), "report.xml");
    assert!(report.contains("fuzz-1.scenario --seed 1"), "{report}");
    assert!(report.ends_with("</testsuites>\n"), "{report}");
    send_signal(&campaign, "TERM");
    let output = campaign.wait_with_output().expect("it ends");
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    let last = text.lines().last().unwrap_or_default();
    assert!(last.starts_with("FAILED") && last.ends_with("stopped by SIGTERM"), "{text}");
    assert_eq!(output.status.code(), Some(2), "the failure determines the exit code");
}

#[test]
fn a_campaign_that_was_stopped_has_not_passed() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut campaign = spawn_campaign(folder.path(), &["--generator", "scripted"]);
    let mut told = stderr_lines(&mut campaign);
    assert!(told.next().is_some(), "the campaign prints its seeds");
    send_signal(&campaign, "INT");
    let output = campaign.wait_with_output().expect("it ends");
    assert_eq!(output.status.code(), Some(128 + 2));
    assert!(
        String::from_utf8_lossy(&output.stdout).contains("STOPPED  no generated scenario finished")
    );
}

/// Waits until the campaign has started its worker process, and sends SIGTERM to that process.
fn terminate_worker(campaign: &mut Child) {
    let parent = format!("\nPPid:\t{}\n", campaign.id());
    let is_worker = |process: &fs::DirEntry| {
        let read = |file| fs::read_to_string(process.path().join(file)).unwrap_or_default();
        read("status").contains(&parent) && read("cmdline").contains("--worker")
    };
    let worker = loop {
        assert_eq!(campaign.try_wait().expect("a status"), None, "the campaign ended early");
        if let Some(worker) = fs::read_dir("/proc").expect("procfs").flatten().find(is_worker) {
            break worker.file_name();
        }
    };
    assert!(Command::new("kill").arg(worker).status().expect("kill is there").success());
}

#[test]
fn a_worker_stopped_together_with_its_campaign_is_not_a_crash() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut campaign = spawn_campaign(folder.path(), &[]);
    terminate_worker(&mut campaign);
    send_signal(&campaign, "TERM");
    let output = campaign.wait_with_output().expect("it ends");
    assert_eq!(output.status.code(), Some(128 + 15), "{output:?}");
    assert!(!folder.path().join("found/fuzz-1.scenario").exists());
}

#[test]
fn a_worker_stopped_alone_is_a_crash() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut campaign = spawn_campaign(folder.path(), &[]);
    let mut lines = stderr_lines(&mut campaign);
    terminate_worker(&mut campaign);
    assert!(lines.any(|line| line.contains("crash: the worker process died")));
    send_signal(&campaign, "TERM");
    assert_eq!(campaign.wait_with_output().expect("it ends").status.code(), Some(3));
}

#[test]
fn unwritable_output_paths_are_rejected_before_the_run() {
    let folder = tempfile::tempdir().expect("a folder");
    fs::write(folder.path().join("found"), "a file").expect("written");
    let output = spawn_campaign(folder.path(), &[]).wait_with_output().expect("it ends");
    assert_eq!(output.status.code(), Some(64));
    let text = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(text.contains("failed to create the output directory `found`"), "{text}");
}

/// Fuzzes one seed with the saved failures in `folder`. Returns standard error and the exit code.
fn fuzz_with_saved_failures(folder: &Path) -> (String, Option<i32>) {
    let arguments = ["fuzz", "--seed", "9", "--seeds", "1", "--out", "found", "--no-shrink"];
    let mut command = Command::new(env!("CARGO_BIN_EXE_scenarios"));
    command.args(arguments).args(["--planted", "names-when-ready"]).current_dir(folder);
    let output = command.output().expect("the program runs");
    (String::from_utf8_lossy(&output.stderr).into_owned(), output.status.code())
}

#[test]
fn saved_scenario_that_passes_is_not_overwritten() {
    let folder = tempfile::tempdir().expect("a folder");
    fs::create_dir(folder.path().join("found")).expect("made");
    let story = "cluster demo: size 1, version 3.5.21\nstep \"a\"\n  wait 1s\n";
    fs::write(folder.path().join("found/fuzz-9.scenario"), story).expect("written");
    let (told, code) = fuzz_with_saved_failures(folder.path());
    assert!(told.contains("passes now"), "{told}");
    assert!(code == Some(2) && told.contains("run found/fuzz-9-2.scenario"), "{told}");
    assert_eq!(read_file(folder.path(), "found/fuzz-9.scenario"), story);
}

#[test]
fn saved_failures_run_first_and_known_failures_do_not_stop_the_campaign() {
    let folder = tempfile::tempdir().expect("a folder");
    fs::create_dir(folder.path().join("found")).expect("made");
    let file = folder.path().join("found/fuzz-5.scenario");
    let story = "cluster demo: size 3, version 3.5.21\nstep \"a\"\n  create the cluster\n  \
                 expect 3 members within 20s\n";
    fs::write(&file, story).expect("written");
    let (told, code) = fuzz_with_saved_failures(folder.path());
    assert!(told.contains("seed 5: liveness: `expect 3 members within 20s`"), "{told}");
    assert!(!told.contains("seed 9: "), "the first failure stops the campaign: {told}");
    assert_eq!(code, Some(2));
    assert_eq!(fs::read_to_string(&file).expect("read"), story, "the saved file is unchanged");
    fs::write(&file, format!("known to fail: \"issue 7\"\n{story}")).expect("written");
    let (told, _) = fuzz_with_saved_failures(folder.path());
    assert!(told.contains("fuzz-5.scenario fails as expected: issue 7"), "{told}");
    assert!(told.contains("seed 9: "), "the campaign continues: {told}");
}

const WAIT_ONLY_SCENARIO: &str = "cluster demo: size 1, version 3.5.21\nstep \"a\"\n  wait 1s\n";

/// Writes `a.scenario` to `folder` and runs the `scenarios` command `line` there. Returns standard error and the exit
/// code.
fn run_with_scenario_file(folder: &Path, line: &str) -> (String, Option<i32>) {
    fs::write(folder.join("a.scenario"), WAIT_ONLY_SCENARIO).expect("written");
    let mut command = Command::new(env!("CARGO_BIN_EXE_scenarios"));
    command.args(line.split(' ')).env_remove("GITHUB_STEP_SUMMARY").current_dir(folder);
    let output = command.output().expect("the program runs");
    (String::from_utf8_lossy(&output.stderr).into_owned(), output.status.code())
}

#[test]
fn ci_skips_no_saved_failure_file() {
    let folder = tempfile::tempdir().expect("a folder");
    let found = folder.path().join("report/found");
    fs::create_dir_all(&found).expect("made");
    let fails =
        format!("{WAIT_ONLY_SCENARIO}  create the cluster\n  expect 1 member within 100ms\n");
    fs::write(found.join("renamed (1).scenario"), fails).expect("written");
    run_with_scenario_file(folder.path(), "ci a.scenario --for 1ms");
    let summary = read_file(folder.path(), "report/summary.md");
    assert!(
        summary.starts_with("### 1 of 2 scenario files") && summary.contains("renamed"),
        "{summary}"
    );
    fs::write(found.join("fuzz-3.scenario"), "<<<<<<< HEAD\n").expect("written");
    let (told, code) = run_with_scenario_file(folder.path(), "ci a.scenario --for 1ms");
    assert!(code == Some(64) && told.contains("fuzz-3.scenario"), "{told}");
}

#[test]
fn ci_runs_the_regression_tests_and_honours_their_known_failures() {
    let folder = tempfile::tempdir().expect("a folder");
    let root = folder.path();
    let fails =
        format!("{WAIT_ONLY_SCENARIO}  create the cluster\n  expect 1 member within 100ms\n");
    write_file(root, "scenarios/regressions/startup/slow-start.scenario", &fails);
    write_file(root, "scenarios/regressions/no-extension", &fails);
    let (told, code) = run_with_scenario_file(root, "ci a.scenario --for 1ms");
    let summary = read_file(root, "report/summary.md");
    assert!(code == Some(2) && summary.starts_with("### 1 of 2 scenario files"), "{told}{summary}");
    assert!(summary.contains("slow-start"), "{summary}");
    assert!(told.contains("skipping scenarios/regressions/no-extension"), "{told}");

    write_file(root, "known/fuzz-7.scenario", &format!("known to fail: \"slow\"\n{fails}"));
    let (told, _) = run_with_scenario_file(root, "ci a.scenario --for 1ms --regressions known");
    assert!(told.contains("known/fuzz-7.scenario fails as expected: slow"), "{told}");
    assert!(!read_file(root, "report/scenarios.xml").contains("<failure"));

    let (told, code) = run_with_scenario_file(root, "ci a.scenario --regressions typo");
    assert!(code == Some(64) && told.contains("`typo`"), "{told}");
    fs::create_dir(root.join("empty")).expect("a writable folder");
    let (told, code) = run_with_scenario_file(root, "ci a.scenario --regressions empty");
    assert!(code == Some(64) && told.contains("it has none"), "{told}");
}

#[test]
fn reports_state_that_nothing_was_tested() {
    let folder = tempfile::tempdir().expect("a folder");
    let (told, code) = run_with_scenario_file(folder.path(), "ci a.scenario --shard 2/2 --for 1ms");
    assert!(code == Some(5) && told.contains("shard 2/2 has nothing to do"), "{told}");
    assert!(!read_file(folder.path(), "report/scenarios.xml").contains("<testcase"));
    for file in ["report/summary.md", "report/stories.xml"] {
        assert!(read_file(folder.path(), file).contains("nothing was tested"), "{file}");
    }
}

#[test]
fn report_path_cannot_overwrite_a_scenario_file() {
    let folder = tempfile::tempdir().expect("a folder");
    for option in ["--html", "--junit", "--trace"] {
        let line = format!("run {option} a.scenario walk-1-3-5-3-1");
        let (told, code) = run_with_scenario_file(folder.path(), &line);
        assert!(code == Some(64) && told.contains("would be overwritten"), "{told}");
        assert_eq!(read_file(folder.path(), "a.scenario"), WAIT_ONLY_SCENARIO);
    }
}

/// CLI arguments that plant an operator bug that fails every scenario as soon as its cluster starts.
const FAST_FAILING_BUG_ARGS: &str = "--planted claim-of-a-member";

/// Runs the `scenarios` command `line` in `folder`. Returns standard output and the exit code.
fn run_scenarios(folder: &Path, line: &str) -> (String, Option<i32>) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_scenarios"));
    command.args(line.split(' ')).env_remove("GITHUB_STEP_SUMMARY").current_dir(folder);
    let output = command.output().expect("the program runs");
    (String::from_utf8_lossy(&output.stdout).into_owned(), output.status.code())
}

fn parse_json(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_else(|error| panic!("{error}: {text}"))
}

fn write_file(folder: &Path, file: &str, text: &str) {
    let path = folder.join(file);
    fs::create_dir_all(path.parent().expect("a parent")).expect("created");
    fs::write(path, text).expect("written");
}

const CREATE_CLUSTER_SCENARIO: &str =
    "cluster demo: size 3, version 3.5.21\nstep \"a\"\n  create the cluster\n";

#[test]
fn merge_reports_a_bug_that_hit_every_shard_once_and_shrinks_one_scenario() {
    let root = tempfile::tempdir().expect("a folder");
    let root = root.path();
    for shard in 1..=2 {
        let options =
            format!("--seeds 2 --shard {shard}/2 --keep-going --no-shrink {FAST_FAILING_BUG_ARGS}");
        assert_eq!(run_scenarios(root, &format!("fuzz {options} --out shards/{shard}")).1, Some(1));
    }
    let (text, code) = run_scenarios(root, "merge shards --shrink-for 2s");
    assert_eq!((text.matches("reproduce:").count(), code), (1, Some(1)), "{text}");
    assert!(
        text.ends_with("2 of 2 runs failed (1 distinct cause), 2 of 2 shards merged\n"),
        "{text}"
    );
    let report = parse_json(&read_file(root, "merged/report.json"));
    assert_eq!(report["causes"][0]["seeds"], json!([1, 2]));
    let failed = report["failed"].as_array().expect("a list");
    assert_eq!(failed.iter().filter(|found| found["tried"] != 0).count(), 1);
    let begun = |coverage: &Value| coverage["bootstrap the cluster"].as_u64().expect("reached");
    let of_shard = |shard| {
        let result =
            parse_json(&read_file(root, &format!("shards/{shard}/result-{shard}-of-2.json")));
        begun(&result["tally"]["coverage"]["rules"])
    };
    assert_eq!(begun(&report["coverage"]["rules"]["reached"]), of_shard(1) + of_shard(2));
    assert!(report["cpu_s"].as_f64() > Some(0.0));
    for file in ["summary.md", "junit.xml", "index.html"] {
        assert_eq!(read_file(root, &format!("merged/{file}")).matches("2 seeds: 1, 2").count(), 1);
    }
    let example = report["causes"][0]["example"]["scenario"].as_str().expect("a file");
    let page = read_file(root, &example.replace(".scenario", ".html"));
    assert!(page.contains("during: bootstrap the cluster"), "{page}");

    write_file(
        root,
        example,
        &format!("known to fail: \"bug 7\"\n{CREATE_CLUSTER_SCENARIO}  wait 10s\n"),
    );
    let (text, code) = run_scenarios(root, "merge shards");
    assert!(
        code == Some(0) && text.contains("runs failed unexpectedly, 2 other runs hit a known bug"),
        "{text}"
    );
}

#[test]
fn a_known_cause_does_not_fail_any_shard_and_another_cause_does() {
    let root = tempfile::tempdir().expect("a folder");
    let root = root.path();
    let known = format!("known to fail: \"bug 7\"\n{CREATE_CLUSTER_SCENARIO}  wait 10s\n");
    write_file(root, "found/deleted-claim.scenario", &known);
    let campaign = format!("fuzz --seeds 2 --shard 2/2 --out found --json {FAST_FAILING_BUG_ARGS}");
    let (text, code) = run_scenarios(root, &campaign);
    assert_eq!((&parse_json(&text)["known"][0]["seeds"], code), (&json!([2]), Some(0)), "{text}");
    assert!(!root.join("found/fuzz-2.scenario").exists());

    let other = format!(
        "known to fail: \"bug 8\"\n{CREATE_CLUSTER_SCENARIO}  expect 3 members within 10ms\n"
    );
    write_file(root, "found/deleted-claim.scenario", &other);
    let (text, code) = run_scenarios(root, &format!("{campaign} --no-shrink"));
    assert_eq!((&parse_json(&text)["causes"][0]["seeds"], code), (&json!([2]), Some(1)), "{text}");
}

#[test]
fn a_file_that_is_known_to_fail_and_passes_fails_the_campaign() {
    let root = tempfile::tempdir().expect("a folder");
    write_file(
        root.path(),
        "fuzz-1.scenario",
        &format!("known to fail: \"bug 7\"\n{WAIT_ONLY_SCENARIO}"),
    );
    let (text, code) = run_scenarios(root.path(), "fuzz --seeds 1");
    assert!(code == Some(2) && text.contains("remove that line"), "{text}");
}

#[test]
fn merge_does_not_pass_without_every_shard_or_the_required_coverage() {
    let root = tempfile::tempdir().expect("a folder");
    let root = root.path();
    write_file(root, "shards/fuzz-1.scenario", WAIT_ONLY_SCENARIO);
    assert_eq!(run_scenarios(root, "merge shards").1, Some(64));
    assert_eq!(run_scenarios(root, "fuzz --seeds 1 --shard 1/2 --out shards").1, Some(0));
    let (text, code) = run_scenarios(root, "merge shards");
    assert!(code == Some(3) && text.contains("shard 2/2 is missing"), "{text}");
    assert!(read_file(root, "merged/junit.xml").contains("failures=\"1\""));
    assert_eq!(run_scenarios(root, "fuzz --seeds 1 --shard 2/2 --out shards").1, Some(5));
    assert_eq!(run_scenarios(root, "merge shards").1, Some(0));
    for command in ["merge shards", "fuzz --seeds 1 --out shards"] {
        let (text, code) = run_scenarios(root, &format!("{command} --require-coverage"));
        assert!(code == Some(2) && text.contains("fuzzing never reached"), "{text}");
    }
}

#[test]
fn merge_reports_a_scenario_file_that_failed_in_a_shard_of_ci() {
    let root = tempfile::tempdir().expect("a folder");
    let root = root.path();
    write_file(
        root,
        "b.scenario",
        &format!("{CREATE_CLUSTER_SCENARIO}  expect 3 members within 10ms\n"),
    );
    run_scenarios(root, "ci b.scenario --for 1ms --no-shrink");
    let (text, code) = run_scenarios(root, "merge report");
    assert!(code == Some(2) && text.contains("1 of 1 scenario files failed"), "{text}");
    assert!(read_file(root, "merged/summary.md").contains("**b.scenario, seed 1**: liveness"));
}

#[test]
fn neither_fuzz_nor_merge_replaces_a_file_that_it_did_not_write() {
    let root = tempfile::tempdir().expect("a folder");
    let root = root.path();
    let others = [
        ("shard/fuzz-1.scenario", "<<<<<<< HEAD\n"),
        ("merged/found/fuzz-1.scenario", WAIT_ONLY_SCENARIO),
    ];
    for (file, text) in others {
        write_file(root, file, text);
    }
    let (text, _) = run_scenarios(
        root,
        &format!("fuzz --seeds 1 --keep-going --no-shrink --out shard {FAST_FAILING_BUG_ARGS}"),
    );
    assert!(text.contains("run shard/fuzz-1-2.scenario"), "{text}");
    let (text, code) = run_scenarios(root, "merge shard --shrink-total 1ms");
    assert!(code == Some(1) && text.contains("run merged/found/fuzz-1-2.scenario"), "{text}");
    assert!(text.contains("the time limit --shrink-total ran out"), "{text}");
    assert!(read_file(root, "merged/index.html").contains("found/fuzz-1-2.html"));
    assert!(read_file(root, "merged/found/fuzz-1-2.html").contains("fuzz-1-2.scenario"));
    for (file, text) in others {
        assert_eq!(read_file(root, file), text);
    }
}

#[test]
fn merge_writes_its_reports_before_it_shrinks() {
    let root = tempfile::tempdir().expect("a folder");
    let root = root.path();
    run_scenarios(
        root,
        &format!("fuzz --seeds 1 --keep-going --no-shrink --out shard {FAST_FAILING_BUG_ARGS}"),
    );
    let mut command = Command::new(env!("CARGO_BIN_EXE_scenarios"));
    command.args(["merge", "shard"]).env_remove("GITHUB_STEP_SUMMARY").current_dir(root);
    let mut merge =
        command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().expect("it starts");
    let mut lines = stderr_lines(&mut merge);
    let is_shrinking = lines.any(|line| line.contains("shrinking for at most"));
    let reports = ["summary.md", "index.html", "junit.xml", "report.json"]
        .map(|file| fs::read_to_string(root.join("merged").join(file)).unwrap_or_default());
    send_signal(&merge, "TERM");
    assert_eq!((is_shrinking, merge.wait().expect("it ends").code()), (true, Some(1)));
    assert!(reports.iter().all(|report| report.contains("fuzz-1.scenario")), "{reports:?}");
}

#[test]
fn fuzz_writes_a_result_only_with_out_or_shard() {
    for (option, is_written) in [("", false), (" --out .", true), (" --shard 1/1", true)] {
        let root = tempfile::tempdir().expect("a folder");
        write_file(root.path(), "fuzz-1.scenario", WAIT_ONLY_SCENARIO);
        assert_eq!(run_scenarios(root.path(), &format!("fuzz --seeds 1{option}")).1, Some(0));
        assert_eq!(root.path().join("result-1-of-1.json").exists(), is_written, "{option}");
    }
}

#[test]
fn ci_passes_the_generator_to_its_campaign() {
    let root = tempfile::tempdir().expect("a folder");
    run_with_scenario_file(root.path(), "ci a.scenario --for 1ms --generator scripted");
    assert!(read_file(root.path(), "report/result-1-of-1.json").contains("--generator=scripted"));
}

#[test]
fn run_warns_once_if_a_scenario_has_no_history() {
    let root = tempfile::tempdir().expect("a folder");
    let (stderr, code) =
        run_with_scenario_file(root.path(), "run a.scenario --seeds 2 --history h.jsonl");
    assert_eq!((stderr.matches("`traffic:` line").count(), code), (1, Some(0)), "{stderr}");
}

#[test]
fn the_jobs_fit_on_a_node_with_four_cpus() {
    let objects: Vec<Value> =
        serde_saphyr::from_multiple(include_str!("../campaign/job.yaml")).expect("YAML");
    let millicores = |job: &Value| {
        let cpu = &job["spec"]["template"]["spec"]["containers"][0]["resources"]["requests"]["cpu"];
        let cpu = cpu.as_str().and_then(|it| it.strip_suffix('m')?.parse::<u64>().ok());
        cpu.expect("a request in millicores") * job["spec"]["parallelism"].as_u64().unwrap_or(1)
    };
    let total: u64 = objects.iter().filter(|it| it["kind"] == "Job").map(millicores).sum();
    assert!((1..=3_500).contains(&total), "{total}m leaves no room for system pods");
}

#[test]
fn the_time_limit_skips_no_saved_failure() {
    let folder = tempfile::tempdir().expect("a folder");
    fs::create_dir(folder.path().join("found")).expect("made");
    let scenario =
        "cluster demo: size 1, version 3.5.21\nstep \"a\"\n  create the cluster\n  wait 5s\n";
    for seed in 1..=4 {
        fs::write(folder.path().join(format!("found/fuzz-{seed}.scenario")), scenario)
            .expect("written");
    }
    let output =
        spawn_campaign(folder.path(), &["--for", "1ms"]).wait_with_output().expect("it ends");
    let log = String::from_utf8_lossy(&output.stderr);
    assert_eq!(log.matches("passes now").count(), 4, "{log}");
}
