//! Decodes request JSON and handles unknown and duplicate fields according to `fieldValidation`.
//!
//! Invariants: a decoded object has no unknown fields.

use serde_json::Value;

use super::write::Writer;
use crate::api::{
    ApiError, ApiServer, Resource, metadata,
    types::{
        Types,
        decode::{decode, decode_metadata},
    },
    wire::query::FieldValidation,
};

impl ApiServer {
    /// Decodes `object` in place and returns the warnings for the client.
    pub(crate) fn decode(
        &self,
        writer: &Writer,
        r: &Resource,
        object: &mut Value,
    ) -> Result<Vec<String>, ApiError> {
        let types = Types::built_in();
        let decoded = match (self.registry.custom(r), types.of_kind(&r.api_version(), &r.kind)) {
            (Some(version), _) => {
                metadata::of(object);
                decode_metadata(object).map(|mut unknown| {
                    unknown.extend(version.schema.prune(object));
                    version.schema.default(object);
                    unknown
                })
            }
            (None, Some(of)) => decode(object, of),
            (None, None) => Ok(Vec::new()),
        };
        let unknown = decoded.map_err(|mismatch| {
            ApiError::bad_request(cannot_be_handled(r, &mismatch.to_string()))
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
                Err(ApiError::bad_request(cannot_be_handled(r, &why)))
            }
        }
    }
}

fn cannot_be_handled(r: &Resource, why: &str) -> String {
    format!("{} in version {:?} cannot be handled as a {}: {why}", r.kind, r.version, r.kind)
}
