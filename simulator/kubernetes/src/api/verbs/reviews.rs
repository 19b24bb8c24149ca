//! The `SelfSubjectAccessReview`, `SelfSubjectRulesReview` and `SelfSubjectReview` endpoints.
//!
//! Reviews are not stored. RBAC is not enforced, so every caller is reported as the cluster administrator.

use http::Method;
use serde_json::{Value, json};

use super::rest::ParsedApiRequest;
use crate::api::{
    ApiError, ApiResult, ApiServer,
    wire::{json, response::Reply},
};

impl ApiServer {
    /// Handles a review request. Returns `None` if `path` is not a review endpoint.
    pub(crate) fn handle_review(
        &self,
        call: &ParsedApiRequest,
        path: &str,
    ) -> ApiResult<Option<Reply>> {
        let (kind, status) = match path {
            "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews" => (
                "SelfSubjectAccessReview",
                json!({"allowed": true, "reason": "not modelled: authorization; every request is allowed"}),
            ),
            "/apis/authorization.k8s.io/v1/selfsubjectrulesreviews" => {
                ("SelfSubjectRulesReview", allow_all_rules())
            }
            "/apis/authentication.k8s.io/v1/selfsubjectreviews" => (
                "SelfSubjectReview",
                json!({"userInfo": {
                    "username": "kubernetes-admin", "groups": ["system:masters", "system:authenticated"],
                }}),
            ),
            _ => return Ok(None),
        };
        if call.request.method() != Method::POST {
            return Err(ApiError::method_not_allowed());
        }
        let mut review =
            json::parse_json_or_yaml_body(call.request.body(), call.media_type(), kind)?.value;
        if !review.is_object() {
            review = json!({});
        }
        let group = path.split('/').nth(2).unwrap_or_default();
        review["apiVersion"] = format!("{group}/v1").into();
        review["kind"] = kind.into();
        review["status"] = status;
        Ok(Some(Reply::json(201, &review)))
    }
}

fn allow_all_rules() -> Value {
    json!({
        "incomplete": false, "nonResourceRules": [{"nonResourceURLs": ["*"], "verbs": ["*"]}],
        "resourceRules": [{"apiGroups": ["*"], "resources": ["*"], "verbs": ["*"]}],
    })
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::*;
    use crate::api::{ApiResponse, Request};

    #[test]
    fn access_review_is_allowed_and_not_stored() {
        let mut api = ApiServer::new(1);
        let before = api.revision();
        let review =
            json!({"spec": {"resourceAttributes": {"verb": "delete", "resource": "pods"}}});
        let post = http::Request::post("/apis/authorization.k8s.io/v1/selfsubjectaccessreviews");
        let request: Request = post.body(review.to_string().into()).expect("a valid request");
        let ApiResponse::Reply(reply) = api.handle(Timestamp::UNIX_EPOCH, &request) else {
            panic!("expected a complete reply, not a watch");
        };
        assert_eq!(reply.code, 201);
        assert_eq!(reply.json_body()["status"]["allowed"], true);
        assert_eq!(api.revision(), before);
    }
}
