//! The speed, size and configuration of the infrastructure that a scenario runs on.

use std::{fmt, mem::discriminant};

use super::Span;

const DEFAULT_NODE_COUNT: u32 = 3;

pub(super) const REQUIRED_PROBES_SENTENCE: &str = "an admission policy requires probes";
pub(super) const UNIQUE_SELECTORS_SENTENCE: &str =
    "an admission policy requires unique Service selectors";
pub(super) const METRICS_DENIED_SENTENCE: &str = "a service mesh denies requests for metrics";

/// The infrastructure that a scenario runs on. The default has three worker nodes, one operator replica, and no added
/// delays or clock skew.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScenarioInfrastructure {
    /// The factor by which controllers, the scheduler and the kubelets react more slowly.
    pub kubernetes_slowdown: u32,
    /// How long cluster DNS caches its answers, including negative ones.
    pub dns_cache: Option<Span>,
    /// The largest one-way latency of a packet.
    pub latency: Option<Span>,
    pub nodes: u32,
    /// Whether all worker nodes have the taint `dedicated=etcd:NoSchedule`.
    pub tainted: bool,
    /// The largest offset of a node's clock from the API server's.
    pub clock_skew: Option<Span>,
    /// How long a backup store takes to transfer a snapshot.
    pub snapshot_transfer: Option<Span>,
    /// Whether two operator replicas run, and elect a leader through a Lease.
    pub two_operators: bool,
    /// How long after the start the last worker node joins.
    pub late_node: Option<Span>,
    /// How long a volume takes to attach to a node, or to detach from it.
    pub volume_attachment: Option<Span>,
    /// The MiB per second at which a database is copied to a member, or restored.
    pub disk_speed: Option<u32>,
    pub requires_probes: bool,
    pub requires_unique_selectors: bool,
    /// Whether a service mesh answers the operator's requests for the members' metrics with 403.
    pub denies_metrics: bool,
}

impl Default for ScenarioInfrastructure {
    fn default() -> Self {
        Self {
            kubernetes_slowdown: 1,
            dns_cache: None,
            latency: None,
            nodes: DEFAULT_NODE_COUNT,
            tainted: false,
            clock_skew: None,
            snapshot_transfer: None,
            two_operators: false,
            late_node: None,
            volume_attachment: None,
            disk_speed: None,
            requires_probes: false,
            requires_unique_selectors: false,
            denies_metrics: false,
        }
    }
}

/// One [`ScenarioInfrastructure`] setting, written as one line in the scenario header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EnvironmentSetting {
    KubernetesSlowdown(u32),
    DnsCache(Span),
    Latency(Span),
    Nodes(u32),
    Tainted,
    ClockSkew(Span),
    SnapshotTransfer(Span),
    TwoOperators,
    LateNode(Span),
    VolumeAttachment(Span),
    DiskSpeed(u32),
    RequiredProbes,
    UniqueServiceSelectors,
    MetricsDenied,
}

impl ScenarioInfrastructure {
    /// The settings that differ from the default, in the order in which they are printed.
    pub(crate) fn non_default_settings(&self) -> impl Iterator<Item = EnvironmentSetting> + use<> {
        let slowdown = self.kubernetes_slowdown;
        let settings = [
            (self.nodes != DEFAULT_NODE_COUNT).then_some(EnvironmentSetting::Nodes(self.nodes)),
            self.tainted.then_some(EnvironmentSetting::Tainted),
            self.clock_skew.map(EnvironmentSetting::ClockSkew),
            (slowdown > 1).then_some(EnvironmentSetting::KubernetesSlowdown(slowdown)),
            self.dns_cache.map(EnvironmentSetting::DnsCache),
            self.latency.map(EnvironmentSetting::Latency),
            self.snapshot_transfer.map(EnvironmentSetting::SnapshotTransfer),
            self.two_operators.then_some(EnvironmentSetting::TwoOperators),
            self.late_node.map(EnvironmentSetting::LateNode),
            self.volume_attachment.map(EnvironmentSetting::VolumeAttachment),
            self.disk_speed.map(EnvironmentSetting::DiskSpeed),
            self.requires_probes.then_some(EnvironmentSetting::RequiredProbes),
            self.requires_unique_selectors.then_some(EnvironmentSetting::UniqueServiceSelectors),
            self.denies_metrics.then_some(EnvironmentSetting::MetricsDenied),
        ];
        settings.into_iter().flatten()
    }

    /// Applies a setting. Returns the earlier setting that it replaces, if any.
    pub(super) fn replace_setting(
        &mut self,
        setting: EnvironmentSetting,
    ) -> Option<EnvironmentSetting> {
        let replaced =
            self.non_default_settings().find(|it| discriminant(it) == discriminant(&setting));
        match setting {
            EnvironmentSetting::KubernetesSlowdown(factor) => self.kubernetes_slowdown = factor,
            EnvironmentSetting::DnsCache(span) => self.dns_cache = Some(span),
            EnvironmentSetting::Latency(span) => self.latency = Some(span),
            EnvironmentSetting::Nodes(count) => self.nodes = count,
            EnvironmentSetting::Tainted => self.tainted = true,
            EnvironmentSetting::ClockSkew(span) => self.clock_skew = Some(span),
            EnvironmentSetting::SnapshotTransfer(span) => self.snapshot_transfer = Some(span),
            EnvironmentSetting::TwoOperators => self.two_operators = true,
            EnvironmentSetting::LateNode(span) => self.late_node = Some(span),
            EnvironmentSetting::VolumeAttachment(span) => self.volume_attachment = Some(span),
            EnvironmentSetting::DiskSpeed(speed) => self.disk_speed = Some(speed),
            EnvironmentSetting::RequiredProbes => self.requires_probes = true,
            EnvironmentSetting::UniqueServiceSelectors => self.requires_unique_selectors = true,
            EnvironmentSetting::MetricsDenied => self.denies_metrics = true,
        }
        replaced
    }
}

impl fmt::Display for EnvironmentSetting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::KubernetesSlowdown(factor) => write!(f, "Kubernetes is {factor} times slower"),
            Self::DnsCache(span) => write!(f, "DNS answers are cached for {span}"),
            Self::Latency(span) => write!(f, "network latency is up to {span}"),
            Self::Nodes(count) => write!(f, "there are {count} worker nodes"),
            Self::Tainted => f.write_str("worker nodes have the taint dedicated=etcd:NoSchedule"),
            Self::ClockSkew(span) => write!(f, "clock skew is up to {span}"),
            Self::SnapshotTransfer(span) => {
                write!(f, "the backup store takes {span} per snapshot")
            }
            Self::TwoOperators => f.write_str("two operators share a Lease"),
            Self::LateNode(span) => write!(f, "one worker node joins {span} late"),
            Self::VolumeAttachment(span) => write!(f, "volumes take {span} to attach or detach"),
            Self::DiskSpeed(speed) => write!(f, "disks write {speed} MiB per second"),
            Self::RequiredProbes => f.write_str(REQUIRED_PROBES_SENTENCE),
            Self::UniqueServiceSelectors => f.write_str(UNIQUE_SELECTORS_SENTENCE),
            Self::MetricsDenied => f.write_str(METRICS_DENIED_SENTENCE),
        }
    }
}
