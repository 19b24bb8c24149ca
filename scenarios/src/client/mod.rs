//! The simulated user, who acts on a cluster and observes it through ordinary Kubernetes and etcd clients.
//!
//! Invariant: observations use none of the operator's code. The user reads resources as plain JSON and queries each
//! etcd member separately. In the simulator, it can read the same state from memory instead (see [`observe`]).
//!
//! The test environment ([`World`]) provides the connections and injects the faults.

mod adapter_mapping;
mod advice;
mod approval;
mod backup_files;
mod backup_status;
mod backups;
mod cluster;
mod compaction;
pub(crate) mod effective_spec;
mod endpoint;
mod etcd_requests;
mod etcd_user;
mod external_etcd;
mod external_names;
mod external_security;
mod fill_database;
mod hashes;
mod inspect;
mod inventory;
mod issuer;
mod ledger;
mod manifests;
mod manual_edits;
mod member_connections;
mod members;
mod neighbours;
pub(crate) mod next_steps;
mod node_upgrade;
pub(crate) mod object_fields;
pub mod objects;
mod observe;
mod resource;
mod restore_target;
mod runner_support;
mod third_party_tools;
mod user_objects;
mod velero;
mod warnings;
pub(crate) mod write_ledger;

use std::{collections::BTreeSet, sync::Arc};

use approval::ApprovalAnnotation;
use backup_files::incomplete_backup_violations;
use chaos::{
    Observation,
    faults::FaultInjector,
    inspect::{ClientEndpoint, PodWithAddress, kubernetes_error, pods, status},
    observation::ObservedPod,
    world::{BACKUP_PVC_NAME, World, WorldOperationError, WorldResult},
};
pub(crate) use cluster::second_cluster_name;
pub use cluster::{Cluster, VolumeRetention};
pub(crate) use issuer::ISSUER_NAME;
pub(crate) use ledger::LOST_WRITE_CHECK_INTERVAL;
pub(crate) use manual_edits::{CONFIG_MAPS, DISRUPTION_BUDGETS, SECRETS, SERVICES, STATEFUL_SETS};
pub use objects::UserOwnedObject;
pub(crate) use observe::KubernetesObjects;
use observe::ParsedClusterCache;
use parking_lot::Mutex;

use tokio::sync::oneshot;
pub(crate) use warnings::WarningEvent;

use self::{
    endpoint::EtcdEndpointConnector, member_connections::MemberConnections, members::MemberClients,
    next_steps::QuickStepScheduler,
};

/// Name fragments by which the cleanup after a run finds the test's extra PVCs: the backup PVC, and the PVCs of the
/// etcd members that the operator does not manage.
pub(crate) const NAME_FRAGMENTS_OF_EXTRA_PVCS: [&str; 2] =
    [BACKUP_PVC_NAME, external_names::EXTERNAL_ETCD_NAME];

