//! Tests operators that run as separate processes: this project's operator, and a deliberately unsafe one in
//! `careless/` with its own CRD.
//!
//! These tests run in real time. They print a notice and skip if the current user cannot create Linux namespaces.

#![cfg(target_os = "linux")]
#![expect(clippy::unwrap_used, reason = "a panic is how a test fails")]

use std::{fs, path::Path, process::Command};

use tempfile::TempDir;

const SCENARIOS: &str = env!("CARGO_BIN_EXE_scenarios");
const CARELESS: [&str; 4] = ["--operator", "./operator", "--adapter", "adapter.yaml"];
const RUNS: &str = "expect 1 member within 60s\nexpect every acknowledged write is readable";

/// A temporary directory with the deliberately unsafe test operator and a `story.scenario` file.
struct Checkout(TempDir);

impl Checkout {
    fn with(story: &str) -> Self {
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
    fn expect(&self, words: &[&[&str]], code: i32, says: &[&str]) -> bool {
        let ran =
            Command::new(SCENARIOS).args(words.concat()).current_dir(&self.0).output().unwrap();
        let said = String::from_utf8([ran.stdout, ran.stderr].concat()).unwrap();
        if ["does not let this user make one", "failed to run busybox"]
            .iter()
            .any(|it| said.contains(it))
        {
            println!("skipped: {said}");
            return false;
        }
        assert_eq!(ran.status.code(), Some(code), "{said}");
        says.iter().for_each(|words| assert!(said.contains(words), "no `{words}` in {said}"));
        true
    }

    fn run(&self, (operator, adapter): (&str, &str), code: i32, says: &[&str]) {
        self.expect(
            &[&["run", "story.scenario", "--operator", operator, "--adapter", adapter]],
            code,
            says,
        );
    }
}

#[test]
fn ours_as_a_program_dies_at_a_call_and_goes_on() {
    let program = Path::new(SCENARIOS).with_file_name("operator");
    assert!(program.is_file(), "run the tests with --workspace, which builds the operator");
    let story =
        "kill the operator after its next MemberAdd\nscale to 2\nexpect 2 members within 2m";
    let checkout = Checkout::with(&format!("{RUNS}\n{story}"));
    let command = format!("echo >>lives; '{}' run", program.display());
    let words = ["run", "story.scenario", "--adapter", "ours", "--json", "--operator", &command];
    if checkout.expect(&[&words], 0, &["\"MemberPromote\"", "--world serve"]) {
        assert_eq!(fs::read(checkout.0.path().join("lives")).unwrap(), b"\n\n");
    }
}

#[test]
fn a_card_tells_of_lost_data_and_of_a_status_that_is_untrue() {
    let checkout = Checkout::with(&format!("{RUNS}\nscale to 3\nwait 10s"));
    let card = ["card", "story.scenario", "upgrade-minor", "--html", "card.html"];
    let says = [
        "lost or put at risk in 1 of 1 runs",
        "untrue for too long in 1 of 1 runs",
        "not offered: upgrade to",
        "deletes by name",
    ];
    if checkout.expect(&[&card, &CARELESS], 1, &says) {
        let page = fs::read_to_string(checkout.0.path().join("card.html")).unwrap();
        assert!(page.contains("careless &lt;1&gt;") && page.contains("card-runs/0-story.html"));
        assert!(checkout.0.path().join("card-runs/0-story.html").is_file());
    }
}

#[test]
fn a_volume_that_goes_with_its_whole_collection_is_seen_to_go() {
    let checkout = Checkout::with(&format!("{RUNS}\nscale to 3\nwait 10s"));
    let operator = "CLAIMS='?fieldSelector=metadata.name=disk' ./operator";
    checkout.run((operator, "adapter.yaml"), 1, &["DELETE persistentvolumeclaims disk"]);
}

#[test]
fn an_end_that_no_fault_caused_is_a_crash_with_last_words() {
    let story =
        format!("{RUNS}\ndelete the pod of member 0\nscale to 5\nexpect 5 members within 60s");
    let says = ["ended with code 7", "operator: five are too many"];
    Checkout::with(&story).run(("./operator", "adapter.yaml"), 3, &says);
    Checkout::with(RUNS).run(("./missing", "adapter.yaml"), 3, &["code 127", "./missing"]);
}

#[test]
fn what_the_world_lacks_is_told() {
    let operator = r#"./operator '"hostNetwork": true,'"#;
    let says = ["the world's fault: not modelled: hostNetwork"];
    Checkout::with("expect 1 member within 10s").run((operator, "adapter.yaml"), 2, &says);
}

#[test]
fn etcd_reads_what_a_script_before_it_wrote() {
    let checkout = Checkout::with(RUNS);
    checkout.edit_adapter("pods:", "images: {busybox: busybox}\npods:");
    let script = "for it in listen advertise; do echo $it-client-urls: http://0.0.0.0:2379; done >/config/etcd";
    let init = serde_json::json!([{
        "name": "init", "image": "busybox:1.35", "command": ["sh", "-c", script],
        "volumeMounts": [{"name": "config", "mountPath": "/config"}],
    }]);
    let operator =
        format!(r#"FLAGS='"--config-file=/config/etcd",' ./operator '"initContainers": {init},'"#);
    checkout.run((&operator, "adapter.yaml"), 0, &["read back, 0 lost"]);
}

#[test]
fn an_expression_that_never_says_anything_is_named() {
    let checkout = Checkout::with("");
    checkout.edit_adapter("read: {", "read: {available: object.status.serves, ");
    let says = ["read.version     3.5.21", "read.available   NEVER", "serves"];
    checkout.expect(&[&["adapter", "adapter.yaml", "--operator", "./operator"]], 2, &says);
}

#[test]
fn mistakes_are_told_before_anything_runs() {
    let (checkout, run) = (Checkout::with(RUNS), ["run", "story.scenario"]);
    checkout.expect(&[&run, &CARELESS[2..]], 64, &["wants the command"]);
    checkout.expect(&[&run, &CARELESS[..2]], 64, &["goes with --adapter"]);
    checkout.expect(&[&run, &CARELESS, &["--world", "sim"]], 64, &["virtual time"]);
    checkout.expect(&[&["run", "backed-up-while-one-is-cut-off"], &CARELESS], 64, &["not offered"]);
    checkout.run(("./operator", "etcd-io"), 64, &["run from the operator's checkout"]);
    checkout.edit_adapter("pods:", "cannot: [upgarde]\npods:");
    checkout.expect(&[&run, &CARELESS], 64, &["`upgarde`"]);
}

#[test]
fn a_field_or_kind_that_the_operator_lacks_is_named() {
    let checkout = Checkout::with(RUNS);
    checkout.edit_adapter("size: {spec: {copies", "size: {spec: {copeis");
    checkout.run(
        ("./operator", "adapter.yaml"),
        3,
        &["`change.size` of the adapter", "spec.copeis"],
    );
    checkout.edit_adapter("org/v1", "org/v2");
    checkout.run(("./operator", "adapter.yaml"), 64, &["`install` has Store of example.org/v1"]);
}
