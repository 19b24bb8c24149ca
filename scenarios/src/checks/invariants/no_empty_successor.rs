//! Invariant: a cluster with data is never replaced by an empty cluster of the same name, unless the user asks for it.
//!
//! The user can ask in two ways: by deleting the old EtcdCluster, or by putting its UID in an annotation of the new
//! one. If a tool deletes the old EtcdCluster, that does not count as the user asking.
//!
//! Source: when the API server rejects an update, `kubectl apply --force` and GitOps tools delete and recreate the
//! object. If the recreated cluster starts empty, clients silently lose their writes.

use std::time::Duration;

use chaos::{Observation, observation::MemberStatus};
use operator::cluster::identity::START_EMPTY_ANNOTATION;

use super::Invariant;

#[derive(Default)]
pub(super) struct ClusterIsNotRecreatedEmpty {
    earlier: Option<LastClusterSeenServing>,
    /// The UID of the earlier cluster, once an annotation has named it. A later approval may overwrite that annotation.
    approved: Option<String>,
}

struct LastClusterSeenServing {
    uid: String,
    since: Duration,
    cluster: u64,
    /// The highest observed revision. It is 1 before anything is written.
    revision: i64,
}

impl Invariant for ClusterIsNotRecreatedEmpty {
    fn name(&self) -> &'static str {
        "no empty cluster takes the place of one with data"
    }

    fn source(&self) -> &'static str {
        "the operator's duty to keep the data when a tool such as `kubectl apply --force` deletes \
         and recreates the EtcdCluster"
    }

    fn judge(&mut self, observed: &Observation) -> Option<String> {
        let resource = observed.resource.as_ref()?;
        let earlier = self.earlier.as_ref().map(|it| &it.uid).filter(|it| **it != resource.uid);
        // After a namespace restore, the approval names the new cluster.
        let starts_empty = resource.annotations.get(START_EMPTY_ANNOTATION) == Some(&resource.uid);
        let is_named = |uid: &&String| resource.annotations.values().any(|it| it.contains(*uid));
        if let Some(uid) = earlier.filter(|uid| starts_empty || is_named(uid)) {
            self.approved = Some(uid.clone());
        }
        let newest = observed.member_statuses().max_by_key(|member| member.revision)?;
        let Some(earlier) = self.earlier.as_mut().filter(|it| it.uid == resource.uid) else {
            let (cluster, revision) = (newest.cluster, newest.revision);
            let uid = resource.uid.clone();
            let now = LastClusterSeenServing { uid, since: observed.at, cluster, revision };
            let before = self.earlier.replace(now)?;
            let is_requested = observed.deleted.is_some_and(|at| at >= before.since)
                || self.approved.take() == Some(before.uid.clone());
            return (!is_requested && before.has_data_that_replacement_lacks(newest)).then(|| {
                format!(
                    "the EtcdCluster was recreated, and the operator started it without the old \
                     data. The user had not approved that. The new cluster is at revision {}, but \
                     the old one had reached revision {}",
                    newest.revision, before.revision
                )
            });
        };
        earlier.cluster = newest.cluster;
        earlier.revision = earlier.revision.max(newest.revision);
        None
    }
}

impl LastClusterSeenServing {
    fn has_data_that_replacement_lacks(&self, replacement: &MemberStatus) -> bool {
        self.cluster != replacement.cluster && self.revision > replacement.revision
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos::example::{observation_at, voter};

    fn serving_observation(at: u64, uid: &str, revision: i64) -> Observation {
        let mut observed = observation_at(at, 10, &[voter(1)], &[1]);
        observed.resource.as_mut().expect("there").uid = uid.to_owned();
        let member = observed.pods[0].member.as_mut().expect("answers");
        member.cluster = uid.len() as u64;
        member.revision = revision;
        observed
    }

    fn violation_for_successor(successor: Observation) -> Option<String> {
        let mut rule = ClusterIsNotRecreatedEmpty::default();
        assert_eq!(rule.judge(&serving_observation(1, "a", 2)), None);
        assert_eq!(rule.judge(&serving_observation(5, "a", 90)), None);
        let evidence = rule.judge(&successor);
        assert_eq!(rule.judge(&successor), None, "it is reported once");
        evidence
    }

    #[test]
    fn unrequested_empty_successor_is_a_violation() {
        let evidence =
            violation_for_successor(serving_observation(9, "bb", 1)).expect("a violation");
        assert!(evidence.contains("had reached revision 90"), "{evidence}");
    }

    #[test]
    fn user_may_request_an_empty_successor() {
        let mut deleted = serving_observation(9, "bb", 1);
        deleted.deleted = Some(Duration::from_secs(7));
        assert_eq!(violation_for_successor(deleted), None);
        let mut approved = serving_observation(9, "bb", 1);
        let resource = approved.resource.as_mut().expect("there");
        resource.annotations.insert("etcd.etcd.io/replaces".to_owned(), "a".to_owned());
        assert_eq!(violation_for_successor(approved), None);
    }

    #[test]
    fn successor_that_keeps_the_data_is_allowed() {
        assert_eq!(violation_for_successor(serving_observation(9, "bb", 90)), None);
    }

    #[test]
    fn deletion_of_an_older_cluster_is_not_a_request() {
        let mut long_ago = serving_observation(9, "bb", 1);
        long_ago.deleted = Some(Duration::ZERO);
        assert!(violation_for_successor(long_ago).is_some());
    }
}
