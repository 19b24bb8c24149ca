//! The advice that the conditions give while a `NOSPACE` alarm blocks writes.

use crate::{
    api::{Defragmentation, version::EtcdVersion},
    observe::Observed,
    plan::{enforced_quota_bytes, why_database_space_is_unmanaged},
    validate::Desired,
};

const COMPACT_COMMAND: &str =
    "etcdctl compact $(etcdctl get . --count-only -w fields | awk '/Revision/ {print $3}')";

/// Returns the condition message if a `NOSPACE` alarm blocks writes (etcd documentation, "Maintenance", space quota).
pub(super) fn nospace_alarm_message(desired: &Desired, observed: &Observed) -> Option<String> {
    let mut reports = observed.reports.values().flatten();
    let id = reports.find_map(|report| report.member_ids_with_nospace_alarm().next())?;
    let identity = &desired.identity;
    let quota = format!("its quota of {} MiB", enforced_quota_bytes(desired, observed) >> 20);
    let unpause = if desired.paused { "unpause the cluster and " } else { "" };
    let advice = format!("{unpause}{}", desired.defaults.advice_for_raising_quota());
    let full = observed.membership.members().unwrap_or_default().iter().find(|it| it.id == id);
    let (member, quota, advice) = match full {
        None => ("a member".to_owned(), quota.as_str(), advice),
        Some(full) => match identity.ordinal_of_member(&full.peer_urls) {
            Some(ordinal) => (identity.member_name(ordinal), quota.as_str(), advice),
            None => (
                format!("external member {}", identity.external_member_name(id, &full.name)),
                "its quota",
                "raise that member's --quota-backend-bytes".to_owned(),
            ),
        },
    };
    let mut running =
        observed.all_reports().filter_map(|it| it.version.parse::<EtcdVersion>().ok());
    let is_safe = desired.version.is_defragmentation_safe()
        && running.all(EtcdVersion::is_defragmentation_safe);
    let upgrade = if is_safe {
        ""
    } else {
        "first upgrade etcd to the latest patch release, because defragmenting can lose data in \
         the current version. Then "
    };
    let rest = describe_steps_after_compaction(desired, observed);
    Some(format!(
        "the database of {member} has reached {quota}, and etcd rejects writes. Option 1 (allow \
         more data): {advice}. Option 2 (free space): {upgrade}delete keys and run this command as \
         is: `{COMPACT_COMMAND}`. {rest}"
    ))
}

/// Says whether the operator or the user must defragment the members and disarm the `NOSPACE` alarm.
fn describe_steps_after_compaction(desired: &Desired, observed: &Observed) -> String {
    let paused = desired.paused.then_some("the cluster is paused");
    if let Some(when) = why_database_space_is_unmanaged(desired, observed).or(paused) {
        return format!(
            "Then run etcdctl defrag on each member. The operator does not defragment or disarm \
             alarms while {when}. With either option, run etcdctl alarm disarm once there is room"
        );
    }
    let steps = match desired.defragmentation {
        Defragmentation::Automatic => {
            "The operator then defragments the members. With either option, it disarms the NOSPACE \
             alarm once there is room"
        }
        Defragmentation::Disabled => {
            "Then run etcdctl defrag on each member. With either option, the operator disarms the \
             NOSPACE alarm once there is room"
        }
    };
    steps.to_owned()
}
