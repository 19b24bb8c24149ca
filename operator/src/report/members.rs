//! Computes `status.members`: each member's identity, health and last contact.
//!
//! Invariants: constantly changing values are rounded, so that a healthy cluster causes no status writes. Values that
//! only the member can report are kept while it is unreachable.

use std::collections::BTreeMap;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::{has_member_stopped, truncate_to_seconds};
use crate::{
    api::{MemberRole, MemberStatus},
    cluster::identity::ClusterIdentity,
    etcd::Member,
    observe::{ClaimView, Membership, Observed, PodView},
    plan::{InitialCluster, QuorumSafetyChecker, detect_split_brain},
    validate::Desired,
};

/// Returns the status of each member. A member for which [`has_member_stopped`] is true is reported as unhealthy, even
/// if it still responds. A background task marks stopped members by the same rule. If the rules differed, that task and
/// the reconcile would keep overwriting each other's status updates.
pub(super) fn compute_member_statuses(
    desired: &Desired,
    observed: &Observed,
    gate: &QuorumSafetyChecker,
    now: Timestamp,
) -> Vec<MemberStatus> {
    let mut members = observed_member_statuses(desired, observed, gate, now);
    for member in &mut members {
        if has_member_stopped(&desired.identity, member, &observed.pods) {
            let ordinal = desired.identity.ordinal_of_name(&member.name);
            member.healthy = false;
            member.message = ordinal.map(|it| unready_reason(observed, it, &member.id));
        }
    }
    members
}

fn observed_member_statuses(
    desired: &Desired,
    observed: &Observed,
    gate: &QuorumSafetyChecker,
    now: Timestamp,
) -> Vec<MemberStatus> {
    // In a split brain the list is the other cluster's, and a recovery needs the recorded members.
    let is_own_list = detect_split_brain(&desired.identity, observed).is_none();
    let Some(members) = observed.membership.members().filter(|_| is_own_list) else {
        let update = |member: &MemberStatus| match observed.membership {
            Membership::Withheld => status_from_pod_readiness(desired, observed, member, now),
            _ => member_status_without_quorum(&desired.identity, observed, member, now),
        };
        return observed.status.members.iter().map(update).collect();
    };
    let mut sorted: BTreeMap<(Option<u32>, u64), &Member> = BTreeMap::new();
    for member in members {
        let ordinal = desired.identity.ordinal_of_member(&member.peer_urls);
        sorted.insert((ordinal, member.id), member);
    }
    let status = |((at, _), member)| member_status(desired, observed, gate, at, member, now);
    sorted.into_iter().map(status).collect()
}

/// Returns the statuses of a new cluster's initial members, before any has started. `pvc_uids` holds the UIDs of their
/// PVCs.
pub(super) fn initial_member_statuses(
    identity: &ClusterIdentity,
    cluster: &InitialCluster,
    pvc_uids: &BTreeMap<u32, String>,
) -> Vec<MemberStatus> {
    let member = |ordinal| MemberStatus {
        name: identity.member_name(ordinal),
        id: format!("{:x}", cluster.member_id(identity, ordinal)),
        volume: pvc_uids.get(&ordinal).cloned(),
        ..MemberStatus::default()
    };
    (0..cluster.members).map(member).collect()
}

