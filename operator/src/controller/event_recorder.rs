//! Bounds the cache in which kube's `Recorder` aggregates repeated events.
//!
//! That cache keeps about 2 KiB for each event of the last six minutes, never shrinks, and is scanned for every new
//! event. Creating 10,000 clusters would cost over 100 MiB, and time that grows with the square of their number.

use std::sync::{Mutex, PoisonError};

use kube::{
    Client,
    runtime::events::{Recorder, Reporter},
};

/// The number of events after which the operator replaces its `Recorder`, to free the recorder's cache of recent
/// events. The new recorder does not know the earlier events, so a repeated event starts a new event series.
const MAX_EVENTS_PER_RECORDER: usize = 1024;

pub(super) struct BoundedEventRecorder {
    client: Client,
    reporter: Reporter,
    /// The `Recorder` in use, and the number of events that it has been used for.
    current: Mutex<(Recorder, usize)>,
}

impl BoundedEventRecorder {
    pub(super) fn new(client: Client, reporter: Reporter) -> Self {
        let current = Mutex::new((Recorder::new(client.clone(), reporter.clone()), 0));
        Self { client, reporter, current }
    }

    /// Returns the `Recorder` for publishing one event. After `MAX_EVENTS_PER_RECORDER` events, switches to a new
    /// `Recorder` in order to free the old one's cache of recent events.
    pub(super) fn recorder_for_next_event(&self) -> Recorder {
        let (recorder, uses) = &mut *self.current.lock().unwrap_or_else(PoisonError::into_inner);
        if *uses == MAX_EVENTS_PER_RECORDER {
            (*recorder, *uses) = (Recorder::new(self.client.clone(), self.reporter.clone()), 0);
        }
        *uses += 1;
        recorder.clone()
    }
}

#[cfg(test)]
mod tests {
    use std::{convert::Infallible, future::ready, sync::Arc};

    use http::{Method, Request, Response};
    use k8s_openapi::api::core::v1::ObjectReference;
    use kube::{
        client::Body,
        runtime::events::{Event, EventType},
    };

    use super::*;

    #[tokio::test]
    async fn repeated_events_are_aggregated_until_the_cache_is_dropped() {
        let created = Arc::new(Mutex::new(0));
        let counter = Arc::clone(&created);
        let server = tower::service_fn(move |request: Request<Body>| {
            *counter.lock().unwrap() += usize::from(request.method() == Method::POST);
            ready(Ok::<_, Infallible>(Response::new(Body::from(b"{}".to_vec()))))
        });
        let events = BoundedEventRecorder::new(Client::new(server, "n"), "operator".into());
        let (reason, action) = ("Tested".to_owned(), "Reconcile".to_owned());
        let event = Event { type_: EventType::Normal, reason, note: None, action, secondary: None };
        for _ in 0..=MAX_EVENTS_PER_RECORDER {
            let recorder = events.recorder_for_next_event();
            recorder.publish(&event, &ObjectReference::default()).await.unwrap();
        }
        assert_eq!(*created.lock().unwrap(), 2);
    }
}
