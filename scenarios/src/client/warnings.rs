//! Reads Kubernetes Warning events, like `kubectl get events`.

use k8s_openapi::api::core::v1::Event;
use kube::{Api, api::ListParams};

use super::{KubeErrorContext, User, UserResult};

impl User {
    /// Returns the namespace's distinct Warning events, oldest first, as `("KIND/NAME REASON", message)`.
    pub(crate) async fn list_distinct_warning_events(&self) -> UserResult<Vec<(String, String)>> {
        let events: Api<Event> = Api::namespaced(self.world.kube(), &self.namespace);
        let listed = events.list(&ListParams::default()).await;
        let mut events = listed.context("list the events")?.items;
        events.retain(|event| event.type_.as_deref() == Some("Warning"));
        events.sort_by_key(latest_event_timestamp);
        let mut warnings: Vec<(String, String)> = Vec::new();
        for event in events {
            let object = &event.involved_object;
            let [kind, name, reason] = [&object.kind, &object.name, &event.reason]
                .map(|it| it.as_deref().unwrap_or_default());
            let about = format!("{kind}/{name} {reason}");
            let warning = (about, event.message.unwrap_or_default());
            warnings.retain(|it| *it != warning);
            warnings.push(warning);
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
