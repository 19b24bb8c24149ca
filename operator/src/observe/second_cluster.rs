//! A first member that has begun its cluster a second time.
//!
//! Owns: how it is told from the real one. It has the IDs that it had, so its list would pass for the membership, and all
//! who have the data for leftovers.
//! Always holds: its list lacks voters, and something else speaks against it. A lone member that is real leads, and has
//! removed the others itself, or was recovered and says so in its name.
//! What speaks against it passes, as it takes writes and pods are restarted, so the status remembers what was found.
//! Deliberately does not know: one that is past its first term, or whose kubelet has not told of its restart, before anybody
//! has looked, while all others are silent; nothing tells that from a cluster that was made smaller.

use super::{Connections, Observed, PodView, look::report};
use crate::{
    backend::Dial,
    causes::chain,
    etcd::{CallFailed, Member, MemberClient, MemberReport, WANTS_LOGIN},
    identity::Identity,
};

/// The term in which the first member leads, until it ends or another one takes over.
const FIRST_TERM: u64 = 2;

/// Whether this pod of the first member may be the one in which it began. In a later one it went on with its data.
pub(crate) fn may_have_first_file(pod: &PodView, report: &MemberReport) -> bool {
    report.term <= FIRST_TERM || pod.restarts > 0
}

/// Asks a first member that is doubted for its list, before anybody is asked for the membership. One that is alone by it is
/// taken out of the picture at once, and so is one that was, and tells none.
pub(super) async fn ask(
    identity: &Identity,
    observed: &mut Observed,
    dial: &dyn Dial,
    connections: &Connections,
) -> Option<Vec<Member>> {
    let list = list_if_doubted(identity, observed, dial, connections).await;
    match &list {
        Some(Ok(list)) => observed.hear_first_member(identity, list),
        // It must not be believed when it is asked again a moment later.
        Some(Err(why)) if why != WANTS_LOGIN && observed.answer_of(0).is_some_and(leads) => {
            observed.pass_over_first_member(why.clone());
            observed.recall_first_member();
        }
        Some(Err(_)) | None => observed.recall_first_member(),
    }
    list?.ok()
}

async fn list_if_doubted(
    identity: &Identity,
    observed: &mut Observed,
    dial: &dyn Dial,
    connections: &Connections,
) -> Option<Result<Vec<Member>, String>> {
    let pod = observed.pods.get(&0).filter(|_| observed.doubts_first_member(identity))?;
    let follows = observed.answer_of(0).is_some_and(|it| it.leader.is_some() && !leads(it));
    let list = match connections.to(dial, pod).await {
        Ok(client) => list_of(&client, follows).await.map_err(|failed| chain(&failed)),
        Err(why) => Err(why),
    };
    // Under writes, a member that has answered later seems ahead of its leader. So that one has the last word.
    let speaks_against_it = !matches!(list.as_deref(), Ok([_, _, ..]));
    if speaks_against_it && observed.answer_of(0).is_some_and(leads) {
        match report(dial, connections, pod).await {
            Ok((again, _)) if leads(&again) => observed.reports.insert(0, Ok(again)),
            Ok(_) => return Some(Err("it has just ceased to lead".to_owned())),
            Err(why) => return Some(Err(why)),
        };
    }
    observed.doubts_first_member(identity).then_some(list)
}

/// From 3.6 on, a member does not hear the answer to a linearizable read from a leader that it does not list (`IsResponseMsg`
/// in raft's `util.go`). One that follows and lists nobody else needs none to be found out.
async fn list_of(member: &MemberClient, follows: bool) -> Result<Vec<Member>, CallFailed> {
    if follows
        && let Ok(alone) = member.own_list().await
        && alone.len() == 1
    {
        return Ok(alone);
    }
    member.membership().await
}

fn leads(report: &MemberReport) -> bool {
    report.leader == Some(report.member_id)
}

impl Observed {
    /// Whether the first member has to show a list with others in it to be believed.
    #[must_use]
    pub fn doubts_first_member(&self, identity: &Identity) -> bool {
        self.has_evidence_against_first_member(identity) || self.contradicts_first_member(identity)
    }

