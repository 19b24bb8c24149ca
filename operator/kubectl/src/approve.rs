//! The `approve` command: lists the actions that await the user's approval, and approves one by setting its annotation.
//!
//! Invariant: an action cannot be approved in advance. The cluster's status must first list it as pending, so that the
//! user can read there what the action will do.

use std::fmt::Write;

use kube::ResourceExt;
use operator::{
    EtcdCluster,
    api::{EtcdClusterStatus, PROGRESSING, PendingApproval},
    cluster::identity::{MAINTENANCE_ANNOTATION, RESTORE_ANNOTATION, USE_VOLUMES_ANNOTATION},
};

use crate::{
    PluginResult, Session, fail_with_message,
    restore::{DEFAULT_TIMEOUT, request::request_restore_and_wait, verdict::is_restoring},
};

/// The approval annotations whose actions cannot lose any etcd writes. `kubectl etcd approve` therefore sets them
/// without a confirmation prompt.
const APPROVALS_WITHOUT_DATA_LOSS: [&str; 2] = [MAINTENANCE_ANNOTATION, USE_VOLUMES_ANNOTATION];

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ApprovalRequest {
    /// The approval's name on the command line, such as `recover-quorum`: the annotation key without its prefix.
    pub word: String,
    /// The status condition's message, which tells the user what they are asked to approve.
    pub says: String,
    annotation: String,
    /// The value to write to the annotation. If `None`, the time of the approval is written.
    value: Option<String>,
}

#[must_use]
pub fn pending_approvals(status: &EtcdClusterStatus) -> Vec<ApprovalRequest> {
    if status.pending_approvals.is_empty() {
        return approvals_from_conditions(status);
    }
    let offer = |PendingApproval { annotation, value, reason }: &PendingApproval| {
        let mut conditions = status.conditions.iter();
        let progressing = conditions.clone().find(|it| it.type_ == PROGRESSING);
        let condition =
            conditions.rfind(|it| it.reason == *reason && it.status == "True").or(progressing);
        ApprovalRequest {
            word: annotation.rsplit('/').next().unwrap_or(annotation).to_owned(),
            says: condition.map(|it| it.message.clone()).unwrap_or_default(),
            annotation: annotation.clone(),
            value: value.clone(),
        }
    };
    status.pending_approvals.iter().map(offer).collect()
}

/// Parses pending approvals from condition messages. Used if the operator or CRD lacks `status.pendingApprovals`.
fn approvals_from_conditions(status: &EtcdClusterStatus) -> Vec<ApprovalRequest> {
    let mut offers: Vec<ApprovalRequest> = Vec::new();
    for condition in &status.conditions {
        let message = &condition.message;
        let commands = message.split('`').skip(1).step_by(2);
        for offer in commands.filter_map(|command| parse_approval_command(command, message)) {
            if offers.iter().all(|it| it.word != offer.word) {
                offers.push(offer);
            }
        }
    }
    offers
}

fn parse_approval_command(command: &str, message: &str) -> Option<ApprovalRequest> {
    let rest = command.strip_prefix("kubectl annotate etcdcluster ")?;
    let (_, written) = rest.split_once("--overwrite ")?;
    let (annotation, value) = written.trim().split_once('=')?;
    let value = shlex::split(value)?.join(" ");
    let (_, word) = annotation.split_once('/')?;
    // Skip values with an upper-case placeholder, which the user must fill in manually.
    let is_placeholder = |it: &str| it.len() > 1 && it.bytes().all(|it| it.is_ascii_uppercase());
    let is_complete = !value.split(['/', ',']).any(is_placeholder);
    is_complete.then(|| ApprovalRequest {
        word: word.to_owned(),
        says: message.to_owned(),
        annotation: annotation.to_owned(),
        value: (!value.starts_with("$(date")).then_some(value),
    })
}

