//! Handles requests that must wait for a leader, a Raft commit or a read index. Timeouts and forwarding to the leader
//! work as in etcd.
//!
//! Invariants: a request has a server-side timeout only if it has one in etcd. Membership changes have none.

use std::{sync::Arc, time::Duration};

use etcd_client::proto::PbAlarmRequest;
use tokio::time::{Instant, sleep, timeout_at};

use super::Server;
use crate::{
    auth::AuthInfo,
    command::Op,
    failure::Failure,
    member::{Member, ResponseReceiver},
    membership::Change,
    peers::protocol::{PeerOperation, PeerResponse},
    state::Applied,
};

const FORWARD_RETRY_DELAY: Duration = Duration::from_millis(50);

/// Bytes by which a request grows when it becomes a Raft entry: a request ID and two length prefixes.
const RAFT_ENTRY_OVERHEAD_BYTES: usize = 17;

impl Server {
    /// Checks that `request` fits within `--max-request-bytes` once it is wrapped in a Raft entry.
    pub(crate) fn check_request_size(&self, request: &impl prost::Message) -> Result<(), Failure> {
        let limit = self.with_member(|member| member.config().max_request_bytes);
        let fits = request.encoded_len() + RAFT_ENTRY_OVERHEAD_BYTES <= limit;
        if fits { Ok(()) } else { Err(Failure::RequestTooLarge) }
    }

    /// Proposes `op` through Raft on behalf of etcd itself, and waits for the result.
    pub(crate) async fn replicate(self: &Arc<Self>, op: Op) -> Result<Applied, Failure> {
        self.propose_as_caller_and_wait(None, op).await
    }

    pub(crate) async fn raise_alarm(self: &Arc<Self>, id: u64, alarm: i32) -> Result<(), Failure> {
        let request = PbAlarmRequest { action: 1, member_id: id, alarm };
        self.replicate(Op::Alarm(request)).await.map(drop)
    }

    /// Proposes `op` through Raft and waits for the result. `caller`'s permissions are checked when `op` is applied.
    pub(crate) async fn propose_as_caller_and_wait(
        self: &Arc<Self>,
        caller: Option<AuthInfo>,
        op: Op,
    ) -> Result<Applied, Failure> {
        let deadline = self.request_deadline();
        let started = self.process.now();
        // Without a leader, etcd's Raft accepts no proposals, so a timeout is a context deadline error. After the
        // proposal is accepted, it is a request timeout.
        let proposal = self.await_leader_and_propose(|member| {
            member.propose_on_behalf_of_user(op.clone(), caller.clone())
        });
        let answer =
            timeout_at(deadline, proposal).await.map_err(|_| Failure::DeadlineExceeded)??;
        let applied = async {
            let answer = answer.await;
            self.wait_for_defrag().await;
            answer
        };
        match timeout_at(deadline, applied).await {
            Ok(answer) => answer.unwrap_or(Err(Failure::Stopped)),
            Err(_) => Err(self.with_member(|member| member.timeout_error(started))),
        }
    }

    /// Replicates a membership change, without a timeout.
    pub(crate) async fn change_membership(
        self: &Arc<Self>,
        change: Change,
    ) -> Result<Applied, Failure> {
        let answer = self.await_leader_and_propose(|member| member.propose_change(&change)).await?;
        answer.await.unwrap_or(Err(Failure::Stopped))
    }

    async fn await_leader_and_propose(
        self: &Arc<Self>,
        propose: impl Fn(&mut Member) -> Option<ResponseReceiver<Applied>>,
    ) -> Result<ResponseReceiver<Applied>, Failure> {
        let mut leader = self.leader.subscribe();
        loop {
            leader.mark_unchanged();
            let proposed = self.with_member_mut(|member, _| (propose(member), member.leader()));
            match proposed {
                (Some(answer), _) => return Ok(answer),
                (None, 0) => {
                    // The sender lives as long as this server.
                    let _ = leader.changed().await;
                }
                (None, _) => return Err(Failure::ProposalDropped),
            }
        }
    }

    /// Whether [`Self::wait_for_read_index`] would succeed immediately.
    pub(crate) fn can_serve_linearizable_read_now(&self) -> bool {
        let now = self.process.now();
        self.with_member(|member| member.can_serve_linearizable_read_now(now))
    }

    /// Waits until this member has applied every write committed before the call, as a linearizable read requires.
    pub(crate) async fn wait_for_read_index(self: &Arc<Self>) -> Result<(), Failure> {
        let answer = self.with_member_mut(Member::read);
        match timeout_at(self.request_deadline(), answer).await {
            Ok(answer) => answer.unwrap_or(Err(Failure::Stopped))?,
            Err(_) => return Err(Failure::TimedOut),
        }
        self.wait_for_defrag().await;
        Ok(())
    }

