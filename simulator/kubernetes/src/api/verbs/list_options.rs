//! Validates combinations of list and watch options. All errors are reported together, in kube-apiserver's order.

use crate::api::{ApiError, StatusCause, wire::query::Query};

const VERSION_MATCH_PARAM: &str = "resourceVersionMatch";
const MATCH_WITH_CONTINUE_MESSAGE: &str =
    "resourceVersionMatch is forbidden when continue is provided";

/// Validates the options of a list request.
///
/// # Errors
///
/// Fails if the options contradict each other.
pub(crate) fn check_list(query: &Query) -> Result<(), ApiError> {
    let mut causes = Vec::new();
    if let Some(matching) = query.get(VERSION_MATCH_PARAM) {
        let version = query.get("resourceVersion");
        let forbidden = [
            (
                version.is_none(),
                "resourceVersionMatch is forbidden unless resourceVersion is provided",
            ),
            (query.get("continue").is_some(), MATCH_WITH_CONTINUE_MESSAGE),
        ];
        let forbidden = forbidden.into_iter().filter(|(applies, _)| *applies);
        causes.extend(forbidden.map(|(_, why)| StatusCause::forbidden(VERSION_MATCH_PARAM, why)));
        if !["Exact", "NotOlderThan"].contains(&matching) {
            let known = ["Exact", "NotOlderThan", ""];
            causes.push(StatusCause::unsupported(VERSION_MATCH_PARAM, matching, &known));
        }
        if matching == "Exact" && version == Some("0") {
            let why = "resourceVersionMatch \"exact\" is forbidden for resourceVersion \"0\"";
            causes.push(StatusCause::forbidden(VERSION_MATCH_PARAM, why));
        }
    }
    if query.contains("sendInitialEvents") {
        let why = "sendInitialEvents is forbidden for list";
        causes.push(StatusCause::forbidden("sendInitialEvents", why));
    }
    causes_to_result(&causes)
}

/// Validates the options of a watch request.
///
/// # Errors
///
/// Fails if the options contradict each other.
pub(crate) fn check_watch(query: &Query) -> Result<(), ApiError> {
    let matching = query.get(VERSION_MATCH_PARAM);
    let initial = query.contains("sendInitialEvents");
    let mut causes = Vec::new();
    if initial && matching != Some("NotOlderThan") {
        let why = "sendInitialEvents requires setting resourceVersionMatch to NotOlderThan";
        causes.push(StatusCause::forbidden(VERSION_MATCH_PARAM, why));
    }
    if let Some(matching) = matching {
        if !initial {
            let why =
                "resourceVersionMatch is forbidden for watch unless sendInitialEvents is provided";
            causes.push(StatusCause::forbidden(VERSION_MATCH_PARAM, why));
        }
        if matching != "NotOlderThan" {
            causes.push(StatusCause::unsupported(VERSION_MATCH_PARAM, matching, &["NotOlderThan"]));
        }
    }
    if query.get("continue").is_some() {
        causes.push(StatusCause::forbidden(VERSION_MATCH_PARAM, MATCH_WITH_CONTINUE_MESSAGE));
    }
    causes_to_result(&causes)
}

fn causes_to_result(causes: &[StatusCause]) -> Result<(), ApiError> {
    if causes.is_empty() {
        return Ok(());
    }
    Err(ApiError::invalid_options("ListOptions", causes))
}
