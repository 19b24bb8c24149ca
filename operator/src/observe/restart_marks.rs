//! Recognizes a restart that a tool has requested by annotating the StatefulSet's pod template, as `kubectl rollout
//! restart`, Argo CD and Reloader do.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::{apps::v1::StatefulSet, core::v1::Pod};
use kube::ResourceExt;

use super::Observed;
use crate::{cluster::desired::Desired, resources::placement::REVISION_LABEL};

/// A requested restart ignores the maintenance window, so an old request must not surprise the user. Earlier releases
/// left such marks on the StatefulSet without acting on them.
const REQUEST_LIFETIME: SignedDuration = SignedDuration::from_hours(24);

/// The annotations of a pod or pod template that request a restart when they change.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct RestartMarks {
    annotations: BTreeMap<String, String>,
    /// The name of the StatefulSet's ControllerRevision.
    revision: Option<String>,
}

impl RestartMarks {
    fn new(annotations: Option<&BTreeMap<String, String>>, revision: Option<&String>) -> Self {
        let is_mark = |(key, _): &(&String, &String)| {
            key.ends_with("/restartedAt") || key.starts_with("reloader.stakater.com/last-reloaded")
        };
        let marks = annotations.into_iter().flatten().filter(is_mark);
        Self {
            annotations: marks.map(|(key, it)| (key.clone(), it.clone())).collect(),
            revision: revision.cloned(),
        }
    }

    pub(super) fn of_pod(pod: &Pod) -> Self {
        Self::new(pod.metadata.annotations.as_ref(), pod.labels().get(REVISION_LABEL))
    }

    /// Has no marks until the StatefulSet controller would put them on a new pod.
    pub(super) fn of_stateful_set(set: &StatefulSet) -> Self {
        let status =
            set.status.as_ref().filter(|it| it.observed_generation >= set.metadata.generation);
        let template = set.spec.as_ref().filter(|_| status.is_some()).map(|it| &it.template);
        let annotations = template.and_then(|it| it.metadata.as_ref()?.annotations.as_ref());
        Self::new(annotations, status.and_then(|it| it.update_revision.as_ref()))
    }

    /// Whether this template has a mark that is newer than `pod`, other than the spec's, which are an edit. Comparing revisions
    /// prevents endless restarts if a webhook removes the mark from pods.
    fn requests_restart_of(
        &self,
        pod: &Self,
        from_spec: &BTreeMap<String, String>,
        now: Timestamp,
    ) -> bool {
        let is_new = |(key, value): (&String, &String)| {
            let has_expired =
                value.parse().is_ok_and(|at| now.duration_since(at) > REQUEST_LIFETIME);
            pod.annotations.get(key) != Some(value) && !from_spec.contains_key(key) && !has_expired
        };
        self.revision != pod.revision && self.annotations.iter().any(is_new)
    }
}

pub(super) fn mark_pods_with_requested_restart(
    desired: &Desired,
    observed: &mut Observed,
    now: Timestamp,
) {
    let Some(set) = &observed.stateful_set else { return };
    let from_spec = &desired.pod_template.metadata.annotations;
    for pod in observed.pods.values_mut() {
        pod.restart_asked |=
            set.restart_marks.requests_restart_of(&pod.restart_marks, from_spec, now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_expires_after_a_day() {
        let at: Timestamp = "2026-01-01T00:00:00Z".parse().expect("a time");
        let mark = [("kubectl.kubernetes.io/restartedAt".to_owned(), at.to_string())].into();
        let template = RestartMarks::new(Some(&mark), Some(&"new".to_owned()));
        for (hours, is_requested) in [(23, true), (25, false)] {
            let now = at + SignedDuration::from_hours(hours);
            let found = template.requests_restart_of(&RestartMarks::default(), &[].into(), now);
            assert_eq!(found, is_requested);
        }
    }
}
