//! The simulated user, who acts on a cluster and observes it through ordinary Kubernetes and etcd clients.
//!
//! Invariants: observations are independent of the operator's code. Resources are read as JSON, and each member is
//! queried separately (or inspected in-process, see [`observe`]). Connections and faults are provided by the [`World`].

mod adapter_mapping;
mod advice;
mod approval;
mod backup_files;
mod backup_status;
mod backups;
mod cluster;
mod compaction;
mod endpoint;
mod etcd_user;
mod external_etcd;
mod fill_database;
mod hashes;
mod inspect;
mod inventory;
mod issuer;
mod ledger;
mod manifests;
mod manual_edits;
mod members;
pub mod objects;
mod observe;
mod resource;
mod restore_target;
mod runner_support;
mod third_party_tools;
mod user_objects;
mod warnings;

use std::{collections::BTreeSet, sync::Arc};

use approval::ApprovalAnnotation;
use backup_files::incomplete_backups;
use chaos::{
    Observation,
    faults::FaultInjector,
    inspect::{ClientEndpoint, PodWithAddress, kubernetes_error, pods, status},
    observation::ObservedPod,
    world::{BACKUP_PVC_NAME, World, WorldOperationError},
};
pub(crate) use cluster::second_cluster_name;
pub use cluster::{Cluster, VolumeRetention};
pub(crate) use manual_edits::{CONFIG_MAPS, DISRUPTION_BUDGETS, SECRETS, SERVICES, STATEFUL_SETS};
pub use objects::UserObject;
use observe::ClusterCache;
use parking_lot::Mutex;
pub use runner_support::Leftovers;

use self::{endpoint::Endpoint, members::MemberClients};
use crate::oracles::advice::SimulatedUser;

/// Names of the user's objects, other than clusters, that have PVCs.
pub(crate) const OBJECTS_WITH_PVCS: [&str; 2] =
    [BACKUP_PVC_NAME, external_etcd::EXTERNAL_ETCD_NAME];

/// The simulated user of an etcd cluster, who performs a scenario's actions and observes the results.
pub struct User {
    pub(crate) world: Arc<dyn World>,
    namespace: String,
    /// The etcd image, if it is not the default.
    image: Option<String>,
    /// Identities of the objects that existed before the first action.
    before: BTreeSet<String>,
    members: MemberClients,
    remembered: Mutex<ClusterCache>,
    remembered_elsewhere: Mutex<ClusterCache>,
    endpoint: Arc<Endpoint>,
    faults: Arc<FaultInjector>,
    /// The name of the most recently observed cluster.
    looked_at: Mutex<Option<String>>,
    /// An approval that the status requested, saved for later use.
    noted: Mutex<Option<ApprovalAnnotation>>,
    /// The Kubernetes objects that the user created and owns.
    own: Mutex<Vec<user_objects::CreatedObject>>,
    /// The most recently requested backup.
    asked: Mutex<Option<backups::RequestedBackup>>,
    /// The cluster for which an in-place restore was requested.
    makes_room: Mutex<Option<backups::RequestedRestore>>,
    /// The cluster's contents at the recorded restore target.
    moment: Mutex<Option<restore_target::RecordedTarget>>,
    /// The name of the EtcdUser's certificate Secret.
    tenant: Mutex<Option<String>>,
    /// The `spec.bootstrap` that the cluster was created with, as a GitOps repository would keep it.
    in_git: Mutex<Option<serde_json::Value>>,
    /// Whether a user-owned Service selects pods by a label.
    leads_by_label: Mutex<bool>,
    recalled: Mutex<manifests::PlaceholderHistory>,
    advice: Mutex<SimulatedUser>,
}

impl User {
    /// Creates a user and records which objects already exist in the namespace.
    ///
    /// # Errors
    ///
    /// Fails if the objects cannot be listed.
    pub async fn new(world: Arc<dyn World>, namespace: &str) -> Result<Self, WorldOperationError> {
        let found = inventory::list_objects(&*world, namespace).await?;
        Ok(Self {
            namespace: namespace.to_owned(),
            image: None,
            before: found.into_iter().map(|object| object.identity).collect(),
            members: MemberClients::default(),
            remembered: Mutex::default(),
            remembered_elsewhere: Mutex::default(),
            faults: FaultInjector::new(Arc::clone(&world), namespace),
            looked_at: Mutex::default(),
            noted: Mutex::default(),
            own: Mutex::default(),
            asked: Mutex::default(),
            makes_room: Mutex::default(),
            moment: Mutex::default(),
            tenant: Mutex::default(),
            in_git: Mutex::default(),
            leads_by_label: Mutex::default(),
            recalled: Mutex::default(),
            advice: Mutex::default(),
            endpoint: Arc::new(Endpoint::new(world.clone(), namespace)),
            world,
        })
    }

