//! An independent second look at a finished plan.
//!
//! Owns: the rules that no plan may break, stated anew and not shared with the planner.
//! Always holds: it is asked before every plan is carried out, and in tests; a plan that fails here
//! is a bug.

use std::collections::BTreeSet;

use super::{Action, Damage, Plan, Removal, Restart};
use crate::{
    desired::Listeners,
    etcd::Member,
    observe::{First, Membership, Observed},
    validate::Desired,
};

/// A rule that a plan broke.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Finding {
    /// Acts on a membership that nobody vouched for.
    #[error("{0} is planned while the membership is unknown")]
    Blind(String),
    /// Removes a voter although too few would answer.
    #[error("removing {id:x} leaves {left} answering of {voters} voters")]
    Quorum {
        /// Who was to go.
        id: u64,
        /// Voters that answer afterwards.
        left: usize,
        /// Voters afterwards.
        voters: usize,
    },
    /// Takes a pod away from a member.
    #[error("{replicas} pods leave a member with ordinal {ordinal} without one")]
    PodsBelowMembers {
        /// Planned pods.
        replicas: u32,
        /// The member that loses its pod.
        ordinal: u32,
    },
    /// Writes `new` for a cluster that has an ID.
    #[error("initial-cluster-state: new is planned for a cluster that has an ID")]
    SecondBirth,
    /// Restarts a voter that answers although another does not.
    #[error("restarting member {ordinal}, which answers, while {silent:x} does not")]
    RestartBesideSick {
        /// Whose pod was to go.
        ordinal: u32,
        /// A voter that does not answer.
        silent: u64,
    },
    /// Restarts a healthy voter for the spec's sake while a learner is on its way.
    #[error("restarting member {0} for an edit while a learner is there")]
    RestartBesideLearner(u32),
    /// Restarts a healthy leader for the spec's sake although another voter could lead.
    #[error("restarting member {0} for an edit, which leads")]
    LeaderRestarted(u32),
    /// Restarts a pod other than the one that was seen.
    #[error("the pod of member {0} that is to be restarted is not the one that was seen")]
    UnseenPod(u32),
    /// Promotes a learner although too few would answer.
    #[error("promoting {id:x} leaves {left} answering of {voters} voters")]
    Promotion {
        /// Who was to vote.
        id: u64,
        /// Voters that answer afterwards.
        left: usize,
        /// Voters afterwards.
        voters: usize,
    },
    /// Removes a member for lost data although it answers and nothing speaks against its data.
    #[error("member {0:x} is to be removed for lost data, but it answers and has its volume")]
    Unproven(u64),
    /// Removes a member that answers before another has its data.
    #[error(
        "removing {id:x}, which answers, leaves {left} copies of the data where {wanted} are wanted"
    )]
    Copies {
        /// Who was to go.
        id: u64,
        /// Voters that answer afterwards.
        left: u32,
        /// Members that the user wants.
        wanted: u32,
    },
    /// Ends a pod whose volume, with a member's data on it, goes with it.
    #[error("the pod of member {0} is to be ended, and its volume claim is being deleted")]
    DataGoesWithPod(u32),
    /// Would start a second cluster beside one that works, or several, or one nobody asked for.
    #[error("force-new-cluster is planned {0}")]
    Forced(&'static str),
    /// Changes the membership while a member runs that was started with `force-new-cluster`.
    #[error("{0} is planned while a member runs with force-new-cluster")]
    BesideForced(String),
    /// Sends the others to a port where nobody listens.
    #[error("the others are to reach member {0} where its pod does not listen")]
    NoListener(u32),
    /// Removes a member that somebody else runs, and nobody has asked for that.
    #[error("member {0:x}, which somebody else runs, is to be removed without the user's word")]
    NotDismissed(u64),
    /// Takes the majority from those who were there before, and nobody has asked for that.
    #[error("promoting {0:x} would keep those who were there before from going on alone")]
    TakesTheMajority(u64),
    /// Deletes the volume of somebody who is still a member.
    #[error("the volume of member {0} is planned to be deleted")]
    MembersVolume(u32),
}

