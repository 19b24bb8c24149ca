//! The pods that create the data directories of a new cluster.

use std::{borrow::Borrow, collections::BTreeMap};

use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;

use super::{PodView, views};
use crate::{
    api::MAX_SIZE,
    identity::Identity,
    last_words::LastWords,
    resources::seed_pod::{SEED_INPUTS, seed_pod_name},
};

/// What matters of a seed pod.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SeedView {
    /// The pod. Its container is ready once the data directory exists.
    pub pod: PodView,
    /// What it was rendered from.
    pub inputs: String,
    /// Why it has ended. It is never restarted.
    pub failure: Option<String>,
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
    let view = views::pod(pod);
    let inputs = pod.annotations().get(SEED_INPUTS).cloned().unwrap_or_default();
    SeedView { failure: failure(pod, &view), pod: view, inputs }
}

fn failure(pod: &Pod, view: &PodView) -> Option<String> {
    if let Some(exit) = &view.last_exit {
        let last_line = exit.message.lines().last().unwrap_or(&exit.reason);
        let cause = LastWords::of(&exit.message).map_or(last_line.to_owned(), |it| it.to_string());
        return Some(format!("etcd exited with code {}: {cause}", exit.code));
    }
    let status = pod.status.as_ref().filter(|it| it.phase.as_deref() == Some("Failed"))?;
    let mut init_containers = status.init_container_statuses.iter().flatten();
    let init_failure = init_containers.find_map(|container| {
        let code = container.state.as_ref()?.terminated.as_ref()?.exit_code;
        (code != 0).then(|| format!("init container {} exited with code {code}", container.name))
    });
    init_failure.or_else(|| status.message.clone()).or_else(|| Some("the pod has failed".into()))
}
