//! Detects whether a member has lost its data. Any one piece of evidence is enough.
//!
//! Invariants: a responding member counts as lost only if its data hash differs from the majority's. Being unreachable
//! is not evidence of loss, because the node may return with the data. A crash is not evidence either: a full disk, a
//! permission error or a bad setting also stop etcd, but leave the data intact.

use std::fmt;

use jiff::{SignedDuration, Timestamp};

use crate::{
    api::version::EtcdVersion,
    etcd::{MemberStatusResponse, exit_cause::ExitCause},
    observe::{ClaimView, Observed, PodView, VolumeReachability},
    validate::version_from_image,
};

/// How long a member with an unmountable volume must be unresponsive before its data counts as lost. The operator waits
/// because the volume's node may come back under the same name.
const VOLUME_MOUNT_TIMEOUT: SignedDuration = SignedDuration::from_mins(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DataLossEvidence {
    /// The PVC is missing, or is not the one on which the member last responded.
    VolumeReplaced,
    /// The member's PVC is terminating. If the member still serves from that PVC, the operator adds a replacement
    /// member before it removes this one.
    VolumeGoing,
    /// No node can mount the member's volume.
    VolumeUnreachable,
    /// etcd's termination message shows that the data is lost.
    Said(ExitCause),
    /// The member's data hash differs from the majority's.
    Corrupt,
    /// The volume was reverted to its state before an etcd downgrade, so its data is too new for the member's etcd.
    NewerFormat,
    /// The member's PVC was recreated, and the operator started a quorum without it.
    HeldBack,
}

impl fmt::Display for DataLossEvidence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::VolumeReplaced => "the volume with its data is gone",
            Self::VolumeGoing => "its volume is being deleted",
            Self::VolumeUnreachable => "its volume is bound to a node that no longer exists",
            Self::Said(cause) => return cause.fmt(f),
            Self::Corrupt => "its data differs from that of the other members",
            Self::NewerFormat => "its data is from a newer etcd version than the cluster runs",
            Self::HeldBack => {
                "its restored volume was not read, because it may be from another time than the others"
            }
        })
    }
}

impl DataLossEvidence {
    /// Whether this evidence (such as a corrupt log or database) proves that the member once had data.
    ///
    /// Such a member has lost log entries that it acknowledged, so it cannot restart under the same ID. It must be
    /// replaced, even if it is a learner or etcd lists it as unstarted.
    pub(in crate::plan) fn proves_member_had_data(self) -> bool {
        let causes = [ExitCause::LogLost, ExitCause::LogCorrupt, ExitCause::DatabaseCorrupt];
        self == Self::HeldBack || matches!(self, Self::Said(cause) if causes.contains(&cause))
    }
}

pub(in crate::plan) fn detect_data_loss(
    observed: &Observed,
    ordinal: u32,
    id: u64,
    now: Timestamp,
) -> Option<DataLossEvidence> {
    if observed.status_response_by_member_id(id).is_some() {
        return observed.corruption.is_member_corrupt(id).then_some(DataLossEvidence::Corrupt);
    }
    let claim = observed.claims.get(&ordinal);
    if claim.is_some_and(|claim| claim.held_back_member == Some(id)) {
        return Some(DataLossEvidence::HeldBack);
    }
    let before = observed.member_status_by_id(id);
    let silent = |at_least| {
        let since = before.and_then(|member| member.last_seen.as_ref()).map(|it| it.0);
        // A member has a volume before it has ever responded, and can be promoted without responding.
        let never_answered = before.is_some_and(|it| it.version.is_none());
        let pod = observed.pods.get(&ordinal).filter(|_| never_answered);
        let since = since.or(pod.and_then(|it| it.created));
        since.is_some_and(|since| now.duration_since(since) >= at_least)
    };
    let held = observed.pods.get(&ordinal).is_some_and(blocks_pvc_deletion);
    if claim.is_some_and(|claim| claim.terminating) && !held {
        return Some(DataLossEvidence::VolumeGoing);
    }
    let known = before.and_then(|member| member.volume.as_ref());
    // The record can be wrong: it may come from a stale PVC cache.
    let has_data = is_running_from_current_pvc(observed, ordinal);
    if !has_data && known.is_some_and(|known| claim.is_none_or(|claim| claim.uid != *known)) {
        return Some(DataLossEvidence::VolumeReplaced);
    }
    let pod = observed.pods.get(&ordinal).filter(|pod| !pod.terminating)?;
    if is_volume_unmountable(pod, claim) && silent(VOLUME_MOUNT_TIMEOUT) {
        return Some(DataLossEvidence::VolumeUnreachable);
    }
    // The last exit is irrelevant once the container runs again.
    if pod.running {
        return None;
    }
    // A single failure may be a disk that was mounted late. The next start then finds its data.
    let again = pod.restarts > 0 || is_crash_looping(pod);
    match last_exit_cause(pod).filter(|_| again)? {
        ExitCause::LeftBehind => {
            cluster_accepts_pod_version(observed, pod).then_some(DataLossEvidence::NewerFormat)
        }
        cause => cause.is_data_loss().then_some(DataLossEvidence::Said(cause)),
    }
}

