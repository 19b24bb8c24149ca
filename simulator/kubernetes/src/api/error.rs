//! API errors and their `Status` objects. Codes, reasons and messages match a real API server.

use std::fmt::Display;

use serde_json::{Value, json};

/// An API server error. It displays as the `message` of its `Status` object.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
#[error("{message}")]
pub struct ApiError {
    pub code: u16,
    /// Machine-readable reason, for example `NotFound`; empty when the real server gives none.
    pub reason: &'static str,
    pub message: String,
    details: Option<Box<Value>>,
    /// The `reason` that a webhook chose, which replaces `reason` in the `Status`.
    pub(super) webhook_reason: Option<Box<str>>,
    pub(super) warnings: Vec<String>,
}

pub(crate) type ApiResult<T = ()> = Result<T, ApiError>;

/// A validation error for one field, like Kubernetes' `StatusCause`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct StatusCause {
    /// Machine-readable reason, for example `FieldValueInvalid`.
    pub reason: &'static str,
    pub field: String,
    /// Description of the error, without the field path.
    pub message: String,
}

impl StatusCause {
    pub(crate) fn required(field: impl Into<String>, detail: impl Display) -> Self {
        Self::new("FieldValueRequired", field, append_detail_to_message("Required value", detail))
    }

    pub(crate) fn invalid(
        field: impl Into<String>,
        value: impl Display,
        detail: impl Display,
    ) -> Self {
        Self::new("FieldValueInvalid", field, format!("Invalid value: {value}: {detail}"))
    }

    /// Creates a `FieldValueInvalid` cause that shows the invalid string `text` in quotes.
    pub(super) fn invalid_string_value(
        field: impl Into<String>,
        text: &str,
        detail: impl Display,
    ) -> Self {
        Self::invalid(field, format_args!("{text:?}"), detail)
    }

    pub(crate) fn unsupported(field: impl Into<String>, value: &str, supported: &[&str]) -> Self {
        let known: Vec<String> = supported.iter().map(|value| format!("{value:?}")).collect();
        let message =
            format!("Unsupported value: {value:?}: supported values: {}", known.join(", "));
        Self::new("FieldValueNotSupported", field, message)
    }

    pub(crate) fn forbidden(field: impl Into<String>, detail: impl Display) -> Self {
        Self::new("FieldValueForbidden", field, append_detail_to_message("Forbidden", detail))
    }

    pub(crate) fn duplicate(field: impl Into<String>, value: impl Display) -> Self {
        Self::new("FieldValueDuplicate", field, format!("Duplicate value: {value}"))
    }

    pub(super) fn too_long(field: &str, max_bytes: usize) -> Self {
        let message = format!("Too long: may not be more than {max_bytes} bytes");
        Self::new("FieldValueTooLong", field, message)
    }

    pub(crate) fn new(
        reason: &'static str,
        field: impl Into<String>,
        message: impl Into<String>,
    ) -> Self {
        Self { reason, field: field.into(), message: message.into() }
    }
}

/// Joins error messages like apimachinery's `Aggregate`: a single message is unchanged, and several become `[a, b]`.
pub(super) fn join_error_messages(messages: &[String]) -> String {
    if let [one] = messages { one.clone() } else { format!("[{}]", messages.join(", ")) }
}

pub(super) fn causes_to_json(causes: &[StatusCause]) -> Vec<Value> {
    let list = |cause: &StatusCause| json!({"reason": cause.reason, "message": cause.message, "field": cause.field});
    causes.iter().map(list).collect()
}

fn append_detail_to_message(message: &str, detail: impl Display) -> String {
    let detail = detail.to_string();
    if detail.is_empty() { message.to_owned() } else { format!("{message}: {detail}") }
}

impl ApiError {
    #[must_use]
    pub(crate) fn unknown_api_path() -> Self {
        Self::new(404, "NotFound", "the server could not find the requested resource")
            .with_details(json!({}))
    }

    #[must_use]
    pub fn bad_request(message: impl Into<String>) -> Self {
        Self::new(400, "BadRequest", message)
    }

