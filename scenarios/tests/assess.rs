//! `scenarios assess` and `--manifest`, from the command line.

use serde_json::Value;

use crate::program::Folder;

const CLUSTER: &str = "apiVersion: etcd.etcd.io/v1alpha1
kind: EtcdCluster
metadata: {name: prod}
spec:
  version: 3.6.16
";

const DAILY_BACKUP: &str = "  backup:
    schedule: '0 3 * * *'
    store: {s3: {bucket: b, endpoint: 'https://s3.example.com', credentialsSecretRef: {name: s3}}}
";

fn manifest(spec: &str) -> Folder {
    Folder::with(&[("m.yaml", &format!("{CLUSTER}{spec}"))])
}

/// Returns the rows of `failures`, after checking their outcomes.
#[track_caller]
fn assert_outcomes(spec: &str, failures: &[(&str, &str)]) -> Vec<Value> {
    let only: Vec<&str> = failures.iter().map(|it| it.0).collect();
    let args = format!("assess m.yaml --seeds 1 --json --only {}", only.join(","));
    let document = manifest(spec).run(&args).expect(0, &[]).json();
    let rows = document["results"].as_array().expect("rows").clone();
    let text = |row: &Value, key: &str| row[key].as_str().unwrap_or_default().to_owned();
    let found: Vec<_> = rows.iter().map(|it| [text(it, "failure"), text(it, "outcome")]).collect();
    assert_eq!(found, Vec::from_iter(failures.iter().map(|it| [it.0, it.1])), "{document:#}");
    rows
}

#[test]
fn one_member_is_down_with_its_pod_and_lost_with_its_volume() {
    let expected =
        [("pod-loss", "outage"), ("volume-loss", "data-loss"), ("slow-disk", "survives")];
    let rows = assert_outcomes("  size: 1\n", &expected);
    assert_eq!(rows[0]["improvement"]["change"], "set spec.size to 3");
    assert_eq!(rows[0]["improvement"]["outcome"], "survives");
    assert_eq!(rows[1]["all_data_lost"], true);
}

#[test]
fn three_members_in_one_zone_are_down_with_that_zone() {
    let spec = "  size: 3\n  podTemplate: {nodeSelector: {topology.kubernetes.io/zone: a}}\n";
    let rows = assert_outcomes(spec, &[("node-drain", "survives"), ("zone-outage", "outage")]);
    assert!(rows[1]["longest_write_outage_s"].as_f64() > Some(420.0));
    assert_eq!(rows[1]["improvement"]["outcome"], "survives");
}

#[test]
fn three_members_without_backups_lose_everything_only_with_all_volumes() {
    let expected = [
        ("volume-loss", "survives"),
        ("quorum-loss", "manual-recovery"),
        ("total-loss", "data-loss"),
        ("upgrade", "survives"),
    ];
    assert_eq!(assert_outcomes("  size: 3\n", &expected)[2]["all_data_lost"], true);
}

#[test]
fn backups_limit_the_writes_that_a_total_loss_takes() {
    let lost = |spec: &str| assert_outcomes(spec, &[("total-loss", "data-loss")]).remove(0);
    let daily = lost(&format!("  size: 3\n{DAILY_BACKUP}"));
    assert!(daily["writes_lost_s"].as_f64() > Some(55.0), "{daily}");
    assert_eq!(daily["backup_interval_s"], 86_400.0);
    let continuous = lost(&format!("  size: 3\n{DAILY_BACKUP}    continuous: {{}}\n"));
    assert!(continuous["writes_lost_s"].as_f64().is_some_and(|it| it < 12.0), "{continuous}");
}

#[test]
fn a_drain_that_a_disruption_budget_blocks_needs_a_person() {
    let budget = "{apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: b}, \
                  spec: {maxUnavailable: 0, selector: {}}}";
    let spec = format!("  size: 3\n---\n{budget}\n");
    let rows = assert_outcomes(&spec, &[("node-drain", "manual-recovery")]);
    assert_eq!(rows[0]["improvement"]["outcome"], "survives");
}

#[test]
fn an_unmet_requirement_fails_and_its_saved_scenario_runs() {
    let folder = manifest("  size: 1\n");
    let args = "assess m.yaml --seeds 1 --only pod-loss --require pod-loss";
    let output = folder.run(&format!("{args} --junit j.xml --html r.html --save saved"));
    output.expect(2, &["must survive pod-loss, but the outcome is outage"]);
    assert!(folder.read("j.xml").contains("failures=\"1\""));
    assert!(folder.read("r.html").contains("<svg"));
    folder.run("run saved/pod-loss.scenario").expect(0, &["PASS"]);
}

#[test]
fn reports_name_stand_ins_and_omit_secrets_and_addresses() {
    let secret = "{apiVersion: v1, kind: Secret, metadata: {name: s3}, stringData: {k: hunter2}}";
    let limits =
        "  resources: {limits: {memory: 8Mi}}\n  commonMetadata: {annotations: {a: hunter2}}\n";
    let folder = manifest(&format!("  size: 1\n{limits}{DAILY_BACKUP}---\n{secret}\n"));
    let output = folder.run("assess m.yaml --seeds 1 --only slow-disk --html r.html --save .");
    output.expect(0, &["stand-in: a simulated S3 bucket", "not modelled: spec.resources.limits"]);
    for text in [output.text, folder.read("r.html"), folder.read("slow-disk.scenario")] {
        assert!(!text.contains("hunter2") && !text.contains("s3.example.com"), "{text}");
    }
}

#[test]
fn every_command_rejects_an_invalid_manifest_with_the_operators_message() {
    let folder = manifest("  storage: {sise: 8Gi}\n");
    folder.run("assess m.yaml").expect(64, &["did you mean"]);
    for command in ["run node-off", "fuzz --seeds 1", "soak --hours 1", "sweep node-off", "ci"] {
        folder.run(&format!("{command} --manifest m.yaml")).expect(64, &["did you mean"]);
    }
}

#[test]
fn a_scenario_tests_the_manifest_or_is_skipped_by_name() {
    let folder = manifest("  size: 5\n");
    let output = folder.run("run upgrade-minor only-member-is-restarted --manifest m.yaml");
    output.expect(0, &["upgrade-minor", "starting from etcd", "prod-4"]);
}

#[test]
fn generated_scenarios_test_the_manifest() {
    let folder = manifest("  size: 1\n");
    folder.run("fuzz --seeds 2 --manifest m.yaml").expect(0, &["0 of 2 runs failed"]);
}
