//! The messages about lost quorum, corrupt data and restores.

use crate::{
    api::legacy_messages::{ABORTING_RESTORE_MESSAGE, PROBLEM_SEPARATOR, RESTORE_PROBLEM_MESSAGE},
    plan::{
        QuorumLoss,
        text::{capitalize, format_in_parentheses_if_present, format_or_empty},
    },
};

/// The message for a restore that is proceeding normally. Any details follow in parentheses.
const RESTORING_MESSAGE: &str = "the backup is being restored";

pub(super) fn restoring(trouble: &Option<String>, is_fault: bool, is_cancelled: bool) -> String {
    if is_cancelled {
        return ABORTING_RESTORE_MESSAGE.to_owned();
    }
    match (trouble, is_fault) {
        (Some(problem), true) => format!("{RESTORE_PROBLEM_MESSAGE}{PROBLEM_SEPARATOR}{problem}"),
        (None, true) => RESTORE_PROBLEM_MESSAGE.to_owned(),
        (_, false) => format!("{RESTORING_MESSAGE}{}", format_in_parentheses_if_present(trouble)),
    }
}

pub(super) fn restore_pending(why: &str) -> String {
    format!("the restore has not started yet, and the cluster is unchanged. Reason: {why}")
}

pub(super) fn membership_unknown(
    why: &str,
    trouble: &Option<String>,
    advice: &Option<String>,
) -> String {
    format!(
        "quorum counts as lost until the operator reaches a majority of the voters. \
         Reason: {why}{}{}",
        format_or_empty(trouble, |trouble| format!(". {trouble}")),
        format_or_empty(advice, |advice| format!(". {}", capitalize(advice)))
    )
}

pub(super) fn quorum_lost(loss: &QuorumLoss, advice: &str) -> String {
    format!("quorum will not return by itself. {loss}. {}", capitalize(advice))
}

pub(super) fn recovering(member: &str, trouble: &Option<String>) -> String {
    match trouble {
        Some(problem) => format!(
            "you approved recover-quorum, but the recovery from {member} is held up: \
        {problem}"
        ),
        None => format!(
            "the operator is recovering quorum from the surviving member {member}, as \
         requested by the recover-quorum annotation"
        ),
    }
}

pub(super) fn data_differs(groups: &str, commands: &Option<String>) -> String {
    let advice = match commands {
        Some(commands) => format!(
            "The majority is wrong if it copied a corrupt leader, so check its data. To replace the \
             other member, whose volume the operator retains, run {commands}"
        ),
        None => "No majority shows which copy is intact, so delete none".to_owned(),
    };
    format!(
        "the members' data differs, so the operator adds and removes no member. Members with equal \
         data: {groups}. {advice}. For details, run `kubectl etcd manual DataCorrupt`"
    )
}

pub(super) fn corrupt_alarm() -> String {
    "etcd has raised a CORRUPT alarm. The operator does not scale the cluster or replace \
     volumes until the alarm is cleared, because that could destroy the only intact \
     copy of the data. For the next steps, run `kubectl etcd manual DataCorrupt`"
        .to_owned()
}
