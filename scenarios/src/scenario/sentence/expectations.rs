//! The `expect` sentences. Each produces one [`Expectation`].

use chaos::history::latency::RequestKind;

use super::{
    ScenarioFileSection::{End, Step},
    Sentence, Statement, StatementBuilder, sole_duration,
};
use crate::scenario::{
    Expectation, Oracle,
    slot::SlotValue::{self, Condition, Number, Percentile, Span, Text, Truth, Yaml},
};

pub(super) static SENTENCES: &[Sentence] = &[
    with_args(
        "expect <size> members|member within <duration>",
        "the cluster has this many healthy voting members, and they agree on the member list. The \
         EtcdCluster status must match that list. The whole spec must be in effect, unless a line \
         such as `expect ready is false` has passed since the last edit",
        |values| from_count(values, |count, within| Expectation::Members { count, within }),
    ),
    with_args(
        "expect <size> members|member",
        "same as `expect SIZE members within 5m`",
        |values| {
            let [Number(count)] = values else { return None };
            Some(Expectation::Members { count: *count, within: chaos::Span::from_millis(300_000)? })
        },
    ),
    with_args(
        "expect <size> members|member for <duration>",
        "the cluster has this many healthy voting members and stays unchanged for the whole \
         duration",
        |values| from_count(values, |count, lasting| Expectation::Stays { count, lasting }),
    ),
    with_args(
        "expect the second cluster at size <size> within <duration>",
        "the second EtcdCluster that the scenario created has this many healthy voting members, \
         and its status lists them",
        |values| from_count(values, |count, within| Expectation::Beside { count, within }),
    ),
    with_args(
        "expect nothing is left within <duration>",
        "the cluster and all its objects are deleted, including its volumes. If a member's PVC \
         was deleted, restored or wiped, the volumes in status.keptVolumes may remain",
        |values| sole_duration(values).map(|within| Expectation::NothingLeft { within }),
    ),
    with_args(
        "expect only volumes are left within <duration>",
        "the cluster and all its objects are deleted, except its volumes",
        |values| sole_duration(values).map(|within| Expectation::OnlyVolumesLeft { within }),
    ),
    with_args(
        "expect <condition> is <truth> within <duration>",
        "the status condition CONDITION has the value TRUTH, which is `true` or `false`",
        parse_condition,
    ),
    with_args(
        "expect <condition> is <truth> for <duration>",
        "the status condition has this value now, and keeps it for the whole duration",
        |values| {
            let [Condition(kind), Truth(holds), Span(lasting)] = values else { return None };
            Some(Expectation::ConditionStays { kind: *kind, holds: *holds, lasting: *lasting })
        },
    ),
    with_args("expect <condition> within <duration>", "the status condition is True", |values| {
        let [Condition(kind), Span(within)] = values else { return None };
        Some(Expectation::Condition { kind: *kind, holds: true, within: *within })
    }),
    with_args(
        "expect a complete backup within <duration>",
        "the most recently requested backup is in the backup store",
        |values| sole_duration(values).map(|within| Expectation::BackedUp { within }),
    ),
    with_args(
        "expect the EtcdBackup mentions <title> within <duration>",
        "the quoted text appears in the phase or status message of the most recently requested \
         EtcdBackup. Use this for a backup that has not completed",
        |values| from_text(values, |text, within| Expectation::BackupNames { text, within }),
    ),
    with_args(
        "expect the cluster is restored within <duration>",
        "the latest backup has replaced the cluster's data, and clients are served again",
        |values| sole_duration(values).map(|within| Expectation::Restored { within }),
    ),
    with_args(
        "expect the restore target is archived within <duration>",
        "the continuous backup is running, and covers the point in time that the line `record a \
         restore target` saved. To allow for the upload, this check passes no sooner than 45 s \
         after that line",
        |values| sole_duration(values).map(|within| Expectation::MomentStored { within }),
    ),
    with_args(
        "expect a drill passes within <duration>",
        "the EtcdCluster status reports that another drill (a scheduled test restore of a backup) \
         has succeeded. DURATION must be at least one minute longer than the time between drills",
        |values| sole_duration(values).map(|within| Expectation::Drilled { within }),
    ),
    with_args(
        "expect the EtcdUser can access only its keys within <duration>",
        "etcd lets the EtcdUser write keys under `tenant/` and no others",
        |values| sole_duration(values).map(|within| Expectation::Tenant { admitted: true, within }),
    ),
    with_args(
        "expect the EtcdUser has no access within <duration>",
        "after `delete the EtcdUser`, etcd rejects all writes made with that user's certificate",
        |values| {
            sole_duration(values).map(|within| Expectation::Tenant { admitted: false, within })
        },
    ),
    with_args(
        "expect the status mentions <title> within <duration>",
        "the quoted text appears in the reason or message of a status condition",
        |values| from_text(values, |text, within| Expectation::StatusNames { text, within }),
    ),
    with_args(
        "expect no write stalled longer than <duration>",
        "in this step, the longest gap between acknowledged writes was at most DURATION",
        |values| sole_duration(values).map(|longest| Expectation::NoStall { longest }),
    ),
    with_args(
        "expect at most <count> failed requests|request",
        "at most this many client requests (reads, writes and connection attempts) failed \
         during this step",
        |values| {
            let [Number(most)] = values else { return None };
            Some(Expectation::FailedRequests { most: *most })
        },
    ),
    with_args(
        "expect the cluster recovers within <duration>",
        "all members agree on the member list, and a new client can write. With `follow … \
         advice`, the user takes each needed step in `status.nextSteps`, and DURATION restarts",
        |values| from_oracle(Oracle::Recovers, values),
    ),
    with_args(
        "expect the cluster converges within <duration>",
        "the cluster is Ready with its current spec. Advice is followed in the same way",
        |values| from_oracle(Oracle::Converges, values),
    ),
    with_args(
        "expect a new backup succeeds within <duration>",
        "a new EtcdBackup completes. The check is skipped unless `spec.backup.store` names an \
         existing store",
        |values| from_oracle(Oracle::BackupSucceeds, values),
    ),
    with_args(
        "expect the patch <yaml> has an effect within <duration>",
        "the user patches the spec. The operator must then either change a Kubernetes object or \
         reject the spec",
        |values| match values {
            [Yaml(patch), rest @ ..] => from_oracle(Oracle::EditHasEffect(patch.clone()), rest),
            _ => None,
        },
    ),
    with_args(
        "expect the same objects as a new cluster within <duration>",
        "checks that earlier edits left nothing behind. The user creates a new cluster from the \
         current spec. The two clusters' Kubernetes objects must match, apart from names and \
         other identifiers",
        |values| from_oracle(Oracle::SameAsNew, values),
    ),
    without_args(
        "expect every acknowledged write is readable",
        "every write that was acknowledged to a client can be read back",
        Expectation::WritesReadable,
    ),
    without_args(
        "expect all members have the same data",
        "all members report the same hash of their keys and key history at the same revision",
        Expectation::SameData,
    ),
    without_args(
        "expect the backed-up data is readable",
        "the cluster has the data of the latest backup. The check reads back a marker key that \
         was written just before that backup",
        Expectation::BackupReadable,
    ),
    without_args(
        "expect the restore target is readable",
        "clients can read every key that existed when the line `record a restore target` ran. \
         Each key has the value it had then, unless a client has overwritten it since",
        Expectation::MomentReadable,
    ),
    without_args(
        "expect the user's own objects are untouched",
        "nothing has modified, adopted or deleted the user's objects. A scenario creates such \
         objects with the line `a KIND named NAME exists`",
        Expectation::OwnUntouched,
    ),
    without_args(
        "expect no invariant was violated",
        "none of the safety checks (invariants) that run throughout the scenario has failed so \
         far",
        Expectation::NoViolation,
    ),
    Sentence::new(
        "expect <percentile> write latency below <duration>",
        &[Step, End],
        "at this percentile, the writes of this step were faster than DURATION. After `finally`, \
         all writes of the run count. A failed request counts as slower than any limit",
        StatementBuilder::Expectation(|values| parse_latency(values, RequestKind::Write)),
    ),
    Sentence::new(
        "expect <percentile> read latency below <duration>",
        &[Step, End],
        "the same for linearizable reads",
        StatementBuilder::Expectation(|values| parse_latency(values, RequestKind::Read)),
    ),
];

