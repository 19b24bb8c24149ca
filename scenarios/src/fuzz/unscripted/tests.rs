//! Tests of the unscripted generator.

use std::{collections::BTreeSet, sync::LazyLock};

use super::*;
use crate::{
    inputs::{Validity, document},
    scenario::{
        Deed,
        actions::generic::{CREATE_WITH, PATCH},
        parse,
    },
};

static SCENARIOS: LazyLock<Vec<Scenario>> =
    LazyLock::new(|| (1..=1_500).map(|seed| scenario(seed, &Fault::kinds())).collect());

fn deeds(scenario: &Scenario) -> impl Iterator<Item = &Deed> {
    scenario.steps.iter().flat_map(|step| &step.instructions).filter_map(|line| match line {
        Instruction::Do(Action::User(deed)) => Some(deed),
        _ => None,
    })
}

#[test]
fn every_line_in_the_table_is_a_sentence() {
    let actions = TABLE.actions.iter().flat_map(|it| &it.lines);
    let prefixes = TABLE.prefixes.iter().flat_map(|it| &it.lines);
    for line in actions.chain(prefixes).chain(TABLE.prerequisites.values().flatten()) {
        assert!(instruction(line).is_some(), "{line}");
    }
}

#[test]
fn every_seed_gives_a_fair_scenario_that_parses_back() {
    for (made, seed) in SCENARIOS.iter().zip(1..).take(150) {
        assert_eq!(parse(&made.to_string()).as_ref(), Ok(made), "seed {seed}:\n{made}");
        assert_eq!(check(made), Ok(()), "seed {seed}:\n{made}");
        assert_eq!(made, &scenario(seed, &Fault::kinds()));
    }
}

#[test]
fn every_row_of_the_table_is_generated() {
    let mut missing: BTreeSet<&str> =
        TABLE.fields.keys().chain(TABLE.annotations.keys()).map(String::as_str).collect();
    for deed in SCENARIOS.iter().flat_map(deeds) {
        missing.retain(|name| {
            *name != deed.key() && document::get(deed.yaml().value(), name).is_none()
        });
    }
    assert_eq!(missing, BTreeSet::new());
}

/// The oracle for rejected specs skips any spec whose validity the input table cannot decide.
#[test]
fn the_table_knows_every_generated_spec() {
    for made in SCENARIOS.iter().take(300) {
        let mut spec = made.cluster.spec();
        for deed in deeds(made).filter(|it| it.is(&CREATE_WITH) || it.is(&PATCH)) {
            if deed.is(&CREATE_WITH) {
                spec = made.cluster.spec();
            }
            json_patch::merge(&mut spec, deed.yaml().value());
            assert_ne!(TABLE.validity(&spec), Validity::Unknown, "{spec}\n{made}");
        }
    }
}

#[test]
fn a_scenario_that_no_operator_could_pass_is_unfair() {
    let judge = |lines: &str| {
        let heading =
            "unscripted\ncluster demo: size 3, version 3.5.21\nthe quota follows the volumes";
        let text = format!(
            "{heading}\nstep \"a\"\ncreate the cluster\n{lines}\nexpect the cluster recovers within 5m"
        );
        check(&parse(&text).expect("a scenario"))
    };
    let follows = "follow urgent advice after 1s";
    assert_eq!(judge(&format!("kill the leader\nheal everything\n{follows}")), Ok(()));
    assert!(judge("wait 1s").is_err(), "the user ignores the advice");
    for obstacle in [
        "cut off the leader for 1h",
        "set the annotation etcd.etcd.io/paused to \"true\"",
        "patch the spec with {size: 0}",
        "patch the spec with {version: latest}",
        "patch the spec with {podTemplate: {priorityClassName: databases}}",
    ] {
        assert!(judge(&format!("{obstacle}\n{follows}")).is_err(), "{obstacle}");
    }
}