/// Like [`approve_with_confirmation`], but does not ask for confirmation or report progress.
///
/// # Errors
/// See [`approve_with_confirmation`].
pub async fn approve(session: &Session, name: &str, action: Option<&str>) -> PluginResult<String> {
    approve_with_confirmation(session, name, action, |_| true, |_| {}).await
}

/// Approves the pending `action`, or lists the pending approvals if `action` is `None`. If the action can lose writes,
/// first asks the user through `confirm`. For a restore, waits until the operator accepts or rejects it.
///
/// # Errors
/// Fails if the approval is not pending, the user does not confirm, the annotation cannot be written, or the operator
/// does not accept a restore.
pub async fn approve_with_confirmation(
    session: &Session,
    name: &str,
    action: Option<&str>,
    confirm: impl FnOnce(&str) -> bool,
    mut progress: impl FnMut(&str),
) -> PluginResult<String> {
    let cluster = session.get_cluster(name).await?;
    let offers = pending_approvals(&cluster.status.clone().unwrap_or_default());
    let Some(action) = action else { return Ok(format_approvals(session, name, &offers)) };
    let Some(offer) = offers.iter().find(|it| it.word == action) else {
        let list = session.format_plugin_command("approve", name);
        let names: Vec<&str> = offers.iter().map(|it| it.word.as_str()).collect();
        let pending = match names.as_slice() {
            [] => "Nothing needs your approval".to_owned(),
            names => format!("Pending approvals: {}. For details, run {list}", names.join(", ")),
        };
        return fail_with_message(format!(
            "EtcdCluster {name} has no pending approval named `{action}`. {pending}"
        ));
    };
    let (namespace, details) = (&session.namespace, &offer.says);
    let prompt = format!(
        "{details}\nYou are about to approve {action} for EtcdCluster {name} in namespace \
         {namespace}. This action can lose writes"
    );
    if !APPROVALS_WITHOUT_DATA_LOSS.contains(&offer.annotation.as_str()) && !confirm(&prompt) {
        let why = format!("{action} was not approved. Confirm at the prompt, or pass --yes");
        return fail_with_message(why);
    }
    check_approval_is_still_pending(session, &cluster, offer).await?;
    let now = || session.backend.clock.now().strftime("%FT%TZ").to_string();
    let value = &offer.value.clone().unwrap_or_else(now);
    // A running restore offers only its own retry. Submitting that as a new request would cancel the restore first.
    let is_retry = cluster.status.as_ref().is_some_and(is_restoring);
    if offer.annotation == RESTORE_ANNOTATION && !is_retry {
        let timeout = Some(DEFAULT_TIMEOUT);
        request_restore_and_wait(session, &cluster, value, timeout, &mut progress).await?;
    } else {
        session.annotate(name, &offer.annotation, Some(value)).await?;
    }
    let status = session.format_plugin_command("status", name);
    Ok(format!(
        "{action} is approved for EtcdCluster {name}. Run {status} to follow the progress\n"
    ))
}

/// Reads `cluster` again, and fails if it no longer offers `approval`. The prompt can stay open for a long time, during
/// which a member with newer data may return, for example.
async fn check_approval_is_still_pending(
    session: &Session,
    cluster: &EtcdCluster,
    approval: &ApprovalRequest,
) -> PluginResult<()> {
    let name = cluster.name_any();
    let current = session.get_cluster(&name).await?;
    let offers = current.status.as_ref().map(pending_approvals).unwrap_or_default();
    let is_offered =
        offers.iter().any(|it| it.annotation == approval.annotation && it.value == approval.value);
    if is_offered && current.uid() == cluster.uid() {
        return Ok(());
    }
    let (action, list) = (&approval.word, session.format_plugin_command("approve", &name));
    fail_with_message(format!(
        "{action} was not approved, because the pending approvals of EtcdCluster {name} changed \
         while this command was running. To see your current options, run {list}"
    ))
}

