//! Decides what is wrong with one trial, and when two trials show the same thing.

use std::collections::BTreeSet;

use serde::Serialize;
use simulator_kubernetes::search::{
    Check, Difference, PlannedFault, Reference, RunFailure, excerpt, format_differences, kind_of,
};

use crate::{inputs::Steps, pod::Panic, trial::TrialResult};

const MAX_DIFFERENCES_SHOWN: usize = 25;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum FindingKind {
    State,
    Recreation,
    Exec,
    Race,
    NeverSettles,
    WriteLoop,
    Panic,
    CrashLoop,
    LeftBehind,
    Invariant,
    StepRejected,
}

/// Alarms with the same cause are one finding.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Cause {
    pub(crate) kind: FindingKind,
    subjects: BTreeSet<String>,
    /// Repeated decisions of different steps are different bugs, even if they hit the same object.
    cached_step: Option<usize>,
}

impl Cause {
    /// A race may add or remove a consequence, so a repetition need not be identical.
    pub(crate) fn overlaps(&self, other: &Self) -> bool {
        self == other || !self.subjects.is_disjoint(&other.subjects)
    }
}

/// Something that went wrong in one trial. It is a finding once it has been repeated.
#[derive(Clone, Debug)]
pub(crate) struct Alarm {
    pub(crate) cause: Cause,
    /// `None` if it happened without a fault, or before it.
    pub(crate) fault: Option<PlannedFault>,
    pub(crate) step: usize,
    pub(crate) summary: String,
    pub(crate) details: Vec<String>,
    pub(crate) requests: Vec<String>,
    pub(crate) log: Vec<String>,
}

struct Symptom {
    kind: FindingKind,
    subjects: Vec<String>,
    summary: String,
    details: Vec<String>,
}

/// Returns the alarms of a trial: the first race before its fault, and what went wrong in the end.
pub(crate) fn find_alarms(
    result: &TrialResult,
    fault: Option<&PlannedFault>,
    reference: &Reference,
    steps: &Steps,
) -> impl Iterator<Item = Alarm> + use<> {
    find_race(result, fault, reference)
        .into_iter()
        .chain(find_failure(result, fault, reference, steps))
}

fn find_race(
    result: &TrialResult,
    fault: Option<&PlannedFault>,
    reference: &Reference,
) -> Option<Alarm> {
    let mut plain_steps = result.record.steps.range(..result.record.first_disturbed_step(fault));
    plain_steps.find_map(|(&step, record)| {
        let Symptom { kind, subjects, summary, details } =
            describe_differences(reference.find_races(step, record), None)?;
        let subjects = subjects.into_iter().collect();
        let cause = Cause { kind, subjects, cached_step: None };
        let (requests, log) = (record.last_requests.clone(), result.log.lines_after(step));
        Some(Alarm { cause, fault: None, step, summary, details, requests, log })
    })
}

fn find_failure(
    result: &TrialResult,
    fault: Option<&PlannedFault>,
    reference: &Reference,
    steps: &Steps,
) -> Option<Alarm> {
    let record = &result.record;
    let fault = fault.filter(|_| record.has_fault_occurred);
    let last_settled = record.steps.last_key_value().map_or(0, |(step, _)| *step);
    let step = record.failure.as_ref().map_or(last_settled, |(step, _)| *step);
    let leftovers =
        || describe_leftovers(&record.steps.get(&steps.deletion_step())?.remaining_objects);
    let is_deletion_plain = fault.is_none_or(|it| it.last_step() > steps.deletion_step());
    let (step, symptom) = match (&result.log.panic, &record.failure, fault) {
        (Some(panic), ..) => (step, describe_panic(panic)),
        (None, ..) if is_deletion_plain && let Some(symptom) = leftovers() => {
            (steps.deletion_step(), symptom)
        }
        (None, Some((_, failure)), _) => (step, describe_failure(failure)),
        (None, None, Some(planned)) if step >= planned.last_step() => (
            step,
            describe_differences(reference.compare(step, record.steps.get(&step)?, fault), fault)?,
        ),
        (None, None, _) => return None,
    };
    let Symptom { kind, subjects, summary, details } = symptom;
    let fault = fault.filter(|_| kind != FindingKind::LeftBehind);
    let cached_step =
        fault.and_then(PlannedFault::cached_step).filter(|_| kind == FindingKind::Recreation);
    let (cause, fault) =
        (Cause { kind, subjects: subjects.into_iter().collect(), cached_step }, fault.cloned());
    let requests = match record.steps.get(&step).filter(|_| kind == FindingKind::LeftBehind) {
        Some(deletion) => deletion.last_requests.clone(),
        None => record.last_requests.clone(),
    };
    let log = result.log.lines_after(step);
    Some(Alarm { cause, fault, step, summary, details, requests, log })
}

fn describe_panic(Panic { lines }: &Panic) -> Symptom {
    // Times, addresses and the IDs of reconciles differ in every run.
    let words = lines[0].split_whitespace().filter(|it| !it.contains(|c: char| c.is_ascii_digit()));
    let subject = words.take(12).collect::<Vec<_>>().join(" ");
    let summary = "the controller panics".to_owned();
    Symptom { kind: FindingKind::Panic, subjects: vec![subject], summary, details: lines.clone() }
}

