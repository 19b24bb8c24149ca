//! The registry of resource types that the API server currently serves, both built-in and defined by CRDs.
//!
//! Invariants: a custom resource type is registered when its CRD is stored, and unregistered when the CRD is removed.

use std::{
    collections::BTreeMap,
    sync::{Arc, LazyLock},
};

use serde_json::Value;

use super::{
    Resource,
    custom::{CustomResourceKind, ServedCrdVersion},
    resource::BUILT_INS,
};
use crate::object::Meta;

#[derive(Clone, Default)]
pub(super) struct ResourceTypeRegistry {
    custom: BTreeMap<String, Arc<CustomResourceKind>>,
    /// The removed kinds that had a conversion webhook. Their watches still have to convert the last events.
    retired: BTreeMap<String, Arc<CustomResourceKind>>,
}

static BUILT_IN_RESOURCES: LazyLock<Vec<Arc<Resource>>> =
    LazyLock::new(|| BUILT_INS.iter().map(|known| Arc::new((*known).clone())).collect());

/// Whether a CRD named `name` would define a built-in resource. Such a CRD has no effect.
pub(super) fn is_built_in_name(name: &str) -> bool {
    BUILT_INS.iter().any(|it| it.id == name)
}

impl ResourceTypeRegistry {
    pub(super) fn find(&self, group: &str, version: &str, plural: &str) -> Option<&Arc<Resource>> {
        self.all_served_resources()
            .find(|r| r.plural == plural && r.group == group && r.version == version)
    }

    /// Every resource in every version: built-in ones first, then custom ones by name.
    pub(super) fn all_served_resources(&self) -> impl Iterator<Item = &Arc<Resource>> {
        let custom = self.custom.values().flat_map(|kind| &kind.versions);
        BUILT_IN_RESOURCES.iter().chain(custom.map(|version| &version.resource))
    }

    /// Returns each resource once, in its storage version. Skips aliases, such as the Events of `events.k8s.io`,
    /// and resources whose objects never change.
    pub(super) fn resources_in_storage_version(&self) -> impl Iterator<Item = &Arc<Resource>> {
        let custom = self.custom.values().filter_map(|kind| kind.storage_version());
        let own = |known: &&Arc<Resource>| {
            known.rules.view.is_none() && known.rules.verbs.contains(&"watch")
        };
        BUILT_IN_RESOURCES.iter().filter(own).chain(custom.map(|version| &version.resource))
    }

    pub(super) fn storage_version(&self, resource: &Resource) -> String {
        let stored = match self.custom.get(resource.id.as_ref()) {
            Some(kind) => kind.storage_version().map(|version| &version.resource),
            None => BUILT_IN_RESOURCES.iter().find(|known| known.id == resource.id),
        };
        stored.map_or_else(|| resource.api_version(), |stored| stored.api_version())
    }

    /// Returns the CRD version that defines `resource`, or `None` for a built-in resource.
    pub(super) fn find_crd_version(&self, resource: &Resource) -> Option<&ServedCrdVersion> {
        self.custom.get(resource.id.as_ref())?.served_version_for(resource)
    }

    pub(super) fn has_conversion_webhooks(&self) -> bool {
        !self.retired.is_empty()
            || self.custom.values().any(|kind| kind.conversion_webhook().is_some())
    }

    pub(super) fn custom_kind(&self, name: &str) -> Option<&CustomResourceKind> {
        self.custom.get(name).or_else(|| self.retired.get(name)).map(Arc::as_ref)
    }

    /// Starts serving the kind that a CRD defines, or updates it if the CRD changed.
    pub(super) fn register_crd(&mut self, definition: &Arc<Value>) {
        let name = definition.name();
        let before = self.custom.get(name);
        if is_built_in_name(name) || before.is_some_and(|kind| kind.matches_crd(definition)) {
            return;
        }
        let kind = CustomResourceKind::from_crd(definition, before.is_some())
            .expect("a stored CRD should have valid schemas");
        self.retired.remove(name);
        self.custom.insert(name.to_owned(), Arc::new(kind));
    }

    /// Whether the CRD that defines `resource` still exists and has not changed since `resource` was looked up.
    pub(super) fn matches_current_crd(&self, resource: &Arc<Resource>) -> bool {
        let kind = self.custom.get(resource.id.as_ref());
        kind.is_some_and(|kind| kind.versions.iter().any(|it| Arc::ptr_eq(&it.resource, resource)))
    }

    pub(super) fn unregister_crd(&mut self, name: &str) {
        let removed = self.custom.remove_entry(name);
        self.retired.extend(removed.filter(|(_, kind)| kind.conversion_webhook().is_some()));
    }
}
