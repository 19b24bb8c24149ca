//! The [`User`] methods that the scenario runner needs besides actions: observations, client traffic and fault
//! injection.

use std::{collections::BTreeMap, pin::pin, sync::Arc, time::Duration};

use chaos::{
    Observation,
    fault::Victim,
    history::{History, read_back},
    traffic::{Door, Rates, Traffic, Watcher},
};
use simulator::kubernetes::api::Lives;

use super::{Cluster, User, backups, beside, elsewhere, issuer, kinds, own, tools};
use crate::{
    faults::Fault,
    world::{Done, WorldFailed},
};

/// How often the endpoint is re-read from the status while a read-back is still running.
const LOOKS_AGAIN_AFTER: Duration = Duration::from_secs(1);

/// The objects that remain after a cluster is deleted, each as `Kind/name`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Leftovers {
    pub volumes: Vec<String>,
    pub others: Vec<String>,
}

impl User {
    pub(crate) fn elapsed(&self) -> Duration {
        self.world.clock().elapsed()
    }

    pub(crate) async fn pass(&self, time: Duration) {
        tokio::time::sleep(time).await;
    }

    /// Injects a fault. For a fault that targets a member, the caller supplies the `victim`.
    pub(crate) async fn inject(
        &self,
        cluster: &Cluster,
        fault: Fault,
        victim: Option<&Victim>,
    ) -> Done {
        self.faults.begin(&cluster.name, fault, victim).await
    }

    /// Ends a lasting fault that [`User::inject_fault`] started.
    pub(crate) async fn heal(&self, fault: &Fault, victim: Option<&Victim>) -> Done {
        self.faults.end(fault, victim).await
    }

    /// Ends all active faults, and returns an error message for each that could not be undone.
    pub(crate) async fn mend_everything(&self) -> Vec<String> {
        self.faults.mend_everything().await
    }

    /// Whether a fault prevents the operator from working, or did so very recently.
    pub(crate) fn hinders_the_operator(&self) -> bool {
        self.faults.hinder_the_operator()
    }

    /// Observes the cluster. An unresponsive member is not an error.
    pub(crate) async fn look(&self, cluster: &Cluster) -> Result<Observation, WorldFailed> {
        let (mut seen, endpoint) = self.see(&cluster.name, true).await?;
        seen.destructive_calls = self.world.destructive_calls();
        self.endpoint.tell(endpoint);
        self.recalled.lock().observe(&seen);
        *self.looked_at.lock() = Some(cluster.name.clone());
        Ok(seen)
    }

    /// Observes the second cluster.
    pub(crate) async fn look_beside(&self, cluster: &Cluster) -> Result<Observation, WorldFailed> {
        Ok(self.see(&beside(&cluster.name), false).await?.0)
    }

    /// Lists the objects created since the first action, except the user's own and those of the second cluster.
    pub(crate) async fn leftovers(&self, cluster: &Cluster) -> Result<Leftovers, WorldFailed> {
        let mut left = Leftovers::default();
        let beside = beside(&cluster.name);
        let own: Vec<String> = self.own.lock().iter().map(own::Made::identity).collect();
        for object in kinds::everything(&*self.world, &self.namespace).await? {
            if self.before.contains(&object.identity)
                || own.contains(&object.identity)
                || object.is_of(&beside)
                || object.is_of(backups::STORE)
                || object.is_of(tools::SERVICE)
                || object.is_of(elsewhere::NAME)
                || object.is_of(issuer::ISSUER)
            {
                continue;
            }
            let kind = if object.volume { &mut left.volumes } else { &mut left.others };
            kind.push(object.name);
        }
        Ok(left)
    }

    /// Describes each user-owned object that was modified or deleted.
    pub(crate) async fn touched(&self) -> Result<Vec<String>, WorldFailed> {
        let made = self.own.lock().clone();
        let mut touched = Vec::new();
        for made in &made {
            touched.extend(own::touched(self.world.kube(), &self.namespace, made).await?);
        }
        Ok(touched)
    }

    /// Starts a client that watches all keys.
    pub(crate) fn start_watcher(&self) -> Watcher {
        let door: Arc<dyn Door> = self.endpoint.clone();
        let spawn = |task| self.world.spawn(task);
        Watcher::start(door, self.world.clock(), spawn)
    }

    /// Starts client traffic against the cluster's endpoint.
    pub(crate) fn start_traffic(&self, rates: Rates) -> Traffic {
        let door: Arc<dyn Door> = self.endpoint.clone();
        Traffic::start(rates, &door, self.world.clock(), |task| self.world.spawn(task))
    }

    /// Reads every acknowledged write back.
    pub(crate) async fn read_back(
        &self,
        history: &History,
    ) -> Result<read_back::ReadBack, WorldFailed> {
        let mut reading = pin!(read_back::read_back(history, &*self.endpoint));
        loop {
            if let Ok(result) = tokio::time::timeout(LOOKS_AGAIN_AFTER, &mut reading).await {
                return result.map_err(|unreadable| WorldFailed::Etcd(unreadable.to_string()));
            }
            // The endpoint may be changing. If the status cannot be read, keep the last known one.
            let _ = self.look_up_endpoint().await;
        }
    }

    /// Tells a simulated world whether no faults are coming, so that it can skip work that only matters under faults.
    /// The caller turns this off some time before the next fault; see [`Net::rest`](simulator::net::Net::rest).
    pub(crate) fn rest(&self, rests: bool) {
        if let Some(kubernetes) = self.world.kubernetes() {
            kubernetes.net().rest(rests);
        }
    }

    /// Returns how often each object was created and deleted, keyed by `RESOURCE NAMESPACE/NAME`. Empty unless
    /// Kubernetes is simulated.
    pub(crate) fn object_counts(&self) -> BTreeMap<String, Lives> {
        let kubernetes = self.world.kubernetes();
        kubernetes.map(|it| it.with_api(|api| api.lives().clone())).unwrap_or_default()
    }

    /// Returns how often each coverage situation occurred in the operator's intercepted calls.
    pub(crate) fn situations(&self) -> BTreeMap<String, u64> {
        self.world.wire().map(|wire| wire.situations()).unwrap_or_default()
    }
}
