//! Whether a member's data is lost, and how we know.
//!
//! Owns: the evidence. Any one piece is enough.
//! Always holds: a member that answers as itself is damaged only if its hash differs from that of a
//! majority. Silence alone is no evidence: a node that is away comes back with its data. Nor is a
//! crash: a full disk, a refused permission or a bad setting end etcd as well, and leave its data as
//! it was.

use std::fmt;

use jiff::{SignedDuration, Timestamp};

use crate::{
    etcd::MemberReport,
    last_words::LastWords,
    observe::{ClaimView, Home, Observed, PodView},
    validate::release,
    version::EtcdVersion,
};

/// How long a volume that no node can mount is waited for: a node may be replaced under its name.
const UNREACHABLE_FOR: SignedDuration = SignedDuration::from_mins(1);

/// Why a member's data is lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Damage {
    /// Its volume is another one than the one on which it last answered, or there is none.
    VolumeReplaced,
    /// Its volume claim is being deleted, and no pod holds on to it any more; or one does that still
    /// serves, and is replaced before it goes.
    VolumeGoing,
    /// No node can mount its volume.
    VolumeUnreachable,
    /// It said so when it ended.
    Said(LastWords),
    /// Its hash differs from that of a majority.
    Corrupt,
    /// Its volume was rolled back to before a downgrade, so that its etcd release cannot read it.
    NewerFormat,
    /// It has started with its first configuration file on an empty disk.
    #[deprecated = "never reported: members can no longer bootstrap a cluster"]
    BegunAgain,
}

impl fmt::Display for Damage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::VolumeReplaced => f.write_str("the volume with its data is gone"),
            Self::VolumeGoing => f.write_str("its volume is being deleted"),
            Self::VolumeUnreachable => f.write_str("its volume is bound to a node that is no more"),
            Self::Said(words) => words.fmt(f),
            Self::Corrupt => f.write_str("its data differs from the others'"),
            Self::NewerFormat => {
                f.write_str("its data is from a later etcd release than the cluster runs")
            }
            #[expect(deprecated)]
            Self::BegunAgain => f.write_str("it has begun an empty cluster of its own"),
        }
    }
}

impl Damage {
    /// Whether the member must have had data, though it may have told nobody yet: a learner that
    /// loses what it had acknowledged, before it was heard of, never starts again under its ID.
    pub(super) fn tells_of_earlier_data(self) -> bool {
        let words = [LastWords::LogLost, LastWords::LogCorrupt, LastWords::DatabaseCorrupt];
        matches!(self, Self::Said(said) if words.contains(&said))
    }
}

/// What is wrong with the data of the member with this ordinal and ID, if anything.
pub(super) fn of(observed: &Observed, ordinal: u32, id: u64, now: Timestamp) -> Option<Damage> {
    if observed.report_of(id).is_some() {
        return observed.corruption.is_of(id).then_some(Damage::Corrupt);
    }
    let claim = observed.claims.get(&ordinal);
    let before = observed.recorded(id);
    let silent = |at_least| {
        let since = before.and_then(|member| member.last_seen.as_ref()).map(|it| it.0);
        // A first member has a seeded volume before it has ever answered.
        let never_answered = before.is_some_and(|it| it.volume.is_some() && it.version.is_none());
        let since = since.or(observed
            .pods
            .get(&ordinal)
            .filter(|_| never_answered)
            .and_then(|it| it.created));
        since.is_some_and(|since| now.duration_since(since) >= at_least)
    };
    let held = observed.pods.get(&ordinal).is_some_and(holds_its_volume);
    if claim.is_some_and(|claim| claim.terminating) && !held {
        return Some(Damage::VolumeGoing);
    }
    let known = before.and_then(|member| member.volume.as_ref());
    if known.is_some_and(|known| claim.is_none_or(|claim| claim.uid != *known)) {
        return Some(Damage::VolumeReplaced);
    }
    let pod = observed.pods.get(&ordinal).filter(|pod| !pod.terminating)?;
    if no_node_can_mount(pod, claim) && silent(UNREACHABLE_FOR) {
        return Some(Damage::VolumeUnreachable);
    }
    // What a container that runs again said before is of no interest.
    if pod.running {
        return None;
    }
    // Once may be a disk that was mounted late; then the next start finds its data.
    let again = pod.restarts > 0 || loops(pod);
    match words(pod).filter(|_| again)? {
        LastWords::LeftBehind => has_cluster_release(observed, pod).then_some(Damage::NewerFormat),
        words => words.tell_of_a_loss().then_some(Damage::Said(words)),
    }
}

