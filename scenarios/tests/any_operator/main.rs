//! Tests operators that run as separate processes: this project's operator, and a deliberately unsafe one in
//! `careless/` with its own CRD.
//!
//! They print a notice and skip if the current user cannot create Linux namespaces.

#![cfg(target_os = "linux")]
#![expect(clippy::unwrap_used, reason = "a panic is how a test fails")]

use std::{
    fs,
    path::Path,
    process::Command,
    time::{Duration, UNIX_EPOCH},
};

use tempfile::TempDir;

const SCENARIOS_BINARY: &str = env!("CARGO_BIN_EXE_scenarios");
const CARELESS_OPERATOR_ARGS: [&str; 4] = ["--operator", "./operator", "--adapter", "adapter.yaml"];
const HEALTHY_CLUSTER_STEPS: &str =
    "expect 1 member within 60s\nexpect every acknowledged write is readable";

/// A temporary directory with the deliberately unsafe test operator and a `story.scenario` file.
struct Checkout(TempDir);

impl Checkout {
    fn with_steps(story: &str) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/any_operator/careless");
        for file in ["adapter.yaml", "crd.yaml"] {
            fs::copy(source.join(file), folder.path().join(file)).unwrap();
        }
        std::os::unix::fs::symlink(source.join("operator"), folder.path().join("operator"))
            .unwrap();
        let head = "cluster demo: size 1, version 3.5.21\ntraffic: 5 puts and 5 reads per second over 5 keys";
        let text = format!("{head}\nstep \"all\"\ncreate the cluster\n{story}\n");
        fs::write(folder.path().join("story.scenario"), text).unwrap();
        Self(folder)
    }

    fn edit_adapter(&self, from: &str, to: &str) {
        let path = self.0.path().join("adapter.yaml");
        fs::write(&path, fs::read_to_string(&path).unwrap().replace(from, to)).unwrap();
    }

    /// Runs `scenarios` and asserts its exit code and output. Returns `false` if the test was skipped because
    /// namespaces or busybox are unavailable.
    fn assert_command(&self, words: &[&[&str]], code: i32, says: &[&str]) -> bool {
        let ran = Command::new(SCENARIOS_BINARY)
            .args(words.concat())
            .current_dir(&self.0)
            .output()
            .unwrap();
        let said = String::from_utf8([ran.stdout, ran.stderr].concat()).unwrap();
        if ["this user is not allowed to create one", "failed to run busybox"]
            .iter()
            .any(|it| said.contains(it))
        {
            crate::skipped::report_skipped(said);
            return false;
        }
        assert_eq!(ran.status.code(), Some(code), "{said}");
        says.iter().for_each(|words| assert!(said.contains(words), "no `{words}` in {said}"));
        true
    }

    fn assert_run(&self, (operator, adapter): (&str, &str), code: i32, says: &[&str]) {
        self.assert_command(
            &[&["run", "story.scenario", "--operator", operator, "--adapter", adapter]],
            code,
            says,
        );
    }
}

#[test]
fn operator_process_recovers_after_being_killed_at_a_call() {
    let program = Path::new(SCENARIOS_BINARY).with_file_name("operator");
    assert!(program.is_file(), "run the tests with --workspace, which builds the operator");
    let story =
        "kill the operator after its next MemberAdd\nscale to 2\nexpect 2 members within 2m";
    let checkout = Checkout::with_steps(&format!("{HEALTHY_CLUSTER_STEPS}\n{story}"));
    let command = format!("echo >>lives; '{}' run", program.display());
    let words = ["run", "story.scenario", "--adapter", "ours", "--json", "--operator", &command];
    if checkout.assert_command(&[&words], 0, &["\"MemberPromote\"", "--world serve"]) {
        assert_eq!(fs::read(checkout.0.path().join("lives")).unwrap(), b"\n\n");
    }
}

#[test]
fn score_card_reports_data_loss_and_incorrect_status() {
    let checkout = Checkout::with_steps(&format!("{HEALTHY_CLUSTER_STEPS}\nscale to 3\nwait 10s"));
    let card = ["card", "story.scenario", "upgrade-minor", "--html", "card.html"];
    let says = [
        "lost or put at risk in 1 of 1 runs",
        "inaccurate for too long in 1 of 1 runs",
        "does not support `upgrade to",
        "deletes objects without a UID precondition",
    ];
    if checkout.assert_command(&[&card, &CARELESS_OPERATOR_ARGS], 1, &says) {
        let page = fs::read_to_string(checkout.0.path().join("card.html")).unwrap();
        assert!(page.contains("careless &lt;1&gt;") && page.contains("card-runs/0-story.html"));
        assert!(checkout.0.path().join("card-runs/0-story.html").is_file());
    }
}

#[test]
fn pvc_deleted_by_delete_collection_is_detected() {
    let checkout = Checkout::with_steps(&format!("{HEALTHY_CLUSTER_STEPS}\nscale to 3\nwait 10s"));
    let operator = "CLAIMS='?fieldSelector=metadata.name=disk' ./operator";
    checkout.assert_run((operator, "adapter.yaml"), 1, &["DELETE persistentvolumeclaims disk"]);
}

