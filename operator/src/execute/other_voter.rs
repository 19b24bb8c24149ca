//! Retries a rejected membership change on another voter, where etcd can accept it sooner.
//!
//! The member that receives the request accepts it only if its connections to the other voters (to a majority, in
//! recent releases) are five seconds old (`mayAddMember` in etcd's `server.go`). A new pod connects to its peers as soon
//! as it starts. Its peers can connect to it only once its DNS record exists, which takes about a second longer. So the
//! newest voter passes etcd's check before the leader does.
//!
//! The leader may also keep a healthy peer marked as inactive until the next new connection, if a request to the peer's
//! old address fails late. A third voter then decides, also about a removal.
//!
//! Invariant: a voter that the leader has no connection to is never asked. A scale-up thus still stops after a member
//! that cannot accept connections, which that member would not notice.

use std::time::Duration;

use jiff::Timestamp;
use tokio::time::timeout;

use super::{ActionDeferralReason, Executor};
use crate::{
    etcd::{EtcdCallError, VOTER_CONNECTED_BEFORE_ADD_PERIOD},
    observe::{MemberEndpoint, Membership, Observed, PodView, voters_inactive_at_leader},
    plan::Action,
};

/// How long to wait for the leader's metrics. A longer wait would cost more than the retry saves.
const LEADER_METRICS_TIMEOUT: Duration = Duration::from_millis(500);

impl Executor<'_> {
    /// Sends `action` to another voter if it adds or removes a member, and `first_result` is etcd's "unhealthy cluster".
    /// Otherwise returns `first_result`.
    pub(super) async fn retry_on_another_voter(
        &self,
        action: &Action,
        first_result: Result<(), ActionDeferralReason>,
        observed: &Observed,
    ) -> Result<(), ActionDeferralReason> {
        let is_addition = matches!(action, Action::AddLearner { .. });
        let was_rejected = (is_addition || matches!(action, Action::RemoveMember { .. }))
            && matches!(
                first_result,
                Err(ActionDeferralReason::Etcd(EtcdCallError::UnhealthyCluster))
            );
        let now = self.backend.clock.now();
        let newest = observed.newest_responding_voter().filter(|_| was_rejected);
        if !newest.is_some_and(|(pod, _)| can_have_old_connections(pod, now)) {
            return first_result;
        }
        let dial = self.backend.etcd.as_ref();
        let inactive = voters_inactive_at_leader(observed, dial, self.connections);
        let inactive = timeout(LEADER_METRICS_TIMEOUT, inactive).await.ok().flatten();
        let inactive = inactive.filter(|it| is_addition || !it.is_empty());
        let Some(pod) = inactive.and_then(|it| voter_to_retry_on(observed, &it)) else {
            return first_result;
        };
        match self.connections.connect(dial, MemberEndpoint::Pod(pod)).await {
            Ok(member) => self.send_action_to_member(&member, action).await,
            Err(_) => first_result,
        }
    }
}

/// A connection is no older than its process. Clock skew can only delay the addition until the leader accepts it.
fn can_have_old_connections(pod: &PodView, now: Timestamp) -> bool {
    pod.started
        .is_none_or(|started| now.duration_since(started) >= VOTER_CONNECTED_BEFORE_ADD_PERIOD)
}

/// Returns the pod of the newest voter, unless it is the leader, which was asked first. Returns `None` if any voter
/// is down or sees no leader, because the leader's rejection is then justified. If the leader lists some voters as
/// `inactive`, returns another follower.
fn voter_to_retry_on<'a>(observed: &'a Observed, inactive: &[u64]) -> Option<&'a PodView> {
    let Membership::Known { cluster_id, members } = &observed.membership else { return None };
    let voter_ids = || members.iter().filter(|member| !member.learner).map(|member| member.id);
    let (pod, report) = match inactive {
        [] => observed.newest_responding_voter()?,
        _ => observed
            .responding_voters()
            .into_iter()
            .rfind(|it| !inactive.contains(&it.1.member_id))?,
    };
    // With `hostNetwork`, a member of another etcd cluster may answer at the pod's address.
    let is_ours = report.cluster_id == *cluster_id && voter_ids().any(|id| id == report.member_id);
    let is_leader = observed.leader() == Some(report.member_id);
    let all_see_leader = voter_ids().all(|id| observed.does_member_with_id_see_leader(id));
    (is_ours && !is_leader && all_see_leader).then_some(pod)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::etcd::{Member, MemberStatusResponse};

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
        Observed { membership: Membership::Known { cluster_id: 0xc, members }, ..observed }
    }

    fn chosen(observed: &Observed) -> Option<&str> {
        voter_to_retry_on(observed, &[]).map(|pod| pod.uid.as_str())
    }

    #[test]
    fn the_newest_voter_is_chosen_unless_it_is_the_leader() {
        assert_eq!(chosen(&three_voters(1)), Some("demo-1"));
        assert_eq!(chosen(&three_voters(2)), Some("demo-2"));
        assert_eq!(chosen(&three_voters(0)), None);
    }

    #[test]
    fn a_pod_that_answers_as_an_unlisted_member_or_for_another_cluster_is_not_chosen() {
        for (member_id, cluster_id) in [(7, 0xc), (2, 0xd)] {
            let mut observed = three_voters(2);
            let started = Timestamp::from_second(2).ok();
            observed.pods.insert(3, PodView { started, ..PodView::default() });
            let example = MemberStatusResponse::example(member_id);
            let report = MemberStatusResponse { cluster_id, leader: Some(0), ..example };
            observed.reports.insert(3, Ok(report));
            assert_eq!(chosen(&observed), None, "member {member_id} of cluster {cluster_id}");
        }
    }

    #[test]
    fn a_third_voter_decides_if_the_leader_lists_one_as_inactive() {
        let observed = three_voters(2);
        let chosen =
            |inactive: &[u64]| voter_to_retry_on(&observed, inactive).map(|it| it.uid.as_str());
        assert_eq!(
            [chosen(&[2]), chosen(&[1]), chosen(&[1, 2])],
            [Some("demo-1"), Some("demo-2"), None]
        );
    }

    #[test]
    fn a_voter_is_asked_only_once_it_can_accept() {
        let pod = PodView { started: Some(Timestamp::UNIX_EPOCH), ..PodView::default() };
        let can_accept = |age| can_have_old_connections(&pod, Timestamp::constant(age, 0));
        assert_eq!([4, 5].map(can_accept), [false, true]);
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
