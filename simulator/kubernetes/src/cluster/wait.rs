//! Waits for conditions, and explains what the cluster was doing if one times out.

use std::{fmt::Debug, time::Duration};

use kube::Api;
use serde::{Serialize, de::DeserializeOwned};
use tokio::time::timeout;

use super::{Cluster, ClusterError, request::format_request_list};

/// The longest pause between two checks of a wait condition. Checking only on object changes is not enough, because the
/// condition may depend on state outside the cluster.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

impl Cluster {
    /// Sets how long each wait may take. The default is one minute.
    pub fn set_wait_timeout(&mut self, timeout: Duration) {
        self.wait_timeout = timeout;
    }

    /// Waits until the object `name` exists and meets `condition`, and returns it. Create `api` from
    /// [`Cluster::client`], so that this method's requests do not trigger faults meant for the controller.
    ///
    /// # Errors
    /// On timeout. The error shows the object's last state.
    pub async fn wait_for<K>(
        &self,
        api: &Api<K>,
        name: &str,
        condition: impl Fn(&K) -> bool,
    ) -> Result<K, ClusterError>
    where
        K: Clone + Debug + DeserializeOwned + Serialize,
    {
        let mut changed = self.server.api.lock().subscribe_to_resource_version();
        let mut last = None;
        let waiting = async {
            loop {
                match api.get(name).await {
                    Ok(object) if condition(&object) => return object,
                    other => last = Some(other),
                }
                let _ = timeout(POLL_INTERVAL, changed.changed()).await;
            }
        };
        let result = timeout(self.wait_timeout, waiting).await;
        result.map_err(|_| {
            let state = match &last {
                Some(Ok(object)) => format!("last state:\n{}", format_as_indented_yaml(object)),
                Some(Err(kube::Error::Api(status))) => format!("last error: {}\n", status.message),
                Some(Err(error)) => format!("last error: {error}\n"),
                None => "the API server did not answer\n".to_owned(),
            };
            self.timeout_error(&format!("object {name:?} to meet the condition"), &state)
        })
    }

    /// Waits until `condition` returns true. On timeout, the error uses `description` to say what was awaited.
    ///
    /// # Errors
    /// On timeout.
    pub async fn wait_until(
        &self,
        description: &str,
        mut condition: impl AsyncFnMut() -> bool,
    ) -> Result<(), ClusterError> {
        let mut changed = self.server.api.lock().subscribe_to_resource_version();
        let waiting = async {
            while !condition().await {
                let _ = timeout(POLL_INTERVAL, changed.changed()).await;
            }
        };
        timeout(self.wait_timeout, waiting).await.map_err(|_| self.timeout_error(description, ""))
    }

    fn timeout_error(&self, description: &str, state: &str) -> ClusterError {
        let mut details = state.to_owned();
        let denied = self.denied_requests();
        if !denied.is_empty() {
            details += &format!("denied by RBAC:{}\n", format_request_list(&denied));
        }
        details += "last actions in the cluster:";
        for line in self.server.trace.lines_since(0) {
            details += &format!("\n  {:.3}s {}: {}", line.at.as_secs_f64(), line.who, line.what);
        }
        ClusterError::Timeout { what: description.to_owned(), timeout: self.wait_timeout, details }
    }
}

/// Formats an object as indented YAML, without `managedFields`.
fn format_as_indented_yaml(object: &impl Serialize) -> String {
    let mut object = serde_json::to_value(object).unwrap_or_default();
    if let Some(metadata) = object.get_mut("metadata").and_then(|it| it.as_object_mut()) {
        metadata.remove("managedFields");
    }
    let yaml = serde_saphyr::to_string(&object).unwrap_or_else(|_| object.to_string());
    yaml.lines().map(|line| format!("  {line}\n")).collect()
}
