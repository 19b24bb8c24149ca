//! Sentences of the heading, before the first step. They declare the cluster, its client traffic and its environment.
//!
//! This module does not check that the sentences are consistent with each other.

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
        "declares the cluster; its volumes are kept when it is deleted",
        |values| cluster(values, Volumes::Kept),
    ),
    read(
        "cluster <name> : size <size> , version <version> , volumes deleted with it",
        "declares the cluster; its volumes are deleted with it",
        |values| cluster(values, Volumes::Deleted),
    ),
    read(
        "traffic : <rate> puts and <rate> reads per second over <keys> keys",
        "client load that runs while the cluster exists",
        traffic,
    ),
    read("seed <seed>", "the seed to use if the command line gives none", |values| match values {
        [Seed(seed)] => Some(Statement::Seed(*seed)),
        _ => None,
    }),
    read(
        "an operator with the bug <name>",
        "runs the operator with this planted bug; see `scenarios planted`",
        |values| text(values).map(Statement::Planted),
    ),
    read(
        "known to fail : <title>",
        "marks a known failure and says where it is tracked; a failure is reported but not \
         counted, and a pass counts as a failure",
        |values| text(values).map(Statement::Known),
    ),
    always(
        "unscripted",
        "actions may overlap in any way: impossible ones are skipped, and oracles check every lost write and rejected spec",
        Statement::Unscripted,
    ),
    always(
        "clients connect over TLS",
        "the cluster and its clients use TLS certificates from the start",
        Statement::Tls,
    ),
    always(
        "the quota follows the volumes",
        "the database quota follows the volume size, starting at 256 MiB; without this line it \
         is fixed at 2 GiB",
        Statement::QuotaFollows,
    ),
    always(
        "volumes on the nodes' own disks",
        "a pod can run only on the node that has its volume; losing the node loses the volume",
        Statement::VolumesIn(Reach::Node),
    ),
    always(
        "volumes in zones",
        "nodes are spread over three zones; a pod can run only in its volume's zone",
        Statement::VolumesIn(Reach::Zone),
    ),
    always(
        surroundings::CONTROL_PLANE,
        "adds a tainted control plane node",
        Statement::ControlPlane,
    ),
    always(
        surroundings::MESH,
        "the sidecar runs for the pod's whole lifetime, like the Istio and Linkerd proxies",
        Statement::Mesh,
    ),
    always(
        surroundings::OWNED_PODS_ONLY,
        "like Kyverno's policy against bare pods; StatefulSet pods have an owner and are admitted",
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
        "some clocks run ahead and some behind; kubelets use them for the timestamps in pod status",
        |values| span(values).map(Setting::ClockSkew).map(Statement::Environment),
    ),
    read(
        "Kubernetes is <factor> times slower",
        "controllers, the scheduler and kubelets react later; by default a pod starts in about a second",
        |values| number(values).map(Setting::KubernetesSlowdown).map(Statement::Environment),
    ),
    read(
        "DNS answers are cached for <duration>",
        "negative answers are cached too; by default nothing is cached",
        |values| span(values).map(Setting::DnsCache).map(Statement::Environment),
    ),
    read(
        "packets take up to <duration>",
        "maximum one-way latency; the minimum is a fifth of it; 1ms by default",
        |values| span(values).map(Setting::Latency).map(Statement::Environment),
    ),
    read(
        "the store of backups takes <duration> per snapshot",
        "time to upload or download a snapshot; a manifest or log file takes a hundredth of that",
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
