//! Writes the status that [`report`] computes, and publishes Kubernetes events for the changes in that status.
//!
//! Invariants: an older status never overwrites a newer one. A separate task, [`stopped_members`], also writes the
//! status, so that stopped members are reported without waiting for a reconcile.
//!
//! [`stopped_members`]: super::stopped_members

use super::{
    ReconcileFailed, events,
    reconcile_state::ReconcileRound,
    status_patch::{apply_status, drop_fields_unknown_to_crd, read_live_cluster},
};
use crate::{api::EtcdClusterStatus, observe::list_live_pods, report};

impl ReconcileRound<'_> {
    /// Replaces a stale cached status with the current one from the API server, and returns whether it did. The
    /// cache may be stale after an operator restart, for example.
    pub(super) async fn reload_status_if_stale(&mut self) -> Result<bool, ReconcileFailed> {
        let context = self.context;
        let recent = context.memory.recent_status_from_api_server(self.cluster);
        if recent.is_none_or(|it| it == self.progress.written) {
            return Ok(false);
        }
        // The remembered response may be the older of the two, for example if the reply to a status write was lost.
        let live =
            read_live_cluster(context, self.cluster).await.map_err(ReconcileFailed::Objects)?;
        let live = live.map(|it| it.status.unwrap_or_default());
        let Some(live) = live.filter(|live| *live != self.progress.written) else {
            return Ok(false);
        };
        context.memory.record_reloaded_status(self.cluster, live.clone());
        self.progress.written = live;
        // The pod cache is probably stale too.
        let pods = list_live_pods(&context.backend.kube, &self.desired.identity).await;
        self.progress.pods = pods.ok();
        Ok(true)
    }

    pub(super) async fn write_status(
        &mut self,
        status: EtcdClusterStatus,
    ) -> Result<(), ReconcileFailed> {
        let written = apply_status(self.context, self.cluster, &self.progress.written, &status);
        written.await.map_err(|error| match error {
            kube::Error::Api(answer) if answer.code == 409 => {
                ReconcileFailed::ChangedMeanwhile("the status".to_owned())
            }
            error => ReconcileFailed::Status(error),
        })?;
        // An older CRD may have rejected some fields. Remembering those would make every later reconcile
        // start from a status that the API server does not have.
        let status = drop_fields_unknown_to_crd(self.context, status);
        let changes = report::transitions(&self.progress.written, &status);
        events::report_transitions(self.context, self.cluster, self.desired, &changes).await;
        self.context.memory.record_status_write(self.cluster, status.clone());
        self.progress.written = status;
        Ok(())
    }
}
