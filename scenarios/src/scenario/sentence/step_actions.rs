//! The line patterns that are valid inside a scenario step. There is one for each user action in
//! [`actions`](crate::scenario::actions). The remaining patterns start a step, wait, schedule a fault or end faults.

use std::sync::LazyLock;

use chaos::{faults::ScheduledFault, targeting::FaultTrigger};

use super::{
    ScenarioFileSection::{self, Heading, Step},
    Sentence, Statement, StatementBuilder, sole_duration,
};
use crate::scenario::{
    Action, actions,
    actions::{
        action_definitions,
        external::{CREATE_UNMANAGED_OBJECT, INSTALL_CERT_MANAGER_ISSUER},
        generic::APPLY_MANIFEST,
    },
    slot::SlotValue::{self, Fault, Number, Span, Text},
};

static BASIC_STEP_SENTENCES: &[Sentence] = &[
    Sentence::new(
        "step <title>",
        &[Heading, Step],
        "starts a new step",
        StatementBuilder::Statement(parse_step),
    ),
    Sentence::new(
        "wait <duration>",
        &[Step],
        "waits for the duration",
        StatementBuilder::Action(|values| sole_duration(values).map(Action::Wait)),
    ),
    Sentence::new(
        "wait for <duration>",
        &[Step],
        "same as `wait DURATION`",
        StatementBuilder::Action(|values| sole_duration(values).map(Action::Wait)),
    ),
    Sentence::new(
        "in <duration> : <fault>",
        &[Step],
        "injects the fault after the delay, while the scenario continues",
        StatementBuilder::Action(parse_delayed_fault),
    ),
    Sentence::new(
        "every <duration> : <fault>",
        &[Step],
        "injects the fault at this interval while the scenario continues. The line `heal \
         everything` stops the repetition",
        StatementBuilder::Action(parse_repeated_fault),
    ),
    Sentence::new(
        "every <duration> , <times> times : <fault>",
        &[Step],
        "injects the fault at this interval, the given number of times",
        StatementBuilder::Action(parse_repeated_fault),
    ),
    Sentence::new(
        "heal everything",
        &[Step],
        "ends all active faults and cancels all scheduled ones",
        StatementBuilder::Always(Statement::Do(Action::Heal)),
    ),
];

static USER_ACTION_SENTENCES: LazyLock<Vec<Sentence>> = LazyLock::new(|| {
    let forms = action_definitions()
        .flat_map(|row| [Some(row.syntax), row.alternative_syntax].map(|form| (row, form)));
    forms.filter_map(|(row, form)| Some(sentence_for_user_action(row, form?))).collect()
});

pub(super) fn sentences() -> impl Iterator<Item = &'static Sentence> {
    BASIC_STEP_SENTENCES.iter().chain(USER_ACTION_SENTENCES.iter())
}

fn sentence_for_user_action(
    definition: &'static actions::ActionDefinition,
    pattern: &'static str,
) -> Sentence {
    // Objects may exist before the cluster does, so the heading allows these actions too.
    let prepares = [&CREATE_UNMANAGED_OBJECT, &APPLY_MANIFEST, &INSTALL_CERT_MANAGER_ISSUER];
    let is_preparation = prepares.iter().any(|it| it.syntax == definition.syntax);
    let places: &[ScenarioFileSection] = if is_preparation { &[Heading, Step] } else { &[Step] };
    Sentence::new(pattern, places, definition.meaning, StatementBuilder::User(definition))
}

fn parse_step(values: &[SlotValue]) -> Option<Statement> {
    if let [Text(title)] = values { Some(Statement::Step(title.clone())) } else { None }
}

fn parse_delayed_fault(values: &[SlotValue]) -> Option<Action> {
    let [Span(span), Fault(fault)] = values else { return None };
    let (trigger, fault) = (FaultTrigger::In(*span), *fault);
    Some(Action::InjectFault(ScheduledFault { trigger, fault }))
}

fn parse_repeated_fault(values: &[SlotValue]) -> Option<Action> {
    let (span, times, fault) = match values {
        [Span(span), Fault(fault)] => (span, None, fault),
        [Span(span), Number(times), Fault(fault)] => (span, Some(*times), fault),
        _ => return None,
    };
    let trigger = FaultTrigger::Every(*span, times);
    Some(Action::InjectFault(ScheduledFault { trigger, fault: *fault }))
}
