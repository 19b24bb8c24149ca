//! The error with which a ValidatingAdmissionPolicy denies a request.

use serde_json::Value;

use crate::{
    api::{ApiError, Resource},
    object::Meta,
};

pub(super) fn denied_by_policy(
    resource: &Resource,
    object: &Value,
    policy: &str,
    why: &str,
) -> ApiError {
    let why = format!(
        "ValidatingAdmissionPolicy '{policy}' with binding '{policy}' denied request: {why}"
    );
    let mut error = ApiError::forbidden(resource, object.name(), &why);
    (error.code, error.reason) = (422, "Invalid");
    error
}
