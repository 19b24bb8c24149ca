//! A copy of the cluster's Services and EndpointSlices that lags behind the API server. Used by DNS and kube-proxy.

use std::collections::{BTreeMap, VecDeque};

use jiff::Timestamp;
use serde_json::Value;

use crate::{
    api::{ObjectChange, resource::SERVICES},
    object::Key,
};

/// Parsed Services (`S`) and EndpointSlices (`E`), with a queue of delayed changes that take effect in order.
#[derive(Debug)]
pub(crate) struct ServiceTable<S, E> {
    pub(crate) services: BTreeMap<Key, S>,
    pub(crate) slices: BTreeMap<Key, E>,
    pending: VecDeque<(Timestamp, Key, EntryUpdate<S, E>)>,
}

/// A queued change to one Service or EndpointSlice: its new value, or `None` if it is to be removed.
#[derive(Debug)]
enum EntryUpdate<S, E> {
    Service(Option<S>),
    Slice(Option<E>),
}

impl<S, E> Default for ServiceTable<S, E> {
    fn default() -> Self {
        Self { services: BTreeMap::new(), slices: BTreeMap::new(), pending: VecDeque::new() }
    }
}

impl<S, E> ServiceTable<S, E> {
    /// Queues a change to a Service or EndpointSlice, which takes effect no earlier than `at`.
    pub(crate) fn queue(
        &mut self,
        change: &ObjectChange,
        at: Timestamp,
        parse_service: fn(&Value) -> Option<S>,
        parse_slice: fn(&Value) -> Option<E>,
    ) {
        let object = (!change.deleted).then_some(&*change.object);
        let update = if change.is_for_resource(&SERVICES) {
            EntryUpdate::Service(object.and_then(parse_service))
        } else {
            EntryUpdate::Slice(object.and_then(parse_slice))
        };
        self.pending.push_back((at, Key::from_object(&change.object), update));
    }

    pub(crate) fn apply_due_updates(&mut self, now: Timestamp) {
        let due = self.pending.iter().take_while(|(at, ..)| *at <= now).count();
        for (_, key, update) in self.pending.drain(..due) {
            match update {
                EntryUpdate::Service(Some(service)) => drop(self.services.insert(key, service)),
                EntryUpdate::Service(None) => drop(self.services.remove(&key)),
                EntryUpdate::Slice(Some(slice)) => drop(self.slices.insert(key, slice)),
                EntryUpdate::Slice(None) => drop(self.slices.remove(&key)),
            }
        }
    }
}
