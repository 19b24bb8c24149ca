//! Creates the [`ApiServer`], and has the read methods that in-process controllers and kubelets use.
//!
//! Reads have no side effects. HTTP requests are handled in the `verbs::rest` module.

use std::{collections::BTreeMap, sync::Arc};

use jiff::Timestamp;
use rand::{SeedableRng, rngs::SmallRng};
use serde_json::Value;
use tokio::sync::watch;

use super::{
    AdmissionPlugin, ApiError, ApiResult, ApiServer, ApiServerOptions, Resource,
    admission::add_ons::AdmissionAddOns,
    crds::queue::CrdQueue,
    rbac::RbacState,
    registry::ResourceTypeRegistry,
    resource_type::is_built_in,
    storage::store::{CreateDeleteCounts, Store},
    webhooks::Webhooks,
};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogRequest {
    pub namespace: String,
    pub pod: String,
    pub container: String,
    /// Whether to return the log of the previous container instance, as `kubectl logs --previous` does.
    pub previous: bool,
}

/// A callback that returns a container's log lines.
pub type LogSource = Box<dyn Fn(&LogRequest) -> Result<Vec<String>, ApiError> + Send>;

impl ApiServer {
    /// Creates the API server of a new cluster. `seed` determines UIDs and generated names.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self::new_at_time(seed, Timestamp::UNIX_EPOCH)
    }

    /// Creates the API server of a new cluster, with initial objects such as the `default` namespace. `now` is the
    /// creation time of those objects. `seed` determines the random UIDs and generated names.
    #[must_use]
    pub fn new_at_time(seed: u64, now: Timestamp) -> Self {
        Self::with_options(seed, now, ApiServerOptions::default())
    }

    /// Like [`ApiServer::new_at_time`], with other settings than the defaults.
    #[must_use]
    pub fn with_options(seed: u64, now: Timestamp, options: ApiServerOptions) -> Self {
        let mut server = Self {
            options,
            store: Store::new(),
            registry: ResourceTypeRegistry::default(),
            seed,
            rng: SmallRng::seed_from_u64(seed),
            logs: None,
            crd_queue: CrdQueue::default(),
            add_ons: AdmissionAddOns::default(),
            policies: Vec::new(),
            outages: Vec::new(),
            rbac: RbacState::default(),
            webhooks: Webhooks::default(),
            calls: BTreeMap::new(),
            has_withheld_change: None,
        };
        server.create_initial_objects(now);
        server
    }

    pub fn options_mut(&mut self) -> &mut ApiServerOptions {
        &mut self.options
    }

    pub(super) fn is_enabled(&self, plugin: AdmissionPlugin) -> bool {
        !self.options.disabled_admission_plugins.contains(&plugin)
    }

    /// Returns a copy of the current state that does not see later changes.
    #[must_use]
    pub fn snapshot(&self) -> Self {
        Self {
            options: self.options.clone(),
            store: self.store.snapshot(),
            registry: self.registry.clone(),
            seed: self.seed,
            rng: self.rng.clone(),
            logs: None,
            crd_queue: CrdQueue::default(),
            add_ons: self.add_ons,
            policies: self.policies.clone(),
            outages: Vec::new(),
            rbac: self.rbac.clone(),
            webhooks: Webhooks::default(),
            calls: BTreeMap::new(),
            has_withheld_change: None,
        }
    }

    /// Draws all further UIDs and generated names from `seed`.
    pub(crate) fn with_seed(self, seed: u64) -> Self {
        Self { seed, rng: SmallRng::seed_from_u64(seed), ..self }
    }

    /// Returns how often each object was created and deleted. Keys have the form `RESOURCE NAMESPACE/NAME`. Kubernetes
    /// Event objects are left out, and all names after the first 10,000 count as `RESOURCE */*`.
    #[must_use]
    pub fn create_and_delete_counts_by_object(&self) -> &BTreeMap<String, CreateDeleteCounts> {
        self.store.create_delete_counts()
    }

    #[must_use]
    pub fn get(&self, resource: &Resource, namespace: &str, name: &str) -> Option<Arc<Value>> {
        let stored = self.store.get(&resource.id, namespace, name)?;
        Some(self.convert_without_webhook(resource, stored))
    }

    /// Returns an object in its storage version, or a `NotFound` error.
    pub(super) fn get_in_storage_version(
        &self,
        resource: &Resource,
        namespace: &str,
        name: &str,
    ) -> ApiResult<&Arc<Value>> {
        let stored = self.store.get(&resource.id, namespace, name);
        stored.ok_or_else(|| ApiError::not_found(resource, name))
    }

    /// Returns the objects of `resource` in `namespace` (all namespaces if `None`), ordered by namespace and name.
    #[must_use]
    pub fn list(&self, resource: &Resource, namespace: Option<&str>) -> Vec<Arc<Value>> {
        let objects = self.store.list(&resource.id, namespace);
        if is_built_in(resource)
            && self.registry.storage_version(resource) == resource.api_version()
        {
            return objects.cloned().collect();
        }
        objects.map(|stored| self.convert_without_webhook(resource, stored)).collect()
    }

    /// Returns each resource once, in its storage version: built-in ones first, then custom ones.
    #[must_use]
    pub fn resources(&self) -> Vec<Arc<Resource>> {
        self.registry.resources_in_storage_version().cloned().collect()
    }

    /// Returns the resource that has this storage key, in its storage version.
    pub(crate) fn resource_with_id(&self, id: &str) -> Option<Arc<Resource>> {
        self.registry.resources_in_storage_version().find(|it| it.id == id).cloned()
    }

    #[must_use]
    pub fn resource_of_kind(&self, api_version: &str, kind: &str) -> Option<Arc<Resource>> {
        let known = |r: &&Arc<Resource>| r.kind == kind && r.api_version() == api_version;
        self.registry.all_served_resources().find(known).cloned()
    }

    /// Returns the store's current revision, which is the `resourceVersion` of the latest change.
    #[must_use]
    pub fn revision(&self) -> u64 {
        self.store.revision()
    }

    #[must_use]
    pub fn subscribe_to_resource_version(&self) -> watch::Receiver<u64> {
        self.store.subscribe_revisions()
    }

    /// Returns the number of requests by user agent and action, for example `("kubectl", "list pods")`.
    #[must_use]
    pub fn request_counts_by_user_agent_and_action(&self) -> &BTreeMap<(String, String), u64> {
        &self.calls
    }

    pub(super) fn count_request(&mut self, agent: &str, action: String) {
        if !self.webhooks.is_repeating_request() {
            *self.calls.entry((agent.to_owned(), action)).or_default() += 1;
        }
    }

    /// Compacts the history up to and including `revision`. Watches and lists from a compacted revision fail with `410
    /// Expired`.
    pub fn compact(&mut self, revision: u64) {
        self.store.compact(revision);
    }
}
