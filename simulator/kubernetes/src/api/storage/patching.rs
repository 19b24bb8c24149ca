//! Applies patches and updates `managedFields`. Wraps the `schema` module and converts its errors to API errors.
//!
//! Invariants: a patch is applied to a copy of the stored object. The copy is then written like any other update.

use serde_json::{Value, json};

use crate::{
    api::{
        ApiError, ApiResult, ApiServer, Resource, resource_type::is_built_in,
        wire::json::go_json_type_name, write_options::WriteContext,
    },
    schema::{self, ApplyError, Conflict, Manager, PatchError, TypeSchema, strategic_merge_patch},
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PatchKind {
    Json,
    Merge,
    Strategic,
    Apply,
}

const CUSTOM_RESOURCE_PATCH_TYPES: &str =
    "application/json-patch+json, application/merge-patch+json, application/apply-patch+yaml";

impl PatchKind {
    pub(crate) fn from_media_type(resource: &Resource, media_type: &str) -> ApiResult<Self> {
        let built_in = is_built_in(resource);
        match media_type {
            "application/json-patch+json" => Ok(Self::Json),
            "application/merge-patch+json" => Ok(Self::Merge),
            "application/strategic-merge-patch+json" if built_in => Ok(Self::Strategic),
            "application/apply-patch+yaml" => Ok(Self::Apply),
            // For built-in kinds the HTTP router rejects the request, so the error does not list the accepted types.
            _ if built_in => {
                let message = "415: Unsupported Media Type";
                let error = ApiError::new(415, "UnsupportedMediaType", message);
                Err(error.with_details(json!({})))
            }
            _ => Err(ApiError::unsupported_media_type(CUSTOM_RESOURCE_PATCH_TYPES)),
        }
    }
}

impl ApiServer {
    pub(crate) fn type_schema(&self, resource: &Resource) -> TypeSchema {
        match self.registry.find_crd_version(resource) {
            Some(version) => version.shape.clone(),
            None => TypeSchema::builtin_in_version(&resource.api_version(), &resource.kind),
        }
    }

    pub(crate) fn update_managed_fields(
        &self,
        writer: &WriteContext,
        resource: &Resource,
        subresource: &str,
        live: Option<&Value>,
        object: Value,
    ) -> Value {
        let manager = field_manager_for(writer, resource, subresource);
        let mut tracked = schema::track_update(live, object, &manager, &self.type_schema(resource));
        if let Some(live) = live {
            schema::keep_timestamps_if_unchanged(live, &mut tracked);
        }
        tracked
    }

    pub(crate) fn apply_server_side(
        &self,
        writer: &WriteContext,
        resource: &Resource,
        subresource: &str,
        live: Option<&Value>,
        applied: &Value,
        force: bool,
    ) -> ApiResult<Value> {
        let manager = field_manager_for(writer, resource, subresource);
        server_side_apply(live, applied, &manager, force, &self.type_schema(resource))
    }

    /// Returns the result of applying a JSON, merge or strategic merge patch to `live`.
    pub(crate) fn apply_patch(
        &self,
        resource: &Resource,
        kind: PatchKind,
        live: &Value,
        patch: &Value,
    ) -> ApiResult<Value> {
        if kind != PatchKind::Json && !patch.is_object() {
            return Err(ApiError::bad_request(format!(
                "error decoding patch: json: cannot unmarshal {} into Go value of type map[string]interface {{}}",
                go_json_type_name(patch)
            )));
        }
        let patched = match kind {
            PatchKind::Json => schema::json_patch(live, patch),
            PatchKind::Strategic => strategic_merge_patch(live, patch, &self.type_schema(resource)),
            PatchKind::Merge | PatchKind::Apply => Ok(schema::merge_patch(live, patch)),
        };
        patched.map_err(|error| match error {
            PatchError::Malformed(message) => ApiError::bad_request(message),
            PatchError::Unprocessable(message) => {
                ApiError::new(422, "Invalid", message).with_details(json!({}))
            }
            PatchError::Unmergeable(message) => ApiError::new(500, "", message),
        })
    }
}

pub(crate) fn server_side_apply(
    live: Option<&Value>,
    applied: &Value,
    manager: &Manager,
    force: bool,
    type_schema: &TypeSchema,
) -> ApiResult<Value> {
    schema::apply(live, applied, manager, force, type_schema).map_err(|error| match error {
        ApplyError::Conflicts(ref conflicts) => field_conflict_error(error.to_string(), conflicts),
        ApplyError::Type(_) => ApiError::new(500, "", error.to_string()),
        ApplyError::ManagedFields => ApiError::bad_request(error.to_string()),
    })
}

pub(crate) fn field_manager_for(
    writer: &WriteContext,
    resource: &Resource,
    subresource: &str,
) -> Manager {
    Manager {
        name: writer.manager.to_owned(),
        subresource: subresource.to_owned(),
        api_version: resource.api_version(),
        time: writer.now,
    }
}

fn field_conflict_error(message: String, conflicts: &[Conflict]) -> ApiError {
    let cause = |Conflict { manager, field }: &Conflict| {
        let message = format!("conflict with {manager}");
        json!({"reason": "FieldManagerConflict", "message": message, "field": field})
    };
    let causes: Vec<Value> = conflicts.iter().map(cause).collect();
    ApiError::new(409, "Conflict", message).with_details(json!({"causes": causes}))
}
