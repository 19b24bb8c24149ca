//! Tests of the unscripted generator.

use std::{collections::BTreeSet, sync::LazyLock};

use chaos::json_path;

use super::*;
use crate::{
    inputs::SpecValidity,
    scenario::{
        Oracle, UserAction,
        actions::generic::{CREATE_WITH_SPEC, PATCH_SPEC},
        parse,
    },
};

static SCENARIOS: LazyLock<Vec<Scenario>> = LazyLock::new(|| {
    (1..=1_500).map(|seed| generate_unscripted_scenario(seed, &Fault::one_of_each_kind())).collect()
});

fn user_actions(scenario: &Scenario) -> impl Iterator<Item = &UserAction> {
    scenario.instructions().filter_map(Instruction::user_action)
}

#[test]
fn every_line_in_the_table_parses() {
    let actions = INPUT_TABLE.actions.iter().flat_map(|it| &it.lines);
    let prefixes = INPUT_TABLE.prefixes.iter().flat_map(|it| &it.lines);
    for line in actions.chain(prefixes).chain(INPUT_TABLE.prerequisites.values().flatten()) {
        assert!(parse_instruction(line).is_some(), "{line}");
    }
}

#[test]
fn every_seed_gives_a_fair_scenario_that_parses_back() {
    for (made, seed) in SCENARIOS.iter().zip(1..).take(150) {
        assert_eq!(parse(&made.to_string()).as_ref(), Ok(made), "seed {seed}:\n{made}");
        assert_eq!(check_scenario_is_feasible(made), Ok(()), "seed {seed}:\n{made}");
        assert_eq!(made, &generate_unscripted_scenario(seed, &Fault::one_of_each_kind()));
    }
}

#[test]
fn every_row_of_the_table_is_generated() {
    let names = INPUT_TABLE.fields.keys().chain(INPUT_TABLE.annotations.keys());
    let mut missing: BTreeSet<&str> = names.map(String::as_str).collect();
    for action in SCENARIOS.iter().flat_map(user_actions) {
        missing.retain(|name| {
            *name != action.annotation_key()
                && json_path::get(action.yaml_argument().value(), name).is_none()
        });
    }
    assert_eq!(missing, BTreeSet::new());
}

/// The oracle for rejected specs skips any spec whose validity the input table cannot decide.
#[test]
fn every_generated_spec_has_known_validity() {
    for made in SCENARIOS.iter().take(300) {
        let mut spec = made.cluster.to_etcd_cluster_spec();
        let sets_spec = |it: &&UserAction| {
            it.matches_definition(&CREATE_WITH_SPEC) || it.matches_definition(&PATCH_SPEC)
        };
        for action in user_actions(made).filter(sets_spec) {
            if action.matches_definition(&CREATE_WITH_SPEC) {
                spec = made.cluster.to_etcd_cluster_spec();
            }
            super::fairness::merge_into_spec(&mut spec, action);
            let validity = INPUT_TABLE.validity_of_spec(&spec);
            assert_ne!(validity, SpecValidity::Unknown, "{spec}\n{made}");
        }
    }
}

#[test]
fn a_scenario_that_no_operator_could_pass_is_unfair() {
    let check_lines = |lines: &str| {
        let heading =
            "unscripted\ncluster demo: size 3, version 3.5.21\nthe quota follows the volumes";
        let text = format!(
            "{heading}\nstep \"a\"\ncreate the cluster\n{lines}\nexpect the cluster recovers within 5m"
        );
        check_scenario_is_feasible(&parse(&text).expect("a scenario"))
    };
    let follows = "follow urgent advice after 1s";
    assert_eq!(check_lines(&format!("kill the leader\nheal everything\n{follows}")), Ok(()));
    assert!(check_lines("wait 1s").is_err(), "the user ignores the advice");
    for obstacle in [
        "cut off the leader for 1h",
        "set the annotation etcd.etcd.io/paused to \"true\"",
        "patch the spec with {size: 0}",
        "patch the spec with {version: latest}",
        "patch the spec with {podTemplate: {priorityClassName: databases}}",
    ] {
        assert!(check_lines(&format!("{obstacle}\n{follows}")).is_err(), "{obstacle}");
    }
}

#[test]
fn the_final_backup_has_time_to_wait_for_all_queued_backups() {
    let mut setup = KubernetesSetup::default();
    setup.environment.snapshot_transfer = Some(span_from_secs(90));
    let mut generators =
        (1..100).map(|seed| UnscriptedGenerator::new(Seed(seed), &[], &mut setup.clone()));
    let has_store = |it: &UnscriptedGenerator| {
        it.ending == Ending::Healed && INPUT_TABLE.has_simulated_backup_store(it.spec.valid_spec())
    };
    let mut generator = generators.find(has_store).expect("a spec with a backup store");
    let backup = "apply {apiVersion: etcd.etcd.io/v1alpha1, kind: EtcdBackup, metadata: {name: b}}";
    for line in ["create the cluster"].into_iter().chain([backup; 20]) {
        assert!(generator.try_append_random_instruction(&[line.to_owned()]), "{line}");
    }
    generator.append_convergence_steps();
    let timeout = generator.lines.iter().find_map(|line| match line {
        Instruction::Expect(Expectation::Oracle { oracle: Oracle::BackupSucceeds, within }) => {
            Some(within.duration().as_secs())
        }
        _ => None,
    });
    assert!(timeout >= Some(21 * 90), "{timeout:?}");
}