/// The simulated user of an etcd cluster, who performs a scenario's actions and observes the results.
pub struct User {
    pub(crate) world: Arc<dyn World>,
    namespace: String,
    /// The etcd image, if it is not the default.
    image: Option<String>,
    /// The `KIND/NAME/UID` of each object that existed before the scenario's first action.
    before: Mutex<BTreeSet<String>>,
    members: MemberClients,
    cache: Mutex<ParsedClusterCache>,
    external_cache: Mutex<ParsedClusterCache>,
    effective_cluster: Mutex<effective_spec::EffectiveClusterCache>,
    external_security: Mutex<external_security::ExternalEtcdSecuritySettings>,
    endpoint: Arc<EtcdEndpointConnector>,
    pub(crate) member_connections: Arc<MemberConnections>,
    /// Dropping this stops the client that compacts etcd.
    compacting_client: Mutex<Option<oneshot::Sender<()>>>,
    pub(crate) faults: Arc<FaultInjector>,
    last_observed: Mutex<Option<String>>,
    saved_approval: Mutex<Option<ApprovalAnnotation>>,
    user_objects: Mutex<Vec<user_objects::UserObjectAsCreated>>,
    last_backup: Mutex<Option<backups::RequestedBackup>>,
    requested_restore: Mutex<Option<backups::RequestedRestore>>,
    restore_target: Mutex<Option<restore_target::RecordedKeysAtRevision>>,
    etcd_user_secret: Mutex<Option<String>>,
    /// The first EtcdUser enables etcd authentication, which stays on after that user is deleted.
    pub(crate) has_created_etcd_user: Mutex<bool>,
    /// The `spec.bootstrap` that the cluster was created with. Kept so that the original manifest can be reapplied.
    original_bootstrap: Mutex<Option<serde_json::Value>>,
    /// Whether the simulated user has created its own Service, which is meant to select only etcd members by label.
    has_label_service: Mutex<bool>,
    /// Whether the scenario writes so much data that etcd's backend quota must be raised from 1 GiB to 2 GiB.
    pub(crate) writes_much: Mutex<bool>,
    /// Whether the last etcd request that the user gave up on was rejected for the quota.
    pub(crate) has_met_full_database: Mutex<bool>,
    /// Whether the scenario has created EtcdClusters in another namespace.
    pub(crate) has_neighbours: Mutex<bool>,
    has_hanging_endpoint: Mutex<bool>,
    placeholders: Mutex<manifests::SavedValuesForPlaceholders>,
    pub(crate) advice: Mutex<QuickStepScheduler>,
    /// The EtcdCluster when it was last Ready with members. Only unscripted runs record it.
    pub(crate) last_ready_cluster: Mutex<Option<Arc<serde_json::Value>>>,
}

impl User {
    /// Creates a user and records which objects already exist in the namespace.
    ///
    /// # Errors
    ///
    /// Fails if the objects cannot be listed.
    pub async fn new(world: Arc<dyn World>, namespace: &str) -> Result<Self, WorldOperationError> {
        let found = inventory::list_objects(&*world, namespace).await?;
        let endpoint = Arc::new(EtcdEndpointConnector::new(world.clone(), namespace));
        Ok(Self {
            member_connections: Arc::new(MemberConnections::new(endpoint.clone())),
            compacting_client: Mutex::default(),
            namespace: namespace.to_owned(),
            image: None,
            before: Mutex::new(found.into_iter().map(|object| object.identity).collect()),
            members: MemberClients::default(),
            cache: Mutex::default(),
            external_cache: Mutex::default(),
            effective_cluster: Mutex::default(),
            external_security: Mutex::default(),
            faults: FaultInjector::new(Arc::clone(&world), namespace),
            last_observed: Mutex::default(),
            saved_approval: Mutex::default(),
            user_objects: Mutex::default(),
            last_backup: Mutex::default(),
            requested_restore: Mutex::default(),
            restore_target: Mutex::default(),
            etcd_user_secret: Mutex::default(),
            has_created_etcd_user: Mutex::default(),
            original_bootstrap: Mutex::default(),
            has_label_service: Mutex::default(),
            writes_much: Mutex::default(),
            has_met_full_database: Mutex::default(),
            has_neighbours: Mutex::default(),
            has_hanging_endpoint: Mutex::default(),
            placeholders: Mutex::default(),
            advice: Mutex::default(),
            last_ready_cluster: Mutex::default(),
            endpoint,
            world,
        })
    }

    /// Overrides the etcd image. `image` has no tag.
    #[must_use]
    pub(crate) fn with_image(self, image: Option<String>) -> Self {
        Self { image, ..self }
    }
}

type UserResult<T> = Result<T, WorldOperationError>;

trait KubeErrorContext<T> {
    /// Wraps an error with the `operation` that failed. For example, "list the pods" gives "failed to list the pods:
    /// …".
    fn context(self, operation: &str) -> UserResult<T>;
}

impl<T, E: std::error::Error> KubeErrorContext<T> for Result<T, E> {
    fn context(self, operation: &str) -> UserResult<T> {
        self.map_err(|error| kubernetes_error(operation, error))
    }
}

type ObservationWithEndpoint = (Observation, Option<ClientEndpoint>);

