//! The CertificateSigningRequest kind and its `approval` subresource.

use serde_json::Value;

use super::{KindDefinition, check_required, discovered, ensure_object, set_or_remove};
use crate::api::{Resource, StatusCause, binary_data::decode_base64, names, user::User};

pub(in crate::api) static CERTIFICATE_SIGNING_REQUESTS: Resource =
    Resource::from_built_in_kind(&KindDefinition {
        missing_behavior: Some(
            "verify the request, check who may approve it, or issue a certificate",
        ),
        check_name: names::why_invalid_path_segment,
        record_creator,
        prepare_update: |request, live| request["spec"] = live["spec"].clone(),
        validate,
        selectable: &["spec.signerName"],
        ..discovered::CERTIFICATES_V1_CERTIFICATESIGNINGREQUESTS
    });

fn record_creator(request: &mut Value, user: Option<&User>) {
    let user = user.cloned().unwrap_or_else(User::administrator);
    let spec = ensure_object(&mut request["spec"]);
    spec.retain(|field, _| !matches!(field.as_str(), "uid" | "extra"));
    spec.insert("username".to_owned(), user.name.as_str().into());
    spec.insert("groups".to_owned(), user.groups.as_slice().into());
}

fn validate(request: &Value) -> Vec<StatusCause> {
    let pem = decode_base64(&request["spec"]["request"]).unwrap_or_default();
    let mut causes = Vec::new();
    if !String::from_utf8_lossy(&pem).contains("-----BEGIN CERTIFICATE REQUEST-----") {
        let why = "PEM block type must be CERTIFICATE REQUEST";
        causes.push(StatusCause::invalid("spec.request", &request["spec"]["request"], why));
    }
    causes.extend(check_required(request, &["spec.usages", "spec.signerName"]));
    causes
}

/// Resets what a write to `approval` may not change, which is everything except the metadata and the conditions.
pub(super) fn prepare_approval(request: &mut Value, live: &Value) {
    request["spec"] = live["spec"].clone();
    let certificate = live["status"].get("certificate").cloned();
    set_or_remove(ensure_object(&mut request["status"]), "certificate", certificate);
}
