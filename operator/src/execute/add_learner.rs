//! Retries a rejected member addition on the newest voter, where etcd can accept it sooner.
//!
//! The member that receives the request accepts it only if its connections to the other voters (to a majority, in
//! recent releases) are five seconds old (`mayAddMember` in etcd's `server.go`). A new pod connects to its peers as soon
//! as it starts. Its peers can connect to it only once its DNS record exists, which takes about a second longer. So the
//! newest voter passes etcd's check before the leader does.
//!
//! Invariant: the operator retries only if the leader is connected to every voter. The leader's rejection thus still
//! stops a scale-up after a member that cannot accept connections, which the newest voter would not notice.

use super::{ActionDeferralReason, Executor};
use crate::{
    etcd::EtcdCallError,
    observe::{MemberEndpoint, Observed, PodView, is_leader_connected_to_all_voters},
    plan::Action,
};

impl Executor<'_> {
    /// Sends `action` to the newest voter if it adds a learner and `first_result` is etcd's "unhealthy cluster".
    /// Otherwise returns `first_result`.
    pub(super) async fn retry_add_on_newest_voter(
        &self,
        action: &Action,
        first_result: Result<(), ActionDeferralReason>,
        observed: &Observed,
    ) -> Result<(), ActionDeferralReason> {
        let was_rejected = matches!(action, Action::AddLearner { .. })
            && matches!(
                first_result,
                Err(ActionDeferralReason::Etcd(EtcdCallError::UnhealthyCluster))
            );
        let Some(pod) = voter_to_retry_on(observed).filter(|_| was_rejected) else {
            return first_result;
        };
        let dial = self.backend.etcd.as_ref();
        if !is_leader_connected_to_all_voters(observed, dial, self.connections).await {
            return first_result;
        }
        match self.connections.connect(dial, MemberEndpoint::Pod(pod)).await {
            Ok(member) => self.send_action_to_member(&member, action).await,
            Err(_) => first_result,
        }
    }
}

/// Returns the pod of the newest voter, unless it is the leader, which was asked first. Returns `None` if any voter
/// is down or sees no leader, because the leader's rejection is then justified.
fn voter_to_retry_on(observed: &Observed) -> Option<&PodView> {
    let mut voters = observed.membership.members()?.iter().filter(|member| !member.learner);
    let (pod, report) = observed.newest_responding_voter()?;
    let is_leader = observed.leader() == Some(report.member_id);
    (!is_leader && voters.all(|voter| observed.does_member_with_id_see_leader(voter.id)))
        .then_some(pod)
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::*;
    use crate::{
        etcd::{Member, MemberStatusResponse},
        observe::Membership,
    };

    /// Returns three voters whose IDs are their ordinals. Member 0 leads, and member `newest` started last.
    fn three_voters(newest: u32) -> Observed {
        let mut observed = Observed::default();
        let mut members = Vec::new();
        for ordinal in 0..3 {
            let (id, name) = (u64::from(ordinal), format!("demo-{ordinal}"));
            let started = Timestamp::from_second(i64::from(ordinal == newest)).ok();
            let pod = PodView { uid: name.clone(), started, ..PodView::default() };
            observed.pods.insert(ordinal, pod);
            let report =
                MemberStatusResponse { leader: Some(0), ..MemberStatusResponse::example(id) };
            observed.reports.insert(ordinal, Ok(report));
            let (peer_urls, client_urls) = (Vec::new(), Vec::new());
            members.push(Member { id, name, peer_urls, client_urls, learner: false });
        }
        Observed { membership: Membership::Known { cluster_id: 1, members }, ..observed }
    }

    fn chosen(observed: &Observed) -> Option<&str> {
        voter_to_retry_on(observed).map(|pod| pod.uid.as_str())
    }

    #[test]
    fn the_newest_voter_is_chosen_unless_it_is_the_leader() {
        assert_eq!(chosen(&three_voters(1)), Some("demo-1"));
        assert_eq!(chosen(&three_voters(2)), Some("demo-2"));
        assert_eq!(chosen(&three_voters(0)), None);
    }

    #[test]
    fn no_voter_is_chosen_while_another_is_down_or_sees_no_leader() {
        let mut observed = three_voters(2);
        observed.reports.remove(&1);
        assert_eq!(chosen(&observed), None);
        let leaderless = MemberStatusResponse { leader: None, ..MemberStatusResponse::example(1) };
        observed.reports.insert(1, Ok(leaderless));
        assert_eq!(chosen(&observed), None);
    }
}
