//! What a reconcile tells of a cluster, and when.
//!
//! Owns: writing the status, and the events that go with it.
//! Always holds: an old status is never written over a newer one. What cannot wait for a reconcile is told beside it: see
//! [`stopped_members`].
//! Deliberately does not know: what the status says; see [`report`].
//!
//! [`stopped_members`]: super::stopped_members

use super::{
    ReconcileFailed, announce,
    progress::Reconcile,
    put_status::{as_known, put_status},
};
use crate::{api::EtcdClusterStatus, observe::live_pods, report};

impl Reconcile<'_> {
    /// Whether the status that this reconcile knew is an old one, as after a restart on an API server
    /// that lags. The caches are old too then, so the next look at the pods goes round them.
    pub(super) async fn cache_was_stale(&mut self) -> bool {
        let context = self.context;
        let live = context.memory.heard_status(self.cluster);
        let Some(live) = live.filter(|live| *live != self.progress.written) else {
            return false;
        };
        self.progress.written = live;
        let pods = live_pods(&context.backend.kube, &self.desired.identity).await;
        self.progress.pods = pods.ok();
        true
    }

    pub(super) async fn write_status(
        &mut self,
        status: EtcdClusterStatus,
    ) -> Result<(), ReconcileFailed> {
        let written = put_status(self.context, self.cluster, &status);
        written.await.map_err(|error| match error {
            kube::Error::Api(answer) if answer.code == 409 => {
                ReconcileFailed::ChangedMeanwhile("the status".to_owned())
            }
            error => ReconcileFailed::Status(error),
        })?;
        // An older CRD may have rejected some fields. Remembering those would make every later reconcile
        // start from a status that the API server does not have.
        let status = as_known(self.context, status);
        let changes = report::transitions(&self.progress.written, &status);
        announce::changes(self.context, self.cluster, self.desired, &changes).await;
        self.context.memory.wrote_status(self.cluster, status.clone());
        self.progress.written = status;
        Ok(())
    }
}
