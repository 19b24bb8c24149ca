//! Detects split brain: a member that lost its data and bootstrapped a new, empty cluster with the same IDs.
//!
//! Such a member shows two signs: its member list contains only itself, and its applied index has gone backwards. The
//! first sign is not enough, because a scale-down to one member looks the same.
//!
//! Its member list is removed from observations, so that checks and the timeline do not take it for the real one.

use std::collections::{BTreeMap, BTreeSet};

use chaos::Observation;

#[derive(Default)]
pub(super) struct SplitBrainDetector {
    /// The UID of the EtcdCluster being watched. The detector resets itself when the UID changes.
    cluster_uid: Option<String>,
    /// Each member's applied index when it last had peers, by pod UID. A lower index in the same pod means that the
    /// member has lost its data. Quorum recovery also lowers the index, but is not mistaken for data loss because it
    /// replaces the pod.
    applied_with_peers: BTreeMap<String, u64>,
    /// IDs of the members that are currently split off in an empty cluster of their own.
    split_members: BTreeSet<u64>,
}

impl SplitBrainDetector {
    /// Removes from `observed` the member list reported by any member that has bootstrapped an empty cluster of its own
    /// (split brain). Returns a timeline message for each such member that is newly detected.
    pub(super) fn hide_split_brain_member_lists(
        &mut self,
        observed: &mut Observation,
    ) -> Vec<String> {
        let of = observed.resource.as_ref().map(|it| &it.uid);
        if self.cluster_uid.as_ref() != of {
            *self = Self { cluster_uid: of.cloned(), ..Self::default() };
        }
        self.applied_with_peers.retain(|uid, _| observed.pods.iter().any(|pod| pod.uid == *uid));
        let mut messages = Vec::new();
        for pod in &mut observed.pods {
            let Some(member) = &mut pod.member else { continue };
            let Some(list) = &member.list else { continue };
            if list.members.len() > 1 {
                self.applied_with_peers.insert(pod.uid.clone(), member.applied);
                self.split_members.remove(&member.id);
            } else if member.is_leader() {
                let before = self.applied_with_peers.remove(&pod.uid);
                if before > Some(member.applied) && self.split_members.insert(member.id) {
                    messages.push(format!(
                        "etcd: member {} bootstrapped an empty cluster of its own (split brain)",
                        pod.name
                    ));
                }
            }
            if self.split_members.contains(&member.id) {
                member.list = None;
            }
        }
        messages
    }
}

#[cfg(test)]
mod tests {
    use chaos::observation::{ListedMember, MemberList, MemberStatus, ObservedPod};

    use super::*;

    /// Returns whether the member list is kept for each observation, given as (pod UID, applied index, member count).
    fn member_lists_kept<const N: usize>(steps: [(&str, u64, u64); N]) -> [bool; N] {
        let mut second = SplitBrainDetector::default();
        steps.map(|(uid, applied, listed)| {
            let members =
                (1..=listed).map(|id| ListedMember { id, ..ListedMember::default() }).collect();
            let list = Some(MemberList { linearizable: true, members });
            let member =
                Some(MemberStatus { id: 1, leader: 1, applied, list, ..MemberStatus::default() });
            let pods = vec![ObservedPod { uid: uid.to_owned(), member, ..ObservedPod::default() }];
            let mut observed = Observation { pods, ..Observation::default() };
            second.hide_split_brain_member_lists(&mut observed);
            observed.newest_applied_index_and_member_list().is_some()
        })
    }

    #[test]
    fn rebootstrapped_member_is_ignored_until_it_lists_others() {
        let steps = [("a", 9, 2), ("a", 4, 1), ("a", 20, 1), ("b", 30, 1), ("b", 31, 2)];
        assert_eq!(member_lists_kept(steps), [true, false, false, false, true]);
    }

    #[test]
    fn scale_down_and_recovery_are_not_split_brain() {
        assert_eq!(member_lists_kept([("a", 9, 2), ("a", 10, 1), ("a", 4, 1)]), [true; 3]);
        assert_eq!(member_lists_kept([("a", 9, 3), ("b", 8, 1)]), [true; 2]);
    }
}
