//! What a runner of scenarios asks of a user besides actions: looks, clients, and breaking things.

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

/// Users who are not served read the status again after this long.
const LOOKS_AGAIN_AFTER: Duration = Duration::from_secs(1);

/// What is left of a deleted cluster, each as `Kind/name`.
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

    /// Breaks something. The caller has found the victim, for faults that hit a member.
    pub(crate) async fn inject(
        &self,
        cluster: &Cluster,
        fault: Fault,
        victim: Option<&Victim>,
    ) -> Done {
        self.faults.begin(&cluster.name, fault, victim).await
    }

    /// Ends what [`User::inject`] began, for faults that last.
    pub(crate) async fn heal(&self, fault: &Fault, victim: Option<&Victim>) -> Done {
        self.faults.end(fault, victim).await
    }

    /// Ends whatever is wrong, and tells what could not be mended.
    pub(crate) async fn mend_everything(&self) -> Vec<String> {
        self.faults.mend_everything().await
    }

    /// Whether a fault keeps the operator from its work, or did a moment ago.
    pub(crate) fn hinders_the_operator(&self) -> bool {
        self.faults.hinder_the_operator()
    }

    /// Looks at the cluster. Members that do not answer are no error.
    pub(crate) async fn look(&self, cluster: &Cluster) -> Result<Observation, WorldFailed> {
        let (mut seen, endpoint) = self.see(&cluster.name, true).await?;
        seen.destructive_calls = self.world.destructive_calls();
        self.endpoint.tell(endpoint);
        self.recalled.lock().observe(&seen);
        *self.looked_at.lock() = Some(cluster.name.clone());
        Ok(seen)
    }

    /// Looks at the cluster beside this one.
    pub(crate) async fn look_beside(&self, cluster: &Cluster) -> Result<Observation, WorldFailed> {
        Ok(self.see(&beside(&cluster.name), false).await?.0)
    }

    /// Names what is there now and was not before the first action, but for a cluster beside it.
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

    /// Names what somebody has changed of the user's own objects, or taken away.
    pub(crate) async fn touched(&self) -> Result<Vec<String>, WorldFailed> {
        let made = self.own.lock().clone();
        let mut touched = Vec::new();
        for made in &made {
            touched.extend(own::touched(self.world.kube(), &self.namespace, made).await?);
        }
        Ok(touched)
    }

    /// Starts a client that watches everything.
    pub(crate) fn start_watcher(&self) -> Watcher {
        let door: Arc<dyn Door> = self.endpoint.clone();
        let spawn = |task| self.world.spawn(task);
        Watcher::start(door, self.world.clock(), spawn)
    }

    /// Starts clients that reach the cluster as its users do.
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
            // Members may be about to serve in another way. While nobody tells, the last word counts.
            let _ = self.look_up_endpoint().await;
        }
    }

    /// Tells a simulated world that nobody will hinder anybody until the opposite is said, so that it can spare
    /// itself what only matters then. It ends some time before the next fault; see
    /// [`Net::rest`](simulator::net::Net::rest).
    pub(crate) fn rest(&self, rests: bool) {
        if let Some(kubernetes) = self.world.kubernetes() {
            kubernetes.net().rest(rests);
        }
    }

    /// How often each object was created and deleted, as `RESOURCE NAMESPACE/NAME`; empty where
    /// nobody counts.
    pub(crate) fn object_counts(&self) -> BTreeMap<String, Lives> {
        let kubernetes = self.world.kubernetes();
        kubernetes.map(|it| it.with_api(|api| api.lives().clone())).unwrap_or_default()
    }

    /// Situations that were met on the operator's way to whom it calls, with their count.
    pub(crate) fn situations(&self) -> BTreeMap<String, u64> {
        self.world.wire().map(|wire| wire.situations()).unwrap_or_default()
    }
}
