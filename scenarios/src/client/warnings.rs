//! Reads Kubernetes Warning events, like `kubectl get events`.

use chaos::world::WorldOperationError;
use k8s_openapi::api::core::v1::Event;
use kube::{Api, api::ListParams};

use super::{User, kubernetes_error};

impl User {
    /// Returns the namespace's distinct Warning events, oldest first, as `("KIND/NAME REASON", message)`.
    pub(crate) async fn warning_events(
        &self,
    ) -> Result<Vec<(String, String)>, WorldOperationError> {
        let events: Api<Event> = Api::namespaced(self.world.kube(), &self.namespace);
        let listed = events.list(&ListParams::default()).await;
        let mut events = listed.map_err(|error| kubernetes_error("list the events", error))?.items;
        events.retain(|event| event.type_.as_deref() == Some("Warning"));
        events.sort_by_key(last_seen);
        let mut told: Vec<(String, String)> = Vec::new();
        for event in events {
            let object = &event.involved_object;
            let (kind, name) = (object.kind.as_deref(), object.name.as_deref());
            let about = format!(
                "{}/{} {}",
                kind.unwrap_or_default(),
                name.unwrap_or_default(),
                event.reason.as_deref().unwrap_or_default()
            );
            let warning = (about, event.message.unwrap_or_default());
            told.retain(|it| *it != warning);
            told.push(warning);
        }
        Ok(told)
    }
}

/// Returns the event's latest timestamp. Recorders that use `series` leave the legacy fields empty.
fn last_seen(event: &Event) -> Option<jiff::Timestamp> {
    let series = event.series.as_ref().and_then(|it| it.last_observed_time.as_ref());
    let last = event.last_timestamp.as_ref().map(|it| it.0);
    let created = event.metadata.creation_timestamp.as_ref().map(|it| it.0);
    [series.map(|it| it.0), last, event.event_time.as_ref().map(|it| it.0), created]
        .into_iter()
        .flatten()
        .max()
}
