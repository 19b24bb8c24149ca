//! The `expect` sentences. Each produces one [`Expectation`].

use super::{FileSection, Sentence, Statement, StatementBuilder, only_duration_argument};
use crate::scenario::{
    Expectation, Oracle,
    slot::SlotValue::{self, Condition, Number, Span, Text, Truth, Yaml},
};

pub(super) static SENTENCES: &[Sentence] = &[
    expectation_with_args(
        "expect <size> members|member within <duration>",
        "the cluster has this many healthy voting members, and they agree on the member list. The \
         EtcdCluster status must match that list",
        |values| {
            build_member_count_expectation(values, |count, within| Expectation::Members {
                count,
                within,
            })
        },
    ),
    expectation_with_args(
        "expect <size> members|member",
        "same as `expect SIZE members within 5m`",
        |values| {
            let [Number(count)] = values else { return None };
            Some(Expectation::Members { count: *count, within: chaos::Span::from_millis(300_000)? })
        },
    ),
    expectation_with_args(
        "expect <size> members|member for <duration>",
        "the cluster has this many healthy voting members and stays unchanged for the whole \
         duration",
        |values| {
            build_member_count_expectation(values, |count, lasting| Expectation::Stays {
                count,
                lasting,
            })
        },
    ),
    expectation_with_args(
        "expect the second cluster at size <size> within <duration>",
        "the second cluster has this many healthy voting members, and its EtcdCluster status \
         reports them",
        |values| {
            build_member_count_expectation(values, |count, within| Expectation::Beside {
                count,
                within,
            })
        },
    ),
    expectation_with_args(
        "expect nothing is left within <duration>",
        "the cluster and all its objects are deleted, including its volumes",
        |values| only_duration_argument(values).map(|within| Expectation::NothingLeft { within }),
    ),
    expectation_with_args(
        "expect only volumes are left within <duration>",
        "the cluster and all its objects are deleted, except its volumes",
        |values| {
            only_duration_argument(values).map(|within| Expectation::OnlyVolumesLeft { within })
        },
    ),
    expectation_with_args(
        "expect <condition> is <truth> within <duration>",
        "the status condition has this value",
        parse_condition,
    ),
    expectation_with_args(
        "expect <condition> within <duration>",
        "the status condition is True",
        |values| {
            let [Condition(kind), Span(within)] = values else { return None };
            Some(Expectation::Condition { kind: *kind, holds: true, within: *within })
        },
    ),
    expectation_with_args(
        "expect a complete backup within <duration>",
        "the most recently requested backup is in the backup store",
        |values| only_duration_argument(values).map(|within| Expectation::BackedUp { within }),
    ),
    expectation_with_args(
        "expect the EtcdBackup mentions <title> within <duration>",
        "the status message of the most recently requested EtcdBackup contains this text",
        |values| {
            build_mentions_expectation(values, |text, within| Expectation::BackupNames {
                text,
                within,
            })
        },
    ),
    expectation_with_args(
        "expect the cluster is restored within <duration>",
        "the latest backup has replaced the cluster's data, and clients are served again",
        |values| only_duration_argument(values).map(|within| Expectation::Restored { within }),
    ),
    expectation_with_args(
        "expect the restore target is archived within <duration>",
        "the EtcdCluster status shows that continuous backup has reached the etcd revision saved \
         by `record a restore target`",
        |values| only_duration_argument(values).map(|within| Expectation::MomentStored { within }),
    ),
    expectation_with_args(
        "expect a drill passes within <duration>",
        "the EtcdCluster status reports a new successful drill (restore test). Set DURATION to at \
         least the drill interval plus one minute",
        |values| only_duration_argument(values).map(|within| Expectation::Drilled { within }),
    ),
    expectation_with_args(
        "expect the EtcdUser can access only its keys within <duration>",
        "etcd lets the EtcdUser write keys under `tenant/` and no others",
        |values| parse_etcd_user_access(values, true),
    ),
    expectation_with_args(
        "expect the EtcdUser has no access within <duration>",
        "etcd rejects all writes with the deleted EtcdUser's certificate",
        |values| parse_etcd_user_access(values, false),
    ),
    expectation_with_args(
        "expect the status mentions <title> within <duration>",
        "the reason or message of a status condition contains this text",
        |values| {
            build_mentions_expectation(values, |text, within| Expectation::StatusNames {
                text,
                within,
            })
        },
    ),
    expectation_with_args(
        "expect no write stalled longer than <duration>",
        "in this step, clients never went longer than this without an acknowledged write",
        |values| only_duration_argument(values).map(|longest| Expectation::NoStall { longest }),
    ),
    expectation_with_args(
        "expect at most <count> failed requests|request",
        "at most this many client requests (reads, writes and connection attempts) failed \
         during this step",
        |values| {
            let [Number(most)] = values else { return None };
            Some(Expectation::FailedRequests { most: *most })
        },
    ),
    expectation_with_args(
        "expect the cluster recovers within <duration>",
        "all members agree on the member list, and the cluster serves a new client. The check is \
         skipped if all data is lost or the operator rejects a requested restore",
        |values| build_oracle_expectation(Oracle::Recovers, values),
    ),
    expectation_with_args(
        "expect the cluster converges within <duration>",
        "the cluster is Ready with its current spec. The check is skipped if the operator rejects \
         the spec",
        |values| build_oracle_expectation(Oracle::Converges, values),
    ),
    expectation_with_args(
        "expect a new backup succeeds within <duration>",
        "a new EtcdBackup completes. The check runs only if the spec names a backup store that \
         exists in the simulator",
        |values| build_oracle_expectation(Oracle::BackupSucceeds, values),
    ),
    expectation_with_args(
        "expect the patch <yaml> has an effect within <duration>",
        "the user patches the spec. The operator must then either change a Kubernetes object or \
         reject the spec",
        |values| match values {
            [Yaml(patch), rest @ ..] => {
                build_oracle_expectation(Oracle::EditHasEffect(patch.clone()), rest)
            }
            _ => None,
        },
    ),
    expectation_with_args(
        "expect the same objects as a new cluster within <duration>",
        "the user creates a second cluster from the first cluster's current spec. Both clusters \
         must have the same Kubernetes objects",
        |values| build_oracle_expectation(Oracle::SameAsNew, values),
    ),
    expectation_without_args(
        "expect every acknowledged write is readable",
        "every write that was acknowledged to a client can be read back",
        Expectation::WritesReadable,
    ),
    expectation_without_args(
        "expect all members have the same data",
        "all members report the same hash of their keys and key history at the same revision",
        Expectation::SameData,
    ),
    expectation_without_args(
        "expect the backed-up data is readable",
        "`back up the cluster` writes a marker key just before each backup. That key must have \
         the value written for the latest backup",
        Expectation::BackupReadable,
    ),
    expectation_without_args(
        "expect the restore target is readable",
        "every key saved by `record a restore target` exists. Each key has either its saved value \
         or a value that a client wrote later",
        Expectation::MomentReadable,
    ),
    expectation_without_args(
        "expect the user's own objects are untouched",
        "the objects created by `a KIND named NAME exists` were not modified, adopted or deleted",
        Expectation::OwnUntouched,
    ),
    expectation_without_args(
        "expect no invariant was violated",
        "none of the safety checks (invariants) that run throughout the scenario has failed so \
         far",
        Expectation::NoViolation,
    ),
];

