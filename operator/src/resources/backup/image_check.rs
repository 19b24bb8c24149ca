//! An init container for the pre-restore backup pod that checks that the members' image contains `etcdutl`.
//!
//! Some images lack `etcdutl`, such as Kubernetes' own etcd image. Checking this early ensures that no member is
//! stopped for a restore that cannot work.

use serde_json::{Value, json};

use super::agent_pod::ETCDUTL_PATH;
use crate::resources::pod::restricted_security_context;

pub(crate) const IMAGE_CHECK_CONTAINER_NAME: &str = "etcdutl";

/// Adds an init container to the backup `pod` that checks that `image` contains `etcdutl`, by running `etcdutl
/// version`.
pub(crate) fn add_etcdutl_check_container(pod: &mut Value, image: &str) {
    let spec = &mut pod["spec"];
    let resources = spec["containers"][0]["resources"].clone();
    spec["initContainers"] = json!([{
        "name": IMAGE_CHECK_CONTAINER_NAME,
        "image": image,
        "command": [ETCDUTL_PATH, "version"],
        "resources": resources,
        "securityContext": restricted_security_context(),
        "terminationMessagePolicy": "FallbackToLogsOnError",
    }]);
}
