//! Field validation errors and their paths (`spec.members[1].labels[app]`), formatted as by the real API server.

use std::fmt;

use serde_json::Value;

/// The type of a field validation error. [`ErrorKind::reason`] gives its name in a `Status`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ErrorKind {
    TypeInvalid,
    Invalid,
    Required,
    NotSupported,
    Duplicate,
    TooLong,
    TooMany,
    /// The value must not be set or changed.
    Forbidden,
}

impl ErrorKind {
    /// Returns the name of this error kind in an API error response (`details.causes[].reason`).
    #[must_use]
    pub(crate) fn reason(self) -> &'static str {
        match self {
            Self::TypeInvalid => "FieldValueTypeInvalid",
            Self::Invalid => "FieldValueInvalid",
            Self::Required => "FieldValueRequired",
            Self::NotSupported => "FieldValueNotSupported",
            Self::Duplicate => "FieldValueDuplicate",
            Self::TooLong => "FieldValueTooLong",
            Self::TooMany => "FieldValueTooMany",
            Self::Forbidden => "FieldValueForbidden",
        }
    }

    fn message_prefix(self) -> &'static str {
        match self {
            Self::TypeInvalid | Self::Invalid => "Invalid value",
            Self::Required => "Required value",
            Self::NotSupported => "Unsupported value",
            Self::Duplicate => "Duplicate value",
            Self::TooLong => "Too long",
            Self::TooMany => "Too many",
            Self::Forbidden => "Forbidden",
        }
    }

    fn message_includes_value(self) -> bool {
        !matches!(self, Self::Required | Self::TooLong | Self::Forbidden)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FieldError {
    /// The field's path, or `<nil>` for the object as a whole.
    pub field: String,
    pub kind: ErrorKind,
    value: String,
    detail: String,
}

impl FieldError {
    pub(super) fn new(
        path: &FieldPath,
        kind: ErrorKind,
        value: impl Into<Value>,
        detail: impl Into<String>,
    ) -> Self {
        let value = value.into().to_string();
        Self { field: path.to_string(), kind, value, detail: detail.into() }
    }

    /// Creates an `Invalid value` error that shows `value` exactly as given, without JSON quoting.
    pub(super) fn invalid_unquoted_value_error(
        path: &FieldPath,
        value: String,
        detail: impl Into<String>,
    ) -> Self {
        Self { value, ..Self::new(path, ErrorKind::Invalid, Value::Null, detail) }
    }

    /// Creates the error that tells the client that CEL rules were skipped because the object has other errors.
    pub(super) fn cel_rules_skipped_error() -> Self {
        let detail = "some validation rules were not checked because the object was invalid; \
                      correct the existing errors to complete validation";
        Self::new(&FieldPath::root(), ErrorKind::Invalid, Value::Null, detail)
    }

    /// Whether this error prevents CEL rules from being evaluated.
    pub(super) fn blocks_cel_rules(&self) -> bool {
        use ErrorKind::{NotSupported, Required, TooLong, TooMany, TypeInvalid};
        matches!(self.kind, NotSupported | Required | TooLong | TooMany | TypeInvalid)
    }

    /// Returns the error without its field path, as in the `message` of a `Status` cause.
    #[must_use]
    pub(crate) fn message(&self) -> String {
        let mut message = self.kind.message_prefix().to_owned();
        if self.kind.message_includes_value() {
            message += &format!(": {}", self.value);
        }
        if !self.detail.is_empty() {
            message += &format!(": {}", self.detail);
        }
        message
    }
}

impl fmt::Display for FieldError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.field, self.message())
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct FieldPath(String);

impl FieldPath {
    pub(super) fn root() -> Self {
        Self::default()
    }

    pub(super) fn child_field(&self, name: &str) -> Self {
        if self.0.is_empty() { Self(name.to_owned()) } else { Self(format!("{}.{name}", self.0)) }
    }

    pub(super) fn child_key(&self, key: &str) -> Self {
        Self(format!("{}[{key}]", self.0))
    }

    pub(super) fn child_index(&self, index: usize) -> Self {
        Self(format!("{}[{index}]", self.0))
    }

    /// Returns the path as text, such as `spec.size`. The root path is an empty string.
    pub(super) fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for FieldPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.0.is_empty() { "<nil>" } else { &self.0 })
    }
}
