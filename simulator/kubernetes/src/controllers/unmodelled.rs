//! Records a warning event on Deployments, Jobs and ReplicaSets. The API server stores them but no simulated controller
//! handles them, so the user would otherwise wait for pods in vain.

use super::{
    cluster::Cluster,
    object::Key,
    queue::{Again, Controller},
};
use crate::api::{
    ApiError, ApiServer, Changed, Resource,
    resource::{DEPLOYMENTS, JOBS, REPLICA_SETS},
};

const KINDS: [&Resource; 3] = [&DEPLOYMENTS, &JOBS, &REPLICA_SETS];

/// A controller that records a `NotModelled` warning on objects that have no simulated controller.
#[derive(Debug, Default)]
pub struct Unmodelled;

impl Controller for Unmodelled {
    fn name(&self) -> &'static str {
        "simulator"
    }

    fn affected(&mut self, change: &Changed, _: &ApiServer) -> Vec<Key> {
        let new = change.previous.is_none() && !change.deleted;
        if new && KINDS.iter().any(|kind| change.is_of(kind)) {
            vec![Key::of(&change.object)]
        } else {
            Vec::new()
        }
    }

    fn reconcile(&mut self, cluster: &mut Cluster, key: &Key) -> Result<Again, ApiError> {
        for kind in KINDS {
            if let Some(object) = cluster.get(kind, &key.namespace, &key.name) {
                let message = format!(
                    "not modelled: this simulation has no controller for {}; use a StatefulSet or plain pods",
                    kind.plural
                );
                cluster.warning(&object, "NotModelled", &message);
            }
        }
        Ok(Again::No)
    }
}