/// Defines an `expect` line that has no arguments and no timeout. It is valid in a step and in the `finally` section.
const fn without_args(
    pattern: &'static str,
    help_text: &'static str,
    expectation: Expectation,
) -> Sentence {
    let build = StatementBuilder::Always(Statement::Expect(expectation));
    Sentence::new(pattern, &[Step, End], help_text, build)
}

const fn with_args(
    pattern: &'static str,
    help_text: &'static str,
    build: fn(&[SlotValue]) -> Option<Expectation>,
) -> Sentence {
    Sentence::new(pattern, &[Step], help_text, StatementBuilder::Expectation(build))
}

fn from_oracle(oracle: Oracle, values: &[SlotValue]) -> Option<Expectation> {
    sole_duration(values).map(|within| Expectation::Oracle { oracle, within })
}

fn from_count(
    values: &[SlotValue],
    build: fn(u32, chaos::Span) -> Expectation,
) -> Option<Expectation> {
    if let [Number(count), Span(span)] = values { Some(build(*count, *span)) } else { None }
}

fn parse_condition(values: &[SlotValue]) -> Option<Expectation> {
    let [Condition(kind), Truth(holds), Span(within)] = values else { return None };
    Some(Expectation::Condition { kind: *kind, holds: *holds, within: *within })
}

fn parse_latency(values: &[SlotValue], kind: RequestKind) -> Option<Expectation> {
    let [Percentile(percentile), Span(below)] = values else { return None };
    Some(Expectation::Latency { percentile: *percentile, kind, below: *below })
}

fn from_text(
    values: &[SlotValue],
    build: fn(String, chaos::Span) -> Expectation,
) -> Option<Expectation> {
    if let [Text(text), Span(span)] = values { Some(build(text.clone(), *span)) } else { None }
}
