//! The member with which a cluster of one has begun.
//!
//! Owns: keeping it from beginning the cluster a second time, and ending the pod in which it has.
//! Always holds: its first configuration file needs neither data nor anybody else: a container that starts with it on an
//! empty disk serves an empty cluster under the same IDs. A kubelet keeps a file for up to two minutes after it was changed,
//! unless the pod changes (Kubernetes documentation, "Mounted ConfigMaps are updated automatically").
//! Deliberately does not know: several first members, of whom a majority would have to lose its data in that time.

use jiff::{SignedDuration, Timestamp};

use super::{Action, Cluster, Restart, Task, replace};
use crate::{
    api::AVAILABLE,
    observe::{Observed, may_have_first_file},
    resources::member_config,
    validate::Desired,
};

/// So long after the file was changed, a kubelet has brought it by itself.
const BROUGHT_WITHIN: SignedDuration = SignedDuration::from_mins(3);

/// Has the kubelet bring the file that has taken the place of the first one. That is written in the round in which the
/// cluster is called available, however long it has run by then; only a long pause in between leaves it to the kubelet.
pub(super) fn refresh_config(
    desired: &Desired,
    observed: &Observed,
    now: Timestamp,
) -> Option<Task> {
    let (pod, report) = (observed.pods.get(&0)?, observed.answer_of(0)?);
    let mut conditions = observed.status.conditions.iter();
    let available = conditions.find(|it| it.type_ == AVAILABLE && it.status == "True");
    let is_brought =
        available.is_some_and(|it| now.duration_since(it.last_transition_time.0) > BROUGHT_WITHIN);
    if is_brought || pod.refreshed || pod.terminating || !may_have_first_file(pod, report) {
        return None;
    }
    let identity = &desired.identity;
    let has_founded = identity.has_begun_alone(report.member_id, report.cluster_id)
        && observed.claims.get(&0).is_none_or(|claim| claim.restored.is_none());
    let file = observed.config.as_ref()?.get(&member_config::file_name(identity, 0))?;
    (has_founded && member_config::joins_existing(file))
        .then(|| Task::RefreshConfig { pod: identity.member(0), uid: pod.uid.clone() })
}

/// Ends the pod in which it has begun again, since clients are led there. Not before it is removed: with its file of today
/// a new pod would go on with the second cluster's data.
pub(super) fn end_second_cluster(cluster: &Cluster<'_>) -> Option<Action> {
    let second = cluster.observed.second_cluster?;
    let has_left = cluster.members.values().all(|member| member.id != second);
    has_left.then(|| end(cluster.observed))?
}

/// The same while nobody answers for a majority, and so for the data: then no volume goes with the pod.
pub(super) fn end_second_cluster_blindly(observed: &Observed) -> Option<Action> {
    let has_left = observed.recorded(observed.second_cluster?).is_none();
    let keeps_volume = observed.claims.get(&0).is_none_or(|claim| !claim.terminating);
    (has_left && keeps_volume).then(|| end(observed))?
}

fn end(observed: &Observed) -> Option<Action> {
    observed.pods.get(&0).filter(|pod| !pod.terminating)?;
    replace::restart(observed, 0, Restart::SecondCluster)
}
