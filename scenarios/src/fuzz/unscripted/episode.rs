//! Generates an unscripted episode of a soak run: random operations on a cluster that exists already.
//!
//! Invariant: the episode destroys no data, and ends with the spec that it began with. The scripted episodes that
//! follow can therefore ignore it.

use chaos::{faults::Fault, json_path};
use rand::RngExt;
use serde_json::json;
use simulator::determinism::Seed;

use super::{UnscriptedGenerator, spec::SpecGenerator};
use crate::scenario::{
    Action, Cluster, Instruction, KubernetesSetup, Span, Step,
    actions::{
        cluster::CREATE,
        generic::{FOLLOW_URGENT_STATUS_ADVICE, IGNORE_STATUS_ADVICE},
    },
};

/// The parts of the spec that an episode may edit. No scripted episode sets them, except for `size`.
const REVERSIBLE_FIELDS: [&str; 8] = [
    "size",
    "clientService",
    "defragmentation",
    "maintenance",
    "networkPolicy",
    "options",
    "podTemplate",
    "tls",
];

/// Fields in those parts that need other objects, or that may not fit the data of earlier episodes.
const EXCLUDED_FIELDS: [&str; 4] = [
    "options.quotaBackendBytes",
    "podTemplate.priorityClassName",
    "tls.issuerRef",
    "tls.secretRef",
];

fn is_reversible(path: &str) -> bool {
    let is_within = |parent: &&str| json_path::is_within(path, parent);
    REVERSIBLE_FIELDS.iter().any(is_within) && !EXCLUDED_FIELDS.iter().any(is_within)
}

pub(in crate::fuzz) fn generate_episode(seed: Seed, kinds: &[Fault], cluster: &Cluster) -> Step {
    let mut kinds = kinds.to_vec();
    kinds.retain(|it| !it.definition().destroys_data && it.definition().damage.is_none());
    if cluster.spec.is_some() {
        return generate_overlapping_faults(seed, &kinds);
    }
    let mut generator = generator_for_existing_cluster(seed, &kinds);
    let original = generator.spec.valid_spec().clone();
    generator.push_random_operations();
    generator.push_recovery_phase();
    generator.push_convergence_expectation();
    for key in generator.annotations.clone() {
        generator.try_push_annotation_removal(key);
    }
    let mut undo = json_path::diff(generator.spec.valid_spec(), &original);
    undo["size"] = json!(cluster.size);
    generator.try_push_patch(Some(undo.into()));
    generator.push_convergence_expectation();
    generator.push_if_valid(IGNORE_STATUS_ADVICE.to_instruction());
    Step { title: "overlapping operations".to_owned(), instructions: generator.lines }
}

/// Generates a step of overlapping faults that leaves the spec alone.
pub(in crate::fuzz) fn generate_overlapping_faults(seed: Seed, kinds: &[Fault]) -> Step {
    let mut generator = generator_for_existing_cluster(seed, kinds);
    for _ in 0..generator.random.random_range(3..=8) {
        let fault = generator.swarm.draw_unscripted_fault();
        if fault.is_some_and(|fault| generator.try_push_fault(fault)) {
            generator.push_random_wait();
        }
    }
    generator.push_wait_instruction(1_000);
    generator.push_if_valid(Instruction::Do(Action::Heal));
    generator.push_if_valid(FOLLOW_URGENT_STATUS_ADVICE.with_duration(Span::SECOND));
    generator.push_recovery_expectation();
    generator.push_convergence_expectation();
    generator.push_if_valid(IGNORE_STATUS_ADVICE.to_instruction());
    Step { title: "overlapping faults".to_owned(), instructions: generator.lines }
}

fn generator_for_existing_cluster(seed: Seed, kinds: &[Fault]) -> UnscriptedGenerator {
    let spec = SpecGenerator::for_existing_cluster(&mut seed.stream("spec"), is_reversible);
    let mut generator = UnscriptedGenerator {
        is_episode: true,
        ..UnscriptedGenerator::with_spec(seed, kinds, &KubernetesSetup::default(), spec, None)
    };
    // The state learns that the cluster exists. The episode itself does not create it.
    generator.push_if_valid(CREATE.to_instruction());
    generator.lines.clear();
    generator.try_push_reaction_to_status_advice();
    generator
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::{Scenario, actions::generic::PATCH_SPEC, parse};

    #[test]
    fn an_episode_is_valid_and_restores_the_spec() {
        let text = "unscripted\ncluster demo: size 4, version 3.5.23\nthe quota follows the volumes\n\
                    traffic: 1 puts and 1 reads per second over 8 keys\nstep \"create\"\ncreate the cluster";
        let created = parse(text).expect("a scenario");
        let original = created.cluster.to_etcd_cluster_spec();
        let mut edits = 0;
        for seed in 0..200 {
            let step = generate_episode(Seed(seed), &Fault::one_of_each_kind(), &created.cluster);
            let mut spec = original.clone();
            let actions = step.instructions.iter().filter_map(Instruction::user_action);
            for patch in actions.filter(|it| it.matches_definition(&PATCH_SPEC)) {
                json_patch::merge(&mut spec, patch.yaml_argument().value());
                edits += u32::from(spec != original);
            }
            assert!(step.is_unscripted());
            let made = Scenario { steps: vec![created.steps[0].clone(), step], ..created.clone() };
            assert_eq!(spec, original, "{made}");
            assert_eq!(parse(&made.to_string()).as_ref(), Ok(&made), "{made}");
        }
        assert!(edits > 200, "{edits}");
    }
}
