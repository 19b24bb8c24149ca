//! What the final checks of an unscripted scenario know about the cluster.

use chaos::{
    Observation,
    observation::{ObservedCluster, ObservedPod},
};

use super::state::UnscriptedOracleState;
use crate::client::KubernetesObjects;

type ReadPod<'a, T> = Box<dyn Fn(&ObservedPod) -> T + 'a>;

pub(crate) struct ClusterEvidence<'a> {
    pub(crate) oracles: &'a UnscriptedOracleState,
    pub(crate) observed: &'a Observation,
    pub(crate) resource: &'a ObservedCluster,
    /// `None` unless Kubernetes is simulated.
    pub(crate) objects: Option<KubernetesObjects>,
    /// Whether a service mesh denies the operator the members' metrics.
    pub(crate) has_mesh: bool,
    pub(crate) has_etcd_user: bool,
    /// Whether this EtcdCluster, not an earlier one with its name, has been Ready.
    pub(crate) has_been_ready: bool,
    pub(crate) member_ids_with_data: ReadPod<'a, Vec<u64>>,
    pub(crate) member_ids_with_intact_volume: ReadPod<'a, Vec<u64>>,
    pub(crate) has_bit_flip: ReadPod<'a, bool>,
}

impl ClusterEvidence<'_> {
    pub(super) fn has_etcd_data(&self, pod: &ObservedPod) -> bool {
        !(self.member_ids_with_data)(pod).is_empty()
    }
}

pub(crate) fn has_completed_backup(observed: &Observation) -> bool {
    observed.backups.iter().any(|it| it.content.is_some())
}
