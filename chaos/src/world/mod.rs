//! The [`World`] trait: the simulated or real environment that a test scenario runs in.
//!
//! The scenario's user actions and faults reach the environment only through this trait. An implementation overrides
//! the methods that it supports. The default implementations report the operation as unsupported. Each fault and
//! check declares the [`Ability`] values that it needs, so that a scenario can be rejected before it starts.

mod ability;
mod active_fault;
mod calls;
mod containers;
mod disks;
mod interceptor;
mod neighbours;
mod pod_access;
mod pod_volumes;
mod pods;
mod shared_effects;
mod store;
mod store_objects;
mod under_test;
mod volume;
mod volume_snapshots;
mod write_rate;

use std::{net::SocketAddr, sync::Arc, time::Duration};

pub use active_fault::{ActiveFault, FaultState};
use async_trait::async_trait;
use etcd_client::Client;
pub(crate) use interceptor::STALE_READ_COUNTER_NAME;
pub use interceptor::{OperatorInterceptor, coverage_key_for_operator_kill, reject_call};
use operator::tls::TlsClient;
use simulator::{
    clock::Clock, determinism::Seed, etcd::StatusSnapshot, kubernetes::kubelet::NodePowerState,
    net::BoxFuture, s3::S3, world::World as Kubernetes,
};

pub(crate) use self::disks::DiskFault;
pub(crate) use self::store_objects::BackupStoreFile;
pub(crate) use self::volume::volume_error;
pub use self::{
    ability::Ability,
    calls::ApiAndEtcdCallCounts,
    containers::{Containers, RunningMember},
    neighbours::{NEIGHBOUR_NAME_PREFIX, NEIGHBOUR_NAMESPACE},
    pod_access::{BACKUP_BUCKET_NAME, PodAccess, S3_HOST, S3_PORT},
    pods::SimPods,
    shared_effects::{SharedEffect, SharedEffects},
    store::BackupStoreFaults,
    under_test::{ExternalOperatorProcess, OPERATOR_RESTART_DELAY, OperatorUnderTest},
    volume::{Volume, VolumeRollback},
};
use crate::{Violation, adapter::Adapter, destructive_call::DestructiveCall};

/// The namespace that a scenario runs in, unless several scenarios share one Kubernetes cluster.
pub const NAMESPACE: &str = "default";

