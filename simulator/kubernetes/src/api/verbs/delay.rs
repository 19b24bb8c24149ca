//! Decides which requests the API server delays, and until when. A read waits if it asks for a `resourceVersion` that
//! the store has not reached. Creating a custom resource waits if the CRD has only just been established.
//!
//! Invariants: a request has no effect while it is delayed. The caller sleeps, then checks the request again.

use http::Method;
use jiff::{SignedDuration, Timestamp};

use crate::api::{
    ApiServer, Resource,
    resource_type::is_built_in,
    wire::{query::Query, request::Request},
};

/// How long a read that asks for a future `resourceVersion` waits for the store to reach that version.
const REVISION_WAIT_TIMEOUT: SignedDuration = SignedDuration::from_secs(3);

impl ApiServer {
    /// Returns the time until which the server must delay `request`, or `None` if there is no delay. Call this again
    /// whenever the store changes, because a change can end the delay early.
    pub fn request_delayed_until(
        &mut self,
        arrived_at: Timestamp,
        now: Timestamp,
        request: &Request,
    ) -> Option<Timestamp> {
        self.reconcile_due_crds(now);
        let until = match *request.method() {
            Method::GET => self.resource_version_deadline(arrived_at, request.uri().query()?),
            Method::POST => {
                let r = self.custom_resource_for_path(request.uri().path())?;
                self.end_of_create_delay_for_new_crd(arrived_at, r)
            }
            _ => None,
        };
        until.filter(|until| now < *until)
    }

    fn resource_version_deadline(&self, arrived_at: Timestamp, query: &str) -> Option<Timestamp> {
        if !query.contains("resourceVersion=") {
            return None;
        }
        let query = Query::parse(Some(query));
        let requested = query.resource_version().ok()??;
        // A watch does not wait: it reports the error in its event stream.
        (requested > self.store.revision() && !query.is_flag_true("watch"))
            .then_some(arrived_at + REVISION_WAIT_TIMEOUT)
    }

    fn custom_resource_for_path(&self, path: &str) -> Option<&Resource> {
        let mut parts = path.strip_prefix("/apis/")?.split('/');
        let (group, version) = (parts.next()?, parts.next()?);
        let r = self.registry.find(group, version, parts.next_back()?)?;
        (!is_built_in(r)).then_some(r)
    }
}