/// Whether a majority answers, and no member runs a later minor release than this pod. If etcd in the pod calls itself too old,
/// it is then too old only for its own data.
fn has_cluster_release(observed: &Observed, pod: &PodView) -> bool {
    let Some(own) = pod.image.as_deref().and_then(release) else {
        return false;
    };
    let is_not_later = |it: &MemberReport| {
        it.version.parse::<EtcdVersion>().is_ok_and(|it| !it.is_later_minor_than(own))
    };
    observed.membership.members().is_some() && observed.all_reports().all(is_not_later)
}

/// Kubernetes deletes a claim only when the last pod that was given to a node with it is gone. Until
/// then the data is there, and a container that ended is started on it again.
fn holds_its_volume(pod: &PodView) -> bool {
    !pod.terminating && (pod.running || pod.node.is_some() || pod.last_exit.is_some())
}

/// What a pod's container said when it ended.
pub(super) fn words(pod: &PodView) -> Option<LastWords> {
    LastWords::of(&pod.last_exit.as_ref()?.message)
}

/// Whether the kubelet says that it waits before it starts the container again.
pub(super) fn loops(pod: &PodView) -> bool {
    let trouble = pod.trouble.as_ref();
    trouble.is_some_and(|trouble| trouble.starts_with("CrashLoopBackOff"))
}

/// Where the volume and the nodes may be read, they decide: see [`Home`]. Where they may not, the
/// scheduler's words do: it counts, for each reason, the nodes that it rules out; when the volume
/// rules all of them out, the node that it is bound to is no more. A node that is merely away is
/// counted under its taint. The wording changed with Kubernetes 1.33.
fn no_node_can_mount(pod: &PodView, claim: Option<&ClaimView>) -> bool {
    let Some(text) = pod.trouble.as_deref() else {
        return false;
    };
    match claim.map(|claim| claim.home) {
        Some(Home::Gone) => return true,
        Some(Home::There) => return false,
        Some(Home::Unknown) | None => {}
    }
    if text.contains("bound to non-existent persistentvolume") {
        return true;
    }
    let nodes = text.split_once("0/").and_then(|(_, rest)| rest.split(' ').next());
    [
        " node(s) had volume node affinity conflict",
        " node(s) didn't match PersistentVolume's node affinity",
    ]
    .into_iter()
    .filter_map(|reason| text.split_once(reason)?.0.rsplit(' ').next())
    .any(|ruled_out| Some(ruled_out) == nodes)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pending(message: &str) -> PodView {
        PodView { trouble: Some(format!("Unschedulable: {message}")), ..PodView::default() }
    }

    #[test]
    fn a_volume_is_lost_only_when_it_rules_out_every_node() {
        for lost in [
            "0/2 nodes are available: 2 node(s) had volume node affinity conflict. preemption: 0/2 nodes are available: 2 Preemption is not helpful for scheduling.",
            "0/2 nodes are available: 2 node(s) didn't match PersistentVolume's node affinity.",
            "0/4 nodes are available: persistentvolumeclaim \"c\" bound to non-existent persistentvolume \"v\".",
        ] {
            assert!(no_node_can_mount(&pending(lost), None), "{lost}");
        }
        for kept in [
            "0/3 nodes are available: 1 node(s) had untolerated taint {node.kubernetes.io/unreachable: }, 2 node(s) had volume node affinity conflict.",
            "0/3 nodes are available: 1 node(s) were unschedulable, 2 node(s) didn't match PersistentVolume's node affinity.",
            "0/3 nodes are available: 3 Insufficient memory.",
            "running PreBind plugin \"VolumeBinding\": binding volumes: timed out",
        ] {
            assert!(!no_node_can_mount(&pending(kept), None), "{kept}");
        }
    }

    #[test]
    fn what_is_known_of_the_volumes_home_counts_for_more_than_the_schedulers_words() {
        let tainted = pending(
            "0/4 nodes are available: 1 node(s) had untolerated taint(s), 3 node(s) didn't match PersistentVolume's node affinity.",
        );
        let all = pending("0/2 nodes are available: 2 node(s) had volume node affinity conflict.");
        let at = |home| ClaimView { home, ..ClaimView::default() };
        assert!(no_node_can_mount(&tainted, Some(&at(Home::Gone))));
        assert!(!no_node_can_mount(&tainted, Some(&at(Home::Unknown))));
        assert!(!no_node_can_mount(&all, Some(&at(Home::There))));
    }
}
