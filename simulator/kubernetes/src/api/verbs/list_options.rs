//! Validates combinations of list and watch options. All errors are reported together, in kube-apiserver's order.

use crate::api::{ApiError, ApiResult, StatusCause, wire::query::Query};

const VERSION_MATCH_PARAM: &str = "resourceVersionMatch";
const MATCH_WITH_CONTINUE_ERROR: &str =
    "resourceVersionMatch is forbidden when continue is provided";

pub(crate) fn check_list_options(query: &Query) -> ApiResult<()> {
    let mut causes = Vec::new();
    if let Some(matching) = query.get(VERSION_MATCH_PARAM) {
        let version = query.get("resourceVersion");
        if version.is_none() {
            let why = "resourceVersionMatch is forbidden unless resourceVersion is provided";
            causes.push(StatusCause::forbidden(VERSION_MATCH_PARAM, why));
        }
        if query.get("continue").is_some() {
            causes.push(StatusCause::forbidden(VERSION_MATCH_PARAM, MATCH_WITH_CONTINUE_ERROR));
        }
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
    reject_invalid_list_options(&causes)
}

pub(crate) fn check_watch_options(query: &Query) -> ApiResult<()> {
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
        causes.push(StatusCause::forbidden(VERSION_MATCH_PARAM, MATCH_WITH_CONTINUE_ERROR));
    }
    reject_invalid_list_options(&causes)
}

fn reject_invalid_list_options(causes: &[StatusCause]) -> ApiResult<()> {
    if causes.is_empty() { Ok(()) } else { Err(ApiError::invalid_options("ListOptions", causes)) }
}