/// Every rule that the plan breaks.
#[must_use]
pub fn audit(desired: &Desired, observed: &Observed, plan: &Plan) -> Vec<Finding> {
    let mut findings = Vec::new();
    let bootstrapped = observed.status.cluster_id.is_some()
        || matches!(observed.membership, Membership::Known { .. });
    let writes_new = plan
        .config
        .iter()
        .flat_map(|files| files.values())
        .any(|file| file.contains("initial-cluster-state: new"));
    if bootstrapped && writes_new {
        findings.push(Finding::SecondBirth);
    }
    findings.extend(forced(desired, observed, plan));
    findings.extend(data_goes(desired, observed, plan));
    match observed.membership.members() {
        None => {
            // With it, all others are members of before.
            let forcing = [Restart::ForceNewCluster, Restart::EarlierMember];
            match &plan.action {
                Some(Action::RestartPod { why, .. })
                    if forcing.contains(why) && forces(observed) => {}
                Some(action) if is_harmless(observed, action) => {}
                Some(action) if lets_a_member_in(desired, observed, action) => {}
                Some(action) => findings.push(Finding::Blind(action.to_string())),
                None => {}
            }
        }
        Some(members) => {
            let ordinals: BTreeSet<u32> = members
                .iter()
                .flat_map(|m| m.peer_urls.iter())
                .filter_map(|url| desired.identity.ordinal_of_url(url))
                .collect();
            findings.extend(pods(desired, observed, plan, &ordinals));
            findings.extend(volume(plan, &ordinals));
            findings.extend(listener(observed, plan));
            findings.extend(removal(observed, plan));
            findings.extend(restart(desired, observed, plan));
            findings.extend(rollout(observed, members, plan));
            findings.extend(promotion(observed, plan));
            findings.extend(beside_others(desired, observed, members, plan));
            findings.extend(unproven(observed, plan));
            findings.extend(copies(desired, observed, plan));
            findings.extend(beside_forced(desired, observed, members, plan));
        }
    }
    findings
}

/// Does not touch the membership, nor a pod that runs and is ready.
fn is_harmless(observed: &Observed, action: &Action) -> bool {
    match action {
        Action::GrowVolume { .. } | Action::WakeKubelet { .. } | Action::KeepVolume { .. } => true,
        Action::RestartPod { ordinal, .. } | Action::UpdateImage { ordinal, .. } => {
            let pod = observed.pods.get(ordinal);
            pod.is_some_and(|pod| !(pod.running && pod.ready))
        }
        _ => false,
    }
}

/// Restarts a member that lets nobody in, while all others are ready or have come back from that.
fn lets_a_member_in(desired: &Desired, observed: &Observed, action: &Action) -> bool {
    let Action::RestartPod { ordinal, why: Restart::Locked, .. } = action else {
        return false;
    };
    let useless = observed.certificates.iter().flat_map(|it| &it.useless);
    let accepted = observed.pods.get(ordinal).and_then(|pod| pod.accepted.as_ref());
    let is_locked = accepted.is_some_and(|accepted| useless.into_iter().any(|it| it == accepted));
    let mut others = observed.pods.iter().filter(|(other, _)| *other != ordinal);
    is_locked && others.all(|(_, pod)| pod.ready || pod.accepted == desired.accepted)
}

fn pods(
    desired: &Desired,
    observed: &Observed,
    plan: &Plan,
    ordinals: &BTreeSet<u32>,
) -> Option<Finding> {
    let replicas = plan.replicas.filter(|_| desired.size > 0)?;
    if replicas == 0 && makes_room(observed) {
        return None;
    }
    let ordinal = *ordinals.iter().find(|ordinal| **ordinal >= replicas)?;
    Some(Finding::PodsBelowMembers { replicas, ordinal })
}

/// Whether the user wants another cluster in place of this one, and it is backed up.
fn makes_room(observed: &Observed) -> bool {
    let view = observed.restore.as_ref();
    view.is_some_and(|view| {
        let replaces = view.source.as_ref().ok().and_then(|it| it.replaces.as_ref());
        replaces.is_some()
            && replaces == observed.status.cluster_id.as_ref()
            && view.first == First::Done
    })
}

/// Judged by the pods that run; one that is made anew listens at both.
fn listener(observed: &Observed, plan: &Plan) -> Option<Finding> {
    let Some(Action::UpdatePeerUrl { ordinal, secure, .. }) = plan.action else {
        return None;
    };
    let pod = observed.pods.get(&ordinal).filter(|pod| pod.running)?;
    let deaf = match pod.peers {
        Listeners::Plain => secure,
        Listeners::Both => false,
        Listeners::Secure => !secure,
    };
    deaf.then_some(Finding::NoListener(ordinal))
}

fn volume(plan: &Plan, ordinals: &BTreeSet<u32>) -> Option<Finding> {
    match plan.action {
        Some(Action::DeleteClaim { ordinal, .. }) if ordinals.contains(&ordinal) => {
            Some(Finding::MembersVolume(ordinal))
        }
        _ => None,
    }
}

fn promotion(observed: &Observed, plan: &Plan) -> Option<Finding> {
    let Some(Action::Promote { id, .. }) = plan.action else {
        return None;
    };
    let members = observed.membership.members()?;
    let after = members.iter().filter(|m| !m.learner || m.id == id);
    let (mut voters, mut left) = (0, 0);
    for member in after {
        voters += 1;
        left += usize::from(
            observed.report_of(member.id).is_some_and(|report| report.leader.is_some()),
        );
    }
    (2 * left <= voters).then_some(Finding::Promotion { id, left, voters })
}

