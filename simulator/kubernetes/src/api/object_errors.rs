//! The API errors that name a resource and one of its objects.

use std::fmt::Display;

use serde_json::json;

use super::{
    ApiError, Resource, StatusCause,
    error::{causes_to_json, join_error_messages},
};

impl ApiError {
    #[must_use]
    pub fn not_found(resource: &Resource, name: &str) -> Self {
        Self::new(404, "NotFound", format!("{resource} \"{name}\" not found"))
            .with_object_details(resource, name)
    }

    #[must_use]
    pub(crate) fn already_exists(resource: &Resource, name: &str) -> Self {
        Self::new(409, "AlreadyExists", format!("{resource} \"{name}\" already exists"))
            .with_object_details(resource, name)
    }

    #[must_use]
    pub(crate) fn conflict(resource: &Resource, name: &str, detail: impl Display) -> Self {
        let message = format!("Operation cannot be fulfilled on {resource} \"{name}\": {detail}");
        Self::new(409, "Conflict", message).with_object_details(resource, name)
    }

    #[must_use]
    pub(crate) fn resource_version_conflict(resource: &Resource, name: &str) -> Self {
        let why = "the object has been modified; please apply your changes to the latest version and try again";
        Self::conflict(resource, name, why)
    }

    #[must_use]
    pub(crate) fn forbidden(resource: &Resource, name: &str, detail: impl Display) -> Self {
        Self::new(403, "Forbidden", format!("{resource} \"{name}\" is forbidden: {detail}"))
            .with_object_details(resource, name)
    }

    #[must_use]
    pub(crate) fn invalid(resource: &Resource, name: &str, causes: &[StatusCause]) -> Self {
        let mut texts: Vec<String> = Vec::new();
        for cause in causes {
            let text = format!("{}: {}", cause.field, cause.message);
            if !texts.contains(&text) {
                texts.push(text);
            }
        }
        // Both API groups of Events report the kind of the core group.
        let is_core = resource.group.is_empty() || resource.id == "events";
        let kind = if is_core { resource.kind.to_string() } else { resource.qualified_kind() };
        let all = join_error_messages(&texts);
        let mut details = json!({"kind": resource.kind, "causes": causes_to_json(causes)});
        if !name.is_empty() {
            details["name"] = name.into();
        }
        if !is_core {
            details["group"] = resource.group.as_ref().into();
        }
        Self::new(422, "Invalid", format!("{kind} \"{name}\" is invalid: {all}"))
            .with_details(details)
    }

    fn with_object_details(self, resource: &Resource, name: &str) -> Self {
        let mut details = json!({"name": name, "kind": resource.plural});
        if !resource.group.is_empty() {
            details["group"] = resource.group.as_ref().into();
        }
        self.with_details(details)
    }
}
