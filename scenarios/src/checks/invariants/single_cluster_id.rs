//! Invariant: all members of one EtcdCluster report the same etcd cluster ID.
//!
//! A second cluster ID means data loss or split brain. The one exception is an in-place restore, which may change the
//! ID once. After the change, only terminating pods may still report the old ID.
//!
//! Source: members with different IDs reject each other with "cluster ID mismatch". Other operators have started a
//! member with `initial-cluster-state: new` a second time, which left two clusters behind one Service.

use std::collections::BTreeMap;

use chaos::Observation;

use super::Invariant;

#[derive(Default)]
pub(super) struct SingleClusterId {
    known: BTreeMap<String, RecordedClusterId>,
}

struct RecordedClusterId {
    cluster: u64,
    /// The number of in-place restores that had been requested when this ID was recorded.
    went_back: u32,
}

impl Invariant for SingleClusterId {
    fn name(&self) -> &'static str {
        "one resource is one etcd cluster"
    }

    fn source(&self) -> &'static str {
        "etcd's requirement that members share one cluster ID. Two IDs within one EtcdCluster \
         mean data loss or split brain"
    }

    fn judge(&mut self, observed: &Observation) -> Option<String> {
        let uid = &observed.resource.as_ref().filter(|resource| !resource.deleting)?.uid;
        for pod in &observed.pods {
            let Some(member) = &pod.member else { continue };
            let now = || RecordedClusterId {
                cluster: member.cluster,
                went_back: observed.in_place_restores,
            };
            let known = self.known.entry(uid.clone()).or_insert_with(now);
            if known.cluster == member.cluster || (pod.deleting && known.went_back > 0) {
                continue;
            }
            if known.went_back < observed.in_place_restores {
                *known = now();
                continue;
            }
            return Some(format!(
                "cluster ID mismatch: member {} is in cluster {:x}, but the members of this \
                 EtcdCluster earlier reported cluster {:x}",
                pod.name, member.cluster, known.cluster
            ));
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos::example::{observation_at, voter};

    fn observation_with_cluster_id(uid: &str, cluster: u64) -> Observation {
        let mut observed = observation_at(1, 10, &[voter(1)], &[1]);
        observed.pods[0].member.as_mut().expect("answers").cluster = cluster;
        observed.resource.as_mut().expect("exists").uid = uid.to_owned();
        observed
    }

    #[test]
    fn a_second_cluster_id_is_a_violation() {
        let mut rule = SingleClusterId::default();
        assert_eq!(rule.judge(&observation_with_cluster_id("a", 7)), None);
        let evidence = rule.judge(&observation_with_cluster_id("a", 8)).expect("a violation");
        let expected =
            "in cluster 8, but the members of this EtcdCluster earlier reported cluster 7";
        assert!(evidence.contains(expected), "{evidence}");
    }

    #[test]
    fn each_restore_allows_one_new_cluster_id() {
        let mut rule = SingleClusterId::default();
        let went_back = |cluster, times, deleting| {
            let mut observed = observation_with_cluster_id("a", cluster);
            observed.in_place_restores = times;
            observed.pods[0].deleting = deleting;
            observed
        };
        assert_eq!(rule.judge(&went_back(7, 0, false)), None);
        assert_eq!(rule.judge(&went_back(7, 1, false)), None, "not yet");
        assert_eq!(rule.judge(&went_back(8, 1, false)), None);
        assert_eq!(rule.judge(&went_back(7, 1, true)), None, "the pod is terminating");
        assert!(rule.judge(&went_back(7, 1, false)).is_some());
        assert!(rule.judge(&went_back(9, 1, false)).is_some());
        assert_eq!(rule.judge(&went_back(9, 2, false)), None);
    }

    #[test]
    fn a_recreated_resource_may_have_a_new_cluster_id() {
        let mut rule = SingleClusterId::default();
        assert_eq!(rule.judge(&observation_with_cluster_id("a", 7)), None);
        assert_eq!(rule.judge(&observation_with_cluster_id("b", 8)), None);
    }
}
