//! Decodes request JSON and handles unknown and duplicate fields according to `fieldValidation`.
//!
//! Invariants: a decoded object has no unknown fields.

use serde_json::Value;

use super::write::WriteContext;
use crate::api::{
    ApiError, ApiServer, Resource, metadata,
    types::{
        TypeTable,
        decode::{decode, decode_metadata},
    },
    wire::query::FieldValidation,
};

impl ApiServer {
    /// Decodes `object` in place and returns the warnings for the client.
    pub(crate) fn decode(
        &self,
        writer: &WriteContext,
        r: &Resource,
        object: &mut Value,
    ) -> Result<Vec<String>, ApiError> {
        let types = TypeTable::built_in();
        let decoded = match (
            self.registry.custom_version(r),
            types.type_of_kind(&r.api_version(), &r.kind),
        ) {
            (Some(version), _) => {
                metadata::metadata_mut(object);
                decode_metadata(object).map(|mut unknown| {
                    unknown.extend(version.schema.prune(object));
                    version.schema.apply_defaults(object);
                    unknown
                })
            }
            (None, Some(of)) => decode(object, of),
            (None, None) => Ok(Vec::new()),
        };
        let unknown = decoded.map_err(|mismatch| {
            ApiError::bad_request(decode_error_message(r, &mismatch.to_string()))
        })?;
        let below_unknown = |path: &&String| {
            let within = |unknown: &String| {
                path.strip_prefix(unknown.as_str())
                    .is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[']))
            };
            unknown.iter().any(within)
        };
        let duplicates = writer
            .duplicates
            .iter()
            .filter(|path| !below_unknown(path))
            .map(|path| format!("duplicate field {path:?}"));
        let told = unknown.iter().map(|path| format!("unknown field {path:?}"));
        let noticed: Vec<String> = duplicates.chain(told).collect();
        match writer.validation {
            FieldValidation::Ignore => Ok(Vec::new()),
            FieldValidation::Warn => Ok(noticed),
            FieldValidation::Strict if noticed.is_empty() => Ok(noticed),
            FieldValidation::Strict => {
                let why = format!("strict decoding error: {}", noticed.join(", "));
                Err(ApiError::bad_request(decode_error_message(r, &why)))
            }
        }
    }
}

fn decode_error_message(r: &Resource, why: &str) -> String {
    format!("{} in version {:?} cannot be handled as a {}: {why}", r.kind, r.version, r.kind)
}