    pub(super) fn internal(cause: impl Display) -> Self {
        Self::new(500, "InternalError", format!("Internal error occurred: {cause}"))
            .with_details(json!({"causes": [{"message": cause.to_string()}]}))
    }

    pub(super) fn with_warnings(self, warnings: Vec<String>) -> Self {
        Self { warnings, ..self }
    }

    #[must_use]
    pub(crate) fn method_not_allowed() -> Self {
        let message = "the server does not allow this method on the requested resource";
        Self::new(405, "MethodNotAllowed", message).with_details(json!({}))
    }

    #[must_use]
    pub(crate) fn unsupported_media_type(accepted: &str) -> Self {
        let message = format!(
            "the body of the request was in an unknown format - accepted media types include: {accepted}"
        );
        Self::new(415, "UnsupportedMediaType", message)
    }

    /// Creates a 413 error for a request body over `limit` bytes.
    #[must_use]
    pub(crate) fn too_large(limit: usize) -> Self {
        let message = format!("Request entity too large: limit is {limit}");
        Self::new(413, "RequestEntityTooLarge", message)
    }

    /// Creates a 422 error for invalid or conflicting request options. `kind` is, for example, `ListOptions`.
    #[must_use]
    pub(crate) fn invalid_options(kind: &str, causes: &[StatusCause]) -> Self {
        let texts: Vec<String> =
            causes.iter().map(|cause| format!("{}: {}", cause.field, cause.message)).collect();
        let message =
            format!("{kind}.meta.k8s.io \"\" is invalid: {}", join_error_messages(&texts));
        let details =
            json!({"group": "meta.k8s.io", "kind": kind, "causes": causes_to_json(causes)});
        Self::new(422, "Invalid", message).with_details(details)
    }

    /// Creates a 422 error for a patch that produces an invalid object. The message quotes `invalid_value`, followed by
    /// `detail`.
    #[must_use]
    pub(crate) fn invalid_patch(invalid_value: &str, detail: &str) -> Self {
        let cause = StatusCause::invalid_string_value("patch", invalid_value, detail);
        let message = format!(" \"\" is invalid: patch: {}", cause.message);
        Self::new(422, "Invalid", message).with_details(json!({"causes": causes_to_json(&[cause])}))
    }

    /// Creates a 410 `Expired` error for a `resourceVersion` that is too old.
    #[must_use]
    pub(crate) fn expired(message: impl Into<String>) -> Self {
        Self::new(410, "Expired", message)
    }

    /// Creates a 501 error for a feature that the simulator does not implement, so that it is never silently ignored.
    #[must_use]
    pub(crate) fn not_modelled(feature: impl Display) -> Self {
        Self::new(501, "InternalError", format!("not modelled: {feature}"))
    }

    #[must_use]
    pub fn new(code: u16, reason: &'static str, message: impl Into<String>) -> Self {
        Self {
            code,
            reason,
            message: message.into(),
            details: None,
            webhook_reason: None,
            warnings: Vec::new(),
        }
    }

    #[must_use]
    pub(crate) fn with_details(mut self, details: Value) -> Self {
        self.details = Some(Box::new(details));
        self
    }

    #[must_use]
    pub(crate) fn details(&self) -> Option<&Value> {
        self.details.as_deref()
    }

    pub(super) fn plain_text_not_found() -> Self {
        Self::new(404, "", "404 page not found")
    }

    /// Whether this is the plain-text 404 error, which is sent without a `Status` object.
    pub(super) fn is_plain_text_not_found(&self) -> bool {
        self.code == 404 && self.reason.is_empty() && self.webhook_reason.is_none()
    }

    #[must_use]
    pub(crate) fn is_not_found(&self) -> bool {
        self.reason == "NotFound"
    }

    #[must_use]
    pub fn to_status(&self) -> Value {
        let mut status = json!({
            "kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure",
            "message": self.message, "code": self.code,
        });
        let reason = self.webhook_reason.as_deref().unwrap_or(self.reason);
        if !reason.is_empty() {
            status["reason"] = reason.into();
        }
        if let Some(details) = &self.details {
            status["details"] = (**details).clone();
        }
        status
    }
}
