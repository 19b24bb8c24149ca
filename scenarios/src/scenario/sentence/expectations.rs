//! The `expect` sentences. Each produces one [`Expectation`].

use super::{FileSection, Sentence, Statement, StatementBuilder, single_duration};
use crate::scenario::{
    Expectation, Oracle,
    slot::Value::{self, Condition, Number, Span, Text, Truth, Yaml},
};

pub(super) static SENTENCES: &[Sentence] = &[
    sentence_with_slots(
        "expect <size> members|member within <duration>",
        "the cluster has this many healthy voters, all agree on the membership, and the status \
         matches",
        |values| {
            count_and_span(values).map(|(count, within)| Expectation::Members { count, within })
        },
    ),
    sentence_with_slots(
        "expect <size> members|member",
        "same as `expect SIZE members within 5m`",
        |values| {
            let [Number(count)] = values else { return None };
            Some(Expectation::Members { count: *count, within: chaos::Span::from_millis(300_000)? })
        },
    ),
    sentence_with_slots(
        "expect <size> members|member for <duration>",
        "the cluster keeps this many healthy voters, unchanged for the whole duration",
        |values| {
            count_and_span(values).map(|(count, lasting)| Expectation::Stays { count, lasting })
        },
    ),
    sentence_with_slots(
        "expect the second cluster at size <size> within <duration>",
        "the second cluster has this many healthy voters, and its status matches",
        |values| {
            count_and_span(values).map(|(count, within)| Expectation::Beside { count, within })
        },
    ),
    sentence_with_slots(
        "expect nothing is left within <duration>",
        "the cluster and all its objects are deleted, including its volumes",
        |values| single_duration(values).map(|within| Expectation::NothingLeft { within }),
    ),
    sentence_with_slots(
        "expect only volumes are left within <duration>",
        "the cluster and all its objects are deleted, except its volumes",
        |values| single_duration(values).map(|within| Expectation::OnlyVolumesLeft { within }),
    ),
    sentence_with_slots(
        "expect <condition> is <truth> within <duration>",
        "the status condition has this value",
        parse_condition,
    ),
    sentence_with_slots(
        "expect <condition> within <duration>",
        "the status condition is True",
        |values| {
            let [Condition(kind), Span(within)] = values else { return None };
            Some(Expectation::Condition { kind: *kind, holds: true, within: *within })
        },
    ),
    sentence_with_slots(
        "expect a complete backup within <duration>",
        "the most recently requested backup is in the backup store",
        |values| single_duration(values).map(|within| Expectation::BackedUp { within }),
    ),
    sentence_with_slots(
        "expect the EtcdBackup mentions <title> within <duration>",
        "the message of the most recently requested EtcdBackup contains this text",
        |values| {
            text_and_span(values).map(|(text, within)| Expectation::BackupNames { text, within })
        },
    ),
    sentence_with_slots(
        "expect the cluster is restored within <duration>",
        "the latest backup has replaced the cluster's data, and clients are served again",
        |values| single_duration(values).map(|within| Expectation::Restored { within }),
    ),
    sentence_with_slots(
        "expect the restore target is archived within <duration>",
        "the status reports that point-in-time recovery covers the time since `record a restore \
         target`",
        |values| single_duration(values).map(|within| Expectation::MomentStored { within }),
    ),
    sentence_with_slots(
        "expect a drill passes within <duration>",
        "the status reports one more successful drill (restore test); allow for the schedule \
         interval plus a minute",
        |values| single_duration(values).map(|within| Expectation::Drilled { within }),
    ),
    sentence_with_slots(
        "expect the EtcdUser can access only its keys within <duration>",
        "etcd lets the EtcdUser write keys under `tenant/` and no others",
        |values| parse_etcd_user_access(values, true),
    ),
    sentence_with_slots(
        "expect the EtcdUser has no access within <duration>",
        "etcd rejects all writes with the deleted EtcdUser's certificate",
        |values| parse_etcd_user_access(values, false),
    ),
    sentence_with_slots(
        "expect the status mentions <title> within <duration>",
        "the reason or message of a status condition contains this text",
        |values| {
            text_and_span(values).map(|(text, within)| Expectation::StatusNames { text, within })
        },
    ),
    sentence_with_slots(
        "expect no write stalled longer than <duration>",
        "since this step began, no gap between acknowledged writes exceeded the duration",
        |values| single_duration(values).map(|longest| Expectation::NoStall { longest }),
    ),
    sentence_with_slots(
        "expect the cluster recovers within <duration>",
        "all members agree and a new client is served, unless no copy of the data is left or a condition rejects the restore",
        |values| parse_oracle(Oracle::Recovers, values),
    ),
    sentence_with_slots(
        "expect the cluster converges within <duration>",
        "the cluster is Ready with its current spec, unless a condition rejects the spec",
        |values| parse_oracle(Oracle::Converges, values),
    ),
    sentence_with_slots(
        "expect a new backup succeeds within <duration>",
        "the user creates an EtcdBackup, which must complete if the spec names a store that exists",
        |values| parse_oracle(Oracle::BackupSucceeds, values),
    ),
    sentence_with_slots(
        "expect the patch <yaml> has an effect within <duration>",
        "the user patches the spec; then an object of the cluster must change, or a condition must reject the spec",
        |values| match values {
            [Yaml(patch), rest @ ..] => parse_oracle(Oracle::EditHasEffect(patch.clone()), rest),
            _ => None,
        },
    ),
    sentence_with_slots(
        "expect the same objects as a new cluster within <duration>",
        "the user creates a second cluster with the current spec; both must have the same Kubernetes objects",
        |values| parse_oracle(Oracle::SameAsNew, values),
    ),
    fixed_sentence(
        "expect every acknowledged write is readable",
        "every write that was acknowledged to a client can be read back",
        Expectation::WritesReadable,
    ),
    fixed_sentence(
        "expect all members have the same data",
        "all members report the same hash of their keys and history at the same revision",
        Expectation::SameData,
    ),
    fixed_sentence(
        "expect the backed-up data is readable",
        "the cluster has the keys that were recorded before the latest backup",
        Expectation::BackupReadable,
    ),
    fixed_sentence(
        "expect the restore target is readable",
        "every key recorded by `record a restore target` exists, with the recorded value or a later \
         client write",
        Expectation::MomentReadable,
    ),
    fixed_sentence(
        "expect the user's own objects are untouched",
        "none of the user's own objects was modified, adopted or deleted",
        Expectation::OwnUntouched,
    ),
    fixed_sentence(
        "expect no invariant was violated",
        "no invariant was violated at any time in the run so far",
        Expectation::NoViolation,
    ),
];

