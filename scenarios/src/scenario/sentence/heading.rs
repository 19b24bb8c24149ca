//! Sentences of the heading, before the first step. They declare the cluster, its client traffic and its environment.
//!
//! This module does not check that the sentences are consistent with each other.

use simulator::kubernetes::control_plane::VolumeTopology;

use super::{FileSection, Sentence, Statement, StatementBuilder, single_duration};
use crate::scenario::{
    Cluster, Setting, Traffic, VolumeRetention, kubernetes_setup,
    slot::Value::{self, Number, Seed, Text, Version},
};

pub(super) static SENTENCES: &[Sentence] = &[
    sentence_with_slots(
        "cluster <name> : size <size> , version <version>",
        "declares the cluster; its volumes are kept when it is deleted",
        |values| parse_cluster(values, VolumeRetention::Kept),
    ),
    sentence_with_slots(
        "cluster <name> : size <size> , version <version> , volumes deleted with it",
        "declares the cluster; its volumes are deleted with it",
        |values| parse_cluster(values, VolumeRetention::Deleted),
    ),
    sentence_with_slots(
        "traffic : <rate> puts and <rate> reads per second over <keys> keys",
        "client load that runs while the cluster exists",
        parse_traffic,
    ),
    sentence_with_slots(
        "seed <seed>",
        "the seed to use if the command line gives none",
        |values| match values {
            [Seed(seed)] => Some(Statement::Seed(*seed)),
            _ => None,
        },
    ),
    sentence_with_slots(
        "inject the bug <name>",
        "runs the operator with this planted bug; see `scenarios planted`",
        |values| single_text(values).map(Statement::Planted),
    ),
    sentence_with_slots(
        "known to fail : <title>",
        "marks a known failure and says where it is tracked; a failure is reported but not \
         counted, and a pass counts as a failure",
        |values| single_text(values).map(Statement::Known),
    ),
    fixed_sentence(
        "unscripted",
        "actions may overlap in any way: impossible ones are skipped, and oracles check every lost write and rejected spec",
        Statement::Unscripted,
    ),
    fixed_sentence(
        "clients connect over TLS",
        "the cluster and its clients use TLS certificates from the start",
        Statement::Tls,
    ),
    fixed_sentence(
        "the quota follows the volumes",
        "the database quota follows the volume size, starting at 256 MiB; without this line it \
         is fixed at 2 GiB",
        Statement::QuotaFollows,
    ),
    fixed_sentence(
        "volumes are node-local",
        "a pod can run only on the node that has its volume; losing the node loses the volume",
        Statement::VolumesIn(VolumeTopology::Node),
    ),
    fixed_sentence(
        "volumes in zones",
        "nodes are spread over three zones; a pod can run only in its volume's zone",
        Statement::VolumesIn(VolumeTopology::Zone),
    ),
    fixed_sentence(
        kubernetes_setup::CONTROL_PLANE_SENTENCE,
        "adds a tainted control plane node",
        Statement::ControlPlane,
    ),
    fixed_sentence(
        kubernetes_setup::MESH_SENTENCE,
        "the sidecar runs for the pod's whole lifetime, like the Istio and Linkerd proxies",
        Statement::Mesh,
    ),
    fixed_sentence(
        kubernetes_setup::OWNED_PODS_ONLY_SENTENCE,
        "like Kyverno's policy against bare pods; StatefulSet pods have an owner and are admitted",
        Statement::OwnedPodsOnly,
    ),
    sentence_with_slots("there are <nodes> worker nodes", "from 2 to 9; 3 by default", |values| {
        single_number(values).map(Setting::Nodes).map(Statement::Environment)
    }),
    fixed_sentence(
        "worker nodes have the taint dedicated=etcd : NoSchedule",
        "only pods that tolerate the taint are scheduled",
        Statement::Environment(Setting::Tainted),
    ),
    sentence_with_slots(
        "clock skew is up to <duration>",
        "some clocks run ahead and some behind; kubelets use these clocks for the timestamps in pod status",
        |values| single_duration(values).map(Setting::ClockSkew).map(Statement::Environment),
    ),
    sentence_with_slots(
        "Kubernetes is <factor> times slower",
        "controllers, the scheduler and kubelets react later; by default a pod starts in about a second",
        |values| single_number(values).map(Setting::KubernetesSlowdown).map(Statement::Environment),
    ),
    sentence_with_slots(
        "DNS answers are cached for <duration>",
        "negative answers are cached too; by default nothing is cached",
        |values| single_duration(values).map(Setting::DnsCache).map(Statement::Environment),
    ),
    sentence_with_slots(
        "network latency is up to <duration>",
        "maximum one-way latency; the minimum is a fifth of the maximum; 1ms by default",
        |values| single_duration(values).map(Setting::Latency).map(Statement::Environment),
    ),
    sentence_with_slots(
        "the backup store takes <duration> per snapshot",
        "time to upload or download a snapshot; a manifest or log file takes 1% of this time",
        |values| single_duration(values).map(Setting::SnapshotTransfer).map(Statement::Environment),
    ),
    fixed_sentence(
        "two operators share a Lease",
        "one replica is the leader and one is on standby; a fault that kills or pauses the operator hits the leader",
        Statement::Environment(Setting::TwoOperators),
    ),
];

const fn fixed_sentence(
    form: &'static str,
    meaning: &'static str,
    statement: Statement,
) -> Sentence {
    Sentence::new(form, &[FileSection::Heading], meaning, StatementBuilder::Always(statement))
}

const fn sentence_with_slots(
    form: &'static str,
    meaning: &'static str,
    make: fn(&[Value]) -> Option<Statement>,
) -> Sentence {
    Sentence::new(form, &[FileSection::Heading], meaning, StatementBuilder::Statement(make))
}

fn parse_cluster(values: &[Value], volumes: VolumeRetention) -> Option<Statement> {
    let [Text(name), Number(size), Version(version)] = values else { return None };
    let (name, size, version) = (name.clone(), *size, *version);
    let cluster = Cluster { name, size, version, volumes, tls: false, quota_follows: false };
    Some(Statement::Cluster(cluster))
}

fn single_number(values: &[Value]) -> Option<u32> {
    if let [Number(number)] = values { Some(*number) } else { None }
}

fn single_text(values: &[Value]) -> Option<String> {
    if let [Text(text)] = values { Some(text.clone()) } else { None }
}

fn parse_traffic(values: &[Value]) -> Option<Statement> {
    let [Number(puts), Number(reads), Number(keys)] = values else { return None };
    Some(Statement::Traffic(Traffic { puts: *puts, reads: *reads, keys: *keys }))
}
