//! Sentence patterns for faults, one for each definition in [`crate::faults`].

use std::{borrow::Cow, sync::LazyLock};

use chaos::fault::{Situation, Trigger};

use super::{
    Action,
    sentence::{Make, Place, Sentence, Statement},
    slot::Value,
};
use crate::faults::{Fault, Row, ScheduledFault, rows};

/// Patterns that inject a fault immediately.
static FAULTS: LazyLock<Vec<Sentence>> = LazyLock::new(|| rows().map(say).collect());

/// Patterns of the form `when <situation> : <fault>`.
static ANNOUNCED: LazyLock<Vec<Sentence>> = LazyLock::new(|| {
    let announced = Situation::ALL.iter().map(|(words, situation)| Sentence {
        form: Cow::Owned(format!("when {words} : <fault>")),
        places: &[Place::Step],
        meaning: "injects the fault as soon as this is observed; the step continues without waiting",
        make: Make::When(*situation),
    });
    announced.collect()
});

pub(super) fn sentences() -> impl Iterator<Item = &'static Sentence> {
    FAULTS.iter().chain(ANNOUNCED.iter())
}

/// Returns the fault patterns that can fill a `<fault>` slot.
pub(super) fn faults() -> impl Iterator<Item = &'static Sentence> {
    FAULTS.iter()
}

fn say(row: &'static Row) -> Sentence {
    Sentence {
        form: Cow::Borrowed(row.words),
        places: &[Place::Step],
        meaning: row.cause,
        make: Make::Fault(Fault::of(row)),
    }
}

/// Builds a statement that injects `kind` immediately, with its slots filled from `values`.
pub(super) fn fault(kind: Fault, values: &[Value]) -> Option<Statement> {
    let mut fault = kind;
    let slots = kind.row().words.split(' ').filter(|word| word.starts_with('<'));
    for (slot, value) in slots.zip(values) {
        fault = match (value, fault.call()) {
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
    Some(strike(Trigger::Now, fault))
}

pub(super) fn when(situation: Situation, values: &[Value]) -> Option<Statement> {
    match values {
        [Value::Fault(fault)] => Some(strike(Trigger::When(situation), *fault)),
        _ => None,
    }
}

fn strike(trigger: Trigger, fault: Fault) -> Statement {
    Statement::Do(Action::Strike(ScheduledFault { trigger, fault }))
}
