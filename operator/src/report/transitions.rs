//! Compares two statuses and finds the changes that deserve a Kubernetes event. Ignores changes to message text alone.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use super::{AVAILABLE, DEGRADED, conditions::QUORUM_HEALTHY_MESSAGE};
use crate::api::{
    BACKED_UP, CERTIFICATES_VALID, EtcdClusterStatus, REASON_JOINING, REASON_MOVED_OUT,
    REASON_RESTORING, REASON_RESUMING,
};

/// A status change that is reported to the user as an event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transition {
    /// Whether the change is a new problem.
    pub fault: bool,
    /// The stable, machine-readable event reason.
    pub reason: String,
    pub message: String,
    pub member: Option<String>,
}

impl Transition {
    fn new(fault: bool, reason: &str, message: &str) -> Self {
        Self { fault, reason: reason.to_owned(), message: message.to_owned(), member: None }
    }
}

#[must_use]
pub fn transitions(before: &EtcdClusterStatus, after: &EtcdClusterStatus) -> Vec<Transition> {
    let available = availability_transition(before, after);
    let degraded = health_transition(before, after);
    let unused = expired_recovery_approval_transition(before, after);
    let backups = backup_transition(before, after);
    let certificates = certificate_validity_transition(before, after);
    available.into_iter().chain(degraded).chain(unused).chain(backups).chain(certificates).collect()
}

/// Returns an event if the status of the `BackedUp` condition changed. Returns none when the condition first appears,
/// because it is normal for a new cluster to have no backup.
fn backup_transition(before: &EtcdClusterStatus, after: &EtcdClusterStatus) -> Option<Transition> {
    let (was, is) = (find_condition(before, BACKED_UP)?, find_condition(after, BACKED_UP)?);
    (was.status != is.status)
        .then(|| event_for_changed_condition(is, ["BackupMissing", "BackedUp"]))
}

fn certificate_validity_transition(
    before: &EtcdClusterStatus,
    after: &EtcdClusterStatus,
) -> Option<Transition> {
    let is = find_condition(after, CERTIFICATES_VALID)?;
    let was_valid =
        find_condition(before, CERTIFICATES_VALID).is_none_or(|was| was.status == "True");
    let reasons = ["CertificateRefused", "CertificateAccepted"];
    (was_valid != (is.status == "True")).then(|| event_for_changed_condition(is, reasons))
}

/// Builds the Kubernetes event for a condition that has changed. The event's reason is `normal_reason` if the condition
/// is now `True`, and `fault_reason` otherwise.
fn event_for_changed_condition(
    condition: &Condition,
    [fault_reason, normal_reason]: [&str; 2],
) -> Transition {
    let fault = condition.status != "True";
    Transition::new(fault, if fault { fault_reason } else { normal_reason }, &condition.message)
}

fn expired_recovery_approval_transition(
    before: &EtcdClusterStatus,
    after: &EtcdClusterStatus,
) -> Option<Transition> {
    let message = "earlier values of the annotation etcd.etcd.io/recover-quorum are no longer valid, \
         because the outage ended or the member to recover from changed. If quorum is still lost, \
         use the new command in the status. Otherwise, you can remove that annotation";
    (after.unused_approvals > before.unused_approvals)
        .then(|| Transition::new(false, "ApprovalUnused", message))
}

/// The reason of the `Available` condition during bootstrap. The first release wrote `NotFormed` instead.
const BOOTSTRAPPING_REASON: &str = "Bootstrapping";

fn availability_transition(
    before: &EtcdClusterStatus,
    after: &EtcdClusterStatus,
) -> Option<Transition> {
    let (before, after) = (find_condition(before, AVAILABLE), find_condition(after, AVAILABLE)?);
    let was = before.map_or(BOOTSTRAPPING_REASON, |before| quorum_reason_and_message(before).0);
    let (is, message) = quorum_reason_and_message(after);
    if was == is {
        return None;
    }
    let event = |fault, reason: &str| Some(Transition::new(fault, reason, message));
    match (was, is) {
        (BOOTSTRAPPING_REASON | "NotFormed", "QuorumHealthy") => event(false, "ClusterFormed"),
        ("Stopped" | REASON_RESUMING, "QuorumHealthy") => event(false, "ClusterResumed"),
        (REASON_RESTORING, "QuorumHealthy") => event(false, "ClusterRestored"),
        (REASON_JOINING, "QuorumHealthy") => event(false, "ClusterJoined"),
        (_, "QuorumHealthy") => event(false, "QuorumRestored"),
        (_, reason @ ("Stopped" | "Deleting" | REASON_RESTORING | REASON_MOVED_OUT)) => {
            event(false, reason)
        }
        (_, BOOTSTRAPPING_REASON | REASON_RESUMING | REASON_JOINING) => None,
        (_, reason) => event(true, reason),
    }
}

/// Ignores a lack of endpoints, which is normal between a member's first answer and its next readiness probe.
fn quorum_reason_and_message(available: &Condition) -> (&str, &str) {
    match available.reason.as_str() {
        EtcdClusterStatus::NO_ENDPOINTS => ("QuorumHealthy", QUORUM_HEALTHY_MESSAGE),
        reason => (reason, &available.message),
    }
}

fn health_transition(before: &EtcdClusterStatus, after: &EtcdClusterStatus) -> Option<Transition> {
    let now = find_condition(after, DEGRADED)?;
    let was = find_condition(before, DEGRADED).filter(|was| was.status == "True");
    let lost = find_condition(after, AVAILABLE)
        .is_some_and(|it| it.reason == "QuorumLost" || it.status == "Unknown");
    if now.status != "True" {
        return was.map(|_| Transition::new(false, "Recovered", &now.message));
    }
    let unhealthy = first_unhealthy_voter(after);
    let was_unhealthy = first_unhealthy_voter(before);
    let same_reason = was.is_some_and(|was| was.reason == now.reason);
    let same = same_reason && unhealthy == was_unhealthy;
    // Quorum loss has its own event, so the unhealthy members are not reported separately.
    (!same && !lost).then(|| Transition {
        member: unhealthy.map(str::to_owned),
        ..Transition::new(true, &now.reason, &now.message)
    })
}

fn first_unhealthy_voter(status: &EtcdClusterStatus) -> Option<&str> {
    let unhealthy = status.members.iter().find(|member| !member.healthy && !member.learner);
    unhealthy.map(|member| member.name.as_str())
}

fn find_condition<'a>(status: &'a EtcdClusterStatus, kind: &str) -> Option<&'a Condition> {
    status.conditions.iter().find(|condition| condition.type_ == kind)
}
