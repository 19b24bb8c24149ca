//! Runs the commands that the status conditions recommend, as a user would.

use chaos::observation::Resource;
use kube::api::DeleteParams;

use super::{
    User,
    edits::{Kind, PODS, api},
    failed,
};
use crate::{
    kubectl::unless_gone,
    oracles::advice::{Advice, Reader},
    world::{Done, WorldFailed},
};

pub(super) const CLAIMS: Kind = ("", "v1", "PersistentVolumeClaim", "persistentvolumeclaims");

impl User {
    pub(crate) async fn react_to_advice(&self, change: impl FnOnce(&mut Reader)) -> Done {
        change(&mut self.advice.lock());
        Ok(())
    }

    /// Returns the recommended command that the user should run now, if any.
    pub(crate) fn due_advice(&self, resource: &Resource) -> Option<Advice> {
        self.advice.lock().due(resource, self.elapsed())
    }

    /// Deletes a pod or PVC, like `kubectl delete KIND NAME`.
    pub(crate) async fn delete_object(&self, kind: &str, name: &str) -> Done {
        let doing = format!("delete {kind} {name}");
        let kind = match kind {
            "pod" => PODS,
            "pvc" => CLAIMS,
            _ => return Err(WorldFailed::CannotDo { world: self.world.name(), what: doing }),
        };
        let objects = api(self.world.kube(), &self.namespace, kind);
        let deleted = objects.delete(name, &DeleteParams::default()).await;
        unless_gone(deleted.map(drop)).map_err(|error| failed(&doing, error))
    }
}
