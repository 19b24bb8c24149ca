//! Sentences for the actions in a step: one per definition in [`actions`](crate::scenario::actions), plus steps, waits
//! and fault scheduling.

use std::{borrow::Cow, sync::LazyLock};

use chaos::fault::Trigger;

use super::{Make, Place, Sentence, Statement, span};
use crate::{
    faults::ScheduledFault,
    scenario::{
        Action,
        actions::{self, others::MAKE, rows},
        slot::Value::{self, Text},
    },
};

static SENTENCES: &[Sentence] = &[
    Sentence::new(
        "step <title>",
        &[Place::Heading, Place::Step],
        "starts a new step",
        Make::Statement(step),
    ),
    Sentence::new(
        "wait <duration>",
        &[Place::Step],
        "waits for the duration",
        Make::Action(|values| span(values).map(Action::Wait)),
    ),
    Sentence::new(
        "wait for <duration>",
        &[Place::Step],
        "same as `wait DURATION`",
        Make::Action(|values| span(values).map(Action::Wait)),
    ),
    Sentence::new(
        "in <duration> : <fault>",
        &[Place::Step],
        "injects the fault after the delay; the step continues meanwhile",
        Make::Action(later),
    ),
    Sentence::new(
        "every <duration> : <fault>",
        &[Place::Step],
        "injects the fault at this interval until `heal everything`; the step continues meanwhile",
        Make::Action(again),
    ),
    Sentence::new(
        "every <duration> , <times> times : <fault>",
        &[Place::Step],
        "injects the fault at this interval, the given number of times",
        Make::Action(again),
    ),
    Sentence::new(
        "heal everything",
        &[Place::Step],
        "ends all active faults and cancels all scheduled ones",
        Make::Always(Statement::Do(Action::Heal)),
    ),
];

static DEEDS: LazyLock<Vec<Sentence>> = LazyLock::new(|| {
    let forms = rows().flat_map(|row| [Some(row.words), row.also].map(|form| (row, form)));
    forms.filter_map(|(row, form)| Some(say(row, form?))).collect()
});

pub(super) fn sentences() -> impl Iterator<Item = &'static Sentence> {
    SENTENCES.iter().chain(DEEDS.iter())
}

fn say(row: &'static actions::Row, form: &'static str) -> Sentence {
    // A user-owned object may exist before the cluster does, so the heading allows it too.
    let places: &[Place] =
        if row.words == MAKE.words { &[Place::Heading, Place::Step] } else { &[Place::Step] };
    Sentence { form: Cow::Borrowed(form), places, meaning: row.meaning, make: Make::Deed(row) }
}

fn step(values: &[Value]) -> Option<Statement> {
    match values {
        [Text(title)] => Some(Statement::Step(title.clone())),
        _ => None,
    }
}

fn later(values: &[Value]) -> Option<Action> {
    let [Value::Span(span), Value::Fault(fault)] = values else {
        return None;
    };
    let (trigger, fault) = (Trigger::In(*span), *fault);
    Some(Action::Strike(ScheduledFault { trigger, fault }))
}

fn again(values: &[Value]) -> Option<Action> {
    let (span, times, fault) = match values {
        [Value::Span(span), Value::Fault(fault)] => (span, None, fault),
        [Value::Span(span), Value::Number(times), Value::Fault(fault)] => {
            (span, Some(*times), fault)
        }
        _ => return None,
    };
    Some(Action::Strike(ScheduledFault { trigger: Trigger::Every(*span, times), fault: *fault }))
}
