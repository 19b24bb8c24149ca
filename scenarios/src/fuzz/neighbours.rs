//! Makes a few generated scenarios also create faulty EtcdClusters (*neighbours*) in another namespace.
//!
//! Invariant: this module uses its own RNG stream, so it does not affect the rest of a seed's scenario.

use chaos::targeting::FaultDamageKind;
use operator::cluster::identity::ALLOW_JOIN_ANNOTATION;
use rand::{RngExt, rngs::SmallRng, seq::IndexedRandom};
use simulator::determinism::Seed;

use crate::{
    inputs::INPUT_TABLE,
    scenario::{
        Action, Instruction, Scenario,
        actions::{
            EffectOnClusterData,
            generic::ANNOTATE_CLUSTER,
            neighbours::{
                ATTEMPT_JOIN_FROM_OTHER_NAMESPACE, CREATE_CLUSTERS_WITH_HANGING_JOIN,
                CREATE_INVALID_NEIGHBOUR_CLUSTERS, CREATE_NEIGHBOUR_WITH_NESTED_SPEC,
            },
        },
        slot::SlotValue,
    },
};

const FAULTY_NEIGHBOUR_CLUSTERS_PROBABILITY: f64 = 0.05;

/// How many extra EtcdClusters a scenario creates that try to join an unresponsive etcd endpoint. The count is low, and
/// their specs are small, because each cluster costs CPU time for the whole run.
const CLUSTERS_WITH_HANGING_JOIN_COUNT: u32 = 2;

/// Occasionally extends the scenario's first step to create faulty EtcdClusters (*neighbours*) in another namespace.
pub(super) fn maybe_add_other_tenant_clusters(mut scenario: Scenario, seed: Seed) -> Scenario {
    let mut random = seed.stream("neighbours");
    // An older CRD would prune the fields that keep the neighbours from starting members.
    if !random.random_bool(FAULTY_NEIGHBOUR_CLUSTERS_PROBABILITY)
        || scenario.has_fault_with_damage(FaultDamageKind::Schema)
    {
        return scenario;
    }
    let lines = match random.random_range(0..4) {
        0 => vec![CREATE_INVALID_NEIGHBOUR_CLUSTERS.to_instruction()],
        1 => vec![CREATE_NEIGHBOUR_WITH_NESTED_SPEC.to_instruction()],
        // The members of a deleted cluster have no EtcdCluster that could withhold its consent.
        2 if !scenario.instructions().any(deletes_cluster) => {
            instructions_for_join_attempt(scenario.unscripted, &mut random)
        }
        _ => {
            vec![CREATE_CLUSTERS_WITH_HANGING_JOIN.with_number(CLUSTERS_WITH_HANGING_JOIN_COUNT)]
        }
    };
    if let Some(first) = scenario.steps.first_mut() {
        first.instructions.extend(lines);
    }
    scenario
}

/// Returns instructions that make an EtcdCluster from another namespace try to join the cluster under test. If
/// `is_unscripted` is true, the instructions sometimes begin by annotating the cluster under test to allow joins.
fn instructions_for_join_attempt(is_unscripted: bool, random: &mut SmallRng) -> Vec<Instruction> {
    let row = INPUT_TABLE.annotations.get(ALLOW_JOIN_ANNOTATION);
    let row = row.filter(|row| is_unscripted && random.random_bool(row.odds));
    let consent = row.and_then(|row| row.valid.choose(random)).map(|value| {
        let key = SlotValue::Text(ALLOW_JOIN_ANNOTATION.to_owned());
        ANNOTATE_CLUSTER.to_instruction_with_args([key, SlotValue::Quoted(value.clone())])
    });
    consent.into_iter().chain([ATTEMPT_JOIN_FROM_OTHER_NAMESPACE.to_instruction()]).collect()
}

fn deletes_cluster(line: &Instruction) -> bool {
    matches!(line, Instruction::Do(Action::User(it)) if it.row.data == EffectOnClusterData::Deleted)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::parse;

    #[test]
    fn a_few_seeds_get_neighbours_of_every_cheap_kind() {
        let text =
            "unscripted\ncluster demo: size 1, version 3.6.16\nstep \"a\"\ncreate the cluster\n";
        let plain = parse(text).expect("a scenario");
        let all = (0..2_000).map(|seed| maybe_add_other_tenant_clusters(plain.clone(), Seed(seed)));
        let changed: Vec<Scenario> = all.filter(|it| *it != plain).collect();
        assert!((60..140).contains(&changed.len()), "{}", changed.len());
        for scenario in &changed {
            assert_eq!(parse(&scenario.to_string()).as_ref(), Ok(scenario));
        }
        for word in ["broken", "nested", "hanging", "joins", ALLOW_JOIN_ANNOTATION] {
            assert!(changed.iter().any(|it| it.to_string().contains(word)), "{word}");
        }
    }
}
