//! Waits for conditions, and explains what the cluster was doing if one times out.

use std::time::Duration;

use tokio::time::timeout;

use super::{Cluster, ClusterError, request::format_request_list};

/// The longest pause between two checks of a wait condition. Checking only on object changes is not enough, because the
/// condition may depend on state outside the cluster.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(100);

impl Cluster {
    /// Sets how long each wait may take. The default is one minute.
    pub fn set_wait_timeout(&mut self, timeout: Duration) {
        self.wait_timeout = timeout;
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

    pub(super) fn timeout_error(&self, description: &str, state: &str) -> ClusterError {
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
