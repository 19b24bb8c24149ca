//! Decodes request JSON and handles unknown and duplicate fields according to `fieldValidation`.
//!
//! Invariants: a decoded object has no unknown fields.

use serde_json::Value;

use crate::api::{
    ApiError, ApiResult, ApiServer, Resource, metadata,
    types::{
        GoTypeTable,
        decode::{decode_metadata, normalize_as_go_type},
    },
    write_options::{FieldValidation, WriteContext},
};

impl ApiServer {
    /// Checks `object` against its type and removes unknown fields. Returns warnings for unknown and duplicate fields.
    pub(crate) fn decode_request_object(
        &self,
        writer: &WriteContext,
        resource: &Resource,
        object: &mut Value,
    ) -> ApiResult<Vec<String>> {
        let go_type = GoTypeTable::built_in().type_of_kind(&resource.api_version(), &resource.kind);
        let decoded = match (self.registry.find_crd_version(resource), go_type) {
            (Some(version), _) => {
                metadata::metadata_mut(object);
                decode_metadata(object).map(|mut unknown| {
                    unknown.extend(version.schema.prune(object));
                    version.schema.apply_defaults(object);
                    unknown
                })
            }
            (None, Some(of)) => normalize_as_go_type(object, of),
            (None, None) => Ok(Vec::new()),
        };
        let unknown =
            decoded.map_err(|error| decoding_failed_error(resource, &error.to_string()))?;
        let below_unknown = |path: &str| {
            let mut rests = unknown.iter().filter_map(|parent| path.strip_prefix(parent.as_str()));
            rests.any(|rest| rest.is_empty() || rest.starts_with(['.', '[']))
        };
        let duplicates = writer.duplicates.iter().filter(|path| !below_unknown(path));
        let duplicates = duplicates.map(|path| format!("duplicate field {path:?}"));
        let unknown_fields = unknown.iter().map(|path| format!("unknown field {path:?}"));
        let warnings: Vec<String> = duplicates.chain(unknown_fields).collect();
        match writer.validation {
            FieldValidation::Ignore => Ok(Vec::new()),
            FieldValidation::Warn => Ok(warnings),
            FieldValidation::Strict if warnings.is_empty() => Ok(warnings),
            FieldValidation::Strict => {
                let why = format!("strict decoding error: {}", warnings.join(", "));
                Err(decoding_failed_error(resource, &why))
            }
        }
    }
}

fn decoding_failed_error(resource: &Resource, reason: &str) -> ApiError {
    let Resource { kind, version, .. } = resource;
    let message = format!("{kind} in version {version:?} cannot be handled as a {kind}: {reason}");
    ApiError::bad_request(message)
}