/// Whether the cluster accepts the etcd minor version of `pod`: every responding member runs that version or an earlier
/// one, or has a database in such a format, as during a downgrade. False without quorum.
///
/// If such a pod exits with the error that its etcd version is too old, no peer can be the cause. So the data on its
/// volume must have been written by a newer etcd.
fn cluster_accepts_pod_version(observed: &Observed, pod: &PodView) -> bool {
    let Some(own) = pod.image.as_deref().and_then(version_from_image) else { return false };
    let is_compatible = |report: &MemberStatusResponse, format: Option<EtcdVersion>| {
        let mut versions = report.version.parse().into_iter().chain(format);
        versions.any(|it: EtcdVersion| !it.is_later_minor_than(own))
    };
    let mut managed = observed.reports.iter().filter_map(|(ordinal, report)| {
        Some((report.as_ref().ok()?, observed.databases.get(ordinal).and_then(|it| it.format)))
    });
    observed.membership.members().is_some()
        && managed.all(|(report, format)| is_compatible(report, format))
        && observed.external_members.reports().all(|report| is_compatible(report, None))
}

/// Whether etcd is running from this member's current PVC. If so, the PVC must hold data, because etcd would have
/// exited on an empty volume.
pub(in crate::plan) fn is_running_from_current_pvc(observed: &Observed, ordinal: u32) -> bool {
    let Some(pod) = observed.pods.get(&ordinal) else { return false };
    let Some(claim) = observed.claims.get(&ordinal) else { return false };
    // A pending pod can be older than its PVC.
    let since = pod.started.max(pod.created);
    let is_mounted = claim.created.zip(since).is_some_and(|(claim, since)| claim <= since);
    is_mounted && pod.running && pod.joined
}

/// Whether this pod would block the deletion of its PVC. Kubernetes keeps a terminating PVC and its data as long as a
/// scheduled pod uses the PVC.
fn blocks_pvc_deletion(pod: &PodView) -> bool {
    !pod.terminating && (pod.running || pod.node.is_some() || pod.last_exit.is_some())
}

pub(in crate::plan) fn last_exit_cause(pod: &PodView) -> Option<ExitCause> {
    ExitCause::from_message(&pod.last_exit.as_ref()?.message)
}

pub(in crate::plan) fn is_crash_looping(pod: &PodView) -> bool {
    pod.not_running_reason.as_ref().is_some_and(|problem| problem.starts_with("CrashLoopBackOff"))
}

/// Whether the pod's volume is pinned to a node that no longer exists.
pub(in crate::plan) fn is_volume_unmountable(pod: &PodView, claim: Option<&ClaimView>) -> bool {
    let Some(text) = pod.not_running_reason.as_deref() else { return false };
    // `home` is known only if the operator has permission to read PVs and Nodes.
    match claim.map(|claim| claim.home) {
        Some(VolumeReachability::Gone) => return true,
        Some(VolumeReachability::There) => return false,
        Some(VolumeReachability::Unknown) | None => {}
    }
    text.contains("bound to non-existent persistentvolume") || has_no_node_for_volume(pod)
}

/// Kubernetes 1.33 reworded the scheduler's message.
pub(in crate::plan) const VOLUME_AFFINITY_CONFLICTS: [&str; 2] = [
    " node(s) had volume node affinity conflict",
    " node(s) didn't match PersistentVolume's node affinity",
];

/// Whether the scheduler's message rules out every node for volume affinity. A node that
/// is only unreachable does not match, because the message blames its taint instead.
pub(in crate::plan) fn has_no_node_for_volume(pod: &PodView) -> bool {
    let Some(text) = pod.not_running_reason.as_deref() else { return false };
    let nodes = text.split_once("0/").and_then(|(_, rest)| rest.split(' ').next());
    VOLUME_AFFINITY_CONFLICTS
        .into_iter()
        .filter_map(|reason| text.split_once(reason)?.0.rsplit(' ').next())
        .any(|ruled_out| Some(ruled_out) == nodes)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn unschedulable_pod(message: &str) -> PodView {
        PodView {
            not_running_reason: Some(format!("Unschedulable: {message}")),
            ..PodView::default()
        }
    }

    #[test]
    fn a_volume_is_lost_only_when_it_rules_out_every_node() {
        for lost in [
            "0/2 nodes are available: 2 node(s) had volume node affinity conflict. preemption: 0/2 nodes are available: 2 Preemption is not helpful for scheduling.",
            "0/2 nodes are available: 2 node(s) didn't match PersistentVolume's node affinity.",
            "0/4 nodes are available: persistentvolumeclaim \"c\" bound to non-existent persistentvolume \"v\".",
        ] {
            assert!(is_volume_unmountable(&unschedulable_pod(lost), None), "{lost}");
        }
        for kept in [
            "0/3 nodes are available: 1 node(s) had untolerated taint {node.kubernetes.io/unreachable: }, 2 node(s) had volume node affinity conflict.",
            "0/3 nodes are available: 1 node(s) were unschedulable, 2 node(s) didn't match PersistentVolume's node affinity.",
            "0/3 nodes are available: 3 Insufficient memory.",
            "running PreBind plugin \"VolumeBinding\": binding volumes: timed out",
        ] {
            assert!(!is_volume_unmountable(&unschedulable_pod(kept), None), "{kept}");
        }
    }

    #[test]
    fn volume_topology_overrides_the_scheduler_message() {
        let tainted = unschedulable_pod(
            "0/4 nodes are available: 1 node(s) had untolerated taint(s), 3 node(s) didn't match PersistentVolume's node affinity.",
        );
        let all = unschedulable_pod(
            "0/2 nodes are available: 2 node(s) had volume node affinity conflict.",
        );
        let at = |home| ClaimView { home, ..ClaimView::default() };
        assert!(is_volume_unmountable(&tainted, Some(&at(VolumeReachability::Gone))));
        assert!(!is_volume_unmountable(&tainted, Some(&at(VolumeReachability::Unknown))));
        assert!(!is_volume_unmountable(&all, Some(&at(VolumeReachability::There))));
    }
}
