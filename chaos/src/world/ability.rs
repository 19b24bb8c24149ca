//! The abilities that faults, actions and checks need from the environment that a scenario runs in.

use std::fmt;

use simulator::etcd::Version;

/// Something that only some environments can do. What all of them can do, such as deleting a pod, has no variant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Ability {
    KillMember,
    OomKill,
    PauseMember,
    DropPackets,
    DelayPackets,
    /// The latency of all links can be set for a whole run.
    SetLatency,
    PowerOffNode,
    StopKubelet,
    StopApiServer,
    FreezeApiServer,
    PauseOperator,
    /// The operator's calls pass through [`World::operator_interceptor`](super::World::operator_interceptor).
    InterceptOperator,
    /// The operator under test is this project's.
    OwnOperator,
    RunOtherOperatorVersion,
    /// The run has a simulated Kubernetes to itself, through [`World::kubernetes`](super::World::kubernetes).
    ControlKubernetes,
    /// The run has its namespace to itself, and leaves nothing behind in it.
    OwnNamespace,
    /// The members' volumes and the backup store can be read, through [`World::pod_access`](super::World::pod_access).
    InspectVolumes,
    /// A volume can be wiped, and its write-ahead logs corrupted.
    DamageVolumes,
    /// Disks can be made slow or full.
    ImpairDisks,
    MarkPeerInactive,
    StopImageRegistry,
    RunBackupPods,
    InterceptBackupPods,
    ServeS3,
    ImpairBackupStore,
    RunCertManager,
    ExpandVolumes,
    /// One pod can mount any two volumes, wherever they were first used.
    CombineVolumes,
    NodeLocalVolumes,
    ZonalVolumes,
    TaintedControlPlane,
    DenyRequestsInMesh,
    RunEtcd(Version),
}

/// Formats the ability as a verb phrase, which follows "cannot".
impl fmt::Display for Ability {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::KillMember => "kill a member's process",
            Self::OomKill => "OOM-kill a container",
            Self::PauseMember => "pause a member's process",
            Self::DropPackets => "drop packets",
            Self::DelayPackets => "delay packets",
            Self::SetLatency => "set the network latency",
            Self::PowerOffNode => "power off a node",
            Self::StopKubelet => "stop a kubelet",
            Self::StopApiServer => "stop the API server",
            Self::FreezeApiServer => "freeze the API server",
            Self::PauseOperator => "pause the operator",
            Self::InterceptOperator => "intercept the operator's requests",
            Self::OwnOperator => "rely on this project's operator",
            Self::RunOtherOperatorVersion => "run another version of the operator",
            Self::ControlKubernetes => "control the whole Kubernetes cluster",
            Self::OwnNamespace => "create any object in a namespace of its own",
            Self::InspectVolumes => "read volumes",
            Self::DamageVolumes => "damage volumes",
            Self::ImpairDisks => "make a disk slow or full",
            Self::MarkPeerInactive => "make etcd mark a peer as inactive",
            Self::StopImageRegistry => "stop the image registry",
            Self::RunBackupPods => "run backup and restore pods",
            Self::InterceptBackupPods => "intercept the requests of backup pods",
            Self::ServeS3 => "serve the simulated S3 bucket",
            Self::ImpairBackupStore => "impair the backup store",
            Self::RunCertManager => "issue certificates with cert-manager",
            Self::ExpandVolumes => "expand volumes",
            Self::CombineVolumes => "mount the backup volume together with a member's volume",
            Self::NodeLocalVolumes => "provide node-local volumes",
            Self::ZonalVolumes => "provide zonal volumes in several zones",
            Self::TaintedControlPlane => "provide a tainted control plane node",
            Self::DenyRequestsInMesh => "deny requests in a service mesh",
            Self::RunEtcd(version) => return write!(f, "run etcd {version}"),
        })
    }
}
