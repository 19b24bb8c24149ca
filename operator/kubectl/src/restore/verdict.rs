//! Determines from an EtcdCluster's status whether the operator has accepted or rejected a restore request. The
//! decision uses only the cluster ID, `status.restore` and the `reason` fields of conditions, never the text of a
//! message.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use operator::api::{DEGRADED, EtcdClusterStatus, PROGRESSING, RestorePhase};

const REASON_RESTORING: &str = "Restoring";
const REASON_PENDING: &str = "RestorePending";
const REASON_REJECTED: &str = "RestoreRejected";

#[derive(Debug, PartialEq, Eq)]
pub(super) enum RestoreRequestState<'a> {
    /// The status does not mention a restore request.
    Absent,
    /// The operator is checking the request, or backing up the current data.
    Pending(&'a str),
    /// The restore has started or finished.
    Accepted,
    /// The operator rejected the request, or cannot carry it out.
    Rejected(&'a str),
}

/// Returns the state of a restore request. `cluster_id` is the etcd cluster ID at the time of the request. A restore
/// changes that ID, so a different ID in `status` means that the request was accepted.
pub(super) fn verdict_on_restore_request<'a>(
    status: &'a EtcdClusterStatus,
    cluster_id: &str,
) -> RestoreRequestState<'a> {
    use RestoreRequestState::*;
    let is_replaced = status.cluster_id.as_ref().is_some_and(|id| id != cluster_id);
    if is_replaced || find_condition(status, PROGRESSING, &[REASON_RESTORING]).is_some() {
        return Accepted;
    }
    let pending = find_condition(status, PROGRESSING, &[REASON_PENDING]);
    // The conditions may report a worse problem instead, so they are only a fallback for an operator or CRD without
    // `status.restore`.
    if let Some(restore) = status.restore.as_ref().filter(|it| it.phase != RestorePhase::Completed)
    {
        let message = restore.message.as_deref().unwrap_or_default();
        return match restore.phase {
            RestorePhase::Rejected => Rejected(message),
            RestorePhase::Pending if restore.blocked_since.is_some() => Rejected(message),
            RestorePhase::Pending => Pending(pending.map_or("", |it| &it.message)),
            _ => Accepted,
        };
    }
    let degraded = find_condition(status, DEGRADED, &[REASON_PENDING, REASON_REJECTED])
        .filter(|it| it.status == "True");
    if let Some(rejection) = degraded {
        return Rejected(&rejection.message);
    }
    pending.map_or(Absent, |it| Pending(&it.message))
}

/// Whether `status` reports on another restore request than `value`. The operator may still store its verdict on an
/// earlier request after the plugin has replaced that request.
pub(super) fn is_about_other_request(
    status: &EtcdClusterStatus,
    value: &str,
    cluster_id: &str,
) -> bool {
    let is_replaced = status.cluster_id.as_ref().is_some_and(|id| id != cluster_id);
    // A completed restore stays in the status, and matters only if it has just replaced the cluster.
    let restore =
        status.restore.as_ref().filter(|it| it.phase != RestorePhase::Completed || is_replaced);
    restore.and_then(|it| it.request.as_ref()).is_some_and(|it| it != value)
}

/// Whether the `Progressing` or `Degraded` condition has the reason `Restoring`. Both are checked, because
/// `Progressing` has a different reason during some steps of a restore.
pub(crate) fn is_restoring(status: &EtcdClusterStatus) -> bool {
    let says_restoring = |type_: &str| find_condition(status, type_, &[REASON_RESTORING]).is_some();
    says_restoring(PROGRESSING) || says_restoring(DEGRADED)
}

fn find_condition<'a>(
    status: &'a EtcdClusterStatus,
    type_: &str,
    reasons: &[&str],
) -> Option<&'a Condition> {
    status.conditions.iter().find(|it| it.type_ == type_ && reasons.contains(&it.reason.as_str()))
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

    use super::{RestoreRequestState::*, *};

    fn status_with(
        id: Option<&str>,
        progressing: &str,
        degraded: (&str, &str),
    ) -> EtcdClusterStatus {
        let condition = |type_: &str, (status, reason): (&str, &str)| Condition {
            type_: type_.to_owned(),
            status: status.to_owned(),
            reason: reason.to_owned(),
            message: type_.to_owned(),
            last_transition_time: Time(Timestamp::UNIX_EPOCH),
            observed_generation: None,
        };
        let conditions =
            vec![condition(PROGRESSING, ("True", progressing)), condition(DEGRADED, degraded)];
        EtcdClusterStatus { cluster_id: id.map(str::to_owned), conditions, ..Default::default() }
    }

    #[test]
    fn the_verdict_depends_on_reasons_and_the_cluster_id() {
        let healthy = ("False", "AllHealthy");
        for (id, progressing, degraded, expected) in [
            (Some("a"), "UpToDate", healthy, Absent),
            (None, "UpToDate", healthy, Absent),
            (Some("b"), "UpToDate", healthy, Accepted),
            (Some("a"), REASON_RESTORING, ("True", REASON_RESTORING), Accepted),
            (Some("a"), REASON_PENDING, healthy, Pending(PROGRESSING)),
            (Some("a"), REASON_PENDING, ("False", REASON_PENDING), Pending(PROGRESSING)),
            (Some("a"), REASON_PENDING, ("True", "MemberUnhealthy"), Pending(PROGRESSING)),
            (Some("a"), REASON_PENDING, ("True", REASON_PENDING), Rejected(DEGRADED)),
            (Some("a"), "UpToDate", ("True", REASON_REJECTED), Rejected(DEGRADED)),
        ] {
            let status = status_with(id, progressing, degraded);
            let verdict = verdict_on_restore_request(&status, "a");
            assert_eq!(verdict, expected, "{id:?} {progressing} {degraded:?}");
        }
    }

    #[test]
    fn a_restore_is_running_while_progressing_names_one_of_its_steps() {
        assert!(is_restoring(&status_with(Some("a"), "AnyStep", ("False", REASON_RESTORING))));
        assert!(!is_restoring(&status_with(Some("a"), REASON_PENDING, ("True", REASON_PENDING))));
    }

    #[test]
    fn a_rejection_is_seen_while_the_conditions_report_another_problem() {
        let mut status = status_with(Some("a"), "MemberUnhealthy", ("True", "MemberUnhealthy"));
        let (phase, message) = (RestorePhase::Rejected, Some("too late".to_owned()));
        status.restore =
            Some(operator::api::RestoreStatus { phase, message, ..Default::default() });
        assert_eq!(verdict_on_restore_request(&status, "a"), Rejected("too late"));
    }

    #[test]
    fn the_verdict_on_an_earlier_request_is_recognized() {
        use RestorePhase::{Completed, Rejected, Restoring};
        for (id, phase, request, expected) in [
            ("a", Rejected, "a/old", true),
            ("a", Restoring, "a/old", true),
            ("b", Completed, "a/old", true),
            ("a", Completed, "earlier/old", false),
            ("a", Rejected, "a/new", false),
            ("b", Completed, "a/new", false),
        ] {
            let mut status = status_with(Some(id), "UpToDate", ("False", "AllHealthy"));
            let request = Some(request.to_owned());
            status.restore =
                Some(operator::api::RestoreStatus { phase, request, ..Default::default() });
            assert_eq!(is_about_other_request(&status, "a/new", "a"), expected, "{status:?}");
        }
    }
}