type ClusterAndPods = (Option<status::ObservedClusterWithEndpoint>, Vec<PodWithAddress>);

impl User {
    /// Returns the current state of `cluster` and its client endpoint. If `is_main_cluster` is true, also queries the
    /// etcd members that the operator does not manage.
    async fn observe_cluster(
        &self,
        cluster: &str,
        is_main_cluster: bool,
    ) -> UserResult<ObservationWithEndpoint> {
        let (found, mut pods) = self.read_cluster_and_pods(cluster).await?;
        let (resource, endpoint) = found.map_or((None, None), |found| (Some(found.0), found.1));
        if let Some(resource) = &resource {
            // Ignore pods of a deleted cluster with the same name that are still terminating.
            pods.retain(|(pod, _)| pod.created >= resource.created);
        }
        let own = pods.len();
        if is_main_cluster {
            pods.extend(self.read_external_pods().await?);
        }
        let addresses: Vec<_> = pods.iter().map(|(_, address)| address.clone()).collect();
        let mut pods = self.query_members(pods).await;
        let external = pods.split_off(own);
        if is_main_cluster {
            self.member_connections.update(&*self.world, &pods, &addresses);
        }
        let mut forbidden_acts =
            self.world.operator_interceptor().map(|it| it.forbidden_requests()).unwrap_or_default();
        // Scanning the store is slow, and incomplete backups can only appear while one is running.
        let volume = self.backup_volume().filter(|_| self.is_backup_running());
        forbidden_acts.extend(volume.as_deref().into_iter().flat_map(incomplete_backup_violations));
        forbidden_acts.extend(self.find_non_member_pods(cluster).await?);
        let observation = Observation {
            at: self.elapsed(),
            resource,
            pods,
            external_pods: external,
            were_members_queried: true,
            is_status_unreliable: self.faults.is_operator_impaired()
                || self.members.is_locked_out(),
            is_operator_suspended: self.faults.is_operator_suspended(),
            forbidden_acts,
            backups: self.observe_backups(cluster).await?,
            ..Observation::default()
        };
        if self.world.adapter().is_some() {
            return Ok(adapter_mapping::adapt_observation(observation, endpoint, &addresses));
        }
        Ok((observation, endpoint))
    }

    /// Re-reads the client endpoint from the status of the most recently observed cluster.
    async fn refresh_etcd_client_endpoint(&self) -> WorldResult {
        let Some(cluster) = self.last_observed.lock().clone() else { return Ok(()) };
        let endpoint = match self.world.adapter() {
            Some(_) => self.observe_cluster(&cluster, true).await?.1,
            None => self.read_cluster_and_pods(&cluster).await?.0.and_then(|it| it.1),
        };
        if let Some(endpoint) = endpoint {
            self.endpoint.set_cluster_endpoint(Some(endpoint));
        }
        Ok(())
    }

    async fn read_cluster_and_pods(&self, cluster: &str) -> UserResult<ClusterAndPods> {
        let adapter = self.world.adapter();
        if let Some(stored) = self.read_simulated_objects(cluster) {
            return self.cache.lock().parse_or_reuse_cluster(stored, cluster, adapter);
        }
        let kube = self.world.kube();
        let found = status::get_cluster(kube.clone(), &self.namespace, cluster, adapter).await?;
        let pods = pods::list_member_pods(kube, &self.namespace, cluster, adapter).await?;
        Ok((found, pods))
    }

    async fn query_members(&self, pods: Vec<PodWithAddress>) -> Vec<ObservedPod> {
        let uids: Vec<&str> = pods.iter().map(|(pod, _)| pod.uid.as_str()).collect();
        let Some(snapshots) = self.world.direct_member_statuses(&uids) else {
            return self.members.query_members_of_pods(&self.endpoint, pods).await;
        };
        let members = observe::member_statuses(&pods, snapshots);
        let pairs = pods.into_iter().zip(members);
        pairs.map(|((pod, _), member)| ObservedPod { member, ..pod }).collect()
    }
}
