//! Sentence patterns for faults, one for each definition in [`chaos::faults`].

use std::{borrow::Cow, sync::LazyLock};

use chaos::{
    faults::{Fault, FaultDefinition, ScheduledFault, all_definitions},
    targeting::{AwaitedClusterState, FaultTrigger},
};

use super::{FileSection, Sentence, Statement, StatementBuilder};
use crate::scenario::{Action, faults::fault_with_arguments, slot::SlotValue};

static FAULT_SENTENCES: LazyLock<Vec<Sentence>> =
    LazyLock::new(|| all_definitions().map(sentence_for_fault).collect());

/// Patterns of the form `when <situation> : <fault>`.
static CONDITIONAL_FAULT_SENTENCES: LazyLock<Vec<Sentence>> = LazyLock::new(|| {
    let announced = AwaitedClusterState::ALL.iter().map(|(words, situation)| Sentence {
        form: Cow::Owned(format!("when {words} : <fault>")),
        places: &[FileSection::Step],
        meaning: "injects FAULT as soon as the cluster is observed in this state. The scenario \
            continues in the meantime",
        make: StatementBuilder::When(*situation),
    });
    announced.collect()
});

pub(super) fn sentences() -> impl Iterator<Item = &'static Sentence> {
    FAULT_SENTENCES.iter().chain(CONDITIONAL_FAULT_SENTENCES.iter())
}

fn sentence_for_fault(definition: &'static FaultDefinition) -> Sentence {
    let make = StatementBuilder::Fault(Fault::from_definition(definition));
    Sentence::new(definition.words, &[FileSection::Step], definition.cause, make)
}

pub(super) fn immediate_fault_statement(
    template: Fault,
    values: &[SlotValue],
) -> Option<Statement> {
    fault_with_arguments(template, values).map(|fault| fault_statement(FaultTrigger::Now, fault))
}

pub(super) fn conditional_fault_statement(
    situation: AwaitedClusterState,
    values: &[SlotValue],
) -> Option<Statement> {
    let [SlotValue::Fault(fault)] = values else { return None };
    Some(fault_statement(FaultTrigger::When(situation), *fault))
}

fn fault_statement(trigger: FaultTrigger, fault: Fault) -> Statement {
    Statement::Do(Action::Strike(ScheduledFault { trigger, fault }))
}
