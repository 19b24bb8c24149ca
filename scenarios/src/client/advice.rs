//! Runs the commands that the status conditions recommend, as a user would.

use chaos::{
    inspect::ignore_not_found_or_conflict,
    observation::ObservedCluster,
    world::{WorldOperationError, WorldResult},
};
use kube::api::DeleteParams;

use super::{
    User, kubernetes_error,
    manual_edits::{PODS, ResourceType, namespaced_api},
};
use crate::oracles::advice::{Advice, SimulatedUser};

pub(super) const PVC_KIND: ResourceType =
    ("", "v1", "PersistentVolumeClaim", "persistentvolumeclaims");

impl User {
    pub(crate) async fn react_to_advice(
        &self,
        change: impl FnOnce(&mut SimulatedUser),
    ) -> WorldResult {
        change(&mut self.advice.lock());
        Ok(())
    }

    /// Returns the recommended command that the user should run now, if any.
    pub(crate) fn due_advice(&self, resource: &ObservedCluster) -> Option<Advice> {
        self.advice.lock().take_due_advice(resource, self.elapsed())
    }

    /// Deletes a pod or PVC, like `kubectl delete KIND NAME`.
    pub(crate) async fn delete_object(&self, kind: &str, name: &str) -> WorldResult {
        let doing = format!("delete {kind} {name}");
        let kind = match kind {
            "pod" => PODS,
            "pvc" => PVC_KIND,
            _ => {
                return Err(WorldOperationError::CannotDo {
                    world: self.world.name(),
                    what: doing,
                });
            }
        };
        let objects = namespaced_api(self.world.kube(), &self.namespace, kind);
        let deleted = objects.delete(name, &DeleteParams::default()).await;
        ignore_not_found_or_conflict(deleted.map(drop))
            .map_err(|error| kubernetes_error(&doing, error))
    }
}
