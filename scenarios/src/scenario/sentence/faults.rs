//! Sentence patterns for faults, one for each definition in [`chaos::faults`].

use std::{borrow::Cow, sync::LazyLock};

use chaos::{
    faults::{Fault, FaultDefinition, ScheduledFault, all_fault_definitions},
    targeting::{AwaitedClusterState, FaultTrigger},
};

use super::{ScenarioFileSection, Sentence, Statement, StatementBuilder};
use crate::scenario::{Action, faults::build_fault_from_template, slot::SlotValue};

static FAULT_SENTENCES: LazyLock<Vec<Sentence>> =
    LazyLock::new(|| all_fault_definitions().map(sentence_for_fault).collect());

/// Patterns of the form `when <situation> : <fault>`.
static STATE_TRIGGERED_FAULT_PATTERNS: LazyLock<Vec<Sentence>> = LazyLock::new(|| {
    let announced = AwaitedClusterState::ALL.iter().map(|(words, situation)| Sentence {
        form: Cow::Owned(format!("when {words} : <fault>")),
        places: &[ScenarioFileSection::Step],
        meaning: "injects FAULT as soon as the cluster is observed in this state. The scenario \
            continues in the meantime",
        make: StatementBuilder::When(*situation),
    });
    announced.collect()
});

pub(super) fn all_fault_sentences() -> impl Iterator<Item = &'static Sentence> {
    FAULT_SENTENCES.iter().chain(STATE_TRIGGERED_FAULT_PATTERNS.iter())
}

fn sentence_for_fault(definition: &'static FaultDefinition) -> Sentence {
    let make = StatementBuilder::Fault(Fault::from_definition(definition));
    Sentence::new(definition.syntax, &[ScenarioFileSection::Step], definition.cause, make)
}

pub(super) fn immediate_fault(template: Fault, values: &[SlotValue]) -> Option<Statement> {
    build_fault_from_template(template, values)
        .map(|fault| fault_statement(FaultTrigger::Now, fault))
}

pub(super) fn conditional_fault(
    situation: AwaitedClusterState,
    values: &[SlotValue],
) -> Option<Statement> {
    let [SlotValue::Fault(fault)] = values else { return None };
    Some(fault_statement(FaultTrigger::When(situation), *fault))
}

fn fault_statement(trigger: FaultTrigger, fault: Fault) -> Statement {
    Statement::Do(Action::InjectFault(ScheduledFault { trigger, fault }))
}