    /// Promotes a learner, forwarding the request to the leader if necessary.
    pub(crate) async fn promote_learner(self: &Arc<Self>, id: u64) -> Result<Applied, Failure> {
        match self.promote_learner_without_forwarding(id).await {
            Err(Failure::NotLeader) => {}
            decided => return decided,
        }
        self.forward_to_leader(PeerOperation::Promote(id), |response| match response {
            PeerResponse::Members(members) => Some(Ok(Applied::Members(members))),
            PeerResponse::Refused(
                failure @ (Failure::LearnerNotReady
                | Failure::MemberNotFound
                | Failure::NotALearner),
            ) => Some(Err(failure)),
            _ => None,
        })
        .await
    }

    /// Promotes a learner. Fails unless this member is the leader.
    pub(crate) async fn promote_learner_without_forwarding(
        self: &Arc<Self>,
        id: u64,
    ) -> Result<Applied, Failure> {
        self.with_member(|member| member.check_can_promote(id))?;
        self.change_membership(Change::Promote(id)).await
    }

    /// Renews a lease, forwarding the request to the leader if necessary. Returns the TTL in seconds.
    pub(crate) async fn renew_lease(self: &Arc<Self>, id: i64) -> Result<i64, Failure> {
        match self.with_member_mut(|member, now| member.renew_lease(id, now)) {
            Err(Failure::NotLeader) => {}
            decided => return decided,
        }
        self.forward_to_leader(PeerOperation::RenewLease(id), |response| match response {
            PeerResponse::Seconds(seconds) => Some(Ok(seconds)),
            PeerResponse::Refused(failure @ Failure::LeaseNotFound) => Some(Err(failure)),
            _ => None,
        })
        .await
    }

    /// Returns a lease's remaining and granted TTL in seconds, as reported by the leader.
    pub(crate) async fn lease_ttls(
        self: &Arc<Self>,
        id: i64,
    ) -> Result<Option<(i64, i64)>, Failure> {
        if self.with_member(Member::is_leader) {
            return Ok(self.with_member_mut(|member, now| member.lease_ttls(id, now)));
        }
        self.forward_to_leader(PeerOperation::LeaseTtl(id), |response| match response {
            PeerResponse::LeaseTtl(left) => Some(Ok(left)),
            _ => None,
        })
        .await
    }

    /// Transfers leadership to voter `to` and waits for the transfer, without a timeout.
    pub(crate) async fn move_leader(self: &Arc<Self>, to: u64) -> Result<(), Failure> {
        let (is_voter, interval) = self.with_member(|member| {
            let members = &member.state().members;
            let is_voter = members.get(to).is_some_and(|found| !found.is_learner);
            (is_voter, member.config().heartbeat)
        });
        if !is_voter {
            return Err(Failure::BadTransferee);
        }
        self.with_member_mut(|member, now| member.transfer_leadership(to, now));
        let mut leader = self.leader.subscribe();
        while self.with_member(Member::leader) != to {
            // etcd polls once per tick. Here a change is noticed immediately, which is close to etcd in practice.
            let _ = tokio::time::timeout(interval, leader.changed()).await;
        }
        Ok(())
    }

    fn request_deadline(&self) -> Instant {
        Instant::now() + self.with_member(|member| member.config().request_timeout())
    }

    /// Sends a request to the leader, and retries until it gets a usable response or times out. `parse_response`
    /// converts a response to the result, or returns `None` to retry.
    async fn forward_to_leader<T>(
        &self,
        operation: PeerOperation,
        parse_response: fn(PeerResponse) -> Option<Result<T, Failure>>,
    ) -> Result<T, Failure> {
        let deadline = self.request_deadline();
        loop {
            let leader = self.wait_for_leader(deadline).await?;
            let response = timeout_at(deadline, self.peers.send_request(leader, operation)).await;
            if let Some(result) = response.map_err(|_| Failure::TimedOut)?.and_then(parse_response)
            {
                return result;
            }
            let pause = timeout_at(deadline, sleep(FORWARD_RETRY_DELAY));
            pause.await.map_err(|_| Failure::TimedOut)?;
        }
    }

    /// Waits until the leader is known and is in the member list, and returns its ID.
    async fn wait_for_leader(&self, deadline: Instant) -> Result<u64, Failure> {
        let election = self.with_member(|member| member.config().election);
        loop {
            let leader = self.with_member(|member| {
                Some(member.leader()).filter(|id| member.state().members.get(*id).is_some())
            });
            if let Some(leader) = leader {
                return Ok(leader);
            }
            timeout_at(deadline, sleep(election)).await.map_err(|_| Failure::NoLeader)?;
        }
    }
}
