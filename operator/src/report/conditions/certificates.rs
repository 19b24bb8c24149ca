//! Computes the `CertificatesValid` condition, and its effect on `Ready`.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use super::{REASON_CERTIFICATES_MISSING, new_condition};
use crate::{
    api::CERTIFICATES_VALID, observe::Observed, report::truncate_to_seconds,
    tls::CertificatesState, validate::Desired,
};

/// Returns the reason and message of `Ready` if the members' certificates are missing, expired or not those of the
/// spec. The operator then keeps the members running as they are, so the plan shows no pending change.
pub(super) fn certificate_mismatch(
    desired: &Desired,
    observed: &Observed,
    now: Timestamp,
) -> Option<(String, String)> {
    let state = observed.certificates.as_ref()?;
    let Condition { status, reason, message, .. } = certificates_condition(desired, state, now);
    let reason =
        if state.not_after.is_none() { REASON_CERTIFICATES_MISSING.to_owned() } else { reason };
    (status != "True").then_some((reason, message))
}

fn missing_certificate_message(why: &str) -> String {
    format!("clients are served without TLS because there is no certificate. Reason: {why}")
}

pub(super) fn certificates_condition(
    desired: &Desired,
    state: &CertificatesState,
    now: Timestamp,
) -> Condition {
    let valid =
        |holds, reason, message: String| new_condition(CERTIFICATES_VALID, holds, reason, message);
    match (&state.trouble, state.not_after) {
        (Some(why), None) => valid(false, "Refused", missing_certificate_message(why)),
        (_, Some(end)) if end <= now => {
            let message = format!(
                "the members' certificate or its CA expired at {}",
                truncate_to_seconds(end)
            );
            valid(false, "Expired", message)
        }
        // The operator has replaced the lost CAs, so the TLS setup was updated.
        (Some(why), Some(_)) if desired.withholds_lost_ca_restarts => {
            valid(false, "Refused", why.clone())
        }
        (Some(why), Some(_)) => valid(
            false,
            "Refused",
            format!(
                "the TLS setup cannot be updated, so members keep using their current \
                 certificate. Reason: {why}"
            ),
        ),
        (None, _) => {
            let message = "the members' certificates are valid";
            let message = [Some(message), state.note.as_deref()].into_iter().flatten();
            valid(true, "Valid", message.collect::<Vec<_>>().join(". Note: "))
        }
    }
}
