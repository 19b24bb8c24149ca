//! Accepts `pods/exec` without running anything. The caller's HTTP server completes the protocol upgrade.

use super::rest::{ApiCall, HandlerResult, ResourcePath};
use crate::{
    api::{ApiError, ApiServer, Reply, resource::PODS},
    object::Meta,
};

impl ApiServer {
    pub(super) fn handle_exec(&self, call: &ApiCall, target: &ResourcePath) -> HandlerResult {
        let pod = self.get_in_storage_version(&PODS, target.namespace(), target.name())?;
        if pod.text("/spec/nodeName").is_empty() {
            let why = format!("pod {} does not have a host assigned", target.name());
            return Err(ApiError::bad_request(why));
        }
        let first = pod.text("/spec/containers/0/name");
        let container = call.query.get("container").unwrap_or(first);
        let mut statuses = pod.items("/status/containerStatuses").iter();
        if !statuses.any(|it| it["name"] == container && it["state"]["running"].is_object()) {
            return Err(ApiError::new(500, "", format!("container not found ({container:?})")));
        }
        if call.header("upgrade").is_empty() {
            return Err(ApiError::bad_request("Upgrade request required"));
        }
        Ok(Reply::text(101, "").into())
    }
}
