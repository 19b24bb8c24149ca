//! The pods that create the data directories of a new cluster.

use std::{borrow::Borrow, collections::BTreeMap};

use jiff::Timestamp;
use k8s_openapi::api::core::v1::{ContainerStateTerminated, Pod};
use kube::ResourceExt;

use super::{PodView, views};
use crate::{
    api::MAX_SIZE,
    identity::Identity,
    last_words::LastWords,
    resources::{
        pod::CONTAINER,
        seed_pod::{SEED_INPUTS, seed_pod_name},
    },
};

/// Characters of a container's last log line that a condition quotes.
const LONGEST_CAUSE: usize = 300;

/// What matters of a seed pod.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SeedView {
    /// The pod. Its container is ready once the data directory exists.
    pub pod: PodView,
    /// What it was rendered from.
    pub inputs: Option<String>,
    /// Why it is of no use. It is never restarted.
    pub failure: Option<String>,
    /// When the last of its containers ended.
    pub ended: Option<Timestamp>,
    /// When its grace period ends, if it is being deleted with one.
    pub gone_by: Option<Timestamp>,
}

/// The cluster's seed pods by ordinal.
pub(super) fn seeds<P: Borrow<Pod>>(
    identity: &Identity,
    named: impl Fn(&str) -> Option<P>,
) -> BTreeMap<u32, SeedView> {
    let found = (0..MAX_SIZE).filter_map(|ordinal| {
        let pod = named(&seed_pod_name(identity, ordinal))?;
        views::owned(pod.borrow(), identity).then(|| (ordinal, seed(pod.borrow())))
    });
    found.collect()
}

fn seed(pod: &Pod) -> SeedView {
    let inputs = pod.annotations().get(SEED_INPUTS).cloned();
    let stripped =
        || format!("its annotation {SEED_INPUTS} was removed: exempt it from admission policies");
    let deleted = pod.metadata.deletion_timestamp.as_ref().map(|it| it.0);
    SeedView {
        pod: views::pod(pod),
        failure: failure(pod).or_else(|| inputs.is_none().then(stripped)),
        ended: exits(pod).filter_map(|(_, exit)| Some(exit.finished_at.as_ref()?.0)).max(),
        gone_by: deleted.filter(|_| pod.metadata.deletion_grace_period_seconds != Some(0)),
        inputs,
    }
}

/// The containers that have ended, by name.
fn exits(pod: &Pod) -> impl Iterator<Item = (&String, &ContainerStateTerminated)> {
    let statuses = pod.status.iter();
    let all =
        statuses.flat_map(|it| it.init_container_statuses.iter().chain(&it.container_statuses));
    all.flatten().filter_map(|it| Some((&it.name, it.state.as_ref()?.terminated.as_ref()?)))
}

fn failure(pod: &Pod) -> Option<String> {
    let status = pod.status.as_ref()?;
    let has_failed = status.phase.as_deref() == Some("Failed");
    let etcd = exits(pod).find(|(name, _)| *name == CONTAINER);
    let other = || exits(pod).find(|(_, exit)| has_failed && exit.exit_code != 0);
    let Some((name, exit)) = etcd.or_else(other) else {
        let message = status.message.as_deref().unwrap_or("the pod has failed");
        return has_failed.then(|| message.to_owned());
    };
    let log = exit.message.as_deref().unwrap_or_default();
    let last_line = log.lines().last().or(exit.reason.as_deref()).unwrap_or_default();
    let cause = match LastWords::of(log) {
        Some(words) => words.to_string(),
        None => last_line.chars().take(LONGEST_CAUSE).collect(),
    };
    Some(format!("container {name} exited with code {}: {cause}", exit.exit_code))
}
