//! What must come true in a step, or hold at the end.
//!
//! Owns: the sentences that begin with `expect`.
//! Always holds: each of them is one [`Expectation`].

use super::{Make, Place, Sentence, Statement, span};
use crate::scenario::{
    Expectation, Oracle,
    slot::Value::{self, Condition, Number, Span, Text, Truth, Yaml},
};

pub(super) static SENTENCES: &[Sentence] = &[
    read(
        "expect <size> members|member within <duration>",
        "so many healthy voters, agreed on by all of them, and the status says so",
        |values| {
            let (count, within) = counted(values)?;
            Some(Expectation::Members { count, within })
        },
    ),
    read("expect <size> members|member", "the same, within 5m", |values| {
        let [Number(count)] = values else { return None };
        Some(Expectation::Members { count: *count, within: chaos::Span::from_millis(300_000)? })
    }),
    read(
        "expect <size> members|member for <duration>",
        "the same, without any change for so long",
        |values| {
            let (count, lasting) = counted(values)?;
            Some(Expectation::Stays { count, lasting })
        },
    ),
    read(
        "expect the second cluster at size <size> within <duration>",
        "it has so many healthy voters, and its status says so",
        |values| {
            let (count, within) = counted(values)?;
            Some(Expectation::Beside { count, within })
        },
    ),
    read(
        "expect nothing is left within <duration>",
        "the cluster and all that belonged to it is gone, volumes too",
        |values| span(values).map(|within| Expectation::NothingLeft { within }),
    ),
    read(
        "expect only volumes are left within <duration>",
        "the cluster and all that belonged to it is gone, volumes are there",
        |values| span(values).map(|within| Expectation::OnlyVolumesLeft { within }),
    ),
    read(
        "expect <condition> is <truth> within <duration>",
        "the status says so of this condition",
        condition,
    ),
    read("expect <condition> within <duration>", "the status says that it is true", |values| {
        let [Condition(kind), Span(within)] = values else { return None };
        Some(Expectation::Condition { kind: *kind, holds: true, within: *within })
    }),
    read(
        "expect a complete backup within <duration>",
        "the backup that was asked for last is in its store",
        |values| span(values).map(|within| Expectation::BackedUp { within }),
    ),
    read(
        "expect the EtcdBackup names <title> within <duration>",
        "the backup that was asked for last has this in its message",
        |values| {
            let (text, within) = text(values)?;
            Some(Expectation::BackupNames { text, within })
        },
    ),
    read(
        "expect the cluster is restored within <duration>",
        "the last backup has taken the place of what the cluster had, and clients go on",
        |values| span(values).map(|within| Expectation::Restored { within }),
    ),
    read(
        "expect what was noted is stored within <duration>",
        "the status says that every moment since then can be had back",
        |values| span(values).map(|within| Expectation::MomentStored { within }),
    ),
    read(
        "expect a drill passes within <duration>",
        "the status tells of one more backup that was restored and found whole; allow for the schedule, and a minute",
        |values| span(values).map(|within| Expectation::Drilled { within }),
    ),
    read(
        "expect the EtcdUser reaches its keys alone within <duration>",
        "etcd takes its writes of keys that begin with `tenant/`, and of no others",
        |values| tenant(values, true),
    ),
    read(
        "expect the EtcdUser reaches nothing within <duration>",
        "etcd takes no write of whoever still has its certificate",
        |values| tenant(values, false),
    ),
    read(
        "expect the status names <title> within <duration>",
        "a condition has this in its reason or its message",
        status_names,
    ),
    read(
        "expect no write stalled longer than <duration>",
        "since this step began, some write was acknowledged at least so often",
        |values| span(values).map(|longest| Expectation::NoStall { longest }),
    ),
    read(
        "expect the cluster recovers within <duration>",
        "all members agree and a new client is served, unless no copy of the data is left or a condition rejects the restore",
        |values| oracle(Oracle::Recovers, values),
    ),
    read(
        "expect the cluster converges within <duration>",
        "it is Ready with its current spec, unless a condition rejects the spec",
        |values| oracle(Oracle::Converges, values),
    ),
    read(
        "expect a new backup succeeds within <duration>",
        "an EtcdBackup that the user creates now completes, if the spec names a store that exists",
        |values| oracle(Oracle::BackupSucceeds, values),
    ),
    read(
        "expect the patch <yaml> has an effect within <duration>",
        "the user patches the spec, and an object of the cluster changes or a condition rejects the spec",
        |values| match values {
            [Yaml(patch), rest @ ..] => oracle(Oracle::EditHasEffect(patch.clone()), rest),
            _ => None,
        },
    ),
    read(
        "expect the same objects as a new cluster within <duration>",
        "a second cluster that the user creates now with the current spec gets the same Kubernetes objects",
        |values| oracle(Oracle::SameAsNew, values),
    ),
    always(
        "expect every acknowledged write is readable",
        "what a client was told is written can be read back, every single write",
        Expectation::WritesReadable,
    ),
    always(
        "expect all members have the same data",
        "each is asked for the hash of all keys and their history, at the same revision",
        Expectation::SameData,
    ),
    always(
        "expect what was backed up is readable",
        "the cluster has what was written down before the last backup",
        Expectation::BackupReadable,
    ),
    always(
        "expect what was noted is readable",
        "every key that was noted is there, as it was or as clients have changed it since",
        Expectation::MomentReadable,
    ),
    always(
        "expect the user's own objects are untouched",
        "nobody has changed, taken over or deleted them",
        Expectation::OwnUntouched,
    ),
    always(
        "expect no invariant was violated",
        "at no time so far, whatever a step waited for",
        Expectation::NoViolation,
    ),
];

/// What needs no time may stand at the end of a file as well.
const fn always(form: &'static str, meaning: &'static str, expectation: Expectation) -> Sentence {
    let make = Make::Always(Statement::Expect(expectation));
    Sentence::new(form, &[Place::Step, Place::End], meaning, make)
}

const fn read(
    form: &'static str,
    meaning: &'static str,
    make: fn(&[Value]) -> Option<Expectation>,
) -> Sentence {
    Sentence::new(form, &[Place::Step], meaning, Make::Expectation(make))
}

fn oracle(oracle: Oracle, values: &[Value]) -> Option<Expectation> {
    span(values).map(|within| Expectation::Oracle { oracle, within })
}

fn counted(values: &[Value]) -> Option<(u32, chaos::Span)> {
    match values {
        [Number(count), Span(span)] => Some((*count, *span)),
        _ => None,
    }
}

fn condition(values: &[Value]) -> Option<Expectation> {
    let [Condition(kind), Truth(holds), Span(within)] = values else {
        return None;
    };
    let (kind, holds, within) = (*kind, *holds, *within);
    Some(Expectation::Condition { kind, holds, within })
}

fn tenant(values: &[Value], admitted: bool) -> Option<Expectation> {
    span(values).map(|within| Expectation::Tenant { admitted, within })
}

fn status_names(values: &[Value]) -> Option<Expectation> {
    let (text, within) = text(values)?;
    Some(Expectation::StatusNames { text, within })
}

fn text(values: &[Value]) -> Option<(String, chaos::Span)> {
    match values {
        [Text(text), Span(within)] => Some((text.clone(), *within)),
        _ => None,
    }
}
