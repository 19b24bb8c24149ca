//! The user's steps, followed by the deletion of their objects, and by their creation under the same names.

use std::{collections::BTreeSet, path::Path, time::Duration};

use serde_json::Value;
use simulator_kubernetes::{Cluster, ClusterError, object::Meta, search::StepError};
use tokio::time::{Instant, sleep};

use super::files::read_manifests;
use crate::error::CheckError;

const RETRY_INTERVAL: Duration = Duration::from_millis(500);

pub(crate) struct Steps {
    files: Vec<(String, Vec<Value>)>,
    /// Each object as it first appears, in that order.
    first_versions: Vec<Value>,
}

impl Steps {
    pub(crate) fn read(path: &Path) -> Result<Self, CheckError> {
        let (mut files, mut first_versions, mut seen) = (Vec::new(), Vec::new(), BTreeSet::new());
        for (path, objects) in read_manifests(path)? {
            for object in &objects {
                let kind = object.text("/kind").to_owned();
                if object.name().is_empty() {
                    return Err(CheckError::Unnamed { path, kind });
                }
                let namespace = Some(object.namespace()).filter(|it| *it != "default");
                if seen.insert((
                    kind,
                    namespace.unwrap_or_default().to_owned(),
                    object.name().to_owned(),
                )) {
                    first_versions.push(object.clone());
                }
            }
            files.push((path.file_name().unwrap_or_default().display().to_string(), objects));
        }
        Ok(Self { files, first_versions })
    }

    pub(crate) fn deletion_step(&self) -> usize {
        self.files.len() + 1
    }

    /// Returns the step that reveals a controller that takes a new object for the deleted one of the same name.
    pub(crate) fn recreation_step(&self) -> usize {
        self.deletion_step() + 1
    }

    pub(crate) fn name(&self, step: usize) -> &str {
        match step.checked_sub(1).map(|index| self.files.get(index)) {
            None => "the controller's start",
            Some(Some((name, _))) => name,
            Some(None) if step == self.deletion_step() => "the deletion",
            Some(None) => "the second creation",
        }
    }

    /// Applies a step. Like a GitOps tool, retries for up to `patience`, because a webhook or a CRD may not be ready.
    pub(crate) async fn apply(
        &self,
        cluster: &Cluster,
        step: usize,
        patience: Duration,
    ) -> Result<(), StepError> {
        let deadline = Instant::now() + patience;
        if step == self.deletion_step() {
            return self.delete_in_reverse(cluster, deadline).await;
        }
        let objects = self.files.get(step - 1).map_or(&self.first_versions, |(_, objects)| objects);
        for object in objects {
            retry_until(deadline, async || {
                if cluster.find_live_object(object).is_some_and(|it| it.is_terminating()) {
                    let (kind, name) = (object.text("/kind"), object.name());
                    let message = format!("{kind} {name:?} is still being deleted");
                    return Err(StepError { message, is_invalid: false });
                }
                cluster.apply_and_wait(object).await.map_err(|it| to_step_error(&it))
            })
            .await?;
        }
        Ok(())
    }

    /// Waits for each object before the next, which its finalizer may still need.
    async fn delete_in_reverse(
        &self,
        cluster: &Cluster,
        deadline: Instant,
    ) -> Result<(), StepError> {
        for object in self.first_versions.iter().rev() {
            let delete =
                async || cluster.delete_and_wait(object).await.map_err(|it| to_step_error(&it));
            while !retry_until(deadline, &delete).await? && Instant::now() < deadline {
                sleep(RETRY_INTERVAL).await;
            }
        }
        Ok(())
    }
}

async fn retry_until<T>(
    deadline: Instant,
    attempt: impl AsyncFn() -> Result<T, StepError>,
) -> Result<T, StepError> {
    loop {
        match attempt().await {
            Err(_) if Instant::now() < deadline => sleep(RETRY_INTERVAL).await,
            result => return result,
        }
    }
}

fn to_step_error(error: &ClusterError) -> StepError {
    // The API server answers 500 if it cannot reach a webhook, but also to an apply with an unknown field.
    let is_unavailable =
        matches!(error, ClusterError::Rejected { source, .. } if source.reason == "InternalError");
    let message = match error {
        ClusterError::UnknownKind { api_version, kind } => {
            format!(
                "the cluster has no kind {kind:?} in {api_version}. Check the spelling, or add its CRD to --install"
            )
        }
        other => other.to_string(),
    };
    StepError { message, is_invalid: !is_unavailable }
}