/// What is theirs is left to those who run other members, until the user says something else.
fn beside_others(
    desired: &Desired,
    observed: &Observed,
    members: &[Member],
    plan: &Plan,
) -> Option<Finding> {
    let dismissed = &observed.others.dismissed;
    match plan.action {
        Some(Action::RemoveOther { id, .. }) => {
            (!dismissed.contains(&id)).then_some(Finding::NotDismissed(id))
        }
        Some(Action::Promote { id, .. }) if observed.status.guest => {
            let voters = members.iter().filter(|it| !it.learner);
            let ours = |it: &Member| desired.identity.ordinal_of_member(&it.peer_urls).is_some();
            let all = voters.clone().count() + 1;
            let others = voters.filter(|it| !ours(it)).count();
            let mut theirs = members.iter().filter(|it| !ours(it));
            let is_told = theirs.all(|it| dismissed.contains(&it.id));
            (others > 0 && !is_told && 2 * others <= all).then_some(Finding::TakesTheMajority(id))
        }
        _ => None,
    }
}

const FORCE: &str = "force-new-cluster: true";

fn forces(observed: &Observed) -> bool {
    let files = observed.config.iter().flat_map(|files| files.values());
    files.into_iter().any(|file| file.contains(FORCE))
}

fn forced(desired: &Desired, observed: &Observed, plan: &Plan) -> Option<Finding> {
    let files = plan.config.as_ref()?;
    if !files.values().any(|file| file.contains(FORCE)) {
        return None;
    }
    let voters = observed.status.members.iter().filter(|m| !m.learner);
    let (mut all, mut lead) = (0, 0);
    for voter in voters {
        all += 1;
        let id = u64::from_str_radix(&voter.id, 16).unwrap_or(0);
        lead += usize::from(observed.report_of(id).is_some_and(|report| report.leader.is_some()));
    }
    let next = observed.status.recoveries + observed.status.unused_approvals + 1;
    let word = observed.status.cluster_id.as_ref().map(|id| format!("{id}/{next}"));
    if observed.membership.members().is_some() {
        Some(Finding::Forced("while a majority answers"))
    } else if !forces(observed) && 2 * lead > all {
        Some(Finding::Forced("while most members see a leader"))
    } else if files.len() != 1 {
        Some(Finding::Forced("for several members at once"))
    } else if !forces(observed) && (word.is_none() || desired.recovery_token != word) {
        Some(Finding::Forced("without the user's word"))
    } else {
        None
    }
}

fn unproven(observed: &Observed, plan: &Plan) -> Option<Finding> {
    let Some(Action::RemoveMember { ordinal, id, why: Removal::DataLost(_) }) = plan.action else {
        return None;
    };
    observed.report_of(id)?;
    (!observed.corruption.is_of(id) && has_its_volume(observed, ordinal, id))
        .then_some(Finding::Unproven(id))
}

fn has_its_volume(observed: &Observed, ordinal: u32, id: u64) -> bool {
    let mut records = observed.status.members.iter();
    let record = records.find(|it| u64::from_str_radix(&it.id, 16) == Ok(id));
    let known = record.and_then(|it| it.volume.as_ref());
    let claim = observed.claims.get(&ordinal).filter(|claim| claim.has_volume());
    claim.is_some_and(|claim| !claim.terminating && known.is_none_or(|known| claim.uid == *known))
}

/// Who is replaced although it serves gives its data on first. Fewer may be left only on the user's wish.
fn copies(desired: &Desired, observed: &Observed, plan: &Plan) -> Option<Finding> {
    let Some(Action::RemoveMember { id, why: Removal::DataLost(Damage::VolumeGoing), .. }) =
        plan.action
    else {
        return None;
    };
    observed.report_of(id).filter(|leaving| !leaving.learner)?;
    let members = observed.membership.members()?.iter();
    let voters = members.filter(|member| !member.learner && member.id != id);
    let left = voters.filter(|member| observed.report_of(member.id).is_some());
    let left = u32::try_from(left.count()).unwrap_or(u32::MAX);
    let wanted = desired.size;
    (left < wanted).then_some(Finding::Copies { id, left, wanted })
}

/// A claim that was deleted stays until the last pod that uses it has gone. One that never ran never
/// will: no node is given to a pod whose claim is going.
fn data_goes(desired: &Desired, observed: &Observed, plan: &Plan) -> Option<Finding> {
    let stops = plan.replicas == Some(0) && desired.size == 0;
    let there = observed.pods.iter().filter(|(_, pod)| !pod.terminating);
    let stopped = there.map(|(ordinal, _)| *ordinal).filter(|_| stops);
    let restarted = match plan.action {
        Some(Action::RestartPod { ordinal, .. }) => Some(ordinal),
        _ => None,
    };
    let mut ended = stopped.chain(restarted);
    ended.find_map(|ordinal| data_goes_with(desired, observed, ordinal))
}