/// The name of the PVC that stores backups. No other object uses this name.
pub const BACKUP_PVC_NAME: &str = "backups";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NetworkFault {
    /// Packets are dropped: those sent to the member if `to` is true, and those sent by it if `from` is true.
    Lost {
        to: bool,
        from: bool,
    },
    /// Packets are delayed by 300 ms.
    Late,
    LateBy(Duration),
    /// This percentage of the packets is lost, and arrives only when TCP retransmits it.
    Lossy(u32),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum VolumeDamage {
    Wipe,
    /// Every write-ahead log fails its checksum.
    CorruptLogs,
}

/// The environment that a scenario runs in: Kubernetes, etcd, the operator and the user's machine.
///
/// A method that injects a fault must register its undo step on the [`ActiveFault`] before it breaks anything. That
/// step must leave the effects of other active faults in place.
#[async_trait]
pub trait World: Send + Sync {
    /// Returns the name that selects this world on the command line.
    fn name(&self) -> &'static str;

    fn clock(&self) -> Clock;

    /// Returns the random seed used to pick the members that faults hit. By default it is the same in every run.
    fn seed(&self) -> Seed {
        Seed(0)
    }

    fn kube(&self) -> kube::Client;

    /// Connects to etcd as an external user would. `host` is an IP address or a DNS name from inside Kubernetes.
    fn dial(
        &self,
        host: &str,
        port: u16,
        tls: Option<&TlsClient>,
    ) -> BoxFuture<Result<Client, String>>;

    /// Runs a background task on the machine, real or simulated, from which the test acts as the cluster's user.
    fn spawn(&self, task: BoxFuture<()>);

    /// Returns how long the harness retries its own Kubernetes requests before it fails the run. Zero if injected
    /// faults cannot affect those requests.
    fn request_retry_timeout(&self) -> Duration {
        Duration::ZERO
    }

    /// Returns the [`Adapter`] that tells the harness how to control and observe a third-party operator. Returns `None`
    /// if no such operator is under test.
    fn adapter(&self) -> Option<&Adapter> {
        None
    }

    /// Returns a handle to the operator under test if it is an external program, and `None` otherwise.
    fn program(&self) -> Option<&dyn ExternalOperatorProcess> {
        None
    }

    /// Returns the simulated Kubernetes, or `None` if it is real.
    fn kubernetes(&self) -> Option<&Kubernetes> {
        None
    }

    /// Returns the wording in which the trace records a fault that has this `syntax`.
    fn fault_syntax_in_trace(&self, syntax: &'static str) -> &'static str {
        syntax
    }

    /// Returns the pods' processes, disks and network, if they are simulated.
    fn pods(&self) -> Option<&SimPods> {
        None
    }

    /// Returns the pods' containers and volumes, simulated or real, if the harness runs them itself.
    fn pod_access(&self) -> Option<&PodAccess> {
        self.pods().map(|pods| &pods.access)
    }

    /// Whether the world has [`Ability::OwnNamespace`].
    fn has_own_namespace(&self) -> bool {
        self.kubernetes().is_some()
    }

    /// Returns the simulated S3 server and its address, if pods reach it there and not at [`S3_HOST`].
    fn relocated_s3(&self) -> Option<(&S3, SocketAddr)> {
        None
    }

    /// Reads the etcd status of each given pod directly from the simulator, bypassing the network.
    ///
    /// Takes pod UIDs and returns one entry per pod, which is `None` if the member is unreachable. If the environment
    /// has no direct access, the whole result is `None`, and the caller must query the members over the network.
    fn direct_member_statuses(&self, _pods: &[&str]) -> Option<Vec<Option<StatusSnapshot>>> {
        None
    }

    /// Returns the operator's calls to Kubernetes and etcd so far, or `None` if they are not counted.
    fn calls(&self) -> Option<ApiAndEtcdCallCounts>;

    /// Returns why the operator exited unexpectedly, or `None` if it is running or a fault stopped it.
    fn operator_crash_reason(&self) -> Option<String>;

    /// Whether the operator was killed and has not restarted yet.
    fn is_operator_down(&self) -> bool {
        false
    }

    /// Returns and clears the recorded operator calls that can destroy data. Empty if this world cannot record them.
    fn destructive_calls(&self) -> Vec<DestructiveCall> {
        Vec::new()
    }

    /// Returns the operator's latest requests to change the members or their objects, with their times.
    fn latest_operator_changes(&self) -> Vec<(Duration, String)> {
        Vec::new()
    }

    /// Returns the operator's distinct write calls since the last call of this method, oldest first.
    fn take_operator_write_order(&self) -> Vec<String> {
        Vec::new()
    }

    /// Returns the invariant violations that the test environment has detected itself. It checks continuously, so it
    /// catches brief violations that polling could miss.
    fn detected_violations(&self) -> Vec<Violation> {
        Vec::new()
    }

    /// Returns the interceptor of the operator's calls, or an error if this environment has none.
    fn operator_interceptor(&self) -> WorldResult<&Arc<OperatorInterceptor>> {
        Err(unsupported_error(""))
    }

    /// Kills the operator. It restarts automatically, like a Deployment's pod.
    async fn kill_operator(&self) -> WorldResult {
        Err(unsupported_error(""))
    }

    /// Kills the operator and prevents it from restarting.
    async fn stop_operator(&self, _: &ActiveFault) -> WorldResult {
        Err(unsupported_error(""))
    }

    async fn pause_operator(&self, _: &ActiveFault) -> WorldResult {
        Err(unsupported_error(""))
    }

    /// Stops the API server's process, so that connections are refused.
    async fn stop_api_server(&self, _: &ActiveFault) -> WorldResult {
        Err(unsupported_error(""))
    }

    /// Freezes the API server, which also stalls the controllers and kubelets.
    async fn freeze_api_server(&self, _: &ActiveFault) -> WorldResult {
        Err(unsupported_error(""))
    }

    /// Sends SIGKILL to the member's process.
    async fn kill(&self, _: &ActiveFault) -> WorldResult {
        Err(unsupported_error(""))
    }

    /// Damages the volumes that the member's pod mounts.
    async fn damage_volumes(&self, fault: &ActiveFault, damage: VolumeDamage) -> WorldResult {
        let volumes = fault.pod_access()?.volumes_of_pod(&fault.victim.pod);
        if volumes.is_empty() {
            fault.set_state(FaultState::NoEffect);
        }
        let damaged = volumes.iter().try_for_each(|volume| match damage {
            VolumeDamage::Wipe => volume.wipe(),
            VolumeDamage::CorruptLogs => volume.corrupt_logs(),
        });
        damaged.map_err(volume_error)
    }

    /// Freezes the member's process: the kernel accepts connections, but etcd does not respond.
    async fn freeze(&self, _: &ActiveFault) -> WorldResult {
        Err(unsupported_error(""))
    }

    /// Drops or delays the targeted member's packets. If the fault names a second member, only the link between the two
    /// is affected. The fault also covers pods that are created later, including the member's own.
    async fn impair_network(&self, _: &ActiveFault, _: NetworkFault) -> WorldResult {
        Err(unsupported_error(""))
    }

    /// Turns off the targeted member's node or impairs its kubelet. With several faults on a node, the worst one wins.
    async fn power(&self, _: &ActiveFault, _: NodePowerState) -> WorldResult {
        Err(unsupported_error(""))
    }

    /// Permanently removes the member's node and its disks.
    async fn remove_node(&self, _: &ActiveFault) -> WorldResult {
        Err(unsupported_error(""))
    }
}

pub type WorldResult<T = ()> = Result<T, WorldOperationError>;

#[derive(Clone, Debug, thiserror::Error)]
pub enum WorldOperationError {
    #[error("failed to {doing}: {why}")]
    Kubernetes { doing: String, why: String },
    /// An etcd request failed, or a member is not in the state that the operation needs. Holds the whole message.
    #[error("{0}")]
    Etcd(String),
    #[error("failed to run {doing}: {why}")]
    Host { doing: String, why: String },
    #[error("the test environment `{world}` cannot {what}")]
    CannotDo { world: &'static str, what: String },
}

impl WorldOperationError {
    #[must_use]
    pub fn etcd_request_failed(cause: impl std::fmt::Display) -> Self {
        Self::Etcd(format!("etcd request failed: {cause}"))
    }
}

/// Returns the error for an operation that a [`World`] does not support. `hint` is advice for the user, and may be
/// empty. The caller later adds the names of the world and the operation to the error.
pub fn unsupported_error(hint: &str) -> WorldOperationError {
    WorldOperationError::CannotDo { world: "", what: hint.to_owned() }
}

/// An error that prevents a run from starting. The message is ready to print.
#[derive(Debug, thiserror::Error)]
#[error("error: {0}")]
pub struct WorldSetupError(pub String);
