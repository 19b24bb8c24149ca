//! Sentence patterns for faults, one for each definition in [`chaos::faults`].

use std::{borrow::Cow, sync::LazyLock};

use chaos::{
    faults::{Fault, FaultDefinition, ScheduledFault, all_definitions},
    targeting::{FaultTrigger, TriggerSituation},
};

use super::{
    Action,
    sentence::{FileSection, Sentence, Statement, StatementBuilder},
    slot::Value,
};

/// Patterns that inject a fault immediately.
static FAULT_SENTENCES: LazyLock<Vec<Sentence>> =
    LazyLock::new(|| all_definitions().map(sentence_for_fault).collect());

/// Patterns of the form `when <situation> : <fault>`.
static CONDITIONAL_FAULT_SENTENCES: LazyLock<Vec<Sentence>> = LazyLock::new(|| {
    let announced = TriggerSituation::ALL.iter().map(|(words, situation)| Sentence {
        form: Cow::Owned(format!("when {words} : <fault>")),
        places: &[FileSection::Step],
        meaning: "injects the fault as soon as this is observed; the step continues without waiting",
        make: StatementBuilder::When(*situation),
    });
    announced.collect()
});

pub(super) fn sentences() -> impl Iterator<Item = &'static Sentence> {
    FAULT_SENTENCES.iter().chain(CONDITIONAL_FAULT_SENTENCES.iter())
}

/// Returns the fault patterns that can fill a `<fault>` slot.
pub(super) fn immediate_fault_sentences() -> impl Iterator<Item = &'static Sentence> {
    FAULT_SENTENCES.iter()
}

fn sentence_for_fault(row: &'static FaultDefinition) -> Sentence {
    Sentence {
        form: Cow::Borrowed(row.words),
        places: &[FileSection::Step],
        meaning: row.cause,
        make: StatementBuilder::Fault(Fault::from_definition(row)),
    }
}

/// Builds a statement that injects `kind` immediately, with its slots filled from `values`.
pub(super) fn immediate_fault_statement(kind: Fault, values: &[Value]) -> Option<Statement> {
    let mut fault = kind;
    let slots = kind.definition().words.split(' ').filter(|word| word.starts_with('<'));
    for (slot, value) in slots.zip(values) {
        fault = match (value, fault.trigger_call()) {
            (Value::Member(peer), _) if slot == "<peer>" => fault.with_peer(*peer),
            (Value::Span(delay), _) if slot == "<delay>" => fault.with_delay(*delay),
            (Value::Number(factor), _) => fault.with_factor(*factor),
            (Value::Member(whom), _) => fault.hitting(*whom),
            (Value::Span(span), _) => fault.lasting(*span),
            (Value::Nth(nth), Some((_, call))) => fault.at(nth.0, call),
            (Value::Call(call), Some((nth, _))) => fault.at(nth, *call),
            _ => return None,
        };
    }
    Some(fault_statement(FaultTrigger::Now, fault))
}

pub(super) fn conditional_fault_statement(
    situation: TriggerSituation,
    values: &[Value],
) -> Option<Statement> {
    match values {
        [Value::Fault(fault)] => Some(fault_statement(FaultTrigger::When(situation), *fault)),
        _ => None,
    }
}

fn fault_statement(trigger: FaultTrigger, fault: Fault) -> Statement {
    Statement::Do(Action::Strike(ScheduledFault { trigger, fault }))
}