fn data_goes_with(desired: &Desired, observed: &Observed, ordinal: u32) -> Option<Finding> {
    let claim = observed.claims.get(&ordinal).filter(|it| it.terminating)?;
    let pod = observed.pods.get(&ordinal)?;
    if !pod.running && pod.last_exit.is_none() {
        return None;
    }
    let name = desired.identity.member(ordinal);
    let members = observed.membership.members();
    let is_member = |id: &str| {
        let id = u64::from_str_radix(id, 16).ok();
        members.is_none_or(|members| members.iter().any(|it| Some(it.id) == id))
    };
    let mut records = observed.status.members.iter();
    let has_data = records
        .any(|it| it.name == name && it.volume.as_ref() == Some(&claim.uid) && is_member(&it.id));
    has_data.then_some(Finding::DataGoesWithPod(ordinal))
}

/// A member whose PVC was deleted cannot be restarted without the flag, so another one has to replace it.
fn beside_forced(
    desired: &Desired,
    observed: &Observed,
    members: &[Member],
    plan: &Plan,
) -> Option<Finding> {
    let runs = members.iter().any(|member| {
        let ordinal = desired.identity.ordinal_of_member(&member.peer_urls);
        member.name.contains(".recovery-")
            && ordinal.is_none_or(|it| has_its_volume(observed, it, member.id))
    });
    let action = plan.action.as_ref().filter(|_| runs)?;
    let harmless = matches!(
        action,
        Action::KeepVolume { .. }
            | Action::GrowVolume { .. }
            | Action::RestartPod { why: Restart::RecoveryOver, .. }
    );
    (!harmless).then(|| Finding::BesideForced(action.to_string()))
}

fn restart(desired: &Desired, observed: &Observed, plan: &Plan) -> Option<Finding> {
    let Some(Action::RestartPod { ordinal, uid, .. }) = &plan.action else {
        return None;
    };
    if observed.pods.get(ordinal).map(|pod| &pod.uid) != Some(uid) {
        return Some(Finding::UnseenPod(*ordinal));
    }
    let action = plan.action.as_ref();
    if action.is_some_and(|action| lets_a_member_in(desired, observed, action)) {
        return None;
    }
    let answers = |id| observed.report_of(id).is_some_and(|report| report.leader.is_some());
    let own =
        |member: &Member| desired.identity.ordinal_of_member(&member.peer_urls) == Some(*ordinal);
    let voters = observed.membership.members()?.iter();
    let (own, others): (Vec<_>, Vec<_>) =
        voters.filter(|member| !member.learner).partition(|member| own(member));
    let sound = own.iter().any(|member| answers(member.id));
    let silent = others.iter().find(|member| !answers(member.id))?.id;
    sound.then_some(Finding::RestartBesideSick { ordinal: *ordinal, silent })
}

/// An edit of the spec costs neither an election nor a learner that has come halfway.
fn rollout(observed: &Observed, members: &[Member], plan: &Plan) -> Option<Finding> {
    let Some(Action::RestartPod { ordinal, why: Restart::Outdated | Restart::Requested, .. }) =
        plan.action
    else {
        return None;
    };
    let report = observed.answer_of(ordinal)?;
    let serves = observed.pods.get(&ordinal).is_some_and(|pod| pod.ready);
    let sound = report.leader.is_some() && report.errors.is_empty();
    if !(serves && sound) || report.learner {
        return None;
    }
    let learner = members.iter().any(|member| member.learner);
    let voters = members.iter().filter(|member| !member.learner).count();
    if learner {
        Some(Finding::RestartBesideLearner(ordinal))
    } else if voters > 1 && observed.leader() == Some(report.member_id) {
        Some(Finding::LeaderRestarted(ordinal))
    } else {
        None
    }
}

fn removal(observed: &Observed, plan: &Plan) -> Option<Finding> {
    let (Some(Action::RemoveMember { id, .. }) | Some(Action::RemoveOther { id, .. })) =
        plan.action
    else {
        return None;
    };
    let members = observed.membership.members()?;
    let removed_votes = members.iter().any(|member| member.id == id && !member.learner);
    let rest = members.iter().filter(|member| !member.learner && member.id != id);
    let (mut voters, mut left) = (0, 0);
    for member in rest {
        voters += 1;
        left += usize::from(observed.report_of(member.id).is_some_and(|r| r.leader.is_some()));
    }
    (removed_votes && 2 * left <= voters).then_some(Finding::Quorum { id, left, voters })
}