/// Defines an `expect` line that has no arguments and no timeout. It is valid in a step and in the `finally` section.
const fn expectation_without_args(
    form: &'static str,
    meaning: &'static str,
    expectation: Expectation,
) -> Sentence {
    let make = StatementBuilder::Always(Statement::Expect(expectation));
    Sentence::new(form, &[FileSection::Step, FileSection::End], meaning, make)
}

const fn expectation_with_args(
    form: &'static str,
    meaning: &'static str,
    make: fn(&[SlotValue]) -> Option<Expectation>,
) -> Sentence {
    Sentence::new(form, &[FileSection::Step], meaning, StatementBuilder::Expectation(make))
}

fn build_oracle_expectation(oracle: Oracle, values: &[SlotValue]) -> Option<Expectation> {
    only_duration_argument(values).map(|within| Expectation::Oracle { oracle, within })
}

fn build_member_count_expectation(
    values: &[SlotValue],
    build: fn(u32, chaos::Span) -> Expectation,
) -> Option<Expectation> {
    if let [Number(count), Span(span)] = values { Some(build(*count, *span)) } else { None }
}

fn parse_condition(values: &[SlotValue]) -> Option<Expectation> {
    let [Condition(kind), Truth(holds), Span(within)] = values else { return None };
    Some(Expectation::Condition { kind: *kind, holds: *holds, within: *within })
}

fn parse_etcd_user_access(values: &[SlotValue], admitted: bool) -> Option<Expectation> {
    only_duration_argument(values).map(|within| Expectation::Tenant { admitted, within })
}

fn build_mentions_expectation(
    values: &[SlotValue],
    build: fn(String, chaos::Span) -> Expectation,
) -> Option<Expectation> {
    if let [Text(text), Span(span)] = values { Some(build(text.clone(), *span)) } else { None }
}
