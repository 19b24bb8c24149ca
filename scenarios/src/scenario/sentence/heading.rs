//! Patterns for the lines before a scenario's first step. These lines declare the cluster, its client traffic and its
//! environment.
//!
//! This module does not check that the sentences are consistent with each other.

use simulator::kubernetes::control_plane::VolumeTopology;

use super::{ScenarioFileSection::Heading, Sentence, Statement, StatementBuilder, sole_duration};
use crate::scenario::{
    Cluster, EnvironmentSetting, ScenarioInvariant, Span, Traffic, VolumeRetention, environment,
    kubernetes_setup,
    slot::SlotValue::{self, Number, Quoted, Seed, Text, Version, Yaml},
};

pub(super) static HEADER_SENTENCES: &[Sentence] = &[
    with_args(
        "cluster <name> : size <size> , version <version>",
        "declares the EtcdCluster under test. Deleting this cluster keeps its volumes",
        |values| parse_cluster(values, VolumeRetention::Kept),
    ),
    with_args(
        "cluster <name> : size <size> , version <version> , volumes deleted with it",
        "declares the EtcdCluster under test. Deleting this cluster also deletes its volumes",
        |values| parse_cluster(values, VolumeRetention::Deleted),
    ),
    with_args(
        "the spec has <yaml>",
        "adds these fields to the spec of the cluster, as `--manifest` does. Placeholders are not \
         filled in",
        |values| if let [Yaml(spec)] = values { Some(Statement::Spec(spec.clone())) } else { None },
    ),
    with_args(
        "invariant <title> : <expression>",
        "the CEL expression over `cluster`, `pods` and `members` must be true at every observation \
         after the cluster has first become healthy",
        parse_invariant,
    ),
    with_args(
        "traffic : <rate> puts and <rate> reads per second over <keys> keys",
        "test clients send requests at these rates while the cluster exists",
        parse_traffic,
    ),
    with_args("seed <seed>", "sets the random seed, unless the command line gives one", |values| {
        if let [Seed(seed)] = values { Some(Statement::Seed(*seed)) } else { None }
    }),
    with_args(
        "inject the bug <name>",
        "injects this deliberate bug into the operator. To list the bug names, run `scenarios \
         planted`",
        |values| sole_text(values).map(Statement::Planted),
    ),
    with_args(
        "known to fail : <title>",
        "marks the scenario as expected to fail, so a failure is tolerated and a pass is an \
         error. The quoted text says where the bug is tracked",
        |values| sole_text(values).map(Statement::Known),
    ),
    without_args(
        "unscripted",
        "runs the scenario under the rules for fuzzer-generated scenarios. The harness skips any \
         action that cannot run. It also checks extra invariants, for example that the operator \
         accepts every valid spec and loses writes only in a requested restore or recovery",
        Statement::Unscripted,
    ),
    without_args(
        "clients connect over TLS",
        "the cluster is created with TLS enabled, and the test clients connect with certificates",
        Statement::Tls,
    ),
    without_args(
        "the quota follows the volumes",
        "the operator derives etcd's database quota from the volume size, such as 256 MiB for a 1 \
         GiB volume. Without this line, the spec sets a fixed quota of 1 or 2 GiB",
        Statement::QuotaFollows,
    ),
    without_args(
        "volumes are node-local",
        "a pod can run only on the node that has its volume. If the node is lost, so is the \
         volume",
        Statement::VolumesIn(VolumeTopology::Node),
    ),
    without_args(
        "volumes in zones",
        "nodes are spread over three zones. A pod can run only in its volume's zone",
        Statement::VolumesIn(VolumeTopology::Zone),
    ),
    without_args(
        kubernetes_setup::TAINTED_CONTROL_PLANE_SENTENCE,
        "adds a control plane node with a NoSchedule taint, so ordinary pods are not scheduled on \
         it",
        Statement::ControlPlane,
    ),
    without_args(
        kubernetes_setup::SERVICE_MESH_SENTENCE,
        "injects a sidecar container into new pods. Like an Istio or Linkerd proxy, the sidecar \
         never exits by itself",
        Statement::Mesh,
    ),
    without_args(
        kubernetes_setup::REJECT_OWNERLESS_PODS_SENTENCE,
        "adds a Kyverno-style admission policy that rejects pods without an ownerReference. \
         StatefulSet pods have one, so they are admitted",
        Statement::OwnedPodsOnly,
    ),
    with_args(
        "there are <nodes> worker nodes",
        "sets the number of worker nodes, from 2 to 9 (default 3)",
        |values| number_setting(values, EnvironmentSetting::Nodes),
    ),
    without_args(
        "worker nodes have the taint dedicated=etcd : NoSchedule",
        "only pods that tolerate the taint are scheduled",
        Statement::Environment(EnvironmentSetting::Tainted),
    ),
    with_args(
        "clock skew is up to <duration>",
        "each node's clock differs from the API server's clock by up to DURATION. This shifts the \
         timestamps that kubelets write in pod status",
        |values| duration_setting(values, EnvironmentSetting::ClockSkew),
    ),
    with_args(
        "Kubernetes is <factor> times slower",
        "controllers, the scheduler and kubelets take this many times longer to react. By \
         default, a pod starts in about a second",
        |values| number_setting(values, EnvironmentSetting::KubernetesSlowdown),
    ),
    with_args(
        "DNS answers are cached for <duration>",
        "caches DNS answers, including NXDOMAIN, for this long. By default, nothing is cached",
        |values| duration_setting(values, EnvironmentSetting::DnsCache),
    ),
    with_args(
        "network latency is up to <duration>",
        "each packet takes between 20% and 100% of DURATION to arrive. The default DURATION is \
         1ms",
        |values| duration_setting(values, EnvironmentSetting::Latency),
    ),
    with_args(
        "the backup store takes <duration> per snapshot",
        "sets how long a snapshot takes to upload or download. Smaller backup files (metadata and \
         archived writes) each take 1% of that time",
        |values| duration_setting(values, EnvironmentSetting::SnapshotTransfer),
    ),
    without_args(
        "two operators share a Lease",
        "runs two operator replicas with leader election. Faults that kill or pause the operator \
         target the replica that holds the Lease",
        Statement::Environment(EnvironmentSetting::TwoOperators),
    ),
    with_args(
        "one worker node joins <duration> late",
        "the cluster starts without one of its worker nodes, as while an autoscaler adds them",
        |values| duration_setting(values, EnvironmentSetting::LateNode),
    ),
    with_args(
        "volumes take <duration> to attach or detach",
        "like a cloud disk, a ReadWriteOnce volume is attached to one node at a time. A pod on \
         another node waits until the volume has moved",
        |values| duration_setting(values, EnvironmentSetting::VolumeAttachment),
    ),
    with_args(
        "disks write <mebibytes> MiB per second",
        "a new member copies the database at this speed, and a restore takes 2.8 times as long as \
         a copy. By default, a copy runs at 1 Gbit/s, and a restore takes almost no time",
        |values| number_setting(values, EnvironmentSetting::DiskSpeed),
    ),
    with_args(
        "member <ordinal> starts on node <value>",
        "puts the member's first pod and its volume on the node with this name, whatever the \
         scheduling rules say. The scheduler places its later pods",
        |values| match values {
            [Number(ordinal), Quoted(node)] => Some(Statement::FirstNode(*ordinal, node.clone())),
            _ => None,
        },
    ),
    without_args(
        environment::REQUIRED_PROBES_SENTENCE,
        "rejects a pod with a container that lacks a readiness or a liveness probe, as \
         Gatekeeper's K8sRequiredProbes does",
        Statement::Environment(EnvironmentSetting::RequiredProbes),
    ),
    without_args(
        environment::UNIQUE_SELECTORS_SENTENCE,
        "rejects a Service that has the same selector as another one, as AKS Automatic does",
        Statement::Environment(EnvironmentSetting::UniqueServiceSelectors),
    ),
    without_args(
        environment::METRICS_DENIED_SENTENCE,
        "answers the operator's requests to port 2381 with HTTP 403, as a default-deny mesh does. \
         Probes still pass",
        Statement::Environment(EnvironmentSetting::MetricsDenied),
    ),
];