fn format_approvals(session: &Session, name: &str, approvals: &[ApprovalRequest]) -> String {
    if approvals.is_empty() {
        return "nothing needs your approval\n".to_owned();
    }
    let (mut text, mut previous) = (String::new(), "");
    for approval in approvals {
        if approval.says != previous {
            let _ = writeln!(text, "{}", approval.says);
            previous = &approval.says;
        }
        let action = &approval.word;
        let command = session.format_plugin_command("approve", &format!("{name} {action}"));
        let _ = writeln!(text, "  To approve {action} without kubectl annotate, run {command}");
    }
    text
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};

    use super::*;

    fn status_with_message(message: &str) -> EtcdClusterStatus {
        let condition = Condition {
            type_: "Degraded".to_owned(),
            status: "True".to_owned(),
            reason: "EarlierClusterKept".to_owned(),
            message: message.to_owned(),
            last_transition_time: Time(Timestamp::UNIX_EPOCH),
            observed_generation: None,
        };
        let again = Condition { type_: "Progressing".to_owned(), ..condition.clone() };
        EtcdClusterStatus { conditions: vec![condition, again], ..EtcdClusterStatus::default() }
    }

    #[test]
    fn each_command_in_a_message_becomes_one_approval() {
        let status = status_with_message(
            "volumes are there. To go on with them: `kubectl annotate etcdcluster demo -n shop --overwrite etcd.etcd.io/use-volumes=5f1c`. \
             To begin without them: `kubectl annotate etcdcluster demo -n shop --overwrite etcd.etcd.io/start-empty=5f1c`, and they are kept",
        );
        let offers = pending_approvals(&status);
        let names: Vec<_> = offers.iter().map(|it| it.word.as_str()).collect();
        assert_eq!(names, ["use-volumes", "start-empty"]);
        assert!(offers[0].says.ends_with("and they are kept"), "{}", offers[0].says);
        assert!(offers.iter().all(|it| it.value.as_deref() == Some("5f1c")));
    }

    #[test]
    fn command_with_a_placeholder_is_not_offered() {
        let status = status_with_message(
            "go back to a backup: `kubectl annotate etcdcluster demo -n shop --overwrite etcd.etcd.io/restore=4f2a/BACKUP/anyway`",
        );
        assert_eq!(pending_approvals(&status), []);
    }

    #[test]
    fn commands_other_than_annotate_are_not_offered() {
        let status = status_with_message(
            "if it is gone for good, `kubectl delete pvc data-5f1c-demo-0` has it replaced",
        );
        assert_eq!(pending_approvals(&status), []);
    }

    #[test]
    fn pending_approvals_are_offered_whatever_the_message_says() {
        let approval = PendingApproval {
            annotation: USE_VOLUMES_ANNOTATION.to_owned(),
            value: Some("5f1c".to_owned()),
            reason: "EarlierClusterKept".to_owned(),
        };
        let mut status = status_with_message("any text");
        status.pending_approvals = vec![approval];
        let offers: Vec<_> =
            pending_approvals(&status).into_iter().map(|it| (it.word, it.value, it.says)).collect();
        assert_eq!(offers, [("use-volumes".into(), Some("5f1c".into()), "any text".into())]);
    }

    #[test]
    fn a_quoted_value_is_offered_without_its_quotes() {
        let status = status_with_message(
            "run `kubectl annotate etcdcluster demo -n shop --overwrite etcd.etcd.io/restore='c/@2026-12-20 10:03:00Z'`",
        );
        assert_eq!(pending_approvals(&status)[0].value.as_deref(), Some("c/@2026-12-20 10:03:00Z"));
    }

    #[test]
    fn an_escaped_quote_is_offered_as_a_quote() {
        let status = status_with_message(
            r"run `kubectl annotate etcdcluster demo -n shop --overwrite etcd.etcd.io/restore='c/it'\''s'`",
        );
        assert_eq!(pending_approvals(&status)[0].value.as_deref(), Some("c/it's"));
    }
}
