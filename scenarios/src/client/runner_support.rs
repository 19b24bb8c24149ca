//! The [`User`] methods that the scenario runner needs besides actions: observations, client traffic and fault
//! injection.

use std::{collections::BTreeMap, pin::pin, sync::Arc, time::Duration};

use chaos::{
    Observation,
    history::{History, read_back},
    traffic::{Connector, Traffic, TrafficRates, Watcher},
    world::WorldOperationError,
};
use simulator::kubernetes::api::CreateDeleteCounts;

use super::{
    Cluster, User, UserResult, external_names, inventory, issuer, second_cluster_name,
    third_party_tools, user_objects::UserObjectAsCreated,
};

/// How often the test client re-reads etcd's address from the cluster status while it checks for lost writes.
const ENDPOINT_REFRESH_INTERVAL: Duration = Duration::from_secs(1);

/// The objects that remain after a cluster is deleted, each as `Kind/name`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct LeftoverObjects {
    pub volumes: Vec<String>,
    pub others: Vec<String>,
}

impl User {
    pub(crate) fn elapsed(&self) -> Duration {
        self.world.clock().elapsed()
    }

    pub(crate) async fn sleep_for(&self, duration: Duration) {
        tokio::time::sleep(duration).await;
    }

    /// Ends all active faults, and returns an error message for each that could not be undone.
    pub(crate) async fn heal_all_faults(&self) -> Vec<String> {
        self.faults.undo_all_faults().await
    }

    /// Observes the cluster. An unresponsive member is not an error.
    pub(crate) async fn observe(&self, cluster: &Cluster) -> UserResult<Observation> {
        let (mut observation, endpoint) = self.observe_cluster(&cluster.name, true).await?;
        observation.destructive_calls = self.world.destructive_calls();
        self.endpoint.set_cluster_endpoint(endpoint);
        self.placeholders.lock().update_from_observation(&observation);
        *self.last_observed.lock() = Some(cluster.name.clone());
        Ok(observation)
    }

    pub(crate) async fn observe_second_cluster(
        &self,
        cluster: &Cluster,
    ) -> UserResult<Observation> {
        Ok(self.observe_cluster(&second_cluster_name(&cluster.name), false).await?.0)
    }

    /// Treats every object that exists now as one that predates the scenario.
    pub(crate) async fn exclude_existing_objects_from_leftovers(&self) -> UserResult<()> {
        let found = inventory::list_objects(&*self.world, &self.namespace).await?;
        self.before.lock().extend(found.into_iter().map(|object| object.identity));
        Ok(())
    }

    /// Lists the objects that remain after `cluster` is deleted. Ignores objects that predate the scenario, that the
    /// user created, or that belong to the scenario's second EtcdCluster.
    pub(crate) async fn list_leftover_objects(
        &self,
        cluster: &Cluster,
    ) -> UserResult<LeftoverObjects> {
        let mut left = LeftoverObjects::default();
        let second_cluster = second_cluster_name(&cluster.name);
        let own: Vec<String> =
            self.user_objects.lock().iter().map(UserObjectAsCreated::kind_name_and_uid).collect();
        let other_names = [
            second_cluster.as_str(),
            super::BACKUP_PVC_NAME,
            third_party_tools::USER_SERVICE_NAME,
            external_names::EXTERNAL_ETCD_NAME,
            issuer::ISSUER_NAME,
        ];
        for object in inventory::list_objects(&*self.world, &self.namespace).await? {
            if self.before.lock().contains(&object.identity)
                || own.contains(&object.identity)
                || other_names.iter().any(|name| object.name_contains_cluster_name(name))
            {
                continue;
            }
            let kind = if object.volume { &mut left.volumes } else { &mut left.others };
            kind.push(object.name);
        }
        Ok(left)
    }

    pub(crate) async fn describe_changed_user_objects(&self) -> UserResult<Vec<String>> {
        let created = self.user_objects.lock().clone();
        let mut changes = Vec::new();
        for object in &created {
            changes.extend(self.describe_user_object_change(object).await?);
        }
        Ok(changes)
    }

    /// Starts a client that watches all keys.
    pub(crate) fn start_key_watcher(&self) -> Watcher {
        let connector: Arc<dyn Connector> = self.endpoint.clone();
        Watcher::start(connector, self.world.clock(), |task| self.world.spawn(task))
    }

    pub(crate) fn start_traffic(&self, rates: TrafficRates) -> Traffic {
        // The watchers test etcd and not the operator, so a simulation pays for them only on request.
        if self.world.pods().is_none() {
            self.member_connections.watch_every_member();
        }
        let connector: Arc<dyn Connector> = self.member_connections.clone();
        Traffic::start(rates, &connector, self.world.clock(), |task| self.world.spawn(task))
    }

    pub(crate) async fn read_back_writes(
        &self,
        history: &History,
    ) -> UserResult<read_back::WriteReadBackReport> {
        let mut reading = pin!(read_back::read_back(history, &*self.endpoint));
        loop {
            if let Ok(result) = tokio::time::timeout(ENDPOINT_REFRESH_INTERVAL, &mut reading).await
            {
                return result.map_err(|error| WorldOperationError::Etcd(error.to_string()));
            }
            // The endpoint may be changing. If the status cannot be read, keep the last known one.
            let _ = self.refresh_etcd_client_endpoint().await;
        }
    }

    /// Tells the simulated network whether the run is currently free of faults.
    ///
    /// While `fault_free` is true, simulated hosts may skip heartbeats, which speeds up the run. Pass `false` at least
    /// five seconds before injecting a fault, or hosts may notice the fault late. See
    /// [`Net::rest`](simulator::net::Net::rest).
    pub(crate) fn set_network_fault_free(&self, fault_free: bool) {
        if let Some(kubernetes) = self.world.kubernetes() {
            kubernetes.net().rest(fault_free);
        }
    }

    /// Returns how often each object was created and deleted, keyed by `RESOURCE NAMESPACE/NAME`. Empty unless
    /// Kubernetes is simulated.
    pub(crate) fn object_create_delete_counts(&self) -> BTreeMap<String, CreateDeleteCounts> {
        let Some(kubernetes) = self.world.kubernetes() else { return BTreeMap::new() };
        kubernetes.with_api_server_state(|api| api.create_and_delete_counts_by_object().clone())
    }

    /// Returns fuzzing coverage counters: how often the operator's API calls met each special case, like a stale read.
    pub(crate) fn special_case_hit_counts(&self) -> BTreeMap<String, u64> {
        self.world.operator_interceptor().map(|it| it.fuzz_coverage_counts()).unwrap_or_default()
    }
}