const fn without_args(
    pattern: &'static str,
    help_text: &'static str,
    statement: Statement,
) -> Sentence {
    Sentence::new(pattern, &[Heading], help_text, StatementBuilder::Always(statement))
}

const fn with_args(
    pattern: &'static str,
    help_text: &'static str,
    build: fn(&[SlotValue]) -> Option<Statement>,
) -> Sentence {
    Sentence::new(pattern, &[Heading], help_text, StatementBuilder::Statement(build))
}

fn parse_cluster(values: &[SlotValue], volumes: VolumeRetention) -> Option<Statement> {
    let [Text(name), Number(size), Version(version)] = values else { return None };
    let (name, size, version) = (name.clone(), *size, *version);
    let cluster =
        Cluster { name, size, version, volumes, tls: false, quota_follows: false, spec: None };
    Some(Statement::Cluster(cluster))
}

fn parse_invariant(values: &[SlotValue]) -> Option<Statement> {
    let [Text(title), Text(expression)] = values else { return None };
    let (title, expression) = (title.clone(), expression.clone());
    Some(Statement::Invariant(ScenarioInvariant { title, expression }))
}

fn number_setting(
    values: &[SlotValue],
    to_setting: fn(u32) -> EnvironmentSetting,
) -> Option<Statement> {
    let [Number(number)] = values else { return None };
    Some(Statement::Environment(to_setting(*number)))
}

fn duration_setting(
    values: &[SlotValue],
    to_setting: fn(Span) -> EnvironmentSetting,
) -> Option<Statement> {
    sole_duration(values).map(to_setting).map(Statement::Environment)
}

fn sole_text(values: &[SlotValue]) -> Option<String> {
    if let [Text(text)] = values { Some(text.clone()) } else { None }
}

fn parse_traffic(values: &[SlotValue]) -> Option<Statement> {
    let [Number(puts), Number(reads), Number(keys)] = values else { return None };
    Some(Statement::Traffic(Traffic { puts: *puts, reads: *reads, keys: *keys }))
}