fn member_status(
    desired: &Desired,
    observed: &Observed,
    gate: &QuorumSafetyChecker,
    ordinal: Option<u32>,
    member: &Member,
    now: Timestamp,
) -> MemberStatus {
    let report = observed.status_response_by_member_id(member.id);
    let healthy = if member.learner { report.is_some() } else { gate.is_healthy(member.id) };
    let role = match report {
        None => MemberRole::Unknown,
        Some(_) if member.learner => MemberRole::Learner,
        Some(_) if observed.leader() == Some(member.id) => MemberRole::Leader,
        Some(_) => MemberRole::Follower,
    };
    let before = observed.member_status_by_id(member.id);
    let old_size = before.and_then(|before| before.db_size);
    let db_size = report.map(|report| db_size_to_report(report.db_size, old_size)).or(old_size);
    // A learner whose database is growing is slow, not stuck.
    let is_growing = before.is_some_and(|before| db_size > before.db_size);
    let recorded = before.and_then(|before| before.volume.clone());
    // Its pod may have waited long for a node, so only the promotion shows since when it is expected to respond.
    let is_promoted_in_silence =
        report.is_none() && !member.learner && before.is_some_and(|it| it.learner);
    let answering = ordinal.filter(|_| report.is_some());
    let answered_on =
        answering.and_then(|it| pvc_holding_member_data(observed, it, recorded.is_some()));
    MemberStatus {
        name: match ordinal {
            Some(ordinal) => desired.identity.member_name(ordinal),
            None => desired.identity.external_member_name(member.id, &member.name),
        },
        id: format!("{:x}", member.id),
        role,
        learner: member.learner,
        healthy,
        last_seen: unresponsive_since(before, report.is_some(), now)
            .or_else(|| is_promoted_in_silence.then(|| Time(truncate_to_seconds(now)))),
        learner_since: member.learner.then(|| {
            let known = before.and_then(|before| before.learner_since.clone());
            let known = known.filter(|_| !is_growing);
            known.unwrap_or_else(|| Time(truncate_to_seconds(now)))
        }),
        volume: answered_on.map(|claim| claim.uid.clone()).or(recorded),
        // Kept while the member is unreachable, because upgrades are validated against every member's version.
        version: report.map(|report| report.version.clone()).or_else(|| before?.version.clone()),
        db_size,
        message: (!healthy).then(|| unhealthy_reason(observed, ordinal, member)),
        endpoints: if ordinal.is_none() { member.client_urls.clone() } else { Vec::new() },
        began_again: observed.split_brain_member == Some(member.id),
    }
}

/// Returns the status message of an unhealthy member. `ordinal` is `None` for an external member.
fn unhealthy_reason(observed: &Observed, ordinal: Option<u32>, member: &Member) -> String {
    let pod = ordinal.and_then(|it| observed.pods.get(&it));
    match (observed.status_response_by_member_id(member.id), ordinal) {
        (Some(report), None) => observed.responding_voter_problem(report, None).to_owned(),
        (Some(report), Some(_)) if !has_pod_problem(pod) => {
            observed.responding_voter_problem(report, pod).to_owned()
        }
        (_, Some(ordinal)) => observed.unresponsive_reason(ordinal),
        (None, None) => observed.why_external_member_is_unresponsive(member),
    }
}

/// Returns the status message of a member whose pod is not ready. `id` is the member ID in hexadecimal.
fn unready_reason(observed: &Observed, ordinal: u32, id: &str) -> String {
    let report = observed.status_response_by_ordinal(ordinal);
    let responds = report.is_some_and(|it| format!("{:x}", it.member_id) == id);
    if responds && !has_pod_problem(observed.pods.get(&ordinal)) {
        return "it responds, but its pod is not ready".to_owned();
    }
    observed.unresponsive_reason(ordinal)
}

/// Whether the pod is missing or terminating, or Kubernetes reports why it is not running.
fn has_pod_problem(pod: Option<&PodView>) -> bool {
    pod.is_none_or(|pod| pod.terminating || pod.not_running_reason.is_some())
}

/// Returns the PVC that holds a responding member's data, to be recorded in the status. Returns `None` if the observed
/// PVC might not be the one that the member has mounted. The status then keeps its previous value.
fn pvc_holding_member_data(
    observed: &Observed,
    ordinal: u32,
    has_recorded_pvc: bool,
) -> Option<&ClaimView> {
    let claim = observed.claims.get(&ordinal).filter(|claim| claim.has_persistent_volume())?;
    let pod = observed.pods.get(&ordinal);
    let started = pod.and_then(|pod| pod.started.and(pod.started.max(pod.created)));
    // A member may not be running on a PVC that is newer than its container. But a slow node clock can make the
    // member's own PVC seem newer, so the first PVC is recorded without the checks below.
    let is_newer = started.is_some_and(|started| claim.created > Some(started));
    // A stale cache may still show the deleted PVC of the previous member.
    (!(has_recorded_pvc && (is_newer || claim.terminating))).then_some(claim)
}

/// Returns a member's `lastSeen` status field: the time at which it stopped responding. Returns `None` while the member
/// responds, because an ever-changing timestamp would cause constant status writes for a healthy cluster.
fn unresponsive_since(
    before: Option<&MemberStatus>,
    is_responding: bool,
    now: Timestamp,
) -> Option<Time> {
    if is_responding {
        return None;
    }
    let before = before?;
    let has_responded = before.version.is_some();
    before.last_seen.clone().or_else(|| has_responded.then(|| Time(truncate_to_seconds(now))))
}

