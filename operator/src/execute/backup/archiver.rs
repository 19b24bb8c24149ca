//! Creates the log archiver pod, which stores every write for point-in-time recovery. An existing pod is left
//! unchanged.

use serde_json::Value;
use tracing::info;

use crate::{
    error::status_if_permanently_rejected,
    execute::{Executor, create_agent_pod_if_absent},
    observe::Observed,
    resources::backup::{
        agent_pod::with_pull_policy,
        archiver_pod::{
            ArchiverPodInputs, archiver_pod, archiver_pod_name, with_missing_user_labels_added,
        },
    },
};

impl Executor<'_> {
    /// Renders the log archiver pod. Returns `None` if none is needed or the operator's image is unknown.
    pub(crate) fn desired_archiver_pod(&self, observed: &Observed) -> Option<Value> {
        let mut endpoints = observed.status.endpoints.iter();
        let source = ArchiverPodInputs {
            image: self.agent_image?,
            variables: self.agent_variables,
            options: &observed.backups.as_ref()?.options,
            over_tls: endpoints.any(|url| url.starts_with("https://")),
            recoveries: observed.status.recoveries,
        };
        archiver_pod(self.desired, &source)
    }

    pub(in crate::execute) async fn create_archiver_pod(
        &self,
        observed: &Observed,
    ) -> kube::Result<()> {
        let Some(pod) = self.desired_archiver_pod(observed) else { return Ok(()) };
        let pod = with_pull_policy(pod, self.agent_pull_policy);
        let fallback = with_missing_user_labels_added(&pod, self.desired);
        let pods = self.namespaced_api();
        let mut created = create_agent_pod_if_absent(&pods, pod, &self.desired.resources).await;
        let is_rejected =
            created.as_ref().is_err_and(|it| status_if_permanently_rejected(it).is_some());
        if let Some(pod) = fallback.filter(|_| is_rejected) {
            created = create_agent_pod_if_absent(&pods, pod, &self.desired.resources).await;
        }
        if created? {
            let identity = &self.desired.identity;
            let pod = archiver_pod_name(identity);
            info!(cluster = identity.name, pod, "created the continuous backup pod");
        }
        Ok(())
    }
}
