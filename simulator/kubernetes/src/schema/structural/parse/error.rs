//! Errors in a CRD schema, with their location.

use serde_json::Value;

use crate::schema::structural::field_error::{ErrorKind, FieldError, FieldPath};

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum SchemaError {
    /// The schema is invalid; a real API server rejects it too.
    #[error("{path}: {problem}")]
    Invalid {
        /// The path to the error, such as `openAPIV3Schema.properties[spec].type`. The path starts at the schema,
        /// because the prefix within the CRD depends on the CRD's `spec.versions`.
        path: String,
        /// The error message, such as `Required value: must not be empty for specified object fields`.
        problem: String,
    },
    /// A real API server accepts the schema, but it uses a feature that the simulator does not model.
    #[error("{path}: not modelled: {what}")]
    NotModelled { path: String, what: String },
}

pub(crate) type SchemaResult<T> = Result<T, SchemaError>;

impl From<FieldError> for SchemaError {
    fn from(error: FieldError) -> Self {
        Self::Invalid { problem: error.message(), path: error.field }
    }
}

#[derive(Clone)]
pub(crate) struct SchemaPath(FieldPath);

impl SchemaPath {
    pub(super) fn root() -> Self {
        Self(FieldPath::root().child_field("openAPIV3Schema"))
    }

    pub(crate) fn child_field(&self, name: &str) -> Self {
        Self(self.0.child_field(name))
    }

    pub(crate) fn child_key(&self, name: &str) -> Self {
        Self(self.0.child_key(name))
    }

    pub(crate) fn invalid_value_error(
        &self,
        value: impl Into<Value>,
        detail: impl Into<String>,
    ) -> SchemaError {
        FieldError::new(&self.0, ErrorKind::Invalid, value, detail).into()
    }

    /// Creates an `Invalid value` error at this path that shows `value` exactly as given, without JSON quoting.
    pub(crate) fn invalid_unquoted_value_error(
        &self,
        value: String,
        detail: impl Into<String>,
    ) -> SchemaError {
        FieldError::invalid_unquoted_value_error(&self.0, value, detail).into()
    }

    pub(crate) fn required_field_error(&self, detail: &str) -> SchemaError {
        FieldError::new(&self.0, ErrorKind::Required, Value::Null, detail).into()
    }

    pub(crate) fn forbidden_error(&self, detail: &str) -> SchemaError {
        FieldError::new(&self.0, ErrorKind::Forbidden, Value::Null, detail).into()
    }

    pub(crate) fn unsupported_value_error(&self, value: &str, supported: &[&str]) -> SchemaError {
        let quoted: Vec<String> = supported.iter().map(|value| format!("{value:?}")).collect();
        let detail = format!("supported values: {}", quoted.join(", "));
        FieldError::new(&self.0, ErrorKind::NotSupported, value, detail).into()
    }

    pub(crate) fn not_modelled_error(&self, feature: impl Into<String>) -> SchemaError {
        SchemaError::NotModelled { path: self.0.to_string(), what: feature.into() }
    }

    /// Converts `error` to a [`SchemaError`], prepending this path to the error's field path. Used when a value inside
    /// the schema, such as a `default`, fails validation.
    pub(super) fn field_error_to_schema_error(&self, mut error: FieldError) -> SchemaError {
        error.field = match error.field.as_str() {
            "<nil>" => self.0.to_string(),
            below => self.0.child_field(below).to_string(),
        };
        error.into()
    }
}
