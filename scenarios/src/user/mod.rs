//! The simulated user, who acts on a cluster and observes it through ordinary Kubernetes and etcd clients.
//!
//! Invariants: observations are independent of the operator's code. Resources are read as JSON, and each member is
//! queried separately (or inspected in-process, see [`observe`]). Connections and faults are provided by the [`World`].

mod adapted;
mod advice;
mod backups;
mod backups_seen;
mod cluster;
mod edits;
mod elsewhere;
mod endpoint;
mod files;
mod filling;
mod forgetting;
mod hashes;
mod inspect;
mod issuer;
mod kinds;
mod ledger;
mod manifests;
mod members;
mod moment;
pub mod objects;
mod own;
mod resource;
mod runs;
mod sight;
mod tenant;
mod tools;
mod warnings;
mod word;

use std::{collections::BTreeSet, sync::Arc};

use chaos::{Observation, observation::Pod};
use parking_lot::Mutex;

use self::{
    endpoint::Endpoint, files::half_backups, members::Members, sight::Remembered, word::Word,
};
use crate::{
    faults::Injector,
    kubectl::{Addressed, WayIn, failed, pods, status},
    oracles::advice::Reader,
    world::{World, WorldFailed},
};

pub(crate) use backups::STORE as BACKUPS;
pub(crate) use cluster::beside;
pub use cluster::{Cluster, Volumes};
pub(crate) use edits::{BUDGETS, CONFIG_MAPS, SECRETS, SERVICES, STATEFUL_SETS};
pub use objects::Own;
pub use runs::Leftovers;

/// Names of the user's objects, other than clusters, that have PVCs.
pub(crate) const WITH_CLAIMS: [&str; 2] = [BACKUPS, elsewhere::NAME];

/// The simulated user of an etcd cluster, who performs a scenario's actions and observes the results.
pub struct User {
    pub(crate) world: Arc<dyn World>,
    namespace: String,
    /// The etcd image, if it is not the default.
    image: Option<String>,
    /// Identities of the objects that existed before the first action.
    before: BTreeSet<String>,
    members: Members,
    remembered: Mutex<Remembered>,
    remembered_elsewhere: Mutex<Remembered>,
    endpoint: Arc<Endpoint>,
    faults: Arc<Injector>,
    /// The name of the most recently observed cluster.
    looked_at: Mutex<Option<String>>,
    /// An approval that the status requested, saved for later use.
    noted: Mutex<Option<Word>>,
    /// The Kubernetes objects that the user created and owns.
    own: Mutex<Vec<own::Made>>,
    /// The most recently requested backup.
    asked: Mutex<Option<backups::Asked>>,
    /// The cluster for which an in-place restore was requested.
    makes_room: Mutex<Option<backups::MakesRoom>>,
    /// The cluster's contents at the recorded restore target.
    moment: Mutex<Option<moment::Moment>>,
    /// The name of the EtcdUser's certificate Secret.
    tenant: Mutex<Option<String>>,
    /// The `spec.bootstrap` that the cluster was created with, as a GitOps repository would keep it.
    in_git: Mutex<Option<serde_json::Value>>,
    /// Whether a user-owned Service selects pods by a label.
    leads_by_label: Mutex<bool>,
    recalled: Mutex<manifests::Recalled>,
    advice: Mutex<Reader>,
}

impl User {
    /// Creates a user and records which objects already exist in the namespace.
    ///
    /// # Errors
    ///
    /// Fails if the objects cannot be listed.
    pub async fn new(world: Arc<dyn World>, namespace: &str) -> Result<Self, WorldFailed> {
        let found = kinds::everything(&*world, namespace).await?;
        Ok(Self {
            namespace: namespace.to_owned(),
            image: None,
            before: found.into_iter().map(|object| object.identity).collect(),
            members: Members::default(),
            remembered: Mutex::default(),
            remembered_elsewhere: Mutex::default(),
            faults: Injector::new(Arc::clone(&world), namespace),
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
type Seen = (Observation, Option<WayIn>);

/// An EtcdCluster and its pods, as read from Kubernetes.
type Told = (Option<status::Found>, Vec<Addressed>);

impl User {
    /// Observes a cluster and returns its client endpoint too. If `is_first`, external members are included.
    async fn see(&self, cluster: &str, is_first: bool) -> Result<Seen, WorldFailed> {
        let (found, mut pods) = self.read(cluster).await?;
        let (resource, endpoint) = found.map_or((None, None), |found| (Some(found.0), found.1));
        if let Some(resource) = &resource {
            // Ignore pods of a deleted cluster with the same name that are still terminating.
            pods.retain(|(pod, _)| pod.created >= resource.created);
        }
        let own = pods.len();
        if is_first {
            pods.extend(self.read_elsewhere().await?);
        }
        let addresses: Vec<_> = pods.iter().map(|(_, address)| address.clone()).collect();
        let mut pods = self.ask(pods).await;
        let others = pods.split_off(own);
        let mut forbidden_acts =
            self.world.wire().map(|wire| wire.forbidden_acts()).unwrap_or_default();
        // Scanning the store is slow, and incomplete backups can only appear while one is running.
        let volume = self.volume_of_backups().filter(|_| self.makes_a_backup());
        forbidden_acts.extend(volume.iter().flat_map(half_backups));
        forbidden_acts.extend(self.strays(cluster).await?);
        let seen = Observation {
            at: self.elapsed(),
            resource,
            pods,
            others,
            asked: true,
            hindered: self.faults.hinder_the_operator(),
            forbidden_acts,
            destructive_calls: Vec::new(),
            deleted: None,
            destroyed: None,
            resized: None,
            went_back: 0,
            backups: self.see_backups(cluster).await?,
        };
        if self.world.adapter().is_some() {
            return Ok(adapted::seen(seen, endpoint, &addresses));
        }
        Ok((seen, endpoint))
    }

    /// Re-reads the client endpoint from the status of the most recently observed cluster.
    async fn look_up_endpoint(&self) -> Result<(), WorldFailed> {
        let Some(cluster) = self.looked_at.lock().clone() else {
            return Ok(());
        };
        let way = match self.world.adapter() {
            Some(_) => self.see(&cluster, true).await?.1,
            None => self.read(&cluster).await?.0.and_then(|(_, way)| way),
        };
        if let Some(way) = way {
            self.endpoint.tell(Some(way));
        }
        Ok(())
    }

    async fn read(&self, cluster: &str) -> Result<Told, WorldFailed> {
        let adapter = self.world.adapter();
        if let Some(stored) = self.stored(cluster) {
            return self.remembered.lock().read(stored, cluster, adapter);
        }
        let kube = self.world.kube();
        let found = status::read(kube.clone(), &self.namespace, cluster, adapter).await?;
        let pods = pods::read(kube, &self.namespace, cluster, adapter).await?;
        Ok((found, pods))
    }

    async fn ask(&self, pods: Vec<Addressed>) -> Vec<Pod> {
        let uids: Vec<&str> = pods.iter().map(|(pod, _)| pod.uid.as_str()).collect();
        let Some(glances) = self.world.glances(&uids) else {
            return self.members.ask(&self.endpoint, pods).await;
        };
        let members = sight::members(&pods, glances);
        let told = pods.into_iter().zip(members);
        told.map(|((pod, _), member)| Pod { member, ..pod }).collect()
    }
}