    /// Whether it leads although it has left, although another one is ahead of it, or for the first time again; or was
    /// found out before.
    fn has_evidence_against_first_member(&self, identity: &Identity) -> bool {
        let (Some(pod), Some(first)) = (self.pods.get(&0), self.answer_of(0)) else {
            return false;
        };
        let recorded = self.recorded(first.member_id);
        if recorded.is_some_and(|it| it.began_again) {
            return true;
        }
        // A new pod ends a wrong record. After a recovery that has left the member behind, none is wrong.
        let has_left = !self.status.members.is_empty()
            && recorded.is_none()
            && (may_have_first_file(pod, first) || pod.terminating || self.status.recoveries > 0);
        // A leader has every entry that anybody has applied (Raft, 5.4, Leader Completeness).
        let is_ahead = |other: &MemberReport| {
            other.applied_index > first.raft_index
                || other.leader.is_some() && other.term > first.term
        };
        // It has led to add another one, so with its data it would lead in a later term.
        let is_first_again = first.term <= FIRST_TERM && self.has_ended_among_others(pod);
        leads(first)
            && (has_left || is_first_again || self.fellows_of(first).any(is_ahead))
            && identity.has_begun_alone(first.member_id, first.cluster_id)
    }

    /// Whether it has restarted, and follows, or leads and is not followed. Beside a list of one that is no evidence: for
    /// a moment, it is the same when the last other member was removed.
    fn contradicts_first_member(&self, identity: &Identity) -> bool {
        let (Some(pod), Some(first)) = (self.pods.get(&0), self.answer_of(0)) else {
            return false;
        };
        let is_at_odds = if leads(first) {
            let mut voters = self.fellows_of(first).filter(|it| !it.learner);
            voters.any(|it| it.leader != first.leader) && self.has_ended_among_others(pod)
        } else {
            // The real leader finds it within a second, and takes its entries for its own.
            first.leader.is_some() && pod.restarts > 0
        };
        is_at_odds && identity.has_begun_alone(first.member_id, first.cluster_id)
    }

    /// What the other members of the status say, in pods that are to stay.
    fn fellows_of(&self, first: &MemberReport) -> impl Iterator<Item = &MemberReport> {
        let others = self.pods.range(1..).filter(|(_, pod)| !pod.terminating);
        let others = others.filter_map(|(ordinal, _)| self.answer_of(*ordinal));
        let cluster = first.cluster_id;
        others.filter(move |it| it.cluster_id == cluster && self.recorded(it.member_id).is_some())
    }

    /// Whether a container of the first member has ended after another member got its volume. A kubelet tells of that
    /// before it tells of the next one.
    fn has_ended_among_others(&self, pod: &PodView) -> bool {
        let ended = pod.last_exit.as_ref().and_then(|it| it.finished);
        let is_a_members =
            |uid: &String| self.status.members.iter().any(|it| it.volume.as_ref() == Some(uid));
        let mut claims = self.claims.range(1..).map(|(_, claim)| claim);
        claims.any(|it| it.created.is_some_and(|made| ended > Some(made)) && is_a_members(&it.uid))
    }

    /// Goes by what the status has of a first member that has told no list.
    pub fn recall_first_member(&mut self) {
        let found = self.status.members.iter().find(|it| it.began_again);
        self.second_cluster = found.and_then(|it| u64::from_str_radix(&it.id, 16).ok());
        if self.second_cluster.is_some_and(|id| self.report_of(id).is_some()) {
            self.disown_first_member();
        }
    }

    /// Takes in the list of a first member that is doubted.
    pub fn hear_first_member(&mut self, identity: &Identity, list: &[Member]) {
        let [alone] = list else { return };
        if identity.recovery_of_name(&alone.name).is_some() {
            return;
        }
        if self.has_evidence_against_first_member(identity) {
            self.disown_first_member();
        } else {
            let why = "it lists no other member, and is not the leader of all";
            self.pass_over_first_member(why.to_owned());
        }
    }

    /// Holds that list against the membership, which was read after it. A voter that the status has was added before both: a
    /// member that has not heard of him has other entries in that place of its log.
    pub fn compare_first_member(&mut self, list: &[Member]) {
        let members = self.membership.members().into_iter().flatten();
        let mut voters = members.filter(|it| !it.learner && self.recorded(it.id).is_some());
        if voters.any(|voter| list.iter().all(|listed| listed.id != voter.id)) {
            self.disown_first_member();
            // One that was passed over has no report any more.
            if let [alone] = list {
                self.second_cluster = Some(alone.id);
            }
        }
    }

    fn disown_first_member(&mut self) {
        if let Some(report) = self.answer_of(0) {
            self.second_cluster = Some(report.member_id);
            self.pass_over_first_member("it has begun an empty cluster of its own".to_owned());
        }
    }

    fn pass_over_first_member(&mut self, why: String) {
        self.reports.insert(0, Err(why));
        self.databases.remove(&0);
    }
}
