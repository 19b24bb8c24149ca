//! Invariant: at most one voter has been added but not yet started. Also, the cluster has no more learners than etcd
//! allows: one, or two since etcd 3.6.
//!
//! Source: Raft dissertation (Ongaro 2014), 4.1, single-server changes; etcd documentation on learners
//! (`max-learners`). Some etcd versions accept a second unstarted voter, so the operator cannot rely on etcd to refuse.

use chaos::{Observation, observation::MemberList};

use super::Invariant;

pub(crate) struct OneMembershipChangeAtATime;

impl Invariant for OneMembershipChangeAtATime {
    fn name(&self) -> &'static str {
        "one new voter at a time, learners within the limit"
    }

    fn source(&self) -> &'static str {
        "section 4.1 of the Raft dissertation and the page \"Learner\" in the etcd documentation"
    }

    fn judge(&mut self, observed: &Observation) -> Option<String> {
        let (_, list) = observed.newest_applied_index_and_member_list()?;
        let unstarted = list.members.iter().filter(|it| !it.learner && it.name.is_empty()).count();
        if unstarted > 1 {
            let members = describe_members(list);
            return Some(format!(
                "{unstarted} voters have not started yet, but at most 1 unstarted voter is \
                 allowed. Members: {members}"
            ));
        }
        let learners = list.members.iter().filter(|listed| listed.learner).count();
        let limit = learner_limit(observed, list);
        (learners > limit).then(|| {
            let members = describe_members(list);
            format!(
                "the membership has {learners} learners, but the limit is {limit}. Members: \
                 {members}"
            )
        })
    }
}

fn describe_members(list: &MemberList) -> String {
    let described = list.members.iter().map(|listed| {
        let role = if listed.learner { "learner" } else { "voter" };
        if listed.name.is_empty() {
            return format!("{:x} ({role}, not started)", listed.id);
        }
        format!("{:x} ({role} `{}`)", listed.id, listed.name)
    });
    described.collect::<Vec<_>>().join(", ")
}

/// Returns how many learners the cluster may have: normally 2, but 1 if any member runs etcd 3.5. Members that the
/// operator does not manage are also assumed to allow only 1.
fn learner_limit(observed: &Observation, list: &MemberList) -> usize {
    let old = observed.member_statuses().any(|member| member.version.starts_with("3.5."));
    let mut external = observed.external_pods.iter().filter_map(|pod| pod.member.as_ref());
    let has_external = external.any(|member| list.ids().contains(&member.id));
    if old || has_external { 1 } else { 2 }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos::example::{learner, observation_at, unstarted_voter, voter};

    #[test]
    fn two_voters_that_have_not_started_are_a_violation() {
        let list = [voter(1), voter(2), voter(3), unstarted_voter(4), unstarted_voter(5)];
        let observed = observation_at(1, 10, &list, &[1, 2, 3]);
        let evidence = OneMembershipChangeAtATime.judge(&observed).expect("a violation");
        assert!(evidence.contains("2 voters have not started yet"), "{evidence}");
    }

    #[test]
    fn a_second_learner_is_a_violation_before_3_6() {
        let list = [voter(1), learner(2), learner(3)];
        let mut two = observation_at(1, 10, &list, &[1]);
        assert!(OneMembershipChangeAtATime.judge(&two).is_some());
        two.pods[0].member.as_mut().expect("answers").version = "3.6.16".to_owned();
        assert_eq!(OneMembershipChangeAtATime.judge(&two), None);
    }
}