/// Returns an updated copy of the status entry `member`, for use when the member list cannot be read because quorum is
/// lost. Marks the member as unhealthy even if it responds. Leaves the entry of an external member unchanged if the
/// external members were not queried.
pub(super) fn member_status_without_quorum(
    identity: &ClusterIdentity,
    observed: &Observed,
    member: &MemberStatus,
    now: Timestamp,
) -> MemberStatus {
    let ordinal = identity.ordinal_of_name(&member.name);
    if ordinal.is_none() && observed.external_members.answers.is_empty() {
        // The external members were not queried.
        return member.clone();
    }
    let is_it = |id: u64| format!("{id:x}") == member.id;
    let answers = match ordinal {
        Some(ordinal) => observed.status_response_by_ordinal(ordinal).is_some(),
        None => observed.external_members.reports().any(|it| is_it(it.member_id)),
    };
    let message = if answers {
        Some("the member responds but has no quorum".to_owned())
    } else {
        ordinal.map(|ordinal| observed.unresponsive_reason(ordinal))
    };
    // Quorum may have been lost before the status recorded a promotion.
    let is_voter = observed.all_reports().any(|it| is_it(it.member_id) && !it.learner);
    MemberStatus {
        role: MemberRole::Unknown,
        healthy: false,
        learner: member.learner && !is_voter,
        learner_since: member.learner_since.clone().filter(|_| !is_voter),
        last_seen: unresponsive_since(Some(member), answers, now),
        message,
        began_again: member.began_again || observed.split_brain_member.is_some_and(is_it),
        ..member.clone()
    }
}

/// Updates a member's previous status from its pod's readiness. Used when the operator has no etcd credentials.
fn status_from_pod_readiness(
    desired: &Desired,
    observed: &Observed,
    member: &MemberStatus,
    now: Timestamp,
) -> MemberStatus {
    let ordinal = desired.identity.ordinal_of_name(&member.name);
    let pod = ordinal.and_then(|ordinal| observed.pods.get(&ordinal));
    let healthy = pod.is_some_and(|pod| pod.ready);
    MemberStatus {
        role: MemberRole::Unknown,
        healthy,
        last_seen: unresponsive_since(Some(member), healthy, now),
        message: ordinal.filter(|_| !healthy).map(|it| unready_reason(observed, it, &member.id)),
        ..member.clone()
    }
}

/// Returns the database size to report. Keeps `previous` unless `size` differs from it by at least 10 % and at least 1
/// MiB, so that the status is not written on every reconcile.
fn db_size_to_report(size: i64, previous: Option<i64>) -> i64 {
    const MIN_REPORTED_DB_SIZE_CHANGE_BYTES: i64 = 1 << 20;
    match previous {
        Some(previous)
            if (size - previous).abs() < MIN_REPORTED_DB_SIZE_CHANGE_BYTES.max(previous / 10) =>
        {
            previous
        }
        _ => size,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{etcd::MemberStatusResponse, observe::CorruptionVerdict};

    /// Returns an observation in which pod 0 responds as member 1, which has no leader.
    fn leaderless_member() -> Observed {
        let report = MemberStatusResponse { leader: None, ..MemberStatusResponse::example(1) };
        Observed {
            pods: [(0, PodView::default())].into(),
            reports: [(0, Ok(report))].into(),
            ..Observed::default()
        }
    }

    fn voter(id: u64) -> Member {
        Member {
            id,
            name: "demo-0".into(),
            peer_urls: Vec::new(),
            client_urls: Vec::new(),
            learner: false,
        }
    }

    #[test]
    fn an_unhealthy_voter_that_responds_is_reported_with_the_real_cause() {
        let mut observed = leaderless_member();
        assert_eq!(unhealthy_reason(&observed, Some(0), &voter(1)), "it has no leader");
        observed.corruption = CorruptionVerdict::Of([1].into());
        assert!(unhealthy_reason(&observed, Some(0), &voter(1)).contains("its data differs"));
        assert!(unhealthy_reason(&observed, Some(0), &voter(2)).contains("different member ID"));
    }

    #[test]
    fn an_unready_pod_is_said_to_have_another_member_id_only_if_it_does() {
        let observed = leaderless_member();
        assert_eq!(unready_reason(&observed, 0, "1"), "it responds, but its pod is not ready");
        assert!(unready_reason(&observed, 0, "2").contains("different member ID"));
    }
}
