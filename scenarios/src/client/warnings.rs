//! Reads Kubernetes Warning events, like `kubectl get events`.

use std::time::Duration;

use k8s_openapi::api::core::v1::{Event, Pod};
use kube::{Api, api::ListParams};

use super::{KubeErrorContext, User, UserResult};

pub(crate) struct WarningEvent {
    /// When the event last occurred, relative to the start of the run.
    pub(crate) at: Duration,
    /// `KIND/NAME REASON`.
    pub(crate) about: String,
    pub(crate) message: String,
    /// Whether the event is about a pod that is still Pending. Its problem lasts, although the event is not repeated.
    pub(crate) is_pod_pending: bool,
}

impl User {
    /// Returns the namespace's distinct Warning events, oldest first.
    pub(crate) async fn list_distinct_warning_events(&self) -> UserResult<Vec<WarningEvent>> {
        let events: Api<Event> = Api::namespaced(self.world.kube(), &self.namespace);
        let listed = events.list(&ListParams::default()).await;
        let mut events = listed.context("list the events")?.items;
        events.retain(|event| event.type_.as_deref() == Some("Warning"));
        events.sort_by_key(latest_event_timestamp);
        let pods: Api<Pod> = Api::namespaced(self.world.kube(), &self.namespace);
        let pending = pods.list(&ListParams::default().fields("status.phase=Pending")).await;
        let pending = pending.map(|it| it.items).unwrap_or_default();
        let mut warnings: Vec<WarningEvent> = Vec::new();
        for event in events {
            let object = &event.involved_object;
            let [kind, name, reason] = [&object.kind, &object.name, &event.reason]
                .map(|it| it.as_deref().unwrap_or_default());
            let about = format!("{kind}/{name} {reason}");
            let age = latest_event_timestamp(&event).map(|at| self.now().duration_since(at));
            let age = age.and_then(|it| it.try_into().ok()).unwrap_or_default();
            let message = event.message.unwrap_or_default();
            warnings.retain(|it| (&it.about, &it.message) != (&about, &message));
            let is_pod_pending = pending.iter().any(|it| it.metadata.uid == object.uid);
            let at = self.elapsed().saturating_sub(age);
            warnings.push(WarningEvent { at, about, message, is_pod_pending });
        }
        Ok(warnings)
    }
}

/// Returns when the Event last occurred. Checks all its timestamps, since each event recorder sets different ones.
fn latest_event_timestamp(event: &Event) -> Option<jiff::Timestamp> {
    let series = event.series.as_ref().and_then(|it| it.last_observed_time.as_ref());
    let last = event.last_timestamp.as_ref().map(|it| it.0);
    let created = event.metadata.creation_timestamp.as_ref().map(|it| it.0);
    let first = event.event_time.as_ref().map(|it| it.0);
    [series.map(|it| it.0), last, first, created].into_iter().flatten().max()
}
