//! The change feed that in-process controllers and kubelets read instead of an HTTP watch.
//!
//! Invariants: changes are delivered in revision order, without gaps.

use std::{collections::BTreeSet, sync::Arc};

use serde_json::Value;

use super::{
    history::{ChangeType, ObjectVersion},
    store::INITIAL_RESOURCE_VERSION,
};
use crate::{
    api::{ApiServer, Resource},
    object::{Meta, ObjectKey},
};

#[derive(Clone, Debug)]
pub(crate) struct ObjectChange {
    resource: Arc<str>,
    /// The object after the change. For a deletion, its final state.
    pub object: Arc<Value>,
    pub previous: Option<Arc<Value>>,
    pub deleted: bool,
}

impl ObjectChange {
    #[must_use]
    pub(crate) fn is_for_resource(&self, resource: &Resource) -> bool {
        *self.resource == *resource.id
    }

    #[must_use]
    pub(crate) fn resource_id(&self) -> &str {
        &self.resource
    }
}

impl ApiServer {
    /// Notes that the control plane has read all changes so far. Later ones outlast the history's limit on memory.
    pub(crate) fn mark_changes_as_read(&mut self) {
        self.store.keep_changes_after(self.store.revision());
    }

    /// Returns the objects of `resource` that have changed after `revision`, or `None` if that revision is compacted.
    pub(crate) fn keys_changed_since(
        &self,
        resource: &Resource,
        revision: u64,
    ) -> Option<BTreeSet<ObjectKey>> {
        let changes = self.store.changes_since(revision)?.filter(|it| *it.resource == *resource.id);
        Some(changes.map(|it| ObjectKey::new(&it.namespace, &it.name)).collect())
    }

    /// Returns all object changes after `revision`. If those changes have been compacted away, falls back to a relist:
    /// every existing object is returned as if it had just been created, except for defaults such as the RBAC roles,
    /// which need no controller.
    #[must_use]
    pub(crate) fn changes_since(&self, revision: u64) -> Vec<ObjectChange> {
        if let Some(changes) = self.store.changes_since(revision) {
            let changes = changes.map(|change| ObjectChange {
                resource: Arc::clone(&change.resource),
                object: change.object.to_value(),
                previous: change.previous.as_ref().map(ObjectVersion::to_value),
                deleted: change.verb == ChangeType::Deleted,
            });
            return changes.collect();
        }
        let existing = self.registry.resources_in_storage_version().flat_map(|resource| {
            let id: Arc<str> = Arc::from(resource.id.as_ref());
            let objects = self.store.list(&resource.id, None);
            objects.filter(|it| it.resource_version() != INITIAL_RESOURCE_VERSION).map(
                move |object| ObjectChange {
                    resource: Arc::clone(&id),
                    object: Arc::clone(object),
                    previous: None,
                    deleted: false,
                },
            )
        });
        existing.collect()
    }
}