    /// Overrides the etcd image. `image` has no tag.
    #[must_use]
    pub fn with_image(self, image: Option<String>) -> Self {
        Self { image, ..self }
    }
}

/// An observation of a cluster, and the client endpoint in its status.
type ObservationWithEndpoint = (Observation, Option<ClientEndpoint>);

/// An EtcdCluster and its pods, as read from Kubernetes.
type ClusterAndPods = (Option<status::ClusterWithEndpoint>, Vec<PodWithAddress>);

impl User {
    /// Observes a cluster and returns its client endpoint too. If `is_first`, external members are included.
    async fn observe_cluster(
        &self,
        cluster: &str,
        is_first: bool,
    ) -> Result<ObservationWithEndpoint, WorldOperationError> {
        let (found, mut pods) = self.read_cluster_and_pods(cluster).await?;
        let (resource, endpoint) = found.map_or((None, None), |found| (Some(found.0), found.1));
        if let Some(resource) = &resource {
            // Ignore pods of a deleted cluster with the same name that are still terminating.
            pods.retain(|(pod, _)| pod.created >= resource.created);
        }
        let own = pods.len();
        if is_first {
            pods.extend(self.read_external_pods().await?);
        }
        let addresses: Vec<_> = pods.iter().map(|(_, address)| address.clone()).collect();
        let mut pods = self.query_members(pods).await;
        let others = pods.split_off(own);
        let mut forbidden_acts =
            self.world.wire().map(|wire| wire.forbidden_acts()).unwrap_or_default();
        // Scanning the store is slow, and incomplete backups can only appear while one is running.
        let volume = self.backup_disk().filter(|_| self.is_backup_running());
        forbidden_acts.extend(volume.iter().flat_map(incomplete_backups));
        forbidden_acts.extend(self.find_stray_pods(cluster).await?);
        let seen = Observation {
            at: self.elapsed(),
            resource,
            pods,
            others,
            asked: true,
            hindered: self.faults.is_operator_impaired(),
            forbidden_acts,
            destructive_calls: Vec::new(),
            deleted: None,
            destroyed: None,
            resized: None,
            went_back: 0,
            backups: self.observe_backups(cluster).await?,
        };
        if self.world.adapter().is_some() {
            return Ok(adapter_mapping::adapt_observation(seen, endpoint, &addresses));
        }
        Ok((seen, endpoint))
    }

    /// Re-reads the client endpoint from the status of the most recently observed cluster.
    async fn refresh_endpoint(&self) -> Result<(), WorldOperationError> {
        let Some(cluster) = self.looked_at.lock().clone() else {
            return Ok(());
        };
        let way = match self.world.adapter() {
            Some(_) => self.observe_cluster(&cluster, true).await?.1,
            None => self.read_cluster_and_pods(&cluster).await?.0.and_then(|(_, way)| way),
        };
        if let Some(way) = way {
            self.endpoint.set_cluster_endpoint(Some(way));
        }
        Ok(())
    }

    async fn read_cluster_and_pods(
        &self,
        cluster: &str,
    ) -> Result<ClusterAndPods, WorldOperationError> {
        let adapter = self.world.adapter();
        if let Some(stored) = self.simulated_objects(cluster) {
            return self.remembered.lock().read(stored, cluster, adapter);
        }
        let kube = self.world.kube();
        let found = status::get_cluster(kube.clone(), &self.namespace, cluster, adapter).await?;
        let pods = pods::list_members(kube, &self.namespace, cluster, adapter).await?;
        Ok((found, pods))
    }

    async fn query_members(&self, pods: Vec<PodWithAddress>) -> Vec<ObservedPod> {
        let uids: Vec<&str> = pods.iter().map(|(pod, _)| pod.uid.as_str()).collect();
        let Some(glances) = self.world.glances(&uids) else {
            return self.members.query_all(&self.endpoint, pods).await;
        };
        let members = observe::member_statuses(&pods, glances);
        let told = pods.into_iter().zip(members);
        told.map(|((pod, _), member)| ObservedPod { member, ..pod }).collect()
    }
}
