//! What stands before the first step: the cluster, its clients, and where it all takes place.
//!
//! Owns: the sentences of the heading.
//! Always holds: each of them says how things are, and has nobody do anything.
//! Deliberately does not know: whether they agree with each other; see [`story`](super::super::story).

use simulator::kubernetes::control_plane::Reach;

use super::{Make, Place, Sentence, Statement, span};
use crate::scenario::{
    Cluster, Setting, Traffic, Volumes,
    slot::Value::{self, Number, Seed, Text, Version},
    surroundings,
};

pub(super) static SENTENCES: &[Sentence] = &[
    read(
        "cluster <name> : size <size> , version <version>",
        "the cluster; its volumes stay when it is deleted",
        |values| cluster(values, Volumes::Kept),
    ),
    read(
        "cluster <name> : size <size> , version <version> , volumes deleted with it",
        "the cluster; its volumes go when it is deleted",
        |values| cluster(values, Volumes::Deleted),
    ),
    read(
        "traffic : <rate> puts and <rate> reads per second over <keys> keys",
        "what clients do as long as there is a cluster",
        traffic,
    ),
    read("seed <seed>", "the seed to run it with, where the command line names none", |values| {
        match values {
            [Seed(seed)] => Some(Statement::Seed(*seed)),
            _ => None,
        }
    }),
    read(
        "an operator with the bug <name>",
        "the known-bad operator to run it with; see `scenarios planted`",
        |values| text(values).map(Statement::Planted),
    ),
    read(
        "known to fail : <title>",
        "where that is written down: a failure is told and does not count, and to pass is one",
        |values| text(values).map(Statement::Known),
    ),
    always(
        "unscripted",
        "actions may overlap in any way: impossible ones are skipped, and oracles check every lost write and rejected spec",
        Statement::Unscripted,
    ),
    always(
        "clients connect over TLS",
        "the cluster has certificates from the beginning, and so have its clients",
        Statement::Tls,
    ),
    always(
        "the quota follows the volumes",
        "databases may become as large as there is room for: 256 MiB at first; else 2 GiB, whatever the volumes have",
        Statement::QuotaFollows,
    ),
    always(
        "volumes on the nodes' own disks",
        "a pod can run only where its volume is; what a node has goes with it",
        Statement::VolumesIn(Reach::Node),
    ),
    always(
        "volumes in zones",
        "nodes are in three zones; a pod can run only in the one where its volume is",
        Statement::VolumesIn(Reach::Zone),
    ),
    always(
        surroundings::CONTROL_PLANE,
        "there is one node more, and it is tainted",
        Statement::ControlPlane,
    ),
    always(
        surroundings::MESH,
        "it runs for as long as its pod does, as the proxies of Istio and Linkerd do",
        Statement::Mesh,
    ),
    always(
        surroundings::OWNED_PODS_ONLY,
        "as Kyverno's policy against bare pods does; those of a StatefulSet have one",
        Statement::OwnedPodsOnly,
    ),
    read("there are <nodes> worker nodes", "from 2 to 9; 3 by default", |values| {
        number(values).map(Setting::Nodes).map(Statement::Environment)
    }),
    always(
        "worker nodes have the taint dedicated=etcd : NoSchedule",
        "only pods with a toleration for it are scheduled",
        Statement::Environment(Setting::Tainted),
    ),
    read(
        "node clocks are off by up to <duration>",
        "some are ahead and some behind; kubelets write the times in a pod's status by them",
        |values| span(values).map(Setting::ClockSkew).map(Statement::Environment),
    ),
    read(
        "Kubernetes is <factor> times slower",
        "controllers, the scheduler and kubelets react later; by default a pod starts in about a second",
        |values| number(values).map(Setting::KubernetesSlowdown).map(Statement::Environment),
    ),
    read(
        "DNS answers are cached for <duration>",
        "so is the answer that a name does not exist; by default nothing is cached",
        |values| span(values).map(Setting::DnsCache).map(Statement::Environment),
    ),
    read(
        "packets take up to <duration>",
        "one way, and at least a fifth of that; 1ms by default",
        |values| span(values).map(Setting::Latency).map(Statement::Environment),
    ),
    read(
        "the store of backups takes <duration> per snapshot",
        "to upload or download it; a manifest or log file takes a hundredth of that",
        |values| span(values).map(Setting::SnapshotTransfer).map(Statement::Environment),
    ),
    always(
        "two operators share a Lease",
        "one leads and one stands by; a fault that kills or pauses the operator hits the leader",
        Statement::Environment(Setting::TwoOperators),
    ),
];

const fn always(form: &'static str, meaning: &'static str, statement: Statement) -> Sentence {
    Sentence::new(form, &[Place::Heading], meaning, Make::Always(statement))
}

const fn read(
    form: &'static str,
    meaning: &'static str,
    make: fn(&[Value]) -> Option<Statement>,
) -> Sentence {
    Sentence::new(form, &[Place::Heading], meaning, Make::Statement(make))
}

fn cluster(values: &[Value], volumes: Volumes) -> Option<Statement> {
    let [Text(name), Number(size), Version(version)] = values else {
        return None;
    };
    let cluster = Cluster {
        name: name.clone(),
        size: *size,
        version: *version,
        volumes,
        tls: false,
        quota_follows: false,
    };
    Some(Statement::Cluster(cluster))
}

fn number(values: &[Value]) -> Option<u32> {
    match values {
        [Number(number)] => Some(*number),
        _ => None,
    }
}

fn text(values: &[Value]) -> Option<String> {
    match values {
        [Text(text)] => Some(text.clone()),
        _ => None,
    }
}

fn traffic(values: &[Value]) -> Option<Statement> {
    let [Number(puts), Number(reads), Number(keys)] = values else {
        return None;
    };
    let traffic = Traffic { puts: *puts, reads: *reads, keys: *keys };
    Some(Statement::Traffic(traffic))
}
