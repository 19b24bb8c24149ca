//! Routes the non-resource URLs: `/version`, health checks, discovery and OpenAPI.
//!
//! Invariants: these responses depend only on the served resources, never on stored objects.

use http::Method;
use serde_json::{Value, json};

use super::rest::ApiCall;
use crate::api::{
    ApiError, ApiResult, ApiServer,
    wire::response::{Reply, encode_json},
};

const AGGREGATED_DISCOVERY_MEDIA_TYPE: &str =
    "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList";

impl ApiServer {
    /// Handles a non-resource URL. Returns `None` if `path` refers to a resource.
    pub(super) fn handle_non_resource_url(
        &self,
        call: &ApiCall,
        path: &str,
    ) -> ApiResult<Option<Reply>> {
        let segments: Vec<&str> = path.trim_matches('/').split('/').collect();
        let aggregated = accepts_aggregated_discovery(call.header("accept"));
        let ok = |body: Value| Reply::json(200, &body);
        let reply = match segments.as_slice() {
            ["version"] => ok(version_info()),
            ["healthz" | "livez" | "readyz", ..] => Reply::text(200, "ok"),
            [""] => ok(json!({"paths": [
                "/api", "/apis", "/healthz", "/livez", "/openapi/v2", "/openapi/v3", "/readyz", "/version",
            ]})),
            ["api"] if aggregated => self.aggregated_discovery_reply(true),
            ["apis"] if aggregated => self.aggregated_discovery_reply(false),
            ["api"] => ok(json!({
                "kind": "APIVersions", "versions": ["v1"],
                "serverAddressByClientCIDRs": [{"clientCIDR": "0.0.0.0/0", "serverAddress": "kubernetes"}],
            })),
            ["apis"] => ok(self.api_group_list()),
            ["apis", name] => {
                ok(self.api_group(name).ok_or_else(ApiError::plain_text_not_found)?)
            }
            ["api", version] => ok(self.api_resource_list("", version)?),
            ["apis", group, version] => ok(self.api_resource_list(group, version)?),
            ["openapi", "v2"] => self.openapi_v2(call.header("accept")),
            ["openapi", "v3"] => ok(self.openapi_index()),
            ["openapi", "v3", "api", version] => self.openapi_document("", version)?,
            ["openapi", "v3", "apis", group, version] => self.openapi_document(group, version)?,
            ["api" | "apis", ..] => return Ok(None),
            _ => return Err(ApiError::plain_text_not_found()),
        };
        if call.request.method() != Method::GET && call.request.method() != Method::HEAD {
            return Err(ApiError::method_not_allowed());
        }
        Ok(Some(reply))
    }

    fn aggregated_discovery_reply(&self, is_core_group: bool) -> Reply {
        let body = encode_json(&self.aggregated_discovery(is_core_group));
        Reply::from_bytes(200, AGGREGATED_DISCOVERY_MEDIA_TYPE, body)
    }
}

fn accepts_aggregated_discovery(accept: &str) -> bool {
    let required = ["g=apidiscovery.k8s.io", "v=v2", "as=APIGroupDiscoveryList"];
    let has = |range: &str, part: &str| range.split(';').any(|it| it.trim() == part);
    accept.split(',').any(|range| required.iter().all(|part| has(range, part)))
}

fn version_info() -> Value {
    json!({
        "major": "1", "minor": "34", "gitVersion": "v1.34.4", "gitCommit": "simulated",
        "gitTreeState": "clean", "buildDate": "2026-01-01T00:00:00Z", "goVersion": "none",
        "compiler": "rustc", "platform": "simulated",
        "emulationMajor": "1", "emulationMinor": "34",
        "minCompatibilityMajor": "1", "minCompatibilityMinor": "33",
    })
}