#[test]
fn unexpected_exit_is_reported_as_a_crash_with_its_output() {
    let story = format!(
        "{HEALTHY_CLUSTER_STEPS}\ndelete the pod of member 0\nscale to 5\nexpect 5 members within 60s"
    );
    let says = ["exited with code 7", "operator: five are too many"];
    Checkout::with_steps(&story).assert_run(("./operator", "adapter.yaml"), 3, &says);
    Checkout::with_steps(HEALTHY_CLUSTER_STEPS).assert_run(
        ("./missing", "adapter.yaml"),
        3,
        &["code 127", "./missing"],
    );
}

#[test]
fn unmodelled_kubernetes_feature_is_reported() {
    let operator = r#"./operator '"hostNetwork": true,'"#;
    let says = ["The error was `not modelled: hostNetwork"];
    Checkout::with_steps("expect 1 member within 10s").assert_run(
        (operator, "adapter.yaml"),
        2,
        &says,
    );
}

#[test]
fn etcd_reads_config_written_by_an_init_container() {
    let checkout = Checkout::with_steps(HEALTHY_CLUSTER_STEPS);
    checkout.edit_adapter("pods:", "images: {busybox: busybox}\npods:");
    let script = "for it in listen advertise; do echo $it-client-urls: http://0.0.0.0:2379; done >/config/etcd";
    let init = serde_json::json!([{
        "name": "init", "image": "busybox:1.35", "command": ["sh", "-c", script],
        "volumeMounts": [{"name": "config", "mountPath": "/config"}],
    }]);
    let operator =
        format!(r#"FLAGS='"--config-file=/config/etcd",' ./operator '"initContainers": {init},'"#);
    checkout.assert_run((&operator, "adapter.yaml"), 0, &["read back, 0 lost"]);
}

#[test]
fn adapter_expression_that_never_has_a_value_is_reported() {
    let checkout = Checkout::with_steps("");
    checkout.edit_adapter("read: {", "read: {available: object.status.serves, ");
    let says = ["read.version     3.5.21", "read.available   FAILS", "serves"];
    checkout.assert_command(&[&["adapter", "adapter.yaml", "--operator", "./operator"]], 2, &says);
}

#[test]
fn usage_errors_are_reported_before_the_run() {
    let (checkout, run) = (Checkout::with_steps(HEALTHY_CLUSTER_STEPS), ["run", "story.scenario"]);
    checkout.assert_command(&[&run, &CARELESS_OPERATOR_ARGS[2..]], 64, &["requires --operator"]);
    checkout.assert_command(
        &[&run, &CARELESS_OPERATOR_ARGS[..2]],
        64,
        &["--operator requires `--world kube` or --adapter"],
    );
    checkout.assert_command(
        &[&run, &CARELESS_OPERATOR_ARGS, &["--world", "sim"]],
        64,
        &["`--world sim` cannot"],
    );
    checkout.assert_command(
        &[&["run", "backed-up-while-one-is-cut-off"], &CARELESS_OPERATOR_ARGS],
        64,
        &["not offered"],
    );
    checkout.assert_run(("./operator", "etcd-io"), 64, &["run from the operator's checkout"]);
    checkout.edit_adapter("pods:", "cannot: [upgarde]\npods:");
    checkout.assert_command(&[&run, &CARELESS_OPERATOR_ARGS], 64, &["`upgarde`"]);
}

#[test]
fn unknown_field_or_kind_in_the_adapter_is_reported() {
    let checkout = Checkout::with_steps(HEALTHY_CLUSTER_STEPS);
    checkout.edit_adapter("size: {spec: {copies", "size: {spec: {copeis");
    checkout.assert_run(
        ("./operator", "adapter.yaml"),
        3,
        &["`change.size` of the adapter", "spec.copeis"],
    );
    checkout.edit_adapter("org/v1", "org/v2");
    checkout.assert_run(
        ("./operator", "adapter.yaml"),
        64,
        &["`install` defines only Store of example.org/v1"],
    );
}

#[test]
fn an_operator_process_gets_the_virtual_clock_unless_real_time_is_asked_for() {
    let program = Path::new(SCENARIOS_BINARY).with_file_name("operator");
    let checkout = Checkout::with_steps(HEALTHY_CLUSTER_STEPS);
    let command = format!("date +%s >began; '{}' run", program.display());
    let words = ["run", "story.scenario", "--adapter", "ours", "--operator", &command];
    for (options, is_virtual) in
        [(&[][..], cfg!(target_arch = "x86_64")), (&["--real-time"], false)]
    {
        if checkout.assert_command(&[&words, options], 0, &[]) {
            let path = checkout.0.path().join("began");
            let began =
                Duration::from_secs(fs::read_to_string(&path).unwrap().trim().parse().unwrap());
            // The virtual clock starts an hour ahead of the one that the kernel has for files.
            let written = fs::metadata(path).unwrap().modified().unwrap();
            assert_eq!(UNIX_EPOCH + began > written + Duration::from_mins(30), is_virtual);
        }
    }
}
