//! A scenario's own invariants and latency goals, the faults with amounts, and the help for finding a sentence.

use std::{env, fs, path::Path};

use crate::program::{Folder, Output};

fn run(header: &str, lines: &str) -> Output {
    let scenario = format!(
        "cluster demo: size 3, version 3.6.16
        traffic: 10 puts and 10 reads per second over 8 keys
        {header}
        step \"create\"
        create the cluster
        expect 3 members
        wait 2s
        step \"test\"
        {lines}"
    );
    Folder::with(&[("a.scenario", &scenario)]).run("run a.scenario")
}

#[test]
fn latency_follows_the_amount_of_a_fault() {
    let faults = [
        "slow down the disk of all members by 200ms",
        "slow down the network of all members by 100ms",
        "drop 40% of the packets of all members",
    ];
    for fault in faults {
        let output =
            run("", &format!("{fault} for 20s\nwait 10s\nexpect p90 write latency below 150ms"));
        output.expect(2, &["p90 write latency"]);
    }
    let lines = "slow down the disk of all members by 20ms for 20s\nwait 10s";
    run("", &format!("{lines}\nexpect p90 write latency below 150ms")).expect(0, &["p99"]);
}

#[test]
fn requests_before_the_cluster_serves_do_not_count() {
    run("", "wait 5s\nfinally\nexpect p100 write latency below 500ms").expect(0, &[]);
}

#[test]
fn a_storage_class_in_the_header_replaces_the_default_by_name_or_by_annotation() {
    let unusable_class = |metadata: &str| {
        let class = "apiVersion: storage.k8s.io/v1, kind: StorageClass, provisioner: example.com/a, \
            volumeBindingMode: WaitForFirstConsumer, \
            allowedTopologies: [{matchLabelExpressions: [{key: rack, values: [none]}]}]";
        run(&format!("apply {{{class}, metadata: {{{metadata}}}}}"), "wait 1s")
    };
    let default = "annotations: {storageclass.kubernetes.io/is-default-class: 'true'}";
    unusable_class("name: other").expect(0, &[]);
    for name in ["standard", "zonal"] {
        unusable_class(&format!("name: {name}, {default}")).expect(2, &["Unschedulable"]);
    }
}

#[test]
fn a_condition_must_hold_for_the_whole_time() {
    run("", "expect available is true for 30s").expect(0, &[]);
    run("", "in 5s: partition all members for 1m\nexpect available is true for 40s").expect(2, &[]);
}

#[test]
fn an_own_invariant_passes_fails_or_is_undecided() {
    let header = "invariant \"all are healthy\": members.all(m, m.healthy) && size(pods) == 3";
    run(header, "wait 5s").expect(0, &[]);
    run(header, "kill the leader\nwait 5s").expect(1, &["all are healthy"]);
    run("invariant \"typo\": cluster.status.redyReplicas == 3", "wait 5s").expect(5, &["typo"]);
    run("invariant \"typo\": pod.all(p, true)", "wait 5s").expect(64, &["pod"]);
    let header = "invariant \"led\": members.filter(m, m.leader)[0].healthy";
    run(header, "partition all members for 1m\nwait 40s").expect(5, &["led"]);
    let loops = format!("{}true{}", "pods.all(p, ".repeat(5), ")".repeat(5));
    run(&format!("invariant \"deep\": {loops}"), "wait 5s").expect(64, &["may nest at most"]);
}

#[test]
fn a_syntax_error_suggests_whole_sentences() {
    let output = run("", "every 15s, 3 times: restart the pod of a follower");
    output.expect(64, &["delete the pod of", "scenarios language"]);
    run("", "there are 5 worker nodes").expect(64, &["before the first step"]);
}

/// `RECORD=1` rewrites the page.
#[test]
fn the_language_reference_is_current() {
    let listing = Folder::with(&[]).run("language").stdout;
    let current = listing.lines().take_while(|it| !it.starts_with("Older wordings"));
    let to_markdown = |line: &str| match line.len() - line.trim_start().len() {
        0 if line.is_empty() => "\n".to_owned(),
        0 => format!("## {line}\n\n"),
        2 => format!("- `{}`: ", line.trim_start()),
        _ => format!("{}\n", line.trim_start()),
    };
    let sentences: String = current.map(to_markdown).collect();
    let page = format!(
        "# Scenario language\n\nThese are the sentences of a [scenario](../harness/scenarios.md). \
         The page is generated from `scenarios language`.\n\n{sentences}"
    );
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/reference/scenario-language.md");
    if env::var_os("RECORD").is_some() {
        fs::write(&path, &page).expect("the page is written");
    }
    assert!(fs::read_to_string(path).is_ok_and(|it| it == page), "run this test with RECORD=1");
}
