//! Warns that Deployments, Jobs and ReplicaSets are not simulated, by recording an Event on each one. The API server
//! accepts these objects, but no controller creates their pods.

use super::{
    client::{ApiResult, ControllerClient},
    object::ObjectKey,
    queue::{Controller, Requeue},
};
use crate::api::{
    ApiServer, ObjectChange, Resource,
    resource::{DEPLOYMENTS, JOBS, REPLICA_SETS},
};
pub use crate::compat::controllers_unmodelled::*;

const UNMODELLED_KINDS: [&Resource; 3] = [&DEPLOYMENTS, &JOBS, &REPLICA_SETS];

/// A controller that records a `NotModelled` warning on objects that have no simulated controller.
#[derive(Debug, Default)]
pub struct UnmodelledKindWarner;

impl Controller for UnmodelledKindWarner {
    fn name(&self) -> &'static str {
        "simulator"
    }

    fn affected(&mut self, change: &ObjectChange, _: &ApiServer) -> Vec<ObjectKey> {
        let new = change.previous.is_none() && !change.deleted;
        if new && UNMODELLED_KINDS.iter().any(|kind| change.is_for_resource(kind)) {
            vec![ObjectKey::from_object(&change.object)]
        } else {
            Vec::new()
        }
    }

    fn reconcile(&mut self, cluster: &mut ControllerClient, key: &ObjectKey) -> ApiResult<Requeue> {
        for kind in UNMODELLED_KINDS {
            if let Some(object) = cluster.get(kind, &key.namespace, &key.name) {
                let message = format!(
                    "not modelled: this simulation has no controller for {}; use a StatefulSet or plain pods",
                    kind.plural
                );
                cluster.record_warning(&object, "NotModelled", &message);
            }
        }
        Ok(Requeue::No)
    }
}
