//! Checks that a correct operator can pass an unscripted scenario. Shrinking rejects candidates that fail this check.

use std::collections::BTreeSet;

use chaos::targeting::FaultTarget;
use serde_json::Value;

use crate::{
    inputs::{INPUT_TABLE, SpecValidity},
    scenario::{
        Action, Expectation, Instruction, Oracle, Scenario, UserAction,
        actions::{
            EffectOnClusterData,
            generic::{
                self, CREATE_WITH_SPEC, FOLLOW_ALL_STATUS_ADVICE, FOLLOW_URGENT_STATUS_ADVICE,
                IGNORE_STATUS_ADVICE, PATCH_SPEC,
            },
            manual_changes::{REMOVE_POD_QUOTA, SET_POD_QUOTA},
        },
        parse::parse_instruction,
    },
};

pub(in crate::fuzz) fn check_scenario_is_feasible(scenario: &Scenario) -> Result<(), &'static str> {
    let (done, obstacles) = (Vec::new(), BTreeSet::new());
    let mut state = ScenarioFeasibilityChecker { scenario, spec: Value::Null, done, obstacles };
    for line in scenario.instructions() {
        match line {
            Instruction::Do(Action::User(action)) => state.apply_action(action)?,
            // The operator must cope with such a fault while it lasts.
            Instruction::Do(Action::InjectFault(it))
                if it.fault.target() == Some(FaultTarget::Expendable) => {}
            Instruction::Do(Action::InjectFault(_)) => {
                state.obstacles.insert(ObstacleToOperator::Fault);
            }
            Instruction::Do(Action::Heal) => {
                state.obstacles.remove(&ObstacleToOperator::Fault);
            }
            Instruction::Expect(Expectation::Oracle { oracle, .. }) => {
                state.check_oracle_can_be_satisfied(oracle)?
            }
            Instruction::Do(Action::Wait(_)) | Instruction::Expect(_) => {}
        }
        state.done.push(line);
    }
    Ok(())
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum ObstacleToOperator<'a> {
    Fault,
    PodQuota,
    Annotation(&'a str),
}

/// Applies the YAML of a line that creates or patches the cluster. A new cluster without `tls` gets the default.
pub(super) fn merge_into_spec(spec: &mut Value, action: &UserAction) {
    let patch = action.yaml_argument().value();
    json_patch::merge(spec, patch);
    if action.matches_definition(&CREATE_WITH_SPEC) && patch.get("tls").is_some_and(Value::is_null)
    {
        spec["tls"] = serde_json::json!({});
    }
}

struct ScenarioFeasibilityChecker<'a> {
    scenario: &'a Scenario,
    spec: Value,
    done: Vec<&'a Instruction>,
    obstacles: BTreeSet<ObstacleToOperator<'a>>,
}

impl<'a> ScenarioFeasibilityChecker<'a> {
    fn apply_action(&mut self, action: &'a UserAction) -> Result<(), &'static str> {
        if action.row.data == EffectOnClusterData::Created {
            self.spec = self.scenario.cluster.to_etcd_cluster_spec();
            self.obstacles.retain(|it| !matches!(it, ObstacleToOperator::Annotation(_)));
        }
        let blocks = || {
            INPUT_TABLE
                .annotations
                .get(action.annotation_key())
                .is_some_and(|it| it.may_block_progress)
        };
        if action.matches_definition(&CREATE_WITH_SPEC) || action.matches_definition(&PATCH_SPEC) {
            merge_into_spec(&mut self.spec, action);
            return self.check_referenced_objects_exist();
        } else if action.matches_definition(&generic::ANNOTATE_CLUSTER) && blocks() {
            self.obstacles.insert(ObstacleToOperator::Annotation(action.annotation_key()));
        } else if action.matches_definition(&generic::REMOVE_ANNOTATION) {
            self.obstacles.remove(&ObstacleToOperator::Annotation(action.annotation_key()));
        } else if action.matches_definition(&SET_POD_QUOTA) {
            self.obstacles.insert(ObstacleToOperator::PodQuota);
        } else if action.matches_definition(&REMOVE_POD_QUOTA) {
            self.obstacles.remove(&ObstacleToOperator::PodQuota);
        }
        Ok(())
    }

    fn check_referenced_objects_exist(&self) -> Result<(), &'static str> {
        let was_done =
            |line: &String| parse_instruction(line).is_some_and(|it| self.done.contains(&&it));
        let valid = INPUT_TABLE.fields_set_in_spec(&self.spec).filter(|(path, field)| {
            chaos::json_path::get(&self.spec, path).is_none_or(|it| !field.invalid.contains(it))
        });
        let mut needed = valid.flat_map(|(_, field)| &field.prepare);
        if !needed.all(|name| INPUT_TABLE.prerequisites[name].iter().any(was_done)) {
            return Err("the spec refers to an object that does not exist");
        }
        Ok(())
    }

    fn check_oracle_can_be_satisfied(&mut self, oracle: &Oracle) -> Result<(), &'static str> {
        let policies =
            [&FOLLOW_ALL_STATUS_ADVICE, &FOLLOW_URGENT_STATUS_ADVICE, &IGNORE_STATUS_ADVICE];
        let mut actions = self.done.iter().filter_map(|line| line.user_action());
        let reaction =
            actions.rfind(|it| policies.iter().any(|policy| it.matches_definition(policy)));
        let follows = |earlier: Oracle| {
            let mut checks = self.done.iter().rev();
            checks.any(|it| matches!(it, Instruction::Expect(Expectation::Oracle { oracle, .. }) if *oracle == earlier))
        };
        let is_in_order = match oracle {
            Oracle::Recovers => {
                reaction.is_some_and(|it| !it.matches_definition(&IGNORE_STATUS_ADVICE))
            }
            Oracle::Converges => {
                reaction.is_some_and(|it| it.matches_definition(&FOLLOW_ALL_STATUS_ADVICE))
                    && follows(Oracle::Recovers)
            }
            _ => follows(Oracle::Converges),
        };
        if !is_in_order {
            return Err(
                "an expectation comes too early in the scenario. The lines must be in this order: \
                 `follow all advice`, `expect the cluster recovers`, \
                 `expect the cluster converges`, then any other expectation",
            );
        }
        if !self.obstacles.is_empty() {
            return Err("the scenario checks the cluster while a fault, a quota or an annotation \
             still blocks the operator");
        }
        if self.spec["size"] == 0 {
            return Err("the scenario expects a running cluster, but spec.size is 0. Increase it");
        }
        if INPUT_TABLE.validity_of_spec(&self.spec) != SpecValidity::Valid {
            return Err("the scenario expects a running cluster, but the operator may reject the \
                 EtcdCluster spec. Use only values that scenarios/src/inputs/table.yaml lists as \
                 valid");
        }
        match oracle {
            Oracle::EditHasEffect(patch) => {
                let before = self.spec.clone();
                json_patch::merge(&mut self.spec, patch.value());
                self.check_referenced_objects_exist()?;
                (self.spec != before).then_some(()).ok_or(
                    "the scenario expects the operator to react to a spec patch, but that \
                        patch leaves the spec unchanged",
                )
            }
            _ => Ok(()),
        }
    }
}
