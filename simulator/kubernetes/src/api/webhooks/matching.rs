//! Decides which admission webhooks a request goes to, by their rules and label selectors.

use std::sync::Arc;

use serde_json::Value;

use crate::{
    api::{
        ApiServer, DeleteOptions, Resource, rbac::string_items, resource::NAMESPACES,
        write_options::WriteContext,
    },
    object::Meta,
    selector::selects,
};

/// A write, as admission webhooks see it.
#[derive(Clone, Copy)]
pub(crate) struct AdmissionRequest<'a> {
    pub(crate) writer: &'a WriteContext<'a>,
    pub(crate) resource: &'a Resource,
    pub(crate) subresource: &'a str,
    /// The new object, or `null` for a deletion.
    pub(crate) object: &'a Value,
    /// The stored object, or `null` for a creation.
    pub(crate) old: &'a Value,
    pub(crate) delete_options: Option<&'a DeleteOptions>,
}

impl<'a> AdmissionRequest<'a> {
    pub(crate) fn create(
        writer: &'a WriteContext,
        resource: &'a Resource,
        object: &'a Value,
    ) -> Self {
        Self::update(writer, resource, "", object, &Value::Null)
    }

    pub(crate) fn update(
        writer: &'a WriteContext,
        resource: &'a Resource,
        subresource: &'a str,
        object: &'a Value,
        old: &'a Value,
    ) -> Self {
        Self { writer, resource, subresource, object, old, delete_options: None }
    }

    pub(super) fn operation(&self) -> &'static str {
        match (self.object, self.old) {
            (_, Value::Null) => "CREATE",
            (Value::Null, _) => "DELETE",
            _ => "UPDATE",
        }
    }

    /// Returns the stored object, or else the new one.
    pub(super) fn subject(&self) -> &'a Value {
        if self.old.is_null() { self.object } else { self.old }
    }

    /// Whether `rule` covers this request, if it were for `resource`.
    fn matches_rule(&self, rule: &Value, resource: &Resource) -> bool {
        let is = |pattern: &str, value: &str| pattern == "*" || pattern == value;
        let lists = |field: &str, value: &str| string_items(&rule[field]).any(|it| is(it, value));
        let names_resource = string_items(&rule["resources"]).any(|it| {
            let (plural, subresource) = it.split_once('/').unwrap_or((it, ""));
            is(plural, &resource.plural) && is(subresource, self.subresource)
        });
        is(rule.text("/scope"), if resource.namespaced { "Namespaced" } else { "Cluster" })
            && lists("operations", self.operation())
            && lists("apiGroups", &resource.group)
            && lists("apiVersions", &resource.version)
            && names_resource
    }
}

impl ApiServer {
    /// Returns the version of the request's resource that `webhook` wants to see, or `None` if it wants none.
    pub(super) fn match_webhook(
        &self,
        webhook: &Value,
        request: &AdmissionRequest,
    ) -> Option<Resource> {
        let rules = webhook.items("/rules");
        let is_covered =
            |resource: &Resource| rules.iter().any(|it| request.matches_rule(it, resource));
        let versions = self.registry.all_served_resources().map(Arc::as_ref);
        let equivalents = versions
            .filter(|it| it.id == request.resource.id && webhook["matchPolicy"] == "Equivalent");
        let matched =
            std::iter::once(request.resource).chain(equivalents).find(|it| is_covered(it))?;
        let is_selected = |object: &Value| {
            !object.is_null() && selects(&webhook["objectSelector"], &object["metadata"]["labels"])
        };
        let is_object_selected = is_selected(request.object) || is_selected(request.old);
        (is_object_selected && self.matches_namespace_selector(webhook, request))
            .then(|| matched.clone())
    }

    fn matches_namespace_selector(&self, webhook: &Value, request: &AdmissionRequest) -> bool {
        let stored = self.store.get(&NAMESPACES.id, "", request.subject().namespace());
        let namespace = match stored {
            Some(namespace) if request.resource.namespaced => namespace,
            _ if request.resource.id != NAMESPACES.id => return true,
            _ if request.object.is_null() || !request.subresource.is_empty() => request.old,
            _ => request.object,
        };
        selects(&webhook["namespaceSelector"], &namespace["metadata"]["labels"])
    }
}
