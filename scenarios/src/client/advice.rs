//! Runs the commands that the status conditions recommend, as a user would.

use chaos::{
    inspect::ignore_not_found_or_conflict, observation::ObservedCluster, world::WorldResult,
};
use kube::api::DeleteParams;

use super::{
    KubeErrorContext, User,
    manual_edits::{PODS, PVCS},
    recommended_commands::{RecommendedCommandScheduler, RecommendedKubectlCommand},
};

impl User {
    pub(crate) async fn configure_recommended_command_scheduler(
        &self,
        change: impl FnOnce(&mut RecommendedCommandScheduler),
    ) -> WorldResult {
        change(&mut self.advice.lock());
        Ok(())
    }

    /// Returns a command that the EtcdCluster's status recommends, if it is time for the simulated user to run one.
    /// Marks the command as run.
    pub(crate) fn take_due_recommended_command(
        &self,
        resource: &ObservedCluster,
    ) -> Option<RecommendedKubectlCommand> {
        self.advice.lock().take_due_recommended_command(resource, self.elapsed())
    }

    /// Deletes a pod or PVC, like `kubectl delete KIND NAME`.
    pub(crate) async fn delete_object(&self, kind: &str, name: &str) -> WorldResult {
        let doing = format!("delete {kind} {name}");
        let kind = match kind {
            "pod" => PODS,
            "pvc" => PVCS,
            _ => return Err(self.unsupported_in_world_error(&doing)),
        };
        let deleted = self.api_for(kind).delete(name, &DeleteParams::default()).await;
        ignore_not_found_or_conflict(deleted.map(drop)).context(&doing)
    }
}