/// Defines an `expect` line that has no arguments and no timeout. It is valid in a step and in the `finally` section.
const fn fixed_sentence(
    form: &'static str,
    meaning: &'static str,
    expectation: Expectation,
) -> Sentence {
    let make = StatementBuilder::Always(Statement::Expect(expectation));
    Sentence::new(form, &[FileSection::Step, FileSection::End], meaning, make)
}

const fn sentence_with_slots(
    form: &'static str,
    meaning: &'static str,
    make: fn(&[Value]) -> Option<Expectation>,
) -> Sentence {
    Sentence::new(form, &[FileSection::Step], meaning, StatementBuilder::Expectation(make))
}

fn parse_oracle(oracle: Oracle, values: &[Value]) -> Option<Expectation> {
    single_duration(values).map(|within| Expectation::Oracle { oracle, within })
}

fn count_and_span(values: &[Value]) -> Option<(u32, chaos::Span)> {
    if let [Number(count), Span(span)] = values { Some((*count, *span)) } else { None }
}

fn parse_condition(values: &[Value]) -> Option<Expectation> {
    let [Condition(kind), Truth(holds), Span(within)] = values else { return None };
    Some(Expectation::Condition { kind: *kind, holds: *holds, within: *within })
}

fn parse_etcd_user_access(values: &[Value], admitted: bool) -> Option<Expectation> {
    single_duration(values).map(|within| Expectation::Tenant { admitted, within })
}

fn text_and_span(values: &[Value]) -> Option<(String, chaos::Span)> {
    if let [Text(text), Span(span)] = values { Some((text.clone(), *span)) } else { None }
}
