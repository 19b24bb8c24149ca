//! Validates combinations of list and watch options. All errors are reported together, in kube-apiserver's order.

use crate::api::{ApiError, Cause, wire::query::Query};

const MATCH: &str = "resourceVersionMatch";
const WITH_CONTINUE: &str = "resourceVersionMatch is forbidden when continue is provided";

/// Validates the options of a list request.
///
/// # Errors
///
/// Fails if the options contradict each other.
pub(crate) fn check_list(query: &Query) -> Result<(), ApiError> {
    let mut causes = Vec::new();
    if let Some(matching) = query.get(MATCH) {
        let version = query.get("resourceVersion");
        let forbidden = [
            (
                version.is_none(),
                "resourceVersionMatch is forbidden unless resourceVersion is provided",
            ),
            (query.get("continue").is_some(), WITH_CONTINUE),
        ];
        let forbidden = forbidden.into_iter().filter(|(applies, _)| *applies);
        causes.extend(forbidden.map(|(_, why)| Cause::forbidden(MATCH, why)));
        if !["Exact", "NotOlderThan"].contains(&matching) {
            let known = ["Exact", "NotOlderThan", ""];
            causes.push(Cause::unsupported(MATCH, matching, &known));
        }
        if matching == "Exact" && version == Some("0") {
            let why = "resourceVersionMatch \"exact\" is forbidden for resourceVersion \"0\"";
            causes.push(Cause::forbidden(MATCH, why));
        }
    }
    if query.given("sendInitialEvents") {
        let why = "sendInitialEvents is forbidden for list";
        causes.push(Cause::forbidden("sendInitialEvents", why));
    }
    refuse(&causes)
}

/// Validates the options of a watch request.
///
/// # Errors
///
/// Fails if the options contradict each other.
pub(crate) fn check_watch(query: &Query) -> Result<(), ApiError> {
    let matching = query.get(MATCH);
    let initial = query.given("sendInitialEvents");
    let mut causes = Vec::new();
    if initial && matching != Some("NotOlderThan") {
        let why = "sendInitialEvents requires setting resourceVersionMatch to NotOlderThan";
        causes.push(Cause::forbidden(MATCH, why));
    }
    if let Some(matching) = matching {
        if !initial {
            let why =
                "resourceVersionMatch is forbidden for watch unless sendInitialEvents is provided";
            causes.push(Cause::forbidden(MATCH, why));
        }
        if matching != "NotOlderThan" {
            causes.push(Cause::unsupported(MATCH, matching, &["NotOlderThan"]));
        }
    }
    if query.get("continue").is_some() {
        causes.push(Cause::forbidden(MATCH, WITH_CONTINUE));
    }
    refuse(&causes)
}

fn refuse(causes: &[Cause]) -> Result<(), ApiError> {
    if causes.is_empty() {
        return Ok(());
    }
    Err(ApiError::invalid_options("ListOptions", causes))
}
