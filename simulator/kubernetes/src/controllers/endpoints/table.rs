//! A copy of the cluster's Services and EndpointSlices that lags behind the API server. Used by DNS and kube-proxy.

use std::collections::{BTreeMap, VecDeque};

use jiff::Timestamp;
use serde_json::Value;

use crate::{
    api::{ObjectChange, resource::SERVICES},
    object::ObjectKey,
};

/// Parsed Services (`S`) and EndpointSlices (`E`), with a queue of delayed changes that take effect in order.
#[derive(Debug)]
pub(crate) struct ServiceTableWithDelayedUpdates<S, E> {
    pub(crate) services: BTreeMap<ObjectKey, S>,
    pub(crate) slices: BTreeMap<ObjectKey, E>,
    pending: VecDeque<(Timestamp, ObjectKey, ServiceOrSliceUpdate<S, E>)>,
}

/// A queued change to one Service or EndpointSlice: its new value, or `None` if it is to be removed.
#[derive(Debug)]
enum ServiceOrSliceUpdate<S, E> {
    Service(Option<S>),
    Slice(Option<E>),
}

impl<S, E> Default for ServiceTableWithDelayedUpdates<S, E> {
    fn default() -> Self {
        Self { services: BTreeMap::new(), slices: BTreeMap::new(), pending: VecDeque::new() }
    }
}

impl<S, E> ServiceTableWithDelayedUpdates<S, E> {
    /// Queues a change to a Service or EndpointSlice, to take effect no earlier than `visible_at`. The matching
    /// `parse_*` function converts the changed object into a table entry.
    pub(crate) fn enqueue_change(
        &mut self,
        change: &ObjectChange,
        visible_at: Timestamp,
        parse_service: fn(&Value) -> Option<S>,
        parse_slice: fn(&Value) -> Option<E>,
    ) {
        let object = (!change.deleted).then_some(&*change.object);
        let update = if change.is_for_resource(&SERVICES) {
            ServiceOrSliceUpdate::Service(object.and_then(parse_service))
        } else {
            ServiceOrSliceUpdate::Slice(object.and_then(parse_slice))
        };
        self.pending.push_back((visible_at, ObjectKey::from_object(&change.object), update));
    }

    pub(crate) fn apply_due_updates(&mut self, now: Timestamp) {
        use ServiceOrSliceUpdate::{Service, Slice};
        let due = self.pending.iter().take_while(|(at, ..)| *at <= now).count();
        for (_, key, update) in self.pending.drain(..due) {
            match update {
                Service(Some(service)) => drop(self.services.insert(key, service)),
                Service(None) => drop(self.services.remove(&key)),
                Slice(Some(slice)) => drop(self.slices.insert(key, slice)),
                Slice(None) => drop(self.slices.remove(&key)),
            }
        }
    }
}
