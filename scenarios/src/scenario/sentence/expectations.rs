//! The `expect` sentences. Each produces one [`Expectation`].

use super::{Make, Place, Sentence, Statement, span};
use crate::scenario::{
    Expectation, Oracle,
    slot::Value::{self, Condition, Number, Span, Text, Truth, Yaml},
};

pub(super) static SENTENCES: &[Sentence] = &[
    read(
        "expect <size> members|member within <duration>",
        "the cluster has this many healthy voters, all agree on the membership, and the status \
         matches",
        |values| {
            let (count, within) = counted(values)?;
            Some(Expectation::Members { count, within })
        },
    ),
    read("expect <size> members|member", "same as `expect SIZE members within 5m`", |values| {
        let [Number(count)] = values else { return None };
        Some(Expectation::Members { count: *count, within: chaos::Span::from_millis(300_000)? })
    }),
    read(
        "expect <size> members|member for <duration>",
        "the cluster keeps this many healthy voters, unchanged for the whole duration",
        |values| {
            let (count, lasting) = counted(values)?;
            Some(Expectation::Stays { count, lasting })
        },
    ),
    read(
        "expect the second cluster at size <size> within <duration>",
        "the second cluster has this many healthy voters, and its status matches",
        |values| {
            let (count, within) = counted(values)?;
            Some(Expectation::Beside { count, within })
        },
    ),
    read(
        "expect nothing is left within <duration>",
        "the cluster and all its objects are deleted, including its volumes",
        |values| span(values).map(|within| Expectation::NothingLeft { within }),
    ),
    read(
        "expect only volumes are left within <duration>",
        "the cluster and all its objects are deleted, except its volumes",
        |values| span(values).map(|within| Expectation::OnlyVolumesLeft { within }),
    ),
    read(
        "expect <condition> is <truth> within <duration>",
        "the status condition has this value",
        condition,
    ),
    read("expect <condition> within <duration>", "the status condition is True", |values| {
        let [Condition(kind), Span(within)] = values else { return None };
        Some(Expectation::Condition { kind: *kind, holds: true, within: *within })
    }),
    read(
        "expect a complete backup within <duration>",
        "the most recently requested backup is in the backup store",
        |values| span(values).map(|within| Expectation::BackedUp { within }),
    ),
    read(
        "expect the EtcdBackup names <title> within <duration>",
        "the message of the most recently requested EtcdBackup contains this text",
        |values| {
            let (text, within) = text(values)?;
            Some(Expectation::BackupNames { text, within })
        },
    ),
    read(
        "expect the cluster is restored within <duration>",
        "the latest backup has replaced the cluster's data, and clients are served again",
        |values| span(values).map(|within| Expectation::Restored { within }),
    ),
    read(
        "expect what was noted is stored within <duration>",
        "the status reports that point-in-time recovery covers the time since `note what the \
         cluster has`",
        |values| span(values).map(|within| Expectation::MomentStored { within }),
    ),
    read(
        "expect a drill passes within <duration>",
        "the status reports one more successful drill (restore test); allow for the schedule \
         interval plus a minute",
        |values| span(values).map(|within| Expectation::Drilled { within }),
    ),
    read(
        "expect the EtcdUser reaches its keys alone within <duration>",
        "etcd lets the EtcdUser write keys under `tenant/` and no others",
        |values| tenant(values, true),
    ),
    read(
        "expect the EtcdUser reaches nothing within <duration>",
        "etcd rejects all writes with the deleted EtcdUser's certificate",
        |values| tenant(values, false),
    ),
    read(
        "expect the status names <title> within <duration>",
        "the reason or message of a status condition contains this text",
        status_names,
    ),
    read(
        "expect no write stalled longer than <duration>",
        "since this step began, no gap between acknowledged writes exceeded the duration",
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
        "every write that was acknowledged to a client can be read back",
        Expectation::WritesReadable,
    ),
    always(
        "expect all members have the same data",
        "all members report the same hash of their keys and history at the same revision",
        Expectation::SameData,
    ),
    always(
        "expect what was backed up is readable",
        "the cluster has the keys that were recorded before the latest backup",
        Expectation::BackupReadable,
    ),
    always(
        "expect what was noted is readable",
        "every key recorded by `note what the cluster has` exists, with that value or a later \
         client write",
        Expectation::MomentReadable,
    ),
    always(
        "expect the user's own objects are untouched",
        "none of the user's own objects was modified, adopted or deleted",
        Expectation::OwnUntouched,
    ),
    always(
        "expect no invariant was violated",
        "no invariant was violated at any time in the run so far",
        Expectation::NoViolation,
    ),
];

/// Defines an expectation without a timeout, which the `finally` section also allows.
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