fn describe_leftovers(objects: &BTreeSet<String>) -> Option<Symptom> {
    let details: Vec<String> = objects.iter().cloned().collect();
    let summary = format!("the deletion leaves {} behind", name_some(&details)?);
    let subjects = objects.iter().map(|it| kind_of(it).to_owned()).collect();
    Some(Symptom { kind: FindingKind::LeftBehind, subjects, summary, details })
}

fn describe_failure(failure: &RunFailure) -> Symptom {
    use FindingKind::{CrashLoop, Invariant, NeverSettles, Panic, StepRejected, WriteLoop};
    let one = |line: &String| vec![line.clone()];
    let (kind, summary, details) = match failure {
        RunFailure::NeverSettled { last_writes } => {
            (NeverSettles, "the controller never settles", last_writes.clone())
        }
        RunFailure::Loop { last_writes } => {
            (WriteLoop, "the controller repeats requests in a loop", last_writes.clone())
        }
        RunFailure::Exited { message } => (Panic, "the controller fails", one(message)),
        RunFailure::KeepsExiting { message } => {
            (CrashLoop, "the controller keeps exiting", one(message))
        }
        RunFailure::StepFailed(error) => {
            (StepRejected, "the step cannot be applied", one(&error.message))
        }
        RunFailure::StepTimedOut => (StepRejected, "applying the step never ends", Vec::new()),
        RunFailure::InvariantViolated { invariant } => {
            (Invariant, "an invariant is violated", one(invariant))
        }
        RunFailure::InvariantUnusable { invariant, why } => {
            (Invariant, "an invariant cannot be evaluated", vec![invariant.clone(), why.clone()])
        }
    };
    // The last writes of a loop depend on where it was stopped.
    let subjects = details.iter().take(usize::from(kind == Invariant)).cloned().collect();
    Symptom { kind, subjects, summary: summary.to_owned(), details }
}

fn describe_differences(
    mut differences: Vec<Difference>,
    fault: Option<&PlannedFault>,
) -> Option<Symptom> {
    differences.retain(|it| it.minor.is_none());
    // A status usually only reflects another difference, so that one names the finding.
    let rank = |it: &Difference| {
        (it.field.as_ref().is_some_and(|path| path.starts_with("/status/")), it.check)
    };
    let first @ (_, check) = differences.iter().map(rank).min()?;
    let mut objects: Vec<String> = differences
        .iter()
        .filter(|it| rank(it) == first)
        .map(|it| excerpt(&it.object, None))
        .collect();
    objects.dedup();
    let objects = name_some(&objects)?;
    let (kind, summary) = match check {
        _ if fault.is_none() => {
            (FindingKind::Race, format!("a race makes runs without a fault differ in {objects}"))
        }
        Check::State => (FindingKind::State, format!("the settled state differs in {objects}")),
        Check::Churn => (
            FindingKind::Recreation,
            format!("the fault leads to the deletion and recreation of {objects}"),
        ),
        Check::Commands => (FindingKind::Exec, format!("the commands differ: {objects}")),
    };
    let mut details = format_differences(differences.iter().take(MAX_DIFFERENCES_SHOWN));
    if let Some(more @ 1..) = differences.len().checked_sub(MAX_DIFFERENCES_SHOWN) {
        details.push(format!("  and {more} more"));
    }
    Some(Symptom { kind, subjects: differences.iter().map(subject_of).collect(), summary, details })
}

/// The objects of one kind go through the same code. Text that only the trial has may be random, so it is left out.
fn subject_of(difference: &Difference) -> String {
    let Difference { check, object, field, expected, actual, .. } = difference;
    let (kind, command) = (kind_of(object), object.split_once(": ").map_or("", |it| it.1));
    match (check, field) {
        (Check::State, None) => {
            format!("{kind} {}", if actual.is_some() { "extra" } else { "missing" })
        }
        (Check::State, Some(path)) => {
            let section = path.split('/').take(if expected.is_some() { 3 } else { 2 });
            format!("{kind} {}", section.collect::<Vec<_>>().join("/"))
        }
        (Check::Churn, _) => kind.to_owned(),
        (Check::Commands, _) if expected.is_some() => command.to_owned(),
        (Check::Commands, _) => format!("extra {}", command.split(' ').next().unwrap_or_default()),
    }
}

fn name_some(names: &[String]) -> Option<String> {
    Some(match names {
        [] => return None,
        [only] => only.clone(),
        [first, second] => format!("{first} and {second}"),
        [first, rest @ ..] => format!("{first} and {} more", rest.len()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_status_does_not_name_a_finding_that_has_a_recreation() {
        let difference = |check, object: &str, field: &str| {
            let (object, field) = (object.to_owned(), Some(field.to_owned()));
            Difference { check, object, field, expected: None, actual: None, minor: None }
        };
        let status = difference(Check::State, "Website default/blog", "/status/ready");
        let churn = difference(Check::Churn, "Secret default/blog", "creations and deletions");
        let symptom =
            describe_differences(vec![status, churn], Some(&PlannedFault::Restart { step: 1 }))
                .unwrap();
        assert_eq!(symptom.kind, FindingKind::Recreation);
        assert!(symptom.summary.ends_with("recreation of Secret default/blog"));
    }
}
